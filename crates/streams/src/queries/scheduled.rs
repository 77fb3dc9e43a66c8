//! XSCHEDULED.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::{Refusal, Stop};
use crate::api::reply::Reply;
use crate::data::block::Blocks;
use crate::shard::view::View;

pub(super) fn page<E>(
    _view: View<'_>,
    _blocks: &dyn Blocks,
    _key: &Bytes,
    _after: Option<EntryId>,
    _count: u64,
) -> Result<Reply<E>, Stop> {
    Err(Refusal::NoKey.into()) // SKELETON
}
