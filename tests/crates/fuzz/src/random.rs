//! Random choices that depend on nothing but a seed, and random changes of an input.

use base::{Entropy, SeededEntropy};

/// A sequence of random choices.
#[derive(Debug)]
pub struct Random(SeededEntropy);

impl Random {
    /// Starts the sequence of a seed: always the same one for the same seed.
    pub fn new(seed: u64) -> Self {
        Self(SeededEntropy::new(seed))
    }

    /// A number below `bound`, or 0 where `bound` is 0.
    pub fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.0.below(bound as u64)).unwrap_or(0)
    }

    /// True with a probability of one in `times`.
    pub fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    /// Picks an element.
    ///
    /// # Panics
    /// When there is none.
    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.below(choices.len())]
    }

    /// Copies one of the inputs, or returns `None` when there is none.
    pub(crate) fn pick_owned(&mut self, inputs: &[Vec<u8>]) -> Option<Vec<u8>> {
        inputs.get(self.below(inputs.len())).cloned()
    }

    /// Up to `bytes_max` bytes, each as in [`Self::byte`].
    pub fn bytes(&mut self, bytes_max: usize) -> Vec<u8> {
        (0..self.below(bytes_max + 1)).map(|_| self.byte()).collect()
    }

    /// Any byte. Bytes that often have a meaning or end a range are more likely.
    pub fn byte(&mut self) -> u8 {
        const EDGES: &[u8] = b"\0\r\n \"'*$-0\x7f\x80\xff";
        if self.one_in(4) { *self.pick(EDGES) } else { self.below(256) as u8 }
    }

    /// A decimal number as text. Numbers near the limits of the integer types are more likely.
    pub fn number(&mut self) -> String {
        const EDGES: &[i128] = &[
            0,
            1,
            i8::MAX as i128,
            u16::MAX as i128,
            i32::MAX as i128,
            u32::MAX as i128,
            i64::MAX as i128,
            i64::MIN as i128,
            u64::MAX as i128,
            1 << 20,
        ];
        let offset = self.below(3) as i128 - 1;
        match self.below(4) {
            0 => (*self.pick(EDGES) + offset).to_string(),
            1 => self.below(1 << 20).to_string(),
            2 => format!("-{}", self.below(20)),
            _ => self.below(20).to_string(),
        }
    }

    /// Makes one random change to an input: changes, removes, repeats or inserts bytes. The
    /// inserted bytes can be a piece of `other`.
    pub fn vary(&mut self, input: &mut Vec<u8>, other: &[u8]) {
        let at = self.below(input.len() + 1);
        let range = at..(at + 1 + self.below(8)).min(input.len()).max(at);
        match self.below(7) {
            0 if at < input.len() => input[at] = self.byte(),
            1 if at < input.len() => input[at] ^= 1 << self.below(8),
            2 => drop(input.drain(range)),
            3 => input.truncate(at),
            4 => {
                let repeated = input[range].to_vec();
                input.splice(at..at, repeated);
            }
            5 => {
                let number = self.number();
                input.splice(range, number.into_bytes());
            }
            _ => {
                let start = self.below(other.len());
                let piece = &other[start..];
                let piece = &piece[..self.below(piece.len() + 1)];
                input.splice(at..at, piece.iter().copied());
            }
        }
    }
}
