//! A set of tasks that are aborted together. It never waits for a task.

use parking_lot::Mutex;
use tokio::task::JoinHandle;

#[derive(Default)]
pub(crate) struct Tasks {
    handles: Mutex<Vec<JoinHandle<()>>>,
}

impl Tasks {
    /// Starts a task on the current thread.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.keep(shard_api::tasks::spawn(task));
    }

    /// Adds a task that runs already.
    pub(crate) fn keep(&self, task: JoinHandle<()>) {
        let mut handles = self.handles.lock();
        handles.retain(|handle| !handle.is_finished());
        handles.push(task);
    }

    pub(crate) fn abort_all(&self) {
        let handles = std::mem::take(&mut *self.handles.lock());
        handles.iter().for_each(JoinHandle::abort);
    }
}
