//! Runs the check of one input and refuses a cost above the limits of time and memory.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;
use std::time::Duration;

use crate::memory;

/// The most processor time that an input may take in an optimised build. It is processor time
/// because the load of other programs does not change that.
const TIME_MAX: Duration = Duration::from_millis(50);
/// How much more time a build without optimisation gets. Debug assertions are taken as its sign.
const DEFAULT_FACTOR: u32 = if cfg!(debug_assertions) { 10 } else { 1 };
/// What [`TIME_MAX`] is multiplied by. `WEIR_TEST_TIME_FACTOR` sets it for builds that a sanitizer
/// makes slower, and for optimised builds with debug assertions.
static FACTOR: LazyLock<u32> = LazyLock::new(|| {
    let variable = std::env::var("WEIR_TEST_TIME_FACTOR").ok();
    variable.and_then(|text| text.parse().ok()).unwrap_or(DEFAULT_FACTOR)
});
/// The most memory that an input may take at one time.
const BYTES_MAX: usize = 256 << 20;
/// How often a slow input is measured. The fastest run counts, because something that the machine
/// does only once may slow the first run down.
const RUNS_MAX: usize = 3;

/// The processor time and memory that a check took.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cost {
    pub(crate) time: Duration,
    pub(crate) bytes: usize,
}

impl Cost {
    /// The higher time and the higher memory of the two.
    pub(crate) fn max(self, other: Self) -> Self {
        Self { time: self.time.max(other.time), bytes: self.bytes.max(other.bytes) }
    }
}

/// Why an input fails. Its text completes the sentence "the input ...".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Violation {
    Panic,
    TooSlow(Duration),
    TooLarge { bytes: usize },
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Panic => f.write_str("panics"),
            Self::TooSlow(time) => write!(f, "takes {time:?}, at most {:?}", TIME_MAX * *FACTOR),
            Self::TooLarge { bytes } => write!(f, "holds {bytes} bytes, at most {BYTES_MAX}"),
        }
    }
}

/// Runs the check for an input and returns its cost.
///
/// # Errors
/// The check panics or costs too much.
pub(crate) fn check(
    number: u64,
    input: &[u8],
    check: &mut impl FnMut(&[u8]),
) -> Result<Cost, Violation> {
    let mut cost = run_once(number, input, check)?;
    for _ in 1..RUNS_MAX {
        if cost.time <= TIME_MAX * *FACTOR {
            break;
        }
        cost.time = cost.time.min(run_once(number, input, check)?.time);
    }
    if cost.time > TIME_MAX * *FACTOR {
        return Err(Violation::TooSlow(cost.time));
    }
    if cost.bytes > BYTES_MAX {
        return Err(Violation::TooLarge { bytes: cost.bytes });
    }
    Ok(cost)
}

fn run_once(number: u64, input: &[u8], check: &mut impl FnMut(&[u8])) -> Result<Cost, Violation> {
    let before = base::thread_time();
    let measured =
        memory::measure(number, || catch_unwind(AssertUnwindSafe(|| check(input))).is_err());
    let time = base::thread_time().saturating_sub(before);
    if measured.value {
        return Err(Violation::Panic);
    }
    Ok(Cost { time, bytes: measured.bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(debug_assertions, ignore = "slow")]
    fn an_input_is_refused_when_it_is_always_slow_but_not_when_it_was_slow_once() {
        let spin = |time: Duration| {
            let start = base::thread_time();
            while base::thread_time() - start < time {}
        };
        let refused = check(0, b"", &mut |_| spin(TIME_MAX * *FACTOR + Duration::from_millis(1)));
        assert!(matches!(refused, Err(Violation::TooSlow(_))), "{refused:?}");
        let mut first = true;
        let once = check(0, b"", &mut |_| {
            if std::mem::take(&mut first) {
                spin(2 * TIME_MAX * *FACTOR);
            }
        });
        assert!(once.is_ok_and(|cost| cost.time < TIME_MAX * *FACTOR));
    }

    #[test]
    fn an_input_that_takes_too_much_memory_is_refused() {
        let allocate = |bytes: usize| move |_: &[u8]| drop(Vec::<u8>::with_capacity(bytes));
        let refused = check(0, b"", &mut allocate(BYTES_MAX + 1));
        assert!(matches!(refused, Err(Violation::TooLarge { .. })), "{refused:?}");
        assert_eq!(check(0, b"", &mut allocate(BYTES_MAX)).map(|cost| cost.bytes), Ok(BYTES_MAX));
    }
}
