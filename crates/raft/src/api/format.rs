//! The format version of the cluster: which data may appear in the log, on disk and between peers.
//! Nodes are upgraded one at a time, and may be downgraded, so a new feature stays unused until
//! every member has announced that it supports it. The version is one of the meta group's settings,
//! which released programs preserve without understanding it.
//!
//! | format | new in it |
//! |---|---|
//! | 1 | |
//! | 2 | a batch marks where a gateway's sequence numbers were answered without a log entry |
//! | 3 | policies of groups, retention of streams, `IFLAST` |
//! | 4 | strings; deliveries with tokens, lists of streams and groups, redrive of a range |
//! | 5 | users; nodes that are added, drained and removed, shards on some of the nodes; restore |
//! | 6 | reads are confirmed by terms and answered by followers; blocks are stored in bundles |
//! | 7 | shards are split: the steps in the logs, the slots in checkpoints, `splits` in requests |
//!
//! The version is never lowered, because entries in the newer format stay in the log.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use base::NodeId;
use streams::KeyType;
use streams::command::{Command, Step};
use streams::query::Query;
use topology::meta::{FORMAT_SETTING, PLACING_FORMAT};
use topology::{Meta, MetaCommand};

/// The format of a program that announces none.
pub const FIRST: u32 = 1;

/// The newest format that this program supports.
pub const KNOWN: u32 = 7;

/// From this format on, a batch may skip sequence numbers, so group reads that find nothing need no
/// log entry.
pub const SKIPS_NUMBERS: u32 = 2;

/// From this format on, groups can have a policy and streams a retention, and XADD knows IFLAST.
pub const POLICIES: u32 = 3;

/// From this format on, a key can be a string.
pub const STRINGS: u32 = 4;

/// From this format on, deliveries can have tokens, and streams and groups can be listed in pages.
pub const TOKENS: u32 = 4;

/// From this format on, the meta group stores users.
pub const USERS: u32 = 5;

/// From this format on, keys can be restored from a backup.
pub const RESTORE: u32 = 5;

/// From this format on, the number of nodes can change, and a node need not have every shard.
pub const MEMBERS: u32 = PLACING_FORMAT;

/// From this format on, nodes tell a leader their term to confirm its reads, and a follower can
/// answer the reads of its own clients.
pub(crate) const TERMS: u32 = 6;

/// From this format on, the store keeps consecutive blocks of a stream together.
pub(crate) const BUNDLES: u32 = 6;

/// From this format on, a shard can be split.
pub const SPLITS: u32 = 7;

/// The format that a command needs.
pub(crate) fn of_command(command: &Command) -> u32 {
    match command {
        Command::AddIfLast { .. }
        | Command::SetRetention { .. }
        | Command::NackFor { .. }
        | Command::SetPolicy { .. }
        | Command::Redrive { .. }
        | Command::GroupDue { .. }
        | Command::Retain { .. } => POLICIES,
        Command::String(_) => STRINGS,
        Command::Restore { .. } => RESTORE,
        Command::Split { .. } => SPLITS,
        Command::Fetch(_)
        | Command::Settle { .. }
        | Command::GroupEnsure { .. }
        | Command::RedriveRange(_) => TOKENS,
        Command::Transaction(transaction) => {
            let of_step = |step: &Step| match step {
                Step::Command(command) => of_command(command),
                Step::Query(query) => of_query(query),
            };
            transaction.steps.iter().map(of_step).max().unwrap_or(FIRST)
        }
        _ => FIRST,
    }
}

/// The format that a query needs.
pub(crate) fn of_query(query: &Query) -> u32 {
    match query {
        Query::Policy { .. } => POLICIES,
        Query::StreamPage { .. } | Query::GroupPage { .. } => TOKENS,
        Query::String { .. } | Query::Strings { .. } | Query::Scan { only: Some(_), .. } => STRINGS,
        _ => FIRST,
    }
}

/// Rewrites a scan for one type of keys for a cluster before [`STRINGS`], whose keys are all streams.
pub(crate) fn scan_without_types(query: &mut Query) {
    if let Query::Scan { position, only, .. } = query
        && only.take() == Some(KeyType::String)
    {
        *position = u64::MAX;
    }
}

/// [`scan_without_types`] for the steps of a transaction.
pub(crate) fn scans_without_types(command: &mut Command) {
    let Command::Transaction(transaction) = command else { return };
    for step in &mut transaction.steps {
        if let Step::Query(query) = step {
            scan_without_types(query);
        }
    }
}

/// The format in use, as far as this node knows. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct InUse(Arc<AtomicU32>);

impl Default for InUse {
    fn default() -> Self {
        Self(Arc::new(AtomicU32::new(FIRST)))
    }
}

impl InUse {
    pub(crate) fn get(&self) -> u32 {
        self.0.load(Ordering::Relaxed)
    }

    /// Adopts the format that the meta group's settings name.
    ///
    /// # Errors
    /// This program doesn't support that format, and may be unable to read later log entries.
    pub(crate) fn follow(&self, meta: &Meta) -> Result<(), String> {
        let used = of(meta);
        if used > KNOWN {
            return Err(format!(
                "the cluster uses format {used}, but this program supports only up to {KNOWN}: start the version that the other nodes run"
            ));
        }
        self.0.store(used, Ordering::Relaxed);
        Ok(())
    }

    /// Checks whether a node whose program supports formats up to `known` may take part.
    pub(crate) fn admits(&self, node: NodeId, known: u32) -> Result<(), String> {
        let used = self.get();
        match known >= used {
            true => Ok(()),
            false => Err(format!(
                "the cluster uses format {used}, but the program of node {node} supports only up to {known}: start the version that the \
                 other nodes run"
            )),
        }
    }
}

/// The format that the meta group's settings name.
pub(crate) fn of(meta: &Meta) -> u32 {
    let value = meta.settings().values.get(FORMAT_SETTING).copied();
    value.map_or(FIRST, |value| u32::try_from(value).unwrap_or(u32::MAX))
}

/// The format that this command sets, if it sets one.
pub(crate) fn raised_by(command: &MetaCommand) -> Option<u64> {
    let MetaCommand::Configure { values: numbers } = command else { return None };
    numbers.get(FORMAT_SETTING).copied()
}

/// The nodes that must support a new format: every member that is not lost.
pub(crate) fn members(meta: &Meta) -> impl Iterator<Item = NodeId> + '_ {
    meta.nodes().iter().filter(|(_, node)| !node.state.is_lost()).map(|(id, _)| *id)
}

/// The command that sets the cluster's format.
pub(crate) fn command(format: u32) -> MetaCommand {
    MetaCommand::Configure {
        values: BTreeMap::from([(FORMAT_SETTING.to_owned(), u64::from(format))]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meta(numbers: &[(&str, u64)]) -> Meta {
        let mut meta = Meta::default();
        let numbers = numbers.iter().map(|(name, number)| ((*name).to_owned(), *number)).collect();
        meta.apply(MetaCommand::Configure { values: numbers });
        meta
    }

    #[test]
    fn a_program_stops_before_a_format_that_it_does_not_know() {
        let used = InUse::default();
        assert_eq!(used.follow(&meta(&[("stream-node-max-entries", 9)])), Ok(()));
        assert_eq!(used.get(), FIRST);
        assert_eq!(used.follow(&meta(&[(FORMAT_SETTING, 2)])), Ok(()));
        assert_eq!(used.get(), 2);
        let newer = used.follow(&meta(&[(FORMAT_SETTING, u64::from(KNOWN) + 1)]));
        assert!(newer.unwrap_err().contains("start the version"));
        assert_eq!(used.get(), 2);
    }
}
