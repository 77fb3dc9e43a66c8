//! Nodes that die, hang, fall behind or are far away.

mod behind;
mod chaos;
mod distance;
mod slow_machine;
mod stopping;
