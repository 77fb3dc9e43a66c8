//! Numbers that clients increment and read: a string, a field of a hash, and a score.

use base::Entropy;
use checker::counter::{self, Op};
use checker::history::Outcome;
use checker::replies::{count_of, judge};
use resp::Value;

use super::Client;

/// Loses or repeats a number unless nothing comes between its read and its write.
const INCREMENT: &str = "local count = tonumber(redis.call('GET', KEYS[1]) or '0') + 1 \
    redis.call('SET', KEYS[1], count) \
    return count";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Counter {
    String,
    Field,
    Score,
}

impl Client {
    /// Increments a counter, or reads it. Returns whether a reply came.
    pub(super) async fn count(&mut self, counter: Counter, is_increment: bool) -> bool {
        let call = self.now();
        let request = match (counter, is_increment) {
            (Counter::String, false) => request!["GET", "counter"],
            (Counter::String, true) if self.entropy.below(2) == 0 => {
                request!["EVAL", INCREMENT, "1", "counter"]
            }
            (Counter::String, true) => request!["INCR", "counter"],
            (Counter::Field, false) => request!["HGET", "counter:hash", "count"],
            (Counter::Field, true) => request!["HINCRBY", "counter:hash", "count", "1"],
            (Counter::Score, false) => request!["ZSCORE", "counter:sorted", "count"],
            (Counter::Score, true) => request!["ZINCRBY", "counter:sorted", "1", "count"],
        };
        let reply = self.send(request).await;
        let value = match judge(reply.as_ref(), value_of) {
            Outcome::Ok(value) => Some(value),
            Outcome::Unknown => None,
            Outcome::Fail => return false,
        };
        let op = Op { call, ret: self.now(), is_increment, value };
        self.shared.counters.lock().entry(counter).or_default().push(op);
        value.is_some()
    }

    /// Reads the counters when there are no faults, and checks their histories.
    pub(crate) async fn check_counters(mut self) {
        for counter in [Counter::String, Counter::Field, Counter::Score] {
            assert!(self.count(counter, false).await, "no read fails without faults");
            let violation = counter::check(&self.shared.counters.lock()[&counter]);
            assert_eq!(violation, None, "{counter:?}");
        }
    }
}

fn value_of(reply: &Value) -> Option<u64> {
    if reply.is_null() {
        Some(0)
    } else {
        count_of(reply).or_else(|| reply.as_text()?.parse().ok())
    }
}
