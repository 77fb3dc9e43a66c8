//! A hash, a set and a sorted set, to which clients add unique elements and from which they take any.

use base::Entropy;
use checker::collection::{self, Op};
use checker::replies::{count_of, judge};
use resp::Value;

use super::Client;
use super::counter::Counter;

/// A hash has no command that takes any field.
const TAKE_FIELD: &str = "local field = redis.call('HKEYS', KEYS[1])[1] \
    if field then redis.call('HDEL', KEYS[1], field) end \
    return field";

/// A field with such a value has a part of its own in checkpoints.
const LARGE_BYTES: usize = 1500;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Collection {
    Hash,
    Set,
    SortedSet,
}

const ALL: [Collection; 3] = [Collection::Hash, Collection::Set, Collection::SortedSet];

impl Client {
    /// Sends one request on a collection.
    pub(super) async fn use_collection(&mut self) {
        let collection = ALL[self.entropy.below(ALL.len() as u64) as usize];
        let op = match self.entropy.below(8) {
            0..4 => self.add_element(collection).await,
            4 | 5 => self.take_element(collection).await,
            number => {
                let counter = if number == 6 { Counter::Field } else { Counter::Score };
                let is_increment = self.entropy.below(3) > 0;
                self.count(counter, is_increment).await;
                return;
            }
        };
        self.shared.trace.note(format_args!("client {}: {collection:?} {op:?}", self.index));
        self.shared.collections.lock().entry(collection).or_default().push(op);
    }

    async fn add_element(&mut self, collection: Collection) -> Op {
        let element = self.value();
        let name = element.to_string();
        let request = match collection {
            Collection::Hash => {
                let bytes = if self.entropy.below(4) == 0 { LARGE_BYTES } else { 1 };
                request!["HSET", "fields", name, "v".repeat(bytes)]
            }
            Collection::Set => request!["SADD", "members", name],
            Collection::SortedSet => {
                request!["ZADD", "scored", "NX", self.entropy.below(100).to_string(), name]
            }
        };
        Op::Add { element, outcome: judge(self.send(request).await.as_ref(), count_of) }
    }

    async fn take_element(&mut self, collection: Collection) -> Op {
        let request = match collection {
            Collection::Hash => request!["EVAL", TAKE_FIELD, "1", "fields"],
            Collection::Set => request!["SPOP", "members"],
            Collection::SortedSet => request!["ZPOPMIN", "scored"],
        };
        let taken = |reply: &Value| match reply.as_items().map_or(Some(reply), <[Value]>::first) {
            None | Some(Value::Null) => Some(None),
            Some(name) => element_of(name).map(Some),
        };
        Op::Take { outcome: judge(self.send(request).await.as_ref(), taken) }
    }

    /// Checks the histories when there are no faults.
    pub(super) async fn check_collections(&mut self) {
        for collection in ALL {
            let request = match collection {
                Collection::Hash => request!["HKEYS", "fields"],
                Collection::Set => request!["SMEMBERS", "members"],
                Collection::SortedSet => request!["ZRANGE", "scored", "0", "-1"],
            };
            let reply = self.send(request).await;
            let names =
                reply.as_ref().and_then(Value::as_items).expect("no read fails without faults");
            let left: Vec<u64> = names.iter().filter_map(element_of).collect();
            let ops = self.shared.collections.lock().remove(&collection).unwrap_or_default();
            let violations = collection::check(&ops, &left);
            assert!(violations.is_empty(), "{collection:?}: {}", violations.join("\n"));
        }
    }
}

fn element_of(name: &Value) -> Option<u64> {
    name.as_text()?.parse().ok()
}
