//! The work of a command, which counts against the budget of its log entry. The unit is one *item*: an entry
//! or an element that is delivered, settled, changed or removed. Every replica counts the same, whatever it
//! has evicted.

use super::step::Done;
use crate::api::command::Command;
use crate::api::command::costs::Work;
use crate::api::limits::EVICTED_ITEMS_MAX;
use crate::api::reply::Reply;
use crate::data::groups::group::Group;
use crate::shard::state::State;

/// The number of joined appends that count as one item of work.
const APPENDS_PER_ITEM: usize = 8;

/// The items that a command costs even if it is refused.
pub(super) fn base_items(command: &Command) -> u64 {
    match command {
        Command::AddEach(appends) => appends.count().div_ceil(APPENDS_PER_ITEM) as u64,
        Command::Transaction(_) | Command::AddMulti(_) => command.with_steps().count() as u64,
        _ => 1,
    }
}

impl State {
    /// The part of a command's work that is known before it runs, in items.
    pub(super) fn items_before(&self, work: Work<'_>) -> u64 {
        let groups_of =
            |key| self.loaded(key).into_iter().flat_map(|stream| stream.groups.values());
        let count = match work {
            Work::Constant | Work::Append | Work::InReply => 0,
            Work::Named(count) => count,
            Work::Elements(command) => command.items(self),
            Work::Group { key, group } => {
                self.loaded(key).and_then(|it| it.groups.get(group)).map_or(0, items_of)
            }
            Work::Keys(keys) => {
                keys.len() + keys.iter().flat_map(|key| groups_of(key)).map(items_of).sum::<usize>()
            }
        };
        count as u64
    }
}

/// The part of a command's work that only its result reveals, in items. Reads, claims and trims count their
/// work while they run.
pub(super) fn items_after(work: Work<'_>, done: &Done) -> u64 {
    match work {
        Work::InReply if let Reply::Count(count) = done.reply => count,
        Work::Append => 0,
        Work::InReply
        | Work::Constant
        | Work::Named(_)
        | Work::Group { .. }
        | Work::Keys(_)
        | Work::Elements(_) => done.events.len() as u64,
    }
}

/// The number of a group's pending and blocked entries, beyond the most that an evicted stream can have.
fn items_of(group: &Group) -> usize {
    (group.pending.len() + group.blocked_count() as usize).saturating_sub(EVICTED_ITEMS_MAX)
}
