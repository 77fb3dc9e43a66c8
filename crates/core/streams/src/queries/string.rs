//! GET, STRLEN, DIGEST and MGET.

use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::reply::{EntryRef, Reply};
use crate::api::string::StringAttribute;
use crate::data::values::string::digest;
use crate::shard::view::View;

pub(super) fn one(
    view: View<'_>,
    key: &Bytes,
    attribute: StringAttribute,
) -> Result<Reply<EntryRef>, Refusal> {
    Ok(match (attribute, view.string(key)?) {
        (StringAttribute::Length, value) => Reply::Count(value.map_or(0, Bytes::len) as u64),
        (_, None) => Reply::NoKey,
        (StringAttribute::Value, Some(value)) => Reply::Text(value.clone()),
        (StringAttribute::Digest, Some(value)) => Reply::Text(digest(value)),
    })
}

/// Answers MGET. As in Redis, a key that is not a string counts as missing.
pub(super) fn many(view: View<'_>, keys: &[Bytes]) -> Reply<EntryRef> {
    Reply::Strings(keys.iter().map(|key| view.key(key)?.string().cloned()).collect())
}
