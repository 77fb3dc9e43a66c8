//! A group that delivers in the order of a key. Its workers acknowledge entries, give them back, or
//! forget them as if they had died.

use std::time::Duration;

use base::Entropy;
use checker::history::ReadEntry;
use checker::ordered::{self, Entry, Op};
use checker::replies::{count_of, group_of, judge, text_of};
use tokio::time::Instant;

use super::{Client, GROUP};
use crate::connection::{entries_of, history_of};

const ORDERED: &str = "ordered";
const KEYS: u64 = 3;

/// Time after which no entry may be left, once there are no faults.
const FINISH_TIMEOUT: Duration = Duration::from_secs(60);

/// The key of an entry follows from its value. Some entries have none.
fn key_of(value: u64) -> Option<u64> {
    Some(value % (KEYS + 1)).filter(|key| *key < KEYS)
}

impl Client {
    pub(super) async fn make_ordered(&mut self) {
        let create = request!["XGROUP", "CREATE", ORDERED, GROUP, "0", "MKSTREAM"];
        let mut policy = request!["XGROUP", "SETPOLICY", ORDERED, GROUP, "ORDERBY", "k"];
        policy.extend(request![
            "ACKWAIT",
            "800",
            "BACKOFF",
            "200",
            "JITTER",
            "50",
            "MAXPENDING",
            "4"
        ]);
        for request in [create, policy] {
            let reply = self.send(request).await;
            assert!(reply.as_ref().is_some_and(|it| it.as_error().is_none()), "{reply:?}");
        }
    }

    pub(super) async fn add_ordered(&mut self) {
        let value = self.value();
        let mut request = request!["XADD", ORDERED, "*"];
        request.extend(self.fields(value));
        request.extend(key_of(value).into_iter().flat_map(|key| request!["k", key.to_string()]));
        // The stream shows in the end whether the entry was added.
        self.send(request).await;
    }

    pub(super) async fn work_in_order(&mut self) {
        for (id, value) in self.receive_ordered().await {
            match self.entropy.below(4) {
                0 => drop(
                    self.send(request!["XNACK", ORDERED, GROUP, "FAIL", "IDS", "1", text_of(id)])
                        .await,
                ),
                1 => {}
                _ => self.acknowledge_ordered((id, value)).await,
            }
        }
    }

    async fn receive_ordered(&mut self) -> Vec<ReadEntry> {
        let mut request = request!["XREADGROUP", "GROUP", GROUP, self.index.to_string()];
        request.extend(request!["COUNT", "3", "BLOCK", "100", "STREAMS", ORDERED, ">"]);
        let reply = self.send(request).await;
        let reply = reply.as_ref().filter(|it| it.as_error().is_none());
        let entries = reply.and_then(history_of).unwrap_or_default();
        for (_, value) in &entries {
            self.note_ordered(Op::Delivered { value: *value, ret: self.now() });
        }
        entries
    }

    async fn acknowledge_ordered(&mut self, (id, value): ReadEntry) {
        let call = self.now();
        let reply = self.send(request!["XACK", ORDERED, GROUP, text_of(id)]).await;
        if judge(reply.as_ref(), count_of).is_possible() {
            self.note_ordered(Op::Acknowledged { value, call });
        }
    }

    fn note_ordered(&self, op: Op) {
        self.shared.trace.note(format_args!("client {} in order: {op:?}", self.index));
        self.shared.ordered.lock().push(op);
    }

    /// Handles all entries that are left when there are no faults, and checks the history.
    pub(super) async fn finish_ordered(&mut self) {
        // Faults may have kept every entry out, and a group that never read reports no position.
        self.add_ordered().await;
        let deadline = Instant::now() + FINISH_TIMEOUT;
        loop {
            for entry in self.receive_ordered().await {
                self.acknowledge_ordered(entry).await;
            }
            let reply = self.send(request!["XINFO", "GROUPS", ORDERED]).await;
            if reply.as_ref().and_then(group_of).is_some_and(|it| it.pending == 0 && it.lag == 0) {
                break;
            }
            assert!(Instant::now() < deadline, "ordered entries are left: {reply:?}");
        }
        let reply = self.send(request!["XRANGE", ORDERED, "-", "+"]).await;
        let entries = reply.as_ref().and_then(entries_of).expect("XRANGE succeeds without faults");
        let with_key = |(_, value)| Entry { value, key: key_of(value) };
        let stream: Vec<Entry> = entries.into_iter().map(with_key).collect();
        let violations = ordered::check(&self.shared.ordered.lock(), &stream);
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }
}
