//! `Runs`: the handlers that a worker has begun. It extends their deliveries, and settles them.
//!
//! *Invariant:* an entry that comes again only because this worker was too late is not handled again. Its
//! delivery count is above 1 then, and not lower than before, whereas a redrive or a seek begins at 1.

use std::collections::{BTreeMap, HashMap};
use std::mem::{replace, take};

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::task::coop::unconstrained;
use tokio::task::{Id, JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};

use super::handling::failure;
use crate::delivery::Receipt;
use crate::warning::warn;
use crate::{Delivery, Entry, EntryId, Lost, LostBecause, Settled, Settling, Verdict, limits};

/// Dropping it gives up the handlers that still run.
#[derive(Default)]
pub(super) struct Runs {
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
    /// That of the newest delivery.
    receipt: Receipt,
    /// The signal that the handler has got.
    lost: Lost,
    extend_at: Option<Instant>,
    /// The last extension. No other is sent until it is answered, so an outage piles up none.
    extension: Option<Settling>,
}

struct Success {
    deliveries: u64,
    at: Instant,
    verdict: Verdict,
}

impl Runs {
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
        let lost = receipt.lost.clone();
        let extend_at = next_extension(&receipt);
        let run = Run { id, deliveries, receipt, lost, extend_at, extension: None };
        self.extend_at = self.extend_at.into_iter().chain(run.extend_at).min();

        let success = self.unconfirmed.remove(&id);
        let success = success.filter(|it| it.at.elapsed() < limits::UNCONFIRMED_SUCCESS_TIME);
        if let Some(success) = success.filter(|it| run.repeats(it.deliveries)) {
            self.settle(run, success.verdict);
        } else if let Some(earlier) = self.earlier_run(&run) {
            let run = Run { lost: earlier.lost.clone(), ..run };
            // Its token is no longer valid, so this only frees its credit.
            replace(earlier, run).receipt.settle(Verdict::Release);
        } else {
            let task = self.handlers.spawn(handler(entry, deliveries, run.lost.clone()));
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

    /// Gives up the handlers that still run, and waits until they are dropped.
    pub(super) async fn cancel(mut self) {
        self.give_up_all();
        self.handlers.shutdown().await;
    }

    fn give_up_all(&mut self) {
        while let Some(ended) = self.handlers.try_join_next_with_id() {
            self.end(ended);
        }
        let running = take(&mut self.running);
        running.values().for_each(|run| run.lost.set(LostBecause::Stopped));
        self.handlers.abort_all();
        running.into_values().for_each(|run| self.interrupt(run));
    }

    /// The delivery counts only if its job must not run twice.
    fn interrupt(&mut self, run: Run) {
        if run.lost.is_begun() {
            warn(format_args!("the worker stops before the handler of entry {} has ended", run.id));
        }
        let verdict = if run.may_run_again() {
            Verdict::Release
        } else {
            failure("the worker has stopped before its handler ended")
        };
        self.settle(run, verdict);
    }

    fn extend(&mut self) {
        let now = Instant::now();
        for run in self.running.values_mut().filter(|it| it.extend_at.is_some_and(|at| at <= now)) {
            if run.extension.as_mut().is_none_or(|it| unconstrained(it).now_or_never().is_some()) {
                run.extension = Some(run.receipt.extend());
            }
            run.extend_at = next_extension(&run.receipt);
        }
        self.extend_at = self.running.values().filter_map(|run| run.extend_at).min();
    }

    fn end(&mut self, ended: Result<(Id, Verdict), JoinError>) {
        let task = ended.as_ref().map_or_else(JoinError::id, |(task, _)| *task);
        let Some(run) = self.running.remove(&task) else { return };
        let Ok((_, verdict)) = ended else { return self.interrupt(run) };
        let verdict = match run.lost.because() {
            None => verdict,
            Some(LostBecause::TimedOut) if !verdict.is_success() => verdict,
            // A handler that was told to stop may have returned early.
            Some(_) => Verdict::Release,
        };
        self.settle(run, verdict);
    }

    fn settle(&mut self, mut run: Run, verdict: Verdict) {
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

impl Drop for Runs {
    fn drop(&mut self) {
        self.give_up_all();
    }
}

impl Run {
    fn repeats(&self, earlier_deliveries: u64) -> bool {
        self.deliveries > 1 && self.deliveries >= earlier_deliveries
    }

    /// Whether no handler has got the entry, or the group is known to allow a second one.
    fn may_run_again(&self) -> bool {
        !self.lost.is_begun()
            || self.receipt.retry_rules.is_some_and(|rules| rules.deliveries_max != 1)
    }
}

/// When to extend a delivery's ack wait: after a third of it, which leaves two thirds for a failover.
fn next_extension(receipt: &Receipt) -> Option<Instant> {
    Some(Instant::now() + receipt.ack_wait? / 3)
}
