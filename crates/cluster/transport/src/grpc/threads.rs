//! The threads of a link. Each TCP connection stays on one of them, which reads and writes its socket and
//! delivers its frames. Connections open and close on the main thread alone, so the handler's `up` and
//! `down` are called in order.

use std::sync::Arc;

use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

/// A thread's runtime. Each socket on the thread keeps a clone, so the clones count its sockets.
pub(super) type Thread = Arc<Handle>;

pub(super) struct Threads {
    pub(super) main: Handle,
    /// Never empty.
    for_sockets: Vec<Thread>,
}

impl Threads {
    /// The caller's runtime becomes the main thread. It gets the sockets if `for_sockets` is empty.
    pub(super) fn new(for_sockets: &[Handle]) -> Self {
        let main = Handle::current();
        let for_sockets =
            if for_sockets.is_empty() { std::slice::from_ref(&main) } else { for_sockets };
        Self { for_sockets: for_sockets.iter().cloned().map(Arc::new).collect(), main }
    }

    /// Returns a thread with the fewest sockets. Ties go to the first thread in one round of assignments, and
    /// to the last thread in the next. Each peer opens a quiet socket and then a busy one, so a fixed order
    /// would give all busy sockets to half of the threads.
    pub(super) fn least_used(&self) -> Thread {
        let by_use = self.for_sockets.iter().enumerate().min_by_key(|(at, thread)| {
            let round = Arc::strong_count(thread);
            (round, if round.is_multiple_of(2) { usize::MAX - at } else { *at })
        });
        by_use.expect("there is a thread").1.clone()
    }
}

/// Runs `work` on a thread, for as long as the caller waits for it. `None` if the thread has ended.
pub(super) async fn run_on<T: Send + 'static>(
    thread: &Handle,
    work: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    AbortOnDropHandle::new(thread.spawn(work)).await.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sockets_go_back_and_forth_over_the_threads_and_fill_the_gaps() {
        let threads = Threads::new(&[Handle::current(), Handle::current()]);
        let number = |thread: &Thread| usize::from(Arc::ptr_eq(thread, &threads.for_sockets[1]));
        let mut sockets = Vec::from_iter((0..4).map(|_| threads.least_used()));
        assert_eq!(Vec::from_iter(sockets.iter().map(number)), [0, 1, 1, 0]);
        sockets.remove(1);
        assert_eq!(number(&threads.least_used()), 1);
    }
}
