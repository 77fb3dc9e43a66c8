//! What the tests of the whole product share: clusters of real processes, clients, load, faults, and the fault
//! campaigns of `scripts/`. Nodes are observed as clients observe them, never from inside.

mod balancer;
pub mod blocked;
pub mod cargo;
pub mod client;
pub mod cluster;
pub mod conformance;
pub mod grpc;
mod lock;
pub mod machine;
pub mod program;
pub mod proxies;
pub mod shell;
pub mod skips;
pub mod timeouts;
pub mod wait;
pub mod workers;
pub mod writers;

#[cfg(feature = "slow")]
pub mod bucket;
#[cfg(feature = "slow")]
pub mod chaos;
#[cfg(feature = "slow")]
pub mod compared;
#[cfg(feature = "slow")]
pub mod damage;
#[cfg(feature = "slow")]
pub mod figures;
#[cfg(feature = "slow")]
pub mod mounted;
#[cfg(feature = "slow")]
pub mod overload;
#[cfg(feature = "slow")]
pub mod power_cut;
#[cfg(feature = "slow")]
pub mod soak;
#[cfg(feature = "slow")]
pub mod speed;
#[cfg(feature = "slow")]
pub mod traffic;

pub use test_size;
