//! A number that `CONFIG SET` changes while connections read it.

use std::sync::atomic::{AtomicU64, Ordering};

/// A number that changes at run time.
#[derive(Debug)]
pub struct Number(AtomicU64);

impl Number {
    pub fn new(value: u64) -> Self {
        Self(AtomicU64::new(value))
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub fn set(&self, value: u64) {
        self.0.store(value, Ordering::Relaxed);
    }
}
