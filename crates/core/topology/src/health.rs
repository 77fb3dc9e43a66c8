//! One node's view of the health of all nodes and of the links between them. Leadership, balancing,
//! readiness, status and alerts read this view, and measure nothing themselves.
//!
//! ```text
//! measurements -> Observer -> Vitals, which the peers get
//! the peers' Vitals ---^   -> Health -> Shedding: the clients to send away
//!                                    -> Fitness, BackOff: who should lead, and when to transfer
//! ```

mod back_off;
mod observer;
mod processor;
mod shedding;
#[cfg(test)]
mod tests;
mod trials;
mod view;
mod vitals;

pub use back_off::BackOff;
pub use observer::{LinkSample, Observer, Sample, ShardSample};
pub use shedding::Shedding;
pub use trials::{Leaders, Trials, led_count};
pub use view::{Fitness, Health};
pub use vitals::{Bulletin, DiskFault, LinkFault, SAMPLE_EVERY, Service, Vitals};
