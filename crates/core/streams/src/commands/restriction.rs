//! Carries out the leader's [`Restriction`] of a command. Only the state in which the command is applied
//! tells whether it repeats an earlier one, or whether its group exists by now.

use bytes::Bytes;

use crate::api::command::costs::Member;
use crate::api::command::demands::Demand;
use crate::api::command::{Command, DeliveryCommand, ReadFrom, ReadGroup, ScheduleCommand, Stamp};
use crate::api::error::{Fault, Refusal};
use crate::api::restriction::{Intake, Restriction};
use crate::api::rules::Behaviour;
use crate::data::blocks::block::Blocks;
use crate::data::groups::reader_view::Next;
use crate::shard::state::State;
use crate::shard::view::View;

/// While memory is short, a consumer of one of the largest streams gets new entries only until it has this many
/// pending. A worker that acknowledges stays below the limit, and a reader that doesn't is stopped.
pub(crate) const WINDOW_ENTRIES: u64 = 1000;

/// The most groups of a stream that are examined for a script. A script does not declare which group it reads.
pub(crate) const SCRIPT_GROUPS_MAX: usize = 100;

impl State {
    /// Extends the restriction to a key that a script has not declared, and that the leader therefore could
    /// not judge. From the first level of memory shortage on, at which new groups are refused, such a key is
    /// treated as one of the largest.
    pub(crate) fn restrict_undeclared(&mut self, key: &Bytes) {
        let Some(mut restriction) = self.running.restriction.take_if(|it| !it.admits_groups) else {
            return;
        };
        let groups =
            self.loaded(key).into_iter().flat_map(|it| it.groups.values()).take(SCRIPT_GROUPS_MAX);
        let unfinished = groups.map(|it| it.pending.len() as u64 + it.blocked_count()).max();
        let room = WINDOW_ENTRIES.saturating_sub(unfinished.unwrap_or(0));
        restriction.closed_keys.insert(key.clone());
        restriction.admits_look_ahead &= !self.rules.has(Behaviour::LookAheadRestrictions);
        restriction.intakes.entry(key.clone()).or_insert(Intake { pending: room, blocked: room });
        self.running.restriction = Some(restriction);
    }

    /// Returns a refusal if the leader's memory restriction forbids the command, or any step of a transaction.
    pub(crate) fn check_restriction(
        &mut self,
        blocks: &dyn Blocks,
        stamp: Stamp,
        command: &Command,
    ) -> Result<Option<Refusal>, Fault> {
        if self.running.restriction.is_some() {
            command.keys().try_for_each(|key| self.load_key(blocks, key))?;
        }
        let Some(restriction) = &self.running.restriction else { return Ok(None) };
        let view = self.as_of(stamp);
        let mut demands = Vec::new();
        for step in command.with_steps() {
            step.visit_demands(|demand| demands.push((step, demand)));
        }
        for (step, demand) in demands {
            let is_allowed = match demand {
                Demand::Data(key)
                    if !restriction.admits_surplus_ids && self.adds_surplus_id(view, step, key) =>
                {
                    return Ok(Some(Refusal::TooManyIds(restriction.node)));
                }
                Demand::Data(key) => {
                    !restriction.closed_keys.contains(key)
                        || self.adds_nothing(view, blocks, step, key)?
                }
                Demand::Group { key, group } => {
                    restriction.admits_groups || view.group(key, group).is_some()
                }
                Demand::Consumer(Member { key, group, consumer }) => {
                    restriction.admits_consumers
                        || view.group(key, group).is_none_or(|it| it.names.contains_key(consumer))
                }
                // The read itself keeps within the intake.
                Demand::Deliveries { .. } => true,
            };
            if !is_allowed {
                return Ok(Some(Refusal::OutOfMemory(restriction.node)));
            }
        }
        Ok(None)
    }

    /// The refusal of a group read that would deliver nothing only because of the restriction. An empty
    /// reply would hide that, and a blocked reader would be woken again at once.
    pub(crate) fn check_intake(&self, stamp: Stamp, command: &Command) -> Option<Refusal> {
        let restriction = self.running.restriction.as_ref()?;
        let is_starved = match command {
            Command::Delivery(DeliveryCommand::Read(read)) => {
                is_starved(self.as_of(stamp), read, restriction)
            }
            Command::Delivery(DeliveryCommand::Fetch(fetch)) => {
                is_starved(self.as_of(stamp), &fetch.as_read(), restriction)
            }
            _ => false,
        };
        is_starved.then_some(Refusal::OutOfMemory(restriction.node))
    }

    /// Whether a command adds a request id to a stream that already remembers more than it guarantees.
    fn adds_surplus_id(&self, view: View<'_>, command: &Command, key: &[u8]) -> bool {
        let stream = view.find_stream(key).filter(|it| it.idempotence.has_surplus());
        command.has_lasting_id()
            && stream.is_some_and(|it| !self.is_repeated(it, command, view.now_ms()))
    }

    /// Whether a command repeats a remembered request id, or replaces a scheduled entry by its name.
    fn adds_nothing(
        &self,
        view: View<'_>,
        blocks: &dyn Blocks,
        command: &Command,
        key: &Bytes,
    ) -> Result<bool, Fault> {
        let Some(stream) = view.find_stream(key) else { return Ok(false) };
        if let Command::Schedule(ScheduleCommand::Add(schedule)) = command
            && let Some((timetable, name)) = stream.timetable.as_ref().zip(schedule.naming.name())
            && timetable.has_given_name(blocks, name)?
        {
            return Ok(true);
        }
        Ok(self.is_repeated(stream, command, view.now_ms()))
    }
}

/// Whether the restriction withholds new entries from a read that gets nothing else.
fn is_starved(view: View<'_>, read: &ReadGroup, restriction: &Restriction) -> bool {
    let mut is_withheld = false;
    for (key, from) in &read.streams {
        let found = view.reader_view(key, &read.group).zip(view.group(key, &read.group));
        let (Some((reader_view, group)), ReadFrom::New) = (found, from) else { return false };
        match reader_view.of(read).next() {
            Some(Next::Pending(..) | Next::RetriesInLine) => return false,
            Some(Next::Wait { .. }) | None => continue,
            Some(Next::NewEntries) => {}
        }
        let intake = restriction.intake_of(key);
        let has_ready = group.order.as_ref().is_some_and(|order| order.ready_count() > 0);
        let may_find = if group.has_unknown_keys() && !restriction.admits_look_ahead {
            has_ready && group.knows_pending_keys() || !group.needed_keys().is_empty()
        } else {
            intake.blocked > 0 || !group.is_ordered() || has_ready
        };
        if may_find && (intake.pending > 0 || read.no_ack) {
            return false;
        }
        is_withheld = true;
    }
    is_withheld
}
