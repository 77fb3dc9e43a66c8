//! The entry points of the state machine.

mod add_each;
pub(crate) mod admission;
pub(crate) mod apply;
pub(crate) mod blocked_reads;
mod call_steps;
mod collection_costs;
pub(crate) mod command_reads;
mod compound;
pub(crate) mod defaults;
mod exactly_once;
pub(crate) mod fetch_forecast;
mod finder;
mod growth;
mod held_retention;
mod long_commands;
mod obstacles;
mod outage;
mod passing_memory;
pub(crate) mod places;
pub(crate) mod promotion;
pub(crate) mod read_size;
mod reply_bytes;
pub(crate) mod reply_estimate;
mod reply_limit;
mod resolve;
mod scheduled;
mod scripting;
mod split;
mod step;
mod step_sizes;
mod transaction;
pub(crate) mod upkeep;
mod walks;

#[cfg(test)]
mod tests;
mod work;
