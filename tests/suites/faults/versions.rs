//! The data and the programs of released versions.

mod crashed;
mod history;
pub(crate) mod released;
pub(crate) mod upgrade;
