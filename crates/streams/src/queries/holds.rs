//! What holds a group back.

use bytes::Bytes;

use crate::api::error::{Refusal, Stop};
use crate::api::reply::Reply;
use crate::data::block::Blocks;
use crate::shard::view::View;

pub(super) fn of_group<E>(
    _view: View<'_>,
    _blocks: &dyn Blocks,
    _key: &Bytes,
    _group: &Bytes,
    _keys_max: u64,
) -> Result<Reply<E>, Stop> {
    Err(Refusal::NoKey.into()) // SKELETON
}
