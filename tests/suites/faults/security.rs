//! Users, passwords, certificates, and input from strangers.

pub(crate) mod authority;
mod bad_input;
mod certificates;
mod closed;
mod encryption;
mod erasure;
mod fuzzing;
mod hidden_keys;
mod locked_out;
mod users;
