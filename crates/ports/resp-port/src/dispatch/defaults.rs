//! XDEFAULTS: requests about the default settings of streams by key prefix. No shard answers them, so
//! their replies are built here, from the generic reply items that can describe any RESP value.

use bytes::Bytes;
use port_common::shards::PortShards;
use shard_api::Outcome;
use shard_api::defaults::{DefaultsChange, DefaultsError};
use streams::defaults::PrefixDefaults;
use streams::reply::{Entry, Reply};
use streams::scripting::Item;

use super::PendingAnswer;

/// What XDEFAULTS asks for.
#[derive(Debug)]
pub(crate) enum DefaultsRequest {
    List,
    Change(DefaultsChange),
}

impl DefaultsRequest {
    /// Starts the request. A change runs to its end, even if the client disconnects.
    pub(crate) fn send(self, shards: &PortShards) -> PendingAnswer {
        match self {
            Self::List => {
                let listed = shards.defaults();
                PendingAnswer::in_background(async { outcome(listed.await.map(list_reply)) })
            }
            Self::Change(change) => {
                let reply = match change {
                    DefaultsChange::Set(_) => |_| Reply::Ok,
                    DefaultsChange::Delete(_) => |existed: bool| Reply::Count(existed.into()),
                };
                let changed = shards.change_defaults(change);
                PendingAnswer::in_background(async move { outcome(changed.await.map(reply)) })
            }
        }
    }
}

fn outcome(result: Result<Reply<Entry>, DefaultsError>) -> Outcome {
    result.or_else(|error| match error {
        DefaultsError::Invalid(why) => {
            Ok(Reply::Script(vec![Item::Error(format!("ERR {why}").into())]))
        }
        DefaultsError::Unanswered(error) => Err(error),
    })
}

/// `[[prefix, option, limit ...] ...]`.
fn list_reply(all: Vec<PrefixDefaults>) -> Reply<Entry> {
    let mut items = vec![list_of(all.len())];
    for defaults in all {
        let words = arguments(defaults);
        items.push(list_of(words.len()));
        items.extend(words);
    }
    Reply::Script(items)
}

fn list_of(length: usize) -> Item {
    Item::List(length.try_into().expect("prefixes and their options are few"))
}

/// The arguments of the XDEFAULTS SET that sets these defaults.
fn arguments(PrefixDefaults { prefix, retention, idle_ms }: PrefixDefaults) -> Vec<Item> {
    let mut words = vec![Item::Text(prefix)];
    for (option, limit) in [
        ("KEEP-MS", retention.age_ms),
        ("KEEP-BYTES", retention.bytes),
        ("KEEP-LEN", retention.entries),
        ("IDLE-MS", idle_ms),
    ] {
        if let Some(limit) = limit {
            words.push(Item::Text(Bytes::from(option)));
            words.push(Item::Integer(limit.try_into().unwrap_or(i64::MAX)));
        }
    }
    words
}
