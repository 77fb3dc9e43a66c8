//! Fuzzing that plain `cargo test` runs. Each input is made from its number, and a check must pass
//! for it within 50 ms of processor time and 256 MiB of memory. Only tests depend on this crate.
//! All randomness comes from the input's number, so every run can be repeated.
//!
//! A target is one file `fuzz.rs` beside the code under test: a [`Target`] and its check. Small
//! inputs worth keeping are files in the crate's `corpus` folder; they are checked first and then
//! varied. A check takes bytes and nothing else, so that a coverage-guided fuzzer can call it too.
//!
//! Environment variables choose the inputs:
//!
//! * `WEIR_TEST_SEED=n` checks only input number `n`.
//! * `WEIR_TEST_INPUTS=n` checks `n` inputs.
//! * `WEIR_TEST_FIRST=n` starts at input number `n`.

mod bounds;
mod memory;
mod progress;
mod random;
mod shrink;

use std::fmt::Write;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use bounds::{Cost, Violation};
pub use memory::{allocated_bytes, allocations, allocations_bytes};
use progress::Checked;
pub use random::Random;

/// How many bytes of a failing input the report shows.
const SHOWN_BYTES_MAX: usize = 4096;
/// After how many inputs a thread updates the progress.
const INPUTS_PER_UPDATE: u64 = 256;
/// Replaces the input's number for inputs of the corpus, which have none.
const CORPUS_NUMBER: u64 = u64::MAX;

/// A piece of code under test and its inputs.
pub struct Target<'a> {
    /// The name in reports and progress lines.
    pub name: &'static str,
    /// How many made inputs a run checks, unless `WEIR_TEST_INPUTS` is set.
    pub inputs_count: u64,
    /// Inputs that are checked first and then varied.
    pub corpus: Vec<Vec<u8>>,
    /// Makes an input that resembles a valid one more often than random bytes do.
    pub make: &'a (dyn Fn(&mut Random) -> Vec<u8> + Sync),
}

/// An input for which the check failed.
struct FailingInput {
    number: u64,
    input: Vec<u8>,
    reason: Violation,
}

/// Reads every file of a folder as one input, in the order of the file names.
pub fn corpus_of(folder: &Path) -> Vec<Vec<u8>> {
    let files = std::fs::read_dir(folder).unwrap_or_else(|error| panic!("{folder:?}: {error}"));
    let mut paths: Vec<_> =
        files.map(|file| file.expect("a folder can be listed").path()).collect();
    paths.sort();
    paths.iter().map(|path| std::fs::read(path).expect("a file of the corpus is read")).collect()
}

/// Runs a target whose inputs are variations of a corpus.
///
/// `accepts` says whether the code under test accepts an input. It must accept every input of the
/// corpus; for a variation it only must not panic or cost too much.
///
/// # Panics
/// As [`Target::run`], and when an input of the corpus is not accepted.
pub fn feed_varied(
    name: &'static str,
    inputs_count: u64,
    corpus: &[Vec<u8>],
    accepts: impl Fn(&[u8]) -> bool + Sync,
) {
    for (index, input) in corpus.iter().enumerate() {
        assert!(accepts(input), "{name}: input {index} of the corpus is not accepted");
    }
    let make = |random: &mut Random| {
        let mut input = random.pick(corpus).clone();
        let other = random.pick(corpus).clone();
        (0..1 + random.below(3)).for_each(|_| random.vary(&mut input, &other));
        input
    };
    let target = Target { name, inputs_count, corpus: corpus.to_vec(), make: &make };
    target.run(|| {
        |input: &[u8]| {
            accepts(input);
        }
    });
}

