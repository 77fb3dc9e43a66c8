//! Documentation of MULTI, EXEC, DISCARD, WATCH and UNWATCH. `connection/transactions.rs` executes
//! them.
