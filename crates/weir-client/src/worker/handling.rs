//! `Handling`: one call of a handler. Its error, its panic and its timeout each become a retry with a reason, and a warning.

use std::any::Any;
use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::timeout;

use crate::lost::{JOBS, Jobs};
use crate::warning::warn;
use crate::{LostBecause, Verdict};

/// The most causes of an error that go into a reason.
const CAUSES_MAX: usize = 16;

type Panic = Box<dyn Any + Send>;

pub(super) struct Handling<F> {
    jobs: Jobs,
    /// A handler may panic before it returns its future.
    called: Result<F, Panic>,
}

impl<F, T, E> Handling<F>
where
    F: Future<Output = Result<T, E>>,
    T: Into<Verdict>,
    E: Into<Box<dyn Error>>,
{
    /// Calls the handler, which can then find the signals of its jobs. There is at least one job.
    pub(super) fn begin(jobs: Jobs, handler: impl FnOnce() -> F) -> Self {
        jobs.iter().for_each(|(_, lost)| lost.note_begun());
        let called = catch_unwind(AssertUnwindSafe(|| JOBS.sync_scope(jobs.clone(), handler)));
        Self { jobs, called }
    }

    pub(super) async fn verdict(self, limit: Option<Duration>) -> Verdict {
        let Self { jobs, called } = self;
        let handling = async {
            let returned = called?.map(|it| it.map(T::into).map_err(|it| text_of(&*it.into())));
            AssertUnwindSafe(returned).catch_unwind().await
        };
        // The handler is dropped only at the end, so that its destructors can see the signal of a timeout.
        let handling = pin!(JOBS.scope(jobs.clone(), handling));
        let reason = match within(limit, handling).await {
            Ok(Ok(Ok(verdict))) => return verdict,
            Ok(Ok(Err(_))) if jobs.iter().all(|(_, lost)| lost.is_set()) => {
                return Verdict::Release;
            }
            Ok(Ok(Err(error))) => error,
            Ok(Err(panic)) => format!("the handler has panicked: {}", message_of(&panic)),
            Err(limit) => {
                jobs.iter().for_each(|(_, lost)| lost.set(LostBecause::TimedOut));
                format!("the handler has taken longer than {limit:?}")
            }
        };
        let place = match jobs.len() {
            1 => format!("entry {}", jobs[0].0),
            count => format!("a batch of {count} from entry {} on", jobs[0].0),
        };
        warn(format_args!("the handler has failed at {place}: {reason}"));
        failure(reason)
    }
}

pub(super) fn failure(reason: impl Into<String>) -> Verdict {
    Verdict::RetryBecause { reason: reason.into(), delay: None }
}

/// The error's message, and those of its causes that it doesn't repeat.
fn text_of(error: &(dyn Error + 'static)) -> String {
    let causes = std::iter::successors(error.source(), |it| (*it).source()).take(CAUSES_MAX);
    causes.map(ToString::to_string).fold(error.to_string(), |text, cause| {
        if text.contains(&cause) { text } else { format!("{text}: {cause}") }
    })
}

fn message_of(panic: &Panic) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or(panic.downcast_ref::<&str>().copied()).unwrap_or("its message is no text")
}

/// Returns the limit as the error once it has passed. It is split into consecutive shorter timeouts, so that another
/// handler which blocks the runtime uses up only one of them.
async fn within<T>(
    limit: Option<Duration>,
    mut handler: impl Future<Output = T> + Unpin,
) -> Result<T, Duration> {
    const PARTS: u32 = 10;
    let Some(limit) = limit else { return Ok(handler.await) };
    for _ in 0..PARTS {
        if let Ok(ended) = timeout(limit / PARTS, &mut handler).await {
            return Ok(ended);
        }
    }
    Err(limit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_blocked_runtime_does_not_use_up_the_time_of_a_handler() {
        let limit = Duration::from_secs(1);
        let handler = pin!(async {
            for _ in 0..3 {
                tokio::time::sleep(limit / 20).await;
            }
        });
        let (ended, ()) =
            tokio::join!(within(Some(limit), handler), tokio::time::advance(5 * limit));
        assert_eq!(ended, Ok(()));
    }
}
