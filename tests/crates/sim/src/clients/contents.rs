//! Pipelines that read the entries of a stream and at once remove them. Several connections do so on one stream.

use std::time::Duration;

use base::Entropy;
use checker::contents::{self, Op};
use checker::replies::{count_of, id_of};
use resp::Value;
use tokio::time::sleep;

use super::{Client, GROUP};
use crate::connection::{deliveries_of, entries_of};

const STREAM: &str = "fleeting";
const ROUNDS_MAX: u64 = 4;
const THINK_MS_MAX: u64 = 400;

/// Ids start again in a new stream, so a reply may find another entry under the id that it names.
const NEXT_ID: &str = "1-*";

/// Does what the transaction does. The last item makes the reply so large that the leader withholds it.
pub(crate) const SCRIPT: &str = "local filler = 'xxxxx' \
    for _ = 1, 16 do filler = filler .. filler end \
    return { redis.call('XADD', KEYS[1], unpack(ARGV)), redis.call('XLEN', KEYS[1]), \
    redis.call('XRANGE', KEYS[1], '-', '+'), filler }";

/// What a group of requests does. The reply to its last request counts.
#[derive(Clone, Copy)]
enum Kind {
    Append { value: u64 },
    Inspect { value: u64 },
    Deliver,
    Remove,
}

impl Kind {
    /// `None` if the reply is an error or says nothing of entries.
    fn op(self, reply: &Value) -> Option<Op> {
        if reply.as_error().is_some() {
            return None;
        }
        match self {
            Self::Append { value } => Some(Op::Append((id_of(reply)?, value))),
            Self::Inspect { value } => {
                let [id, length, entries, ..] = reply.as_items()? else { return None };
                let entries = entries_of(entries).unwrap_or_else(|| panic!("a range is {entries}"));
                Some(Op::Inspect {
                    appended: (id_of(id)?, value),
                    length: count_of(length)?,
                    entries,
                })
            }
            Self::Deliver => deliveries_of(reply).map(Op::Deliver),
            Self::Remove => None,
        }
    }
}

impl Client {
    /// Sends pipelines until writing is stopped, and then checks the history of all such clients so far.
    pub(crate) async fn read_and_remove(mut self) {
        while self.shared.writes() {
            sleep(Duration::from_millis(1 + self.entropy.below(THINK_MS_MAX))).await;
            if !self.connect() {
                continue;
            }
            let mut requests = Vec::new();
            let mut sent = Vec::new();
            for (kind, group) in (0..=self.entropy.below(ROUNDS_MAX)).flat_map(|_| self.round()) {
                requests.extend(group);
                sent.push((kind, requests.len() - 1));
            }
            let replies = self.send_all(requests).await;
            let ops = sent.into_iter().filter_map(|(kind, at)| kind.op(replies.get(at)?));
            self.shared.contents.lock().extend(ops);
        }
        assert_eq!(contents::check(&self.shared.contents.lock()), None);
    }

    fn round(&self) -> [(Kind, Vec<Vec<String>>); 4] {
        let value = self.value();
        let create = request!["XGROUP", "CREATE", STREAM, GROUP, "0", "MKSTREAM"];
        let append = [request!["XADD", STREAM, NEXT_ID], self.fields(value)].concat();
        let deliver = request!["XREADGROUP", "GROUP", GROUP, "c", "NOACK", "STREAMS", STREAM, ">"];
        let remove = match self.entropy.below(4) {
            0 => request!["DEL", STREAM],
            1 => request!["XDEL", STREAM, "1-0", "1-1", "1-2"],
            _ => request!["XTRIM", STREAM, "MAXLEN", "0"],
        };
        [
            (Kind::Append { value }, vec![create, append]),
            self.inspection(),
            (Kind::Deliver, vec![deliver]),
            (Kind::Remove, vec![remove]),
        ]
    }

    fn inspection(&self) -> (Kind, Vec<Vec<String>>) {
        let value = self.value();
        let entry = [request![NEXT_ID], self.fields(value)].concat();
        let requests = match self.entropy.below(40) {
            0 => vec![[request!["EVAL", SCRIPT, "1", STREAM], entry].concat()],
            _ => vec![
                request!["MULTI"],
                [request!["XADD", STREAM], entry].concat(),
                request!["XLEN", STREAM],
                request!["XRANGE", STREAM, "-", "+"],
                request!["EXEC"],
            ],
        };
        (Kind::Inspect { value }, requests)
    }
}
