//! The tasks of a node: a panic in one ends the node, and a simulation can pause and kill them all.

mod drift;
mod gate;

use std::any::Any;
use std::cell::RefCell;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::rc::Rc;

use futures::FutureExt;
use tokio::task::JoinHandle;

pub use drift::Drift;
pub use gate::{Gate, Gated};

/// Called with the message of a panic.
type PanicHook = Rc<dyn Fn(&str)>;

thread_local! {
    static ON_PANIC: RefCell<Option<PanicHook>> = const { RefCell::new(None) };
}

/// Sets a hook for panics in the tasks that [`spawn`] starts on this thread. A panicked task loses its
/// state, and any task that waits for it would wait for ever. Panics in openraft's own tasks are
/// not reported: they end a Raft group, which is then rebuilt.
pub fn on_panic(hook: impl Fn(&str) + 'static) {
    ON_PANIC.set(Some(Rc::new(hook)));
}

/// The message of a panic.
pub fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("the panic has no message")
}

/// Starts a task of a node. In a simulation it is paused and killed with the node. A panic in it ends
/// the node: see [`on_panic`].
pub fn spawn<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    spawn_unwatched(async move {
        AssertUnwindSafe(future).catch_unwind().await.unwrap_or_else(|panic| {
            if let Some(hook) = ON_PANIC.with_borrow(Clone::clone) {
                hook(panic_message(&*panic));
            }
            resume_unwind(panic)
        })
    })
}

/// The thread on which the tasks of a shard run. They may assume that no two of them run at once.
#[derive(Clone, Debug)]
pub struct Thread(pub tokio::runtime::Handle);

impl Thread {
    /// [`spawn`] on this thread.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let _entered = self.0.enter();
        spawn(task)
    }

    /// Runs a future in the caller's task, but has the tasks that it starts run on this thread.
    pub async fn within<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = std::pin::pin!(future);
        let poll = |context: &mut std::task::Context<'_>| {
            let _entered = self.0.enter();
            future.as_mut().poll(context)
        };
        std::future::poll_fn(poll).await
    }
}

/// As [`spawn`], but a panic ends only this task.
pub fn spawn_unwatched<F>(future: F) -> JoinHandle<F::Output>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    // tokio compiles its task machinery anew for each type of future. Boxed, they share one.
    let future = future.boxed();
    match Gate::current() {
        None => tokio::spawn(future),
        Some(gate) => tokio::spawn(gate.run(future)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without the report, a node would continue without the state of its panicked tasks.
    #[tokio::test]
    async fn a_panic_is_reported_for_our_tasks_but_not_for_openrafts() {
        let reported = Rc::new(RefCell::new(Vec::new()));
        let reports = reported.clone();
        on_panic(move |message| reports.borrow_mut().push(message.to_owned()));
        let panics = |what: &'static str| async move { panic!("{what}") };
        let ended: Result<(), _> = spawn(panics("ours")).await;
        assert!(ended.unwrap_err().is_panic());
        let ended: Result<(), _> = spawn_unwatched(panics("openraft's")).await;
        assert!(ended.unwrap_err().is_panic());
        assert_eq!(*reported.borrow(), ["ours"]);
    }
}
