//! What a run has left of its steps and bytes. Costs are fixed numbers, never measured sizes or
//! times, so every replica stops at the same instruction.

use super::error::Abort;
use crate::limits::{BYTES_MAX, STEPS_MAX};
use crate::value::Cost;

/// How many bytes of a string are compared or searched in one step.
const BYTES_PER_STEP: usize = 32;

pub(super) struct Budget {
    steps: usize,
    bytes: usize,
}

impl Budget {
    pub(super) fn new() -> Self {
        Self { steps: STEPS_MAX, bytes: BYTES_MAX }
    }

    pub(super) fn used(&self) -> Cost {
        Cost { steps: STEPS_MAX - self.steps, bytes: BYTES_MAX - self.bytes }
    }

    pub(super) fn steps(&mut self, count: usize) -> Result<(), Abort> {
        self.steps = self.steps.checked_sub(count).ok_or(Abort::Steps)?;
        Ok(())
    }

    /// Charges for reading so many bytes.
    pub(super) fn scan(&mut self, length: usize) -> Result<(), Abort> {
        self.steps(length / BYTES_PER_STEP)
    }

    pub(super) fn bytes(&mut self, count: usize) -> Result<(), Abort> {
        self.bytes = self.bytes.checked_sub(count).ok_or(Abort::Bytes)?;
        Ok(())
    }
}
