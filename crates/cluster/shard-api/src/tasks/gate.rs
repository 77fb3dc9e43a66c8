//! A gate controls all tasks of one simulated node: it pauses and resumes them like SIGSTOP and
//! SIGCONT, and ends them like SIGKILL. It also delays random polls, because tokio's queue alone
//! tries few orders. Production has no gates: a task runs without one unless a simulation sets it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use base::{Entropy, SeededEntropy};
use parking_lot::Mutex;

use super::drift::Drift;

thread_local! {
    static CURRENT: RefCell<Option<Gate>> = const { RefCell::new(None) };
}

/// One of this many polls is delayed.
const DELAYED_ONE_OF: u64 = 16;

/// Controls the tasks of one simulated node.
#[derive(Clone)]
pub struct Gate(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    drift: Mutex<Option<Drift>>,
    entropy: SeededEntropy,
}

struct State {
    mode: Mode,
    /// The wakers of all tasks, which are woken at each change of the gate.
    tasks: BTreeMap<u64, Waker>,
    task_next: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Open,
    Closed,
    Dead,
}

impl Gate {
    /// An open gate. Its delays are determined by `seed`.
    pub fn new(seed: u64) -> Self {
        let state = State { mode: Mode::Open, tasks: BTreeMap::new(), task_next: 0 };
        let state = Mutex::new(state);
        let drift = Mutex::default();
        Self(Arc::new(Shared { state, drift, entropy: SeededEntropy::new(seed) }))
    }

    /// Makes the node's monotonic clock run fast (or slow) from now on, by this many thousandths.
    pub fn set_drift(&self, permille: i64) {
        let mut drift = self.0.drift.lock();
        *drift = Some(drift.unwrap_or_else(Drift::none).changed_to(permille));
    }

    /// Drift of the clock of the running task's node; `None` if it has tokio's clock.
    pub fn drift() -> Option<Drift> {
        CURRENT.with_borrow(|gate| *gate.as_ref()?.0.drift.lock())
    }

    /// The gate of the running task.
    pub fn current() -> Option<Self> {
        CURRENT.with_borrow(Clone::clone)
    }

    /// Pauses all tasks behind the gate until it is opened.
    pub fn close(&self) {
        self.set_mode(Mode::Closed);
    }

    /// Resumes the tasks behind the gate.
    pub fn open(&self) {
        self.set_mode(Mode::Open);
    }

    /// Kills all tasks behind the gate: each is dropped where it stands, and none ever runs again.
    pub fn kill(&self) {
        self.set_mode(Mode::Dead);
    }

    /// Whether the tasks behind the gate run.
    pub fn is_open(&self) -> bool {
        self.0.state.lock().mode == Mode::Open
    }

    fn set_mode(&self, mode: Mode) {
        let woken: Vec<Waker> = {
            let mut state = self.0.state.lock();
            if state.mode != Mode::Dead {
                state.mode = mode;
            }
            state.tasks.values().cloned().collect()
        };
        woken.into_iter().for_each(Waker::wake);
    }

    /// Runs a function at once as a part of the node behind the gate.
    pub fn within<T>(&self, run: impl FnOnce() -> T) -> T {
        let before = CURRENT.replace(Some(self.clone()));
        let done = run();
        CURRENT.set(before);
        done
    }

    /// Puts a future behind the gate. A killed future never completes.
    pub fn run<F: Future>(&self, future: F) -> Gated<F> {
        let task = {
            let mut state = self.0.state.lock();
            state.task_next += 1;
            state.task_next
        };
        Gated { gate: self.clone(), task, registered: None, future: Some(Box::pin(future)) }
    }
}

/// A future behind a gate.
pub struct Gated<F: Future> {
    gate: Gate,
    task: u64,
    registered: Option<Waker>,
    future: Option<Pin<Box<F>>>,
}

impl<F: Future> Gated<F> {
    /// Stores the task's waker and returns the state of the gate.
    fn register(&mut self, context: &Context<'_>) -> Mode {
        let mut state = self.gate.0.state.lock();
        if !self.registered.as_ref().is_some_and(|registered| registered.will_wake(context.waker()))
        {
            self.registered = Some(context.waker().clone());
            state.tasks.insert(self.task, context.waker().clone());
        }
        state.mode
    }
}

impl<F: Future> Future for Gated<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let gate = self.gate.clone();
        match self.register(context) {
            Mode::Open => {}
            Mode::Closed => return Poll::Pending,
            Mode::Dead => {
                gate.within(|| self.future = None);
                return Poll::Pending;
            }
        }
        if gate.0.entropy.below(DELAYED_ONE_OF) == 0 {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let Some(future) = &mut self.future else { return Poll::Pending };
        gate.within(|| future.as_mut().poll(context))
    }
}

impl<F: Future> Drop for Gated<F> {
    fn drop(&mut self) {
        self.gate.0.state.lock().tasks.remove(&self.task);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use tokio::time::sleep;

    use super::*;
    use crate::tasks::spawn;

    /// Counts milliseconds in a task that another task behind the gate started.
    fn counting(gate: &Gate) -> Arc<AtomicU64> {
        let count = Arc::new(AtomicU64::new(0));
        let counted = count.clone();
        tokio::spawn(gate.run(async move {
            spawn(async move {
                loop {
                    sleep(Duration::from_millis(1)).await;
                    counted.fetch_add(1, Ordering::SeqCst);
                }
            });
        }));
        count
    }

    #[tokio::test(start_paused = true)]
    async fn a_gate_pauses_resumes_and_kills_its_tasks() {
        let gate = Gate::new(1);
        let other = Gate::new(2);
        let here = counting(&gate);
        let there = counting(&other);
        let get = |count: &AtomicU64| count.load(Ordering::SeqCst);
        sleep(Duration::from_millis(100)).await;
        assert!(get(&here) > 50, "{here:?}");
        gate.close();
        let stopped = get(&here);
        let running = get(&there);
        sleep(Duration::from_millis(100)).await;
        assert_eq!(get(&here), stopped);
        assert!(get(&there) > running + 50);
        gate.open();
        sleep(Duration::from_millis(100)).await;
        assert!(get(&here) > stopped + 50);
        gate.kill();
        gate.open();
        let killed = get(&here);
        sleep(Duration::from_millis(100)).await;
        assert_eq!(get(&here), killed);
        assert_eq!(Arc::strong_count(&here), 1, "a killed task is dropped");
    }
}
