//! Replies and errors of an older Redis, for clusters whose `compat-version` asks for them: the
//! newest form without what later versions added. What commands do is the same in all versions.

use std::borrow::Cow;

use dialect::protocol::error::SyntaxError;
use shard_api::settings::Compatibility;
use streams::reply::{Entry, GroupInfo, Reply};

/// The Redis version that the node reports. It is three plain numbers, since some clients compare them.
pub(crate) fn redis_version(chosen: Compatibility) -> &'static str {
    match chosen {
        Compatibility::V7_2 => "7.2.0",
        Compatibility::Newest => "8.10.0",
    }
}

/// A reply in the form of the chosen Redis version. `chosen` is called only if the reply's form depends
/// on the version.
pub(crate) fn adapt_reply(
    reply: &Reply<Entry>,
    chosen: impl FnOnce() -> Compatibility,
) -> Cow<'_, Reply<Entry>> {
    if !differs(reply) || chosen() != Compatibility::V7_2 {
        return Cow::Borrowed(reply);
    }
    let mut older = reply.clone();
    reduce_to_7_2(&mut older);
    Cow::Owned(older)
}

/// An error's text in the chosen Redis version. `chosen` is called only if the text depends on the
/// version.
pub(crate) fn error_text(error: &SyntaxError, chosen: impl FnOnce() -> Compatibility) -> String {
    match error {
        SyntaxError::Unbalanced { command: "xread", .. } if chosen() == Compatibility::V7_2 => {
            SyntaxError::Unbalanced { command: "xread", symbols: "an ID or '$'" }.to_string()
        }
        error => error.to_string(),
    }
}

/// Whether the form of a reply depends on the version.
fn differs(reply: &Reply<Entry>) -> bool {
    match reply {
        Reply::Stream(_) | Reply::StreamFull(_) | Reply::Groups(_) => true,
        Reply::Transaction(replies) => replies.iter().any(differs),
        Reply::Resolved(reply) => differs(reply),
        _ => false,
    }
}

/// Removes what Redis 7.2 didn't have: producers, negatively acknowledged entries, and the lag of a
/// group where it has to be counted.
fn reduce_to_7_2(reply: &mut Reply<Entry>) {
    let group = |info: &mut GroupInfo| {
        info.unread = None;
        info.nacked_count = None;
    };
    match reply {
        Reply::Stream(info) => info.summary.idempotence = None,
        Reply::StreamFull(info) => {
            info.summary.idempotence = None;
            info.groups.iter_mut().for_each(|full| group(&mut full.info));
        }
        Reply::Groups(groups) => groups.iter_mut().for_each(group),
        Reply::Transaction(replies) => replies.iter_mut().for_each(reduce_to_7_2),
        Reply::Resolved(reply) => reduce_to_7_2(reply),
        _ => {}
    }
}
