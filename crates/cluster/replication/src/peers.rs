//! What nodes say to each other over the links of the crate `transport`: the router that delivers
//! calls and append sessions, the bytes of Raft's messages, and the clock that follows the peers'.

pub(crate) mod batching;
pub mod clock;
mod grace_period;
pub(crate) mod layout;
pub mod memory;
pub mod router;
pub(crate) mod wire;
