//! What the tests of the whole product share: clusters of real processes, clients, load, faults, and the fault
//! campaigns of `scripts/`. Nodes are observed as clients observe them, never from inside.

pub mod bucket;
pub mod chaos;
pub mod client;
pub mod cluster;
pub mod compared;
pub mod conformance;
pub mod damage;
pub mod figures;
pub mod grpc;
mod lock;
pub mod machine;
pub mod mounted;
pub mod overload;
pub mod patience;
pub mod power_cut;
pub mod program;
pub mod shell;
pub mod skips;
pub mod soak;
pub mod speed;
pub mod traffic;
pub mod wait;
pub mod workers;
pub mod writers;

pub use extent;
