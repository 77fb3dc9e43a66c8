//! Two small models of a shard split, each checked in every reachable state.
//!
//! * [`requests`]: gateways, sessions, retries and changes of leaders while shards are cut.
//! * [`driver`]: the log entries with which a shard and the meta group agree on a split.
//!
//! The models describe the protocol and share no code with the product. Each has a list of defects
//! that remove one rule. A test for each defect expects a counterexample, which shows that the rule
//! is needed and that the properties can fail.
//!
//! `WEIR_TEST_LONG=1` raises the bounds. `--nocapture` prints the numbers of states and the
//! counterexamples.

mod check;
mod driver;
mod requests;
