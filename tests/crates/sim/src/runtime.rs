//! Runs a simulation on a thread of its own and on simulated time. Its seed determines everything
//! random in it, except the order in which tokio tries the branches of a `select!`: that also
//! depends on how many simulations the process has started before.

use std::sync::Arc;
use std::thread;

use base::SeededEntropy;

use crate::random;

/// Runs a simulation. The error is the payload of its panic.
pub(crate) fn run<T: Send>(
    seed: u64,
    simulation: impl AsyncFnOnce(Arc<SeededEntropy>) -> T + Send,
) -> thread::Result<T> {
    let simulate = || {
        random::seed(seed);
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build();
        runtime.expect("a runtime without sockets").block_on(async {
            let entropy = Arc::new(SeededEntropy::new(seed));
            shards::seed(&*entropy);
            simulation(entropy).await
        })
    };
    // Use a new thread: the standard library draws a thread's hash keys once, with its first map.
    thread::scope(|scope| scope.spawn(simulate).join())
}
