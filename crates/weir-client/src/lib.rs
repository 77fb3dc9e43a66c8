//! The Rust client of Weir's gRPC API: it appends to streams and reads them, works in consumer
//! groups with a [`Worker`] or a [`Consumer`], and administers the cluster.
//!
//! A [`Client`] takes the addresses of several nodes. If a node fails, the client continues at
//! another one. It retries reads, and writes that certainly had no effect. It never repeats a write
//! that may have happened: that write returns [`Error::Unknown`], and the caller decides.
//! [`Client::append_once`] makes an append safe to repeat.
//!
//! ```no_run
//! use weir_client::{Append, Client, Range};
//! use futures::TryStreamExt;
//!
//! # async fn hello() -> Result<(), weir_client::Error> {
//! let client = Client::connect(["127.0.0.1:6381", "127.0.0.1:6391"])?;
//! let id = client.append(Append::to("orders").field("item", "7")).await?;
//! println!("on disk, on a majority: {id}");
//!
//! let mut entries = client.range(Range::of("orders").limit(10));
//! while let Some(entry) = entries.try_next().await? {
//!     println!("{} has {} fields", entry.id, entry.fields.len());
//! }
//! # Ok(())
//! # }
//! ```

pub mod backup;
mod call;
mod cluster;
mod conditional;
mod connect;
mod consumer;
mod delivery;
mod diagnosis;
mod entry;
mod error;
mod groups;
mod id;
pub mod limits;
mod many;
mod nodes;
mod pages;
mod policy;
mod range;
mod shards;
mod streams;
mod tail;
#[cfg(test)]
mod tests;
mod users;
mod worker;

pub use cluster::{Lag, Node, NodeStatus, Progress, Replacement, Shard};
pub use conditional::Conditions;
pub use connect::{Builder, Client};
pub use consumer::{Consumer, ConsumerOptions};
pub use delivery::{Delivery, Settled, Settling, Verdict};
pub use diagnosis::{Diagnosis, Problem, ShardCopy};
pub use entry::{Append, Description, Entry, Group, IdChoice, Trim};
pub use error::{Detail, Error};
pub use groups::{ConsumerGroup, GroupStatus, PendingEntry, Redriven};
pub use id::{EntryId, EntryIdError};
pub use nodes::{NodeCheck, NodeState, Placement};
pub use policy::{Policy, Position};
pub use range::Range;
pub use shards::{ShardSlots, Split};
pub use streams::{Retention, StreamStatus};
pub use users::User;
pub use worker::Worker;
