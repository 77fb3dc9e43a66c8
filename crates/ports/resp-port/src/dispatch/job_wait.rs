//! XGROUP STATE with BLOCK: waits until a job has ended.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use port_common::group::jobs::until_end;
use shard_api::{Outcome, Pending};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::{CancellationToken, DropGuard};

pub(crate) struct JobWait {
    answer: Pending,
    /// Whether a read has found the job unfinished.
    is_blocked: Arc<AtomicBool>,
    /// Dropping this ends the wait.
    waiting: Option<DropGuard>,
}

impl JobWait {
    /// `read` asks for the job's state.
    pub(super) fn start(
        read: impl Fn() -> Pending + Send + 'static,
        deadline: Option<Instant>,
    ) -> Self {
        let (reply, answer) = Pending::new();
        let is_blocked = Arc::<AtomicBool>::default();
        let unblocked = CancellationToken::new();
        let waiting = Some(unblocked.clone().drop_guard());
        let blocks = Arc::clone(&is_blocked);
        let timeout = async move {
            blocks.store(true, Ordering::Relaxed);
            match deadline {
                Some(deadline) => drop(timeout_at(deadline, unblocked.cancelled()).await),
                None => unblocked.cancelled().await,
            }
        };
        tokio::spawn(async move { drop(reply.send(until_end(read, timeout).await)) });
        Self { answer, is_blocked, waiting }
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }

    /// Ends the wait early. It answers with the state that it has read last.
    pub(super) fn unblock(&mut self) {
        self.waiting = None;
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        Pin::new(&mut self.answer).poll(context)
    }
}
