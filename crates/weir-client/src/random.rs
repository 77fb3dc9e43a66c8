//! Random numbers. The standard library takes the keys of its hashers from the operating system, and gives each
//! `RandomState` other ones.

use std::hash::{BuildHasher, RandomState};

pub(crate) fn number() -> u64 {
    // A forked child has the keys of its parent.
    RandomState::new().hash_one(std::process::id())
}

/// 128 unpredictable bits in hexadecimal.
pub(crate) fn name() -> String {
    format!("{:016x}{:016x}", number(), number())
}
