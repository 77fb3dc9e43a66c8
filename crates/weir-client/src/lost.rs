//! `Lost`: tells a handler that its job is no longer its own.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use tokio::sync::SetOnce;

use crate::EntryId;

tokio::task_local! {
    /// The jobs of the handler that runs in this task.
    static JOBS: Vec<(EntryId, Lost)>;
}

/// A signal that is set when a job is no longer this consumer's: it was cancelled, given up or delivered to another one.
/// A handler can then stop, and return [`Verdict::Release`](crate::Verdict::Release). Clones share the signal.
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
pub struct Lost(Arc<SetOnce<()>>);

// The signal is set or not, so a panic leaves nothing half done. Programs may use a `Delivery`, which has one, in
// `catch_unwind`.
impl UnwindSafe for Lost {}
impl RefUnwindSafe for Lost {}

impl Lost {
    /// The signal of a job that the calling handler of a [`Worker`](crate::Worker) has got. Call it in the handler's
    /// future, and pass it to any task that the handler spawns. Elsewhere, as in a unit test, the signal is never set.
    pub fn of(id: EntryId) -> Self {
        let find =
            |jobs: &Vec<(EntryId, Self)>| jobs.iter().find(|it| it.0 == id).map(|it| it.1.clone());
        JOBS.try_with(find).ok().flatten().unwrap_or_default()
    }

    /// Whether the job is lost.
    pub fn is_set(&self) -> bool {
        self.0.initialized()
    }

    /// Waits until the job is lost.
    pub async fn wait(&self) {
        self.0.wait().await;
    }

    pub(crate) fn set(&self) {
        self.0.set(()).ok();
    }
}

/// Lets a handler find the signals of its jobs.
pub(crate) fn known_to<F: Future>(
    jobs: Vec<(EntryId, Lost)>,
    handler: F,
) -> impl Future<Output = F::Output> {
    JOBS.scope(jobs, handler)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Delivery;

    #[test]
    fn a_delivery_and_its_signal_can_be_used_in_catch_unwind() {
        let lost = Lost::default();
        let delivery: Option<Delivery> = None;
        lost.set();
        let seen = std::panic::catch_unwind(|| (lost.is_set(), delivery.is_some()));
        assert_eq!(seen.unwrap(), (true, false));
    }
}
