//! The entry points of the state machine.

mod add_each;
mod apply;
mod call_steps;
mod compound;
pub(crate) mod defaults;
mod estimate;
mod exactly_once;
mod finder;
pub(crate) mod forecast;
pub(crate) mod lookahead;
mod outage;
pub(crate) mod promotion;
pub(crate) mod readiness;
mod reply_bytes;
mod resolve;
mod scheduled;
mod scripting;
mod split;
pub(crate) mod step;
mod transaction;
pub(crate) mod upkeep;

#[cfg(test)]
mod tests;