impl Target<'_> {
    /// Checks every input of the corpus and then the made inputs.
    ///
    /// `new_check` is called once per thread, so a check may keep state.
    ///
    /// # Panics
    /// When a check panics or costs too much. The message has the input's number and a shortened
    /// input that still fails.
    pub fn run<C: FnMut(&[u8])>(&self, new_check: impl Fn() -> C + Sync) {
        let mut check = new_check();
        for (index, input) in self.corpus.iter().enumerate() {
            if let Err(reason) = bounds::check(CORPUS_NUMBER, input, &mut check) {
                let failure = FailingInput { number: CORPUS_NUMBER, input: input.clone(), reason };
                let label = format!("{index} of the corpus");
                panic!("{}", self.report(&label, &failure, &new_check));
            }
        }
        let variable = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
        let count = variable("WEIR_TEST_INPUTS").unwrap_or(self.inputs_count);
        let first = variable("WEIR_TEST_FIRST").unwrap_or(0);
        let single = variable("WEIR_TEST_SEED").map(|number| number..number + 1);
        let numbers = single.unwrap_or(first..first + count);
        if let Some(failure) = self.first_failure(numbers, &new_check) {
            let label = format!("WEIR_TEST_SEED={}", failure.number);
            panic!("{}", self.report(&label, &failure, &new_check));
        }
    }

    /// Checks the inputs on one thread per processor, until one fails.
    fn first_failure<C: FnMut(&[u8])>(
        &self,
        numbers: std::ops::Range<u64>,
        new_check: &(impl Fn() -> C + Sync),
    ) -> Option<FailingInput> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let stop = AtomicBool::new(false);
        let failed = Mutex::new(None);
        let progress = Checked::new(self.name, numbers.end - numbers.start);
        std::thread::scope(|scope| {
            for thread in 0..threads {
                let own_numbers = numbers.clone().skip(thread).step_by(threads);
                let stop = &stop;
                let failed = &failed;
                let progress = &progress;
                scope.spawn(move || {
                    let mut check = new_check();
                    let failure = self.check_inputs(own_numbers, &mut check, stop, progress);
                    if let Some(failure) = failure {
                        stop.store(true, Ordering::Relaxed);
                        failed.lock().expect("no thread panics with it").get_or_insert(failure);
                    }
                });
            }
        });
        let failed = failed.into_inner().expect("no thread panics with it");
        if failed.is_none() {
            progress.end();
        }
        failed
    }

    /// Checks the inputs of one thread, until one fails or another thread stops the run.
    fn check_inputs(
        &self,
        numbers: impl Iterator<Item = u64>,
        check: &mut impl FnMut(&[u8]),
        stop: &AtomicBool,
        progress: &Checked,
    ) -> Option<FailingInput> {
        let mut inputs = 0;
        let mut highest = Cost::default();
        for number in numbers {
            if stop.load(Ordering::Relaxed) {
                return None;
            }
            let input = self.input(number);
            match bounds::check(number, &input, check) {
                Ok(cost) => highest = highest.max(cost),
                Err(reason) => return Some(FailingInput { number, input, reason }),
            }
            inputs += 1;
            if inputs == INPUTS_PER_UPDATE {
                progress.add(std::mem::take(&mut inputs), highest);
            }
        }
        progress.add(inputs, highest);
        None
    }

    /// Makes the input with a number: always the same bytes for the same number and corpus.
    fn input(&self, number: u64) -> Vec<u8> {
        let mut random = Random::new(number);
        let kept = random.pick_owned(&self.corpus).filter(|_| random.one_in(4));
        let vary = kept.is_some() || random.one_in(4);
        let mut input = kept.unwrap_or_else(|| (self.make)(&mut random));
        if vary {
            for _ in 0..1 + random.below(3) {
                let other = random.pick_owned(&self.corpus).filter(|_| random.one_in(4));
                random.vary(&mut input, other.as_deref().unwrap_or_default());
            }
        }
        input
    }

    /// Describes a failure, with the shortest input found that still fails.
    fn report<C: FnMut(&[u8])>(
        &self,
        label: &str,
        failure: &FailingInput,
        new_check: &impl Fn() -> C,
    ) -> String {
        let FailingInput { number, input, reason } = failure;
        let fails = |bytes: &[u8]| {
            shrink::without_panic_messages(|| {
                bounds::check(*number, bytes, &mut new_check()).is_err()
            })
        };
        let shortest = shrink::shrink(input.clone(), fails);
        let shown = shortest[..shortest.len().min(SHOWN_BYTES_MAX)].escape_ascii();
        let mut report = format!("{}: input {label} fails: it {reason}\n", self.name);
        let bytes = shortest.len();
        let all = input.len();
        let _ = write!(report, "{bytes} of its {all} bytes are enough: b\"{shown}\"");
        report
    }
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use super::*;

    fn target(inputs_count: u64) -> Target<'static> {
        let make = &|random: &mut Random| random.bytes(20);
        Target { name: "tests", inputs_count, corpus: vec![b"kept".to_vec()], make }
    }

    #[test]
    fn the_same_number_always_makes_the_same_input() {
        let target = target(0);
        let inputs: Vec<_> = (0..1000).map(|number| target.input(number)).collect();
        assert!((0..1000).rev().all(|number| target.input(number) == inputs[number as usize]));
        let different: std::collections::BTreeSet<_> = inputs.iter().collect();
        assert!(different.len() > 800, "only {} different inputs", different.len());
    }

    #[test]
    fn every_input_is_checked_once_and_the_corpus_first() {
        let seen = Mutex::new(Vec::new());
        target(999).run(|| |input: &[u8]| seen.lock().unwrap().push(input.to_vec()));
        let seen = seen.into_inner().unwrap();
        assert_eq!((seen.len(), &seen[0][..]), (1000, &b"kept"[..]));
    }

    #[test]
    fn a_failure_reports_the_number_and_a_shortened_input() {
        let failing = || |input: &[u8]| assert!(!input.contains(&7), "a seven");
        let run = || shrink::without_panic_messages(|| target(100_000).run(failing));
        let report = *catch_unwind(run).unwrap_err().downcast::<String>().unwrap();
        assert!(report.contains("WEIR_TEST_SEED="), "{report}");
        assert!(report.contains("1 of its ") && report.ends_with("b\"\\x07\""), "{report}");
    }
}
