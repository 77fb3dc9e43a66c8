//! Limits a call to one last delivery (an entry's final attempt before it becomes a dead letter) at a
//! time. Before format 14 a group knows nothing of calls, so the call itself enforces this. With two, a
//! worker that dies at the first would turn the second into a dead letter without having seen it.

use std::sync::Arc;
use std::time::Duration;

use streams::delivery::{Action, Fetched, Token};
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::call::GroupCall;

/// How often a call asks the shard whether its last delivery (an entry's final attempt) is still pending. The
/// entry may have been settled elsewhere, or given up.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The unsettled last delivery (an entry's final attempt before it becomes a dead letter) that a call
/// holds, if any. Clones share the value.
#[derive(Clone, Default)]
pub struct LastDelivery(Arc<watch::Sender<Option<Unsettled>>>);

#[derive(Clone, Copy)]
struct Unsettled {
    token: Token,
    deliveries: u64,
    checked: Instant,
}

impl LastDelivery {
    pub(super) fn receive(&self, fetched: &Fetched<Entry>) {
        let token = Token { id: fetched.entry.id, number: fetched.number };
        let unsettled =
            Unsettled { token, deliveries: fetched.deliveries, checked: Instant::now() };
        self.0.send_replace(Some(unsettled));
    }

    /// Notes the settlements that the call's client has sent.
    pub fn note_settlements(&self, settlements: &[(Token, Action)]) {
        let is_settled = |last: &mut Unsettled| {
            settlements
                .iter()
                .any(|(token, action)| *token == last.token && *action != Action::Extend)
        };
        self.0.send_if_modified(|last| last.take_if(is_settled).is_some());
    }

    /// Whether the call still holds an unsettled last delivery: an entry's final attempt before it
    /// becomes a dead letter. Asks the shard from time to time whether that entry is still pending.
    pub(super) async fn is_unsettled(&self, call: &GroupCall) -> bool {
        let last = *self.0.borrow();
        if let Some(last) = last
            && last.checked.elapsed() >= CHECK_INTERVAL
        {
            let is_pending = last.is_pending(call).await;
            let checked = Instant::now();
            self.0.send_modify(|now| match now {
                Some(last) if is_pending => last.checked = checked,
                Some(_) | None => *now = None,
            });
        }
        self.0.borrow().is_some()
    }

    /// Waits until the call's last delivery (an entry's final attempt) is settled, or until it is time
    /// to ask the shard about it again.
    pub(super) async fn maybe_settled(&self) {
        let mut last = self.0.subscribe();
        drop(timeout(CHECK_INTERVAL, last.wait_for(Option::is_none)).await);
    }
}

impl Unsettled {
    /// Whether the entry is still pending from this delivery. Returns true if the query fails.
    async fn is_pending(&self, call: &GroupCall) -> bool {
        let query = Query::PendingRange {
            key: call.key.clone(),
            group: call.group.clone(),
            min_idle_ms: 0,
            start: self.token.id,
            end: self.token.id,
            count: 1,
            consumer: None,
        };
        let Ok(Reply::Pending(found)) = call.backend.read(query).await else { return true };
        found.iter().any(|entry| entry.idle_ms.is_some() && entry.deliveries == self.deliveries)
    }
}
