//! The shards of a node as the rest of the program sees them: requests and their answers, status,
//! settings, and what operators ask for. The crate `shards` implements these traits. This one knows
//! neither openraft nor sled, so the ports compile without them.

mod answer;
pub mod assessment;
mod backup;
pub mod board;
mod bus;
pub mod client_memory;
pub mod defaults;
pub mod format;
mod management;
mod member;
mod members;
mod node_error;
mod pipeline;
pub mod problem;
mod reach;
mod reply_room;
mod scrub;
mod send_state;
pub mod settings;
mod shards;
mod status;
mod stop_delay;
mod subscription;
pub mod tasks;
mod unavailable;
mod users;
mod vacuum;

pub use answer::{AdminError, Observer, Outcome, Pending, ProposeError};
pub use backup::{BackupError, ShardBackup};
pub use bus::{
    Bus, BusListener, BusMessage, BusPeers, MessagePosition, Notice, PeerAnswers, Publication,
};
pub use client_memory::ClientMemory;
pub use management::Management;
pub use member::Member;
pub use members::Members;
pub use node_error::NodeError;
pub use pipeline::{Pipeline, Turn};
pub use reach::Unreached;
pub use reply_room::{NO_REPLY_MEMORY, ReplyBounds, ReplyKind, ReplyRoom, ReplySender};
pub use scrub::{ScrubCursor, Scrubbed};
pub use send_state::SendState;
pub use shards::{ClusterView, ReplicaCount, Shards};
pub use status::{
    ArchiveStatus, DiskSpace, DiskUsage, NodeStatus, PeerStatus, ShardPlacement, ShardStatus,
    SplitStatus, reaches_majority,
};
pub use stop_delay::{StopDelay, StopDelays};
pub use subscription::{Subscriber, Subscription, SubscriptionChange, Wait, Wake};
pub use topology::{InvalidZone, MemberChange, NodeState, SplitStage, Zone};
pub use topology::{health, lineage};
pub use unavailable::Unavailable;
pub use users::{KnownUsers, LEASE};
pub use vacuum::{NodeVacuum, VacuumId, VacuumStage};
