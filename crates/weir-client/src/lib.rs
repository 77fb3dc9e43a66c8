//! Start at [`Client`]. For consumer groups, see [`Worker`] and [`Consumer`]; for what to do after a
//! failure, [`Error`].
//!
#![doc = include_str!("../README.md")]
#![deny(missing_docs)]

mod archive;
mod atomic;
pub mod backup;
mod by_leader;
mod call;
mod call_many;
mod call_queues;
mod clock;
mod cluster;
mod conditional;
mod connect;
mod consumer;
mod controls;
mod declaration;
mod defaults;
mod delivery;
mod diagnosis;
mod entry;
mod entry_page;
mod environment;
mod erase;
mod error;
mod format;
mod gate;
mod groups;
mod heartbeat;
mod id;
mod into_bytes;
mod job_changes;
mod job_name;
mod job_options;
mod job_state;
mod job_waits;
mod job_watch;
mod jobs;
pub mod limits;
mod lost;
mod many;
mod nodes;
mod open_calls;
mod open_requests;
mod pages;
mod policy;
mod producer;
mod quotas;
mod random;
mod range;
mod redrive;
mod saved_value;
mod schedule;
mod selected_jobs;
mod selection;
mod shards;
mod shared_reads;
mod shared_writes;
#[cfg_attr(not(feature = "opentelemetry"), path = "no_spans.rs")]
mod spans;
mod streams;
mod tail;
#[cfg(test)]
mod tests;
mod tokens;
#[cfg(feature = "serde")]
mod typed;
mod users;
mod wait_queues;
mod warning;
mod worker;
mod write_queue;

pub use archive::{LostEntries, ScrubCursor, Scrubbed};
pub use atomic::{AppendAll, AppendMulti};
pub use bytes::Bytes;
pub use clock::{KeyAhead, KeysAhead};
pub use cluster::{Lag, Node, NodeStatus, Progress, Replacement, Shard};
pub use conditional::Conditions;
pub use connect::{Builder, Client};
pub use consumer::{Consumer, ConsumerOptions};
pub use controls::{BlockingKey, Controls, Holds, KeyBacklog, Pause};
pub use declaration::{Declaration, Declared};
pub use defaults::Defaults;
pub use delivery::{Delivery, Settled, Settling, Verdict};
pub use diagnosis::{
    ArchiveStatus, Diagnosis, NodeResources, NodeZone, PeerDiagnosis, Problem, ShardCopy,
};
pub use entry::{Append, Description, Entry, Group, IdChoice, Trim};
pub use entry_page::EntryPage;
pub use environment::{DEV_NODES, addresses_in};
pub use erase::{Erased, Erasure, NodeVacuum, VacuumProgress, VacuumStage};
pub use error::{Detail, Error};
pub use groups::{ConsumerGroup, GroupStatus, PendingEntry};
pub use id::{EntryId, EntryIdError};
pub use into_bytes::IntoBytes;
pub use job_name::{JobHandle, JobName};
pub use job_options::JobOptions;
pub use job_state::{JobResult, JobState};
pub use lost::{Lost, LostBecause};
pub use nodes::{NodeCheck, NodeState, Placement, Standby};
pub use policy::{Policy, Position};
pub use producer::Producer;
pub use quotas::Quotas;
pub use range::{Range, Search};
pub use redrive::{Redrive, Redriven};
pub use saved_value::SavedValue;
pub use schedule::{Repeat, Schedule, ScheduledEntry, When};
pub use selected_jobs::{CancelPreview, ListedJob};
pub use selection::Selection;
pub use shards::{ShardSlots, Split};
pub use streams::{Retention, StreamStatus};
pub use tail::Follow;
pub use tokens::{AccessToken, TokenRequest};
#[cfg(feature = "serde")]
pub use typed::{Payload, TypedEntry, TypedStream};
pub use users::User;
pub use worker::Worker;
