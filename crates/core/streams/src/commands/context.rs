//! The context in which a command is applied: the state, the stored blocks, the time and the
//! events.

use base::EntryId;
use bytes::Bytes;

use crate::api::activity::Activity;
use crate::api::command::Stamp;
use crate::api::error::Stop;
use crate::api::event::{Event, NamedJobs};
use crate::api::reply::{EntryRef, Reply};
use crate::data::blocks::block::Blocks;
use crate::data::groups::losses::Losses;
use crate::shard::state::State;

/// The result of a command or query.
pub(crate) type Outcome = Result<Reply<EntryRef>, Stop>;

/// One application of a command to a state.
pub(crate) struct ApplyContext<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) blocks: &'a dyn Blocks,
    /// The shard clock, which this command's stamp has moved forward.
    pub(crate) now_ms: u64,
    /// The leader's clock, which may be behind the shard clock.
    pub(crate) stamp: Stamp,
    /// The changes so far, in order.
    pub(crate) events: Vec<Event>,
}

impl ApplyContext<'_> {
    /// Adds `activity` to the counters of a group and of the shard. No checkpoint saves these counters,
    /// so the group does not count as changed.
    pub(super) fn count(&mut self, key: &[u8], group: &[u8], activity: Activity) {
        if activity == Activity::default() {
            return;
        }
        let stream = self.state.for_local_change(key);
        if let Some(group) = stream.and_then(|stream| stream.groups.get_mut(group)) {
            group.activity += activity;
        }
        self.state.count(|it| it.activity += activity);
    }

    /// Notes that a trim or retention has removed entries from a stream.
    pub(super) fn note_trimmed(&mut self, key: &Bytes, count: u64) {
        self.events.push(Event::Trimmed { key: key.clone() });
        self.state.running.handled_items += count;
    }

    /// Notes that entries were deleted by id. `ids` may name others, too.
    pub(super) fn note_deletion(&mut self, key: &Bytes, ids: &[EntryId]) {
        self.events.push(Event::Deleted { key: key.clone() });
        // Only a group with a policy can keep outcomes, and so have waits.
        if self.losses(key) != Losses::Ignored {
            let ended = NamedJobs { key: key.clone(), group: None, ids: ids.to_vec() };
            self.state.running.job_events.push(Event::JobsEnded(ended));
        }
    }

    /// Notes that jobs of a group were delivered or given back, or have new saved values.
    pub(super) fn note_changed(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        ids: impl IntoIterator<Item = EntryId>,
    ) {
        let mut ids = ids.into_iter().peekable();
        // Only a group that keeps outcomes has watches.
        if ids.peek().is_some()
            && self.find_group(key, name).is_some_and(|it| it.meta.outcomes.is_some())
        {
            let changed =
                NamedJobs { key: key.clone(), group: Some(name.clone()), ids: ids.collect() };
            self.state.running.job_events.push(Event::JobsChanged(changed));
        }
    }

    /// Whether removals from a stream are counted. A stream without upkeep has no group with a
    /// policy or with blocked entries, so its trims need not look at its groups.
    pub(super) fn losses(&self, key: &[u8]) -> Losses {
        let has_upkeep = self
            .state
            .loaded_number(key)
            .is_some_and(|it| self.state.loaded_with_upkeep().contains(&it));
        if has_upkeep { Losses::under(self.state.rules) } else { Losses::Ignored }
    }
}
