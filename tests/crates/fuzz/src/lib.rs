//! Fuzzing that plain `cargo test` runs. Each input is made from its number, and a check must pass
//! for it within 50 ms of processor time and 256 MiB of memory. Only tests depend on this crate.
//! All randomness comes from the input's number, so every run can be repeated.
//!
//! A target is one file `fuzz.rs` beside the code under test: a [`Target`] and its check. Small
//! inputs worth keeping are files in the crate's `corpus` folder; they are checked first and then
//! varied. Under `scripts/fuzz`, libFuzzer goes on from these inputs, guided by coverage.
//!
//! Environment variables choose the inputs:
//!
//! * `WEIR_TEST_SEED=n` checks only input number `n`.
//! * `WEIR_TEST_INPUTS=n` checks `n` inputs.
//! * `WEIR_TEST_FIRST=n` starts at input number `n`.
//! * `WEIR_TEST_CORPUS=DIR` also checks the files of that folder, such as those that libFuzzer has kept.

mod bounds;
#[cfg(feature = "guided")]
mod guided;
mod memory;
mod random;

use std::path::Path;

use bounds::Cost;
pub use memory::{allocated_bytes, allocations, allocations_bytes, peak_bytes_of};
pub use random::Random;

/// How many bytes of a failing input the report shows.
const SHOWN_BYTES_MAX: usize = 4096;

/// Replaces the input's number for inputs that have none.
const CORPUS_NUMBER: u64 = u64::MAX;

/// A piece of code under test and its inputs.
pub struct Target<'a> {
    /// The name in reports.
    pub name: &'static str,
    /// How many made inputs a run checks, unless `WEIR_TEST_INPUTS` is set.
    pub inputs_count: u64,
    /// Inputs that are checked first and then varied.
    pub corpus: Vec<Vec<u8>>,
    /// Makes an input that resembles a valid one more often than random bytes do.
    pub make: &'a (dyn Fn(&mut Random) -> Vec<u8> + Sync),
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
    /// Checks every input of the corpus and then the made inputs. The check may keep state.
    ///
    /// # Panics
    /// When a check panics or costs too much. The message has the input and its number.
    pub fn run<C: FnMut(&[u8])>(&self, new_check: impl FnOnce() -> C) {
        let mut check = new_check();
        let variable = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
        let count = variable("WEIR_TEST_INPUTS").unwrap_or(self.inputs_count);
        let first = variable("WEIR_TEST_FIRST").unwrap_or(0);
        let folder = std::env::var_os("WEIR_TEST_CORPUS").map(std::path::PathBuf::from);
        #[cfg(feature = "guided")]
        if let Some(folder) = &folder {
            let made = (first..first + guided::MADE_INPUTS).map(|number| self.input(number));
            let seeds = self.corpus.iter().cloned().chain(made);
            return guided::run(folder, seeds, count, &mut |input| {
                self.assert_passes(CORPUS_NUMBER, input, &mut check);
            });
        }
        let numbers =
            variable("WEIR_TEST_SEED").map_or(first..first + count, |number| number..number + 1);
        let kept = self.corpus.iter().cloned().chain(folder.iter().flat_map(|it| corpus_of(it)));
        let inputs = kept
            .map(|input| (CORPUS_NUMBER, input))
            .chain(numbers.map(|number| (number, self.input(number))));
        let costs = inputs.map(|(number, input)| self.assert_passes(number, &input, &mut check));
        let Cost { time, bytes } = costs.fold(Cost::default(), Cost::max);
        #[expect(clippy::print_stdout, reason = "the test harness captures it")]
        {
            println!(
                "{}: all {count} inputs, at most {time:.1?} and {} KiB",
                self.name,
                bytes >> 10
            );
        }
    }

    fn assert_passes(&self, number: u64, input: &[u8], check: &mut impl FnMut(&[u8])) -> Cost {
        bounds::check(number, input, check).unwrap_or_else(|reason| {
            let label = if number == CORPUS_NUMBER {
                "of the corpus".to_owned()
            } else {
                format!("WEIR_TEST_SEED={number}")
            };
            let shown = input[..input.len().min(SHOWN_BYTES_MAX)].escape_ascii();
            panic!("{}: input {label} fails: it {reason}\nb\"{shown}\"", self.name)
        })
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
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;
    use std::sync::Mutex;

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
    fn a_failure_reports_the_number_and_the_input() {
        let failing = || |input: &[u8]| assert!(!input.contains(&7), "a seven");
        let run = || target(100_000).run(failing);
        let report = *catch_unwind(run).unwrap_err().downcast::<String>().unwrap();
        assert!(report.contains("WEIR_TEST_SEED="), "{report}");
        assert!(report.contains("\\x07"), "{report}");
    }
}
