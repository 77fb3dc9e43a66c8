//! Tests of a shard's state through its public API: scripts, a model, encodings, saving and
//! loading.

#![expect(clippy::unwrap_used, reason = "in a test it is an assertion")]

mod admission;
mod backlogs;
mod clock;
mod collections;
mod contents;
mod controls;
mod costs;
mod defaults;
mod encodings;
mod eviction;
mod increments;
mod joined_appends;
mod long_ranges;
mod lost_blocks;
mod memory;
mod ordering;
mod paged_sequences;
mod paging;
mod plain;
mod policies;
mod producers;
mod quotas;
mod random;
mod released_rules;
mod replicas;
mod request_ids;
mod restore;
mod rules_10;
mod rules_14;
mod salvage;
mod samples;
mod scan;
mod scheduled;
mod script;
mod scripting;
mod scripts;
mod sequences;
mod sessions;
mod split;
mod stored;
mod strings;
mod watch;
mod whole;
