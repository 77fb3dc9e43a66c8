//! `Gate`: lets a burst of calls begin some at a time, so that none times out only because of the others.

use std::pin::pin;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::{Detail, Error};

/// Unary reads and writes share a connection, on which a node takes a little over 2,000 calls.
const CALLS_MAX: usize = 1000;

/// After this time a call gives up its place, so that a shard without a leader doesn't stop the calls for others.
const PLACE_TIME: Duration = Duration::from_secs(1);

/// One for each kind of call, so that none starves another.
#[derive(Default)]
pub(crate) struct Gates {
    pub(crate) writes: Gate,
    pub(crate) reads: Gate,
    pub(crate) ranges: Gate,
    pub(crate) tails: Gate,
}

pub(crate) struct Gate {
    places: Semaphore,
    answered_at: Mutex<Instant>,
}

impl Default for Gate {
    fn default() -> Self {
        Self { places: Semaphore::new(CALLS_MAX), answered_at: Mutex::new(Instant::now()) }
    }
}

impl Gate {
    /// Gives `call` its deadline. The wait for its turn counts only since a call was last answered.
    pub(crate) async fn in_turn<T, F>(
        &self,
        limit: Duration,
        call: impl FnOnce(Instant) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.in_turn_since(Instant::now(), limit, call).await
    }

    /// As [`Gate::in_turn`], for a call that has waited elsewhere since `called_at`.
    pub(crate) async fn in_turn_since<T, F>(
        &self,
        called_at: Instant,
        limit: Duration,
        call: impl FnOnce(Instant) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let place = self.places.acquire().await;
        let deadline = called_at.max(*self.answered_at.lock()) + limit;
        if deadline <= Instant::now() {
            return Err(expired());
        }
        let mut call = pin!(call(deadline));
        let result = match timeout(PLACE_TIME, &mut call).await {
            Ok(result) => result,
            Err(_) => {
                drop(place);
                call.await
            }
        };
        if !result.as_ref().is_err_and(Error::is_temporary) {
            *self.answered_at.lock() = Instant::now();
        }
        result
    }
}

/// The error of a call whose timeout has passed before its turn.
pub(crate) fn expired() -> Error {
    Error::Unavailable(Detail::new("no reply to earlier calls before the timeout"))
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::{sleep, sleep_until};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_burst_may_outlast_the_timeout_only_while_calls_are_answered() {
        let limit = 2 * PLACE_TIME;
        let gate = Gate::default();
        let answered = |_| async {
            sleep(PLACE_TIME / 2).await;
            Ok(())
        };
        assert!(
            join_all((0..6 * CALLS_MAX).map(|_| gate.in_turn(limit, answered)))
                .await
                .iter()
                .all(Result::is_ok)
        );

        let began = Instant::now();
        let unanswered = |deadline| async move {
            sleep_until(deadline).await;
            Err::<(), _>(Error::Unavailable(Detail::default()))
        };
        join_all((0..6 * CALLS_MAX).map(|_| gate.in_turn(limit, unanswered))).await;
        assert_eq!(began.elapsed(), limit);
    }
}
