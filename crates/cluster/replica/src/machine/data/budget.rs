//! Bounds the work of one log entry, so that many commands together can't hold up Raft's heartbeats. A command
//! that doesn't fit gets no reply, and its sender repeats it. Every replica cuts at the same place.

use std::collections::BTreeMap;
use std::time::Duration;

use base::NodeId;
use bytes::Bytes;
use streams::command::Command;
use streams::limits::{LOG_ENTRY_COST_BYTES_MAX, SENDER_COST_BYTES_MIN};
use streams::{Batch, Behaviour, Origin, Rules, State};

/// What the commands of a log entry have cost so far.
#[derive(Default)]
pub(super) struct LogEntryBudget {
    cost_bytes: u64,
    by_sender: BTreeMap<Sender, u64>,
}

/// The sender to which commands are charged. Each sender keeps a minimum share of a log entry, even after
/// other senders have used up the entry's budget.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Sender {
    Gateway(NodeId),
    /// All blocked readers of a node together.
    ReadSessions(NodeId),
}

impl Sender {
    fn of(origin: &Origin) -> Self {
        if origin.read_session.is_some() {
            Self::ReadSessions(origin.node)
        } else {
            Self::Gateway(origin.node)
        }
    }
}

impl LogEntryBudget {
    pub(super) fn charge(&mut self, origin: &Origin, bytes: u64) {
        self.cost_bytes += bytes;
        *self.by_sender.entry(Sender::of(origin)).or_default() += bytes;
    }

    /// Whether a command has to wait for a later log entry.
    pub(super) fn defers(&self, rules: Rules, origin: &Origin, command: &Command) -> bool {
        match command {
            _ if self.cost_bytes < LOG_ENTRY_COST_BYTES_MAX => false,
            Command::Void => false,
            Command::Transaction(_) | Command::Script(_) => {
                rules.has(Behaviour::LargeScriptBudgets)
            }
            _ => {
                rules.has(Behaviour::AllCommandsCount)
                    && self.by_sender.get(&Sender::of(origin)) >= Some(&SENDER_COST_BYTES_MIN)
            }
        }
    }
}

/// Estimates the duration of the longest command in these log entries: no budget can divide a single command.
/// Reads no log entry unless the shard has a backlog.
pub(super) fn rare_time(state: &State, proposals: &mut dyn Iterator<Item = Bytes>) -> Duration {
    /// Several times what an item takes, since the leader's machine may be busy.
    const ITEM_MICROS: u64 = 10;
    /// Processing fewer items than this takes less than one heartbeat interval.
    const ITEMS_MIN: u64 = 20_000;

    if state.group_items() < ITEMS_MIN {
        return Duration::ZERO;
    }
    let most_items = |batch: Batch| {
        let commands = batch.runs.iter().flat_map(|run| &run.commands);
        commands.map(|command| state.visited_items(batch.stamp, command)).max()
    };
    let items = proposals.filter_map(|it| Batch::decode(&it).ok()).filter_map(most_items).max();
    Duration::from_micros(items.unwrap_or(0) * ITEM_MICROS)
}
