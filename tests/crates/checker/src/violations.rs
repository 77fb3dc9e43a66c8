//! Violations of the rules, collected as the checks find them.

use std::collections::BTreeMap;

/// A broken rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Number of the check.
    pub check: u8,
    pub text: String,
}

/// More violations of one check say nothing new.
pub const SHOWN_MAX: usize = 20;

/// Collects violations.
#[derive(Debug, Default)]
pub(crate) struct Violations {
    pub(crate) violations: Vec<Violation>,
    pub(crate) counts: BTreeMap<u8, usize>,
}

impl Violations {
    pub(crate) fn add(&mut self, check: u8, text: impl FnOnce() -> String) {
        let count = self.counts.entry(check).or_default();
        *count += 1;
        if *count <= SHOWN_MAX {
            self.violations.push(Violation { check, text: text() });
        }
    }
}
