//! `Runs`: the handlers that a worker has begun. It extends their deliveries, and settles them.
//!
//! *Invariant:* an entry that comes again only because this worker was too late is not handled again. Its
//! delivery count is above 1 then, and not lower than before, whereas a redrive or a seek begins at 1.

use std::collections::{BTreeMap, HashMap};
use std::mem::replace;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::{Instant, sleep_until, timeout};

use crate::delivery::Receipt;
use crate::{Delivery, Entry, EntryId, Lost, Settled, Verdict, limits, random};

pub(super) struct Runs {
    timeout: Option<Duration>,
    handlers: JoinSet<Verdict>,
    /// The running handlers, by the id of each one's task.
    running: HashMap<Id, Run>,
    /// The earliest time at which a running handler's delivery may need its ack wait extended.
    extend_at: Option<Instant>,
    /// The entries whose handler has succeeded but whose acknowledgement is not confirmed yet.
    unconfirmed: BTreeMap<EntryId, Success>,
    /// The acknowledgements in flight. Each yields its entry's id if it has taken effect.
    acknowledgements: FuturesUnordered<BoxFuture<'static, Option<EntryId>>>,
}

struct Run {
    id: EntryId,
    deliveries: u64,
    receipt: Receipt,
    extend_at: Option<Instant>,
}

struct Success {
    deliveries: u64,
    at: Instant,
    verdict: Verdict,
}

impl Runs {
    pub(super) fn new(timeout: Option<Duration>) -> Self {
        Self {
            timeout,
            handlers: JoinSet::new(),
            running: HashMap::new(),
            extend_at: None,
            unconfirmed: BTreeMap::new(),
            acknowledgements: FuturesUnordered::new(),
        }
    }

    pub(super) fn count(&self) -> usize {
        self.running.len()
    }

    /// Begins a handler for the delivery, unless one runs for its entry or has succeeded.
    pub(super) fn take<F>(
        &mut self,
        delivery: Delivery,
        handler: impl FnOnce(Entry, u64, Lost) -> F,
    ) where
        F: Future<Output = Verdict> + Send + 'static,
    {
        let Delivery { entry, deliveries, receipt } = delivery;
        let id = entry.id;
        let run = Run { id, deliveries, extend_at: next_extension(&receipt), receipt };
        self.extend_at = self.extend_at.into_iter().chain(run.extend_at).min();

        let success = self.unconfirmed.remove(&id);
        let success = success.filter(|it| it.at.elapsed() < limits::UNCONFIRMED_SUCCESS_TIME);
        if let Some(success) = success.filter(|it| run.repeats(it.deliveries)) {
            self.settle(run, success.verdict);
        } else if let Some(earlier) = self.earlier_run(&run) {
            // Its token is no longer valid, so this only frees its credit.
            replace(earlier, run).receipt.settle(Verdict::Release);
        } else {
            let handling = handler(entry, deliveries, run.receipt.lost.clone());
            let task = self.handlers.spawn(within(self.timeout, handling));
            self.running.insert(task.id(), run);
        }
    }

    fn earlier_run(&mut self, run: &Run) -> Option<&mut Run> {
        if run.deliveries == 1 {
            return None;
        }
        self.running.values_mut().find(|it| it.id == run.id && run.repeats(it.deliveries))
    }

    /// Waits for one event and handles it. Cancelling this loses nothing.
    pub(super) async fn advance(&mut self) {
        let extend_at = self.extend_at;
        tokio::select! {
            biased;
            () = sleep_until(extend_at.unwrap_or_else(Instant::now)), if extend_at.is_some() => {
                self.extend();
            }
            Some(ended) = self.handlers.join_next_with_id() => self.end(ended),
            Some(confirmed) = self.acknowledgements.next() => {
                if let Some(id) = confirmed {
                    self.unconfirmed.remove(&id);
                }
            }
            else => std::future::pending().await,
        }
    }

    /// Waits until every handler has ended.
    pub(super) async fn finish(&mut self) {
        while self.count() > 0 {
            self.advance().await;
        }
    }

    pub(super) fn cancel(&mut self) {
        self.handlers.abort_all();
    }

