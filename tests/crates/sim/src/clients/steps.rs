//! Queues that advance in numbered steps, one after the other. A queue's number says which entries, pending
//! entries and scheduled entry it must have, so any prefix of a log can be judged: as after a promotion.

use std::collections::BTreeSet;
use std::time::Duration;

use base::Entropy;
use resp::Value;
use shard_api::ClusterView;
use tokio::time::sleep;

use super::{Client, Step};

/// Enough for most shards to have several.
const QUEUES: u64 = 12;

/// So that blocks are sealed, and reach the archive.
const PADDING_BYTES: usize = 300;

const PAUSE: Duration = Duration::from_millis(20);

/// Adds and delivers entry N, acknowledges entry N - 2, and schedules N for next month. Returns N.
const STEP: &str = "local n = redis.call('INCR', KEYS[2]) \
    if n == 1 then redis.call('XGROUP', 'CREATE', KEYS[1], 'g', '0', 'MKSTREAM') end \
    redis.call('XADD', KEYS[1], n .. '-0', 'padding', ARGV[1]) \
    redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', '1', 'STREAMS', KEYS[1], '>') \
    if n > 2 then redis.call('XACK', KEYS[1], 'g', (n - 2) .. '-0') end \
    redis.call('XSCHEDULE', KEYS[1], 'IN', '2592000000', 'NAME', 'next', 'REPLACE', 'n', '<' .. n .. '>') \
    return n";

fn stream(queue: u64) -> String {
    format!("steps:{{{queue}}}")
}

fn counter(queue: u64) -> String {
    format!("steps:{{{queue}}}:count")
}

/// Tells a step from another one with its number. A survivor may have a step that was never committed, and
/// whose number the old cluster has given to a later one.
fn padding(sent_at: Duration) -> String {
    format!("{:x<PADDING_BYTES$}", sent_at.as_micros())
}

/// The ids with which the items of a list begin.
fn ids_in(reply: Option<Value>) -> Vec<String> {
    let Some(Value::Array(items)) = reply else { panic!("{reply:?} is no list") };
    let id = |item: &Value| Some(item.as_items()?.first()?.as_text()?.to_owned());
    items.iter().filter_map(id).collect()
}

/// The id and the padding of each entry of a range.
fn paddings_in(range: Option<&Value>) -> Vec<(String, String)> {
    let id_and_padding = |entry: &Value| {
        let [id, fields] = entry.as_items()? else { return None };
        Some((id.as_text()?.to_owned(), fields.as_items()?.last()?.as_text()?.to_owned()))
    };
    range.and_then(Value::as_items).unwrap_or_default().iter().filter_map(id_and_padding).collect()
}

impl Client {
    /// Takes steps until writing is stopped. Only one client may.
    pub(crate) async fn take_steps(mut self) {
        while self.shared.writes() {
            sleep(PAUSE).await;
            let queue = self.entropy.below(QUEUES);
            let sent_at = self.shared.trace.now();
            if self.connect()
                && let Some(number) = self.step(queue, sent_at).await
            {
                let acknowledged_at = self.shared.trace.now();
                self.shared.steps.lock().push(Step { queue, number, sent_at, acknowledged_at });
            }
        }
    }

    async fn step(&mut self, queue: u64, sent_at: Duration) -> Option<i64> {
        let padding = padding(sent_at);
        self.send(request!["EVAL", STEP, "2", stream(queue), counter(queue), padding])
            .await?
            .as_integer()
    }

    /// Checks that each shard of this client's node has a prefix of the acknowledged steps, with at least
    /// those before `complete_until`.
    pub(crate) async fn check_steps(mut self, complete_until: Duration) {
        let map = self.at.as_ref().expect("the client has its node").0.node.map();
        let mut paddings = BTreeSet::new();
        for queue in 0..QUEUES {
            let number =
                self.send(request!["GET", counter(queue)]).await.expect("the node replies");
            let number = number.as_text().and_then(|text| text.parse().ok()).unwrap_or(0);
            paddings.extend(self.check_queue(queue, number).await);
            let next = self.step(queue, self.shared.trace.now()).await;
            assert_eq!(next, Some(number + 1), "queue {queue} does not go on");
            self.check_queue(queue, number + 1).await;
        }
        let mut ended = BTreeSet::new();
        for step in self.shared.steps.lock().iter() {
            let shard = map.shard_of(stream(step.queue).as_bytes());
            if paddings.contains(&(format!("{}-0", step.number), padding(step.sent_at))) {
                assert!(
                    !ended.contains(&shard),
                    "shard {shard} has {step:?}, but lacks an earlier one"
                );
            } else {
                assert!(
                    step.acknowledged_at >= complete_until,
                    "a promotion loses {step:?}, which is older than the lag"
                );
                ended.insert(shard);
            }
        }
    }

    /// Returns the id and the padding of each entry.
    async fn check_queue(&mut self, queue: u64, number: i64) -> Vec<(String, String)> {
        let ids_from =
            |first: i64| Vec::from_iter((first.max(1)..=number).map(|it| format!("{it}-0")));
        let entries = self.send(request!["XRANGE", stream(queue), "-", "+"]).await;
        let paddings = paddings_in(entries.as_ref());
        assert_eq!(ids_in(entries), ids_from(1), "the entries of queue {queue}");
        if number == 0 {
            return paddings;
        }
        let pending = self.send(request!["XPENDING", stream(queue), "g", "-", "+", "10"]).await;
        assert_eq!(ids_in(pending), ids_from(number - 1), "the pending entries of queue {queue}");
        let scheduled =
            self.send(request!["XSCHEDULED", stream(queue)]).await.expect("the node replies");
        assert!(
            scheduled.to_string().contains(&format!("<{number}>")),
            "queue {queue} has {scheduled} at step {number}"
        );
        paddings
    }
}
