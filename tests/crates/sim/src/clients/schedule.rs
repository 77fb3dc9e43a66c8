//! A stream to which entries come only by XSCHEDULE. Some are cancelled.

use std::time::Duration;

use base::Entropy;
use checker::history::Outcome;
use checker::replies::{count_of, id_of, judge};
use checker::schedule::{self, End, Op};
use resp::Value;
use tokio::time::sleep;

use super::Client;
use crate::connection::entries_of;

const LATER: &str = "later";

/// A stream of the same shard, whose ids tell the time there.
const CLOCK: &str = "{later}:clock";

const DELAY_MS_MAX: u64 = 5000;

/// Time in which a shard without faults appends all that is due.
const APPEND_WITHIN: Duration = Duration::from_secs(1);

impl Client {
    pub(super) async fn schedule_entry(&mut self) {
        let Some(clock_ms) = self.read_clock().await else { return };
        let value = self.value();
        let due_ms = clock_ms + self.entropy.below(DELAY_MS_MAX);
        let mut request =
            request!["XSCHEDULE", LATER, "AT", due_ms.to_string(), "NAME", value.to_string()];
        request.extend(self.fields(value));
        let call = self.now();
        let scheduled = judge(self.send(request).await.as_ref(), |name| name.as_text().map(drop));
        let ret = self.now();
        let cancelled = match self.entropy.below(5) {
            0 => self.cancel(value).await,
            _ => Outcome::Fail,
        };
        let op = Op { value, due_ms, call, ret, scheduled, cancelled };
        self.shared.trace.note(format_args!("client {} schedules: {op:?}", self.index));
        self.shared.scheduled.lock().push(op);
    }

    async fn read_clock(&mut self) -> Option<u64> {
        let reply = self.send(request!["XADD", CLOCK, "MAXLEN", "0", "*", "", ""]).await;
        reply.as_ref().and_then(id_of).map(|(ms, _)| ms)
    }

    async fn cancel(&mut self, value: u64) -> Outcome<()> {
        let reply = self.send(request!["XUNSCHEDULE", LATER, value.to_string()]).await;
        match judge(reply.as_ref(), count_of) {
            Outcome::Ok(0) | Outcome::Fail => Outcome::Fail,
            Outcome::Ok(_) => Outcome::Ok(()),
            Outcome::Unknown => Outcome::Unknown,
        }
    }

    /// Checks the history when there are no faults. A clock that has jumped may leave entries scheduled.
    pub(super) async fn check_schedule(&mut self) {
        let clock_ms = self.read_clock().await.expect("XADD succeeds without faults");
        sleep(APPEND_WITHIN).await;
        // In a transaction, so that no entry moves between the two lists.
        let lists = vec![
            request!["XRANGE", LATER, "-", "+"],
            request!["XSCHEDULED", LATER, "COUNT", "1000"],
        ];
        let reply = self.transact(lists).await;
        let end = reply.as_ref().and_then(|reply| end_of(reply, clock_ms));
        let end = end.unwrap_or_else(|| panic!("the lists without faults are {reply:?}"));
        let violations = schedule::check(&self.shared.scheduled.lock(), &end);
        assert!(violations.is_empty(), "{}", violations.join("\n"));
    }
}

fn end_of(replies: &[Value], clock_ms: u64) -> Option<End> {
    let [range, scheduled] = replies else { return None };
    let [_cursor, entries] = scheduled.as_items()? else { return None };
    // Each entry is named after its value.
    let value_of = |entry: &Value| entry.as_items()?.first()?.as_text()?.parse().ok();
    let waiting = entries.as_items()?.iter().map(value_of).collect::<Option<_>>()?;
    Some(End { appended: entries_of(range)?, waiting, clock_ms })
}
