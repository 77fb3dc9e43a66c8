//! XGROUP STATE with BLOCK: waits until a job has ended, or with SEEN has changed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use futures::FutureExt;
use futures::future::BoxFuture;
use port_common::group::job_watch::JobWatch;
use shard_api::Outcome;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::blocked::{StreamRead, Unblock};

pub(crate) struct JobWait {
    read: StreamRead,
    /// The connection polls this itself, and so notices when the wait begins to block.
    answer: BoxFuture<'static, Outcome>,
    /// Whether a read has found the job unfinished.
    is_blocked: Arc<AtomicBool>,
    unblocked: CancellationToken,
    unblock: Option<Unblock>,
}

impl JobWait {
    pub(super) fn start(watch: JobWatch, deadline: Option<Instant>) -> Self {
        let read = StreamRead::Plain(watch.query.clone());
        let is_blocked = Arc::<AtomicBool>::default();
        let unblocked = CancellationToken::new();
        let blocks = Arc::clone(&is_blocked);
        let ended = unblocked.clone().cancelled_owned();
        let timeout = async move {
            blocks.store(true, Ordering::Relaxed);
            match deadline {
                Some(deadline) => drop(timeout_at(deadline, ended).await),
                None => ended.await,
            }
        };
        let answer = watch.until_end(JobWatch::read, timeout).boxed();
        Self { read, answer, is_blocked, unblocked, unblock: None }
    }

    pub(super) fn blocked_read(&self) -> Option<&StreamRead> {
        self.is_blocked.load(Ordering::Relaxed).then_some(&self.read)
    }

    /// Ends the wait early. It answers with the job's state.
    pub(super) fn unblock(&mut self, how: Unblock) {
        self.unblock.get_or_insert(how);
        self.unblocked.cancel();
    }

    pub(super) fn was_unblocked_with_error(&self) -> bool {
        self.unblock == Some(Unblock::Error)
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        self.answer.poll_unpin(context)
    }
}
