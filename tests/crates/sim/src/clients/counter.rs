//! A string that clients increment and read.

use base::Entropy;
use checker::counter::{self, Op};
use checker::history::Outcome;
use checker::replies::{count_of, judge};
use resp::Value;

use super::Client;
use super::scripts::INCREMENT;

impl Client {
    /// Increments the counter, or reads it. Returns whether a reply came.
    pub(super) async fn count(&mut self, is_increment: bool) -> bool {
        let call = self.now();
        let request = if !is_increment {
            request!["GET", "counter"]
        } else if self.entropy.below(2) == 0 {
            request!["EVAL", INCREMENT, "1", "counter"]
        } else {
            request!["INCR", "counter"]
        };
        let reply = self.send(request).await;
        let value = match judge(reply.as_ref(), value_of) {
            Outcome::Ok(value) => Some(value),
            Outcome::Unknown => None,
            Outcome::Fail => return false,
        };
        self.shared.counter.lock().push(Op { call, ret: self.now(), is_increment, value });
        value.is_some()
    }

    /// Reads the counter when there are no faults, and checks its history.
    pub(crate) async fn check_counter(mut self) {
        assert!(self.count(false).await, "GET fails although there are no faults");
        assert_eq!(counter::check(&self.shared.counter.lock()), None);
    }
}

fn value_of(reply: &Value) -> Option<u64> {
    if reply.is_null() {
        Some(0)
    } else {
        count_of(reply).or_else(|| reply.as_text()?.parse().ok())
    }
}
