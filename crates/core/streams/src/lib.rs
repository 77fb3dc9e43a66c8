//! The data model of Redis Streams as a deterministic state machine.
//!
//! ```text
//! apply(state, blocks, stamp, command) -> reply + events
//! ```
//! `blocks` gives the state those sealed blocks that it has handed to the store. A sealed block
//! never changes, so the moment at which it is fetched decides nothing. The same holds for the pages
//! of a folded index, and for a stream that was evicted: it is loaded before anything changes it.
//!
//! The crate uses no clock, no I/O, no randomness, no threads and no iteration order that differs
//! between nodes: the same commands give the same state, replies and hash on every replica. It also
//! defines the encoding of commands and of every part of the state, since both outlive the process.
//!
//! # Folders
//!
//! Lowest first. A file uses its own folder and lower ones only.
//!
//! | folder | contents |
//! |---|---|
//! | `api` | what callers exchange with the state machine: commands, queries, replies, events |
//! | `encoding` | the bytes of commands, queries, replies and batches |
//! | `data` | one key: a stream's blocks, groups and producers' ids; a string; a collection |
//! | `shard` | the state of one shard: its streams by key, its slots, and the sessions of gateways |
//! | `shard/checkpoint` | saving and loading that state, evicting streams, folding indexes, and the hash |
//! | `commands` | what each command does |
//! | `queries` | how each query is answered |
//! | `machine` | the entry points: `apply`, `answer`, `resolve`, exactly-once admission, transactions, scripts |

mod api;
mod commands;
mod data;
mod encoding;
mod machine;
mod queries;
mod shard;

pub use api::activity::Activity;
pub use api::budgets::Budgets;
pub use api::command::properties::{Reach, Role, Routing};
pub use api::content::ContentHash;
pub use api::dialect::{Call, Dialect};
pub use api::key::KeyType;
pub use api::reply_memory::ReplyMemory;
pub use api::rules::{Behaviour, Rules};
pub use api::session::{Admit, NotAdmitted, Origin, ReadSession, SEQUENCE_FIRST, SessionId};
pub use api::settings::{ShardSettings, ValueLimits};
pub use api::texts::Texts;
pub use api::{
    clock, collection, command, controls, copies, decimal, defaults, delivery, erasure, error,
    event, forecast, glob, id, jobs, letters, limits, list, long_range, lost, memory, policy,
    priority, query, quotas, reply, restore, restriction, schedule, scripting, split, string,
};
pub use commands::letter_metadata::DeadLetterMetadata;
pub use data::blocks::block::{Block, Blocks, NoBlocks};
pub use data::blocks::index_page::IndexPage;
pub use data::groups::offer::Offer;
pub use data::idempotence::id_of_fields;
pub use data::part_key::{
    block_of_part, block_part_key, is_block_part, last_block_key, last_fetched_key, lost_with_part,
    page_of_part, page_part_key, stream_prefix, text_of_part, timetable_part_key,
};
pub use data::steps::of as steps_of;
pub use encoding::batch::{Batch, CommandRun};
pub use machine::admission::{Headroom, Verdict};
pub use machine::apply::{Applied, CommandLimits};
pub use machine::blocked_reads::{Deliverable, Undelivered};
pub use machine::command_reads::{ForecastContext, Unapplied};
pub use machine::defaults::DefaultsDue;
pub use machine::fetch_forecast::{FetchForecast, Need, Stretch};
pub use machine::places::{BlockOfReply, Places};
pub use machine::promotion::{PromotedSlots, Standing};
pub use machine::read_size::ReadSize;
pub use machine::reply_estimate::ReplySize;
pub use machine::upkeep::{PartlySearched, UpkeepPosition};
pub use shard::checkpoint::contents::{Contents, GroupContents, MissingEntries};
pub use shard::checkpoint::export::{Exporter, names_dead_letter, remove_own_dead_letter};
pub use shard::checkpoint::fold::PageCheck;
pub use shard::checkpoint::increment::{IncrementExporter, StoredParts};
pub use shard::checkpoint::load::Loader;
pub use shard::checkpoint::outline::{Outline, ValueOutline};
pub use shard::checkpoint::remains::{
    Remains, blanked_blocks, has_live_entries, open_blocks_to_blank,
};
pub use shard::checkpoint::salvage::Salvage;
pub use shard::checkpoint::write::{CheckpointParts, Released};
pub use shard::counters::Counters;
pub use shard::dirty::Dirty;
pub use shard::early_drops::EarlyDrop;
pub use shard::scan_index::SCAN_POSITION_BITS;
pub use shard::state::State;
