//! The budget of a running script: the steps and bytes that it may still use. Costs are fixed numbers,
//! never measured sizes or times, so every replica stops at the same instruction.

use super::error::Abort;
use crate::value::Cost;

/// How many bytes of a string are compared or searched in one step.
const BYTES_PER_STEP: usize = 32;

pub(super) struct Budget {
    given: Cost,
    steps: usize,
    bytes: usize,
}

impl Budget {
    pub(super) fn new(given: Cost) -> Self {
        Self { given, steps: given.steps, bytes: given.bytes }
    }

    pub(super) fn used(&self) -> Cost {
        Cost { steps: self.given.steps - self.steps, bytes: self.given.bytes - self.bytes }
    }

    pub(super) fn steps_left(&mut self) -> &mut usize {
        &mut self.steps
    }

    pub(super) fn steps(&mut self, count: usize) -> Result<(), Abort> {
        self.steps = self.steps.checked_sub(count).ok_or(Abort::Steps(self.given.steps))?;
        Ok(())
    }

    /// Charges the script's budget the steps for reading `length` bytes of a string.
    pub(super) fn scan(&mut self, length: usize) -> Result<(), Abort> {
        self.steps(length / BYTES_PER_STEP)
    }

    pub(super) fn bytes(&mut self, count: usize) -> Result<(), Abort> {
        self.bytes = self.bytes.checked_sub(count).ok_or(Abort::Bytes(self.given.bytes))?;
        Ok(())
    }
}