    fn extend(&mut self) {
        let now = Instant::now();
        for run in self.running.values_mut().filter(|it| it.extend_at.is_some_and(|at| at <= now)) {
            drop(run.receipt.extend());
            run.extend_at = next_extension(&run.receipt);
        }
        self.extend_at = self.running.values().filter_map(|run| run.extend_at).min();
    }

    fn end(&mut self, ended: Result<(Id, Verdict), JoinError>) {
        let task = ended.as_ref().map_or_else(JoinError::id, |(task, _)| *task);
        let Some(run) = self.running.remove(&task) else { return };
        let verdict = match ended {
            Ok((_, verdict)) => verdict,
            Err(error) if error.is_panic() => failure("the handler has panicked"),
            Err(_) if run.may_run_again() => Verdict::Release,
            Err(_) => failure("the worker has stopped before its handler ended"),
        };
        self.settle(run, verdict);
    }

    fn settle(&mut self, mut run: Run, verdict: Verdict) {
        let verdict = match (verdict, run.own_delay()) {
            (Verdict::Retry, Some(delay)) => Verdict::RetryAfter(delay),
            (Verdict::RetryBecause { reason, delay }, own) => {
                Verdict::RetryBecause { reason, delay: delay.or(own) }
            }
            (verdict, _) => verdict,
        };
        let success = verdict.is_success().then(|| verdict.clone());
        let settling = run.receipt.settle(verdict);
        if let Some(verdict) = success {
            if self.unconfirmed.len() >= limits::UNCONFIRMED_SUCCESSES {
                self.unconfirmed.pop_first();
            }
            let id = run.id;
            self.unconfirmed
                .insert(id, Success { deliveries: run.deliveries, at: Instant::now(), verdict });
            let confirmed = settling.map(move |result| (result == Ok(Settled::Done)).then_some(id));
            self.acknowledgements.push(confirmed.boxed());
        }
    }
}

impl Run {
    fn repeats(&self, earlier_deliveries: u64) -> bool {
        self.deliveries > 1 && self.deliveries >= earlier_deliveries
    }

    /// The delay of a retry in a group without a backoff.
    fn own_delay(&self) -> Option<Duration> {
        let rules = self.receipt.retry_rules.filter(|rules| !rules.has_backoff)?;
        let doublings = self.deliveries.saturating_sub(1).min(20);
        let delay = (limits::RETRY_DELAY_FIRST * (1 << doublings)).min(limits::RETRY_DELAY_MAX);
        let share = random::number() as f64 / u64::MAX as f64;
        Some(delay + (delay * rules.jitter_percent / 100).mul_f64(share))
    }

    /// Whether the group is known to allow a second handler for an entry.
    fn may_run_again(&self) -> bool {
        self.receipt.retry_rules.is_some_and(|rules| rules.deliveries_max != 1)
    }
}

/// When to extend a delivery's ack wait: after a third of it, which leaves two thirds for a failover.
fn next_extension(receipt: &Receipt) -> Option<Instant> {
    Some(Instant::now() + receipt.ack_wait? / 3)
}

/// Runs a handler with a time limit. The limit is split into consecutive shorter timeouts, so that another
/// handler which blocks the runtime uses up only one of them.
pub(super) async fn within(
    limit: Option<Duration>,
    handler: impl Future<Output = Verdict>,
) -> Verdict {
    const PARTS: u32 = 10;
    let Some(limit) = limit else { return handler.await };
    let mut handler = std::pin::pin!(handler);
    for _ in 0..PARTS {
        if let Ok(verdict) = timeout(limit / PARTS, &mut handler).await {
            return verdict;
        }
    }
    failure(format!("the handler has taken longer than {limit:?}"))
}

pub(super) fn failure(reason: impl Into<String>) -> Verdict {
    Verdict::RetryBecause { reason: reason.into(), delay: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_blocked_runtime_does_not_use_up_the_time_of_a_handler() {
        let limit = Duration::from_secs(1);
        let handler = async {
            for _ in 0..3 {
                tokio::time::sleep(limit / 20).await;
            }
            Verdict::Ack
        };
        let (verdict, ()) =
            tokio::join!(within(Some(limit), handler), tokio::time::advance(5 * limit));
        assert_eq!(verdict, Verdict::Ack);
    }
}
