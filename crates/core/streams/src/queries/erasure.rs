//! Tells what an erasure would remove, and which results it can't match.

use bytes::Bytes;

use crate::api::erasure::{Erasure, ResultsPosition};
use crate::api::error::Stop;
use crate::api::reply::Reply;
use crate::data::blocks::block::Blocks;
use crate::shard::view::View;

pub(super) fn preview<E>(
    view: View<'_>,
    blocks: &dyn Blocks,
    erasure: &Erasure,
) -> Result<Reply<E>, Stop> {
    let plan = view
        .stream(&erasure.key)?
        .map(|stream| stream.plan_erasure(blocks, erasure))
        .transpose()?;
    Ok(Reply::Erased(plan.unwrap_or_default().erased.into()))
}

pub(super) fn orphaned_results<E>(
    view: View<'_>,
    blocks: &dyn Blocks,
    key: &Bytes,
    from: &ResultsPosition,
) -> Result<Reply<E>, Stop> {
    let found =
        view.stream(key)?.map(|stream| stream.orphaned_results(blocks, from)).transpose()?;
    Ok(Reply::Erased(found.unwrap_or_default().into()))
}
