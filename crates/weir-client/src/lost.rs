//! `Lost`: tells a handler that its job is no longer its own.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::SetOnce;

use crate::EntryId;
use crate::saved_value::Saver;

tokio::task_local! {
    /// The jobs of the handler that runs in this task.
    pub(crate) static JOBS: Jobs;
}

/// The id and the signal of each job of one call of a handler.
pub(crate) type Jobs = Arc<[(EntryId, Lost)]>;

/// Why a job is no longer its handler's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LostBecause {
    /// Somebody has cancelled the job, or has deleted its queue. In a group without outcomes, a job that somebody has acknowledged or deleted
    /// looks the same.
    Cancelled,
    /// The job has gone to another worker or waits for one, or it was given up.
    Taken,
    /// The handler's timeout is over. Its future is dropped next.
    TimedOut,
    /// The worker has ended. The handler's future is dropped next.
    Stopped,
}

/// A signal that is set when a job is no longer this consumer's: see [`LostBecause`]. A handler can then stop, and what it
/// returns has no effect. Clones share the signal.
///
/// ```no_run
/// # use weir_client::{Entry, Lost, Verdict};
/// # async fn render(_: &Entry) {}
/// async fn handle(entry: Entry, _deliveries: u64) -> Verdict {
///     let lost = Lost::of(entry.id);
///     tokio::select! {
///         () = render(&entry) => Verdict::Ack,
///         () = lost.wait() => Verdict::Release,
///     }
/// }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Lost(Arc<Signal>);

#[derive(Debug, Default)]
struct Signal {
    because: SetOnce<LostBecause>,
    /// Whether a handler has got the job.
    is_begun: AtomicBool,
    saver: Saver,
}

// The signal is set or not, so a panic leaves nothing half done. Programs may use a `Delivery`, which has one, in
// `catch_unwind`.
impl UnwindSafe for Lost {}
impl RefUnwindSafe for Lost {}

impl Lost {
    /// The signal of a job that the calling handler of a [`Worker`](crate::Worker) has got. Call it in the handler,
    /// and pass it to any task that the handler spawns. Elsewhere, as in a unit test, the signal is never set.
    pub fn of(id: EntryId) -> Self {
        let find = |jobs: &Jobs| jobs.iter().find(|it| it.0 == id).map(|it| it.1.clone());
        JOBS.try_with(find).ok().flatten().unwrap_or_default()
    }

    /// Whether the job is lost.
    pub fn is_set(&self) -> bool {
        self.0.because.initialized()
    }

    /// Why the job is lost; `None` while it is not.
    pub fn because(&self) -> Option<LostBecause> {
        self.0.because.get().copied()
    }

    /// Waits until the job is lost.
    pub async fn wait(&self) {
        self.0.because.wait().await;
    }

    pub(crate) fn with(saver: Saver) -> Self {
        Self(Arc::new(Signal { saver, ..Signal::default() }))
    }

    pub(crate) fn saver(&self) -> &Saver {
        &self.0.saver
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// The first cause stays.
    pub(crate) fn set(&self, because: LostBecause) {
        self.0.because.set(because).ok();
    }

    pub(crate) fn note_begun(&self) {
        self.0.is_begun.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_begun(&self) -> bool {
        self.0.is_begun.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Delivery;

    #[test]
    fn a_delivery_and_its_signal_can_be_used_in_catch_unwind() {
        let lost = Lost::default();
        let delivery: Option<Delivery> = None;
        lost.set(LostBecause::Taken);
        let seen = std::panic::catch_unwind(|| (lost.is_set(), delivery.is_some()));
        assert_eq!(seen.unwrap(), (true, false));
    }
}
