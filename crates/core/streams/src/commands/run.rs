//! Dispatches each command to the function that applies it.

use crate::api::command::Command;
use crate::api::error::{Fault, Refusal};
use crate::api::limits::NAME_BYTES_MAX;
use crate::api::reply::Reply;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Applies a command. Transactions, joined appends, scripts and splits do nothing here: the caller
    /// applies their steps.
    pub(crate) fn run(&mut self, command: &Command) -> Outcome {
        self.check_names(command)?;
        self.load_named(command)?;
        self.run_checked(command)
    }

    #[expect(clippy::too_many_lines, reason = "a table with one arm for each command")]
    fn run_checked(&mut self, command: &Command) -> Outcome {
        match command {
            Command::Add(add) => self.add(add),
            Command::AddIfLast { last_id, add } => self.add_if_last(*last_id, add),
            Command::AddAll(add) => self.add_all(add),
            Command::Schedule(schedule) => self.schedule(schedule),
            Command::Unschedule { key, name } => self.unschedule(key, name),
            Command::ScheduleDue { key } => self.schedule_due(key, &[]),
            Command::CronsDue { key, times } => self.schedule_due(key, times),
            Command::SetRetention { key, changes, duration_ms, ids_max } => {
                self.set_retention(key, *changes, *duration_ms, *ids_max)
            }
            Command::ConfigureProducers { key, duration_ms, ids_max } => {
                self.configure_producers(key, *duration_ms, *ids_max)
            }
            Command::Trim { key, trim } => self.trim(key, trim),
            Command::DeleteEntries { key, ids } => self.delete_entries(key, ids),
            Command::DeleteEntriesWith { key, ids, references } => {
                self.delete_entries_with(key, ids, *references)
            }
            Command::AckDelete { key, group, ids, references } => {
                self.ack_delete(key, group, ids, *references)
            }
            Command::SetId { key, last_id, entries_added, max_deleted_id } => {
                self.set_id(key, *last_id, *entries_added, *max_deleted_id)
            }
            Command::GroupCreate { key, group, start, make_stream, entries_read } => {
                self.group_create(key, group, *start, *make_stream, *entries_read)
            }
            Command::GroupSetId { key, group, start, entries_read } => {
                self.group_set_id(key, group, *start, *entries_read)
            }
            Command::GroupDestroy { key, group } => self.group_destroy(key, group),
            Command::ConsumerCreate { key, group, consumer } => {
                self.consumer_create(key, group, consumer)
            }
            Command::ConsumerDelete { key, group, consumer } => {
                self.consumer_delete(key, group, consumer)
            }
            Command::ReadGroup(read) => self.read_group(read),
            Command::Ack { key, group, ids } => self.ack(key, group, ids),
            Command::Nack(nack) => self.nack(nack, None),
            Command::NackFor { nack, delay_ms } => self.nack(nack, Some(*delay_ms)),
            Command::SetPolicy { key, group, policy } => {
                self.set_policy(key, group, policy.as_deref())
            }
            Command::UpdatePolicy { key, group, patch } => self.update_policy(key, group, patch),
            Command::Pause { key, group, pause } => self.pause(key, group, *pause),
            Command::Extend { key, group, consumer, ids } => self.extend(key, group, consumer, ids),
            Command::Redrive { key, ids, add_missing } => self.redrive(key, ids, *add_missing),
            Command::GroupDue { key, group, ids } => self.group_due(key, group, ids),
            Command::Retain { key, retention, from } => self.retain(key, *retention, *from),
            Command::RedriveRange(range) => self.redrive_range(range),
            Command::GroupEnsure { key, group, start, policy } => {
                self.group_ensure(key, group, *start, policy)
            }
            Command::Fetch(fetch) => self.fetch(fetch),
            Command::Settle { key, group, settlements } => self.settle(key, group, settlements),
            Command::Claim(claim) => self.claim(claim),
            Command::AutoClaim(claim) => self.auto_claim(claim),
            Command::String(command) => self.run_on_strings(command),
            Command::Collection { key, change } => self.change_collection(key, change),
            Command::MoveItem(request) => self.move_item(request),
            Command::StoreRange(request) => self.store_range(request),
            Command::DeleteKeys { keys } => self.delete_keys(keys),
            Command::Rename { key, to, only_new } => self.rename(key, to, *only_new),
            Command::Copy { key, to, replace } => self.copy(key, to, *replace),
            Command::Restore { attempt, piece } => self.restore(*attempt, piece),
            Command::Flush => self.flush(),
            Command::Expire { key, time, condition } => self.expire(key, *time, *condition),
            Command::Persist { key } => self.persist(key),
            Command::ExpireDue => self.expire_due(),
            Command::Watch { keys } => self.watch(keys),
            Command::SetSettings(settings) => self.set_settings(*settings),
            Command::SetDefaults(defaults) => self.set_defaults(defaults),
            Command::DeleteIdle { key } => self.delete_idle(key),
            Command::ExpireIds { key } => self.expire_ids(key),
            Command::LowerClock => self.lower_clock(),
            Command::ClampTimes => self.clamp_times(),
            Command::WriteOff(all) => self.write_off(all),
            Command::Transaction(_)
            | Command::AddEach(_)
            | Command::Script(_)
            | Command::Split { .. }
            | Command::Void => Ok(Reply::Nil),
            Command::Misplaced => Err(Refusal::Misplaced.into()),
            Command::Damaged => Err(Refusal::ArchiveDamaged.into()),
        }
    }

    /// Loads the evicted streams that a command names. Skips XADD, which loads its stream itself, and DEL,
    /// which needs no loaded stream.
    fn load_named(&mut self, command: &Command) -> Result<(), Fault> {
        if self.state.evicted_count() == 0
            || matches!(command, Command::Add(_) | Command::DeleteKeys { .. })
        {
            return Ok(());
        }
        command.keys().try_for_each(|key| self.state.load_key(self.blocks, key))
    }

    /// Refuses names that are too long, and keys of the wrong type.
    fn check_names(&self, command: &Command) -> Result<(), Refusal> {
        if command.new_names().any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(Refusal::NameTooLong);
        }
        let view = self.state.at(self.now_ms);
        if command.needs_streams() && command.keys().any(|key| view.has_other_type(key)) {
            Err(Refusal::WrongType)
        } else {
            Ok(())
        }
    }
}
