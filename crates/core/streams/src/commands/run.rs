//! Dispatches each command to the function that applies it.

use crate::api::command::{
    CollectionCommand, Command, DeliveryCommand, GroupCommand, KeyCommand, ScheduleCommand,
    SettlementCommand, ShardCommand, StreamCommand,
};
use crate::api::error::{Fault, Refusal};
use crate::api::jobs::JobResult;
use crate::api::reply::Reply;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    /// Applies a command. Transactions, joined appends, scripts and splits do nothing here: the caller
    /// applies their steps.
    pub(crate) fn run(&mut self, command: &Command) -> Outcome {
        let view = self.state.at(self.now_ms);
        command.check_names(|key| view.has_other_type(key))?;
        self.load_named(command)?;
        self.state.admit_deletions(self.blocks, command)?;
        match command {
            Command::Add(add) => self.add_if_conditions_hold(add),
            Command::AddAll(all) => self.add_all(all),
            Command::AddMulti(multi) => self.add_multi(multi),
            Command::Schedule(command) => self.run_schedule(command),
            Command::Stream(command) => self.run_stream(command),
            Command::Group(command) => self.run_group(command),
            Command::Delivery(command) => self.run_delivery(command),
            Command::Settlement(command) => self.run_settlement(command),
            Command::Collection(command) => self.run_collection(command),
            Command::Key(command) => self.run_key(command),
            Command::Shard(command) => self.run_shard(command),
            Command::String(command) => self.run_on_strings(command),
            Command::Transaction(_) | Command::AddEach(_) | Command::Script(_) | Command::Void => {
                Ok(Reply::Nil)
            }
            Command::Misplaced => Err(Refusal::Misplaced.into()),
            Command::Damaged => Err(Refusal::ArchiveDamaged.into()),
        }
    }

    fn run_schedule(&mut self, command: &ScheduleCommand) -> Outcome {
        match command {
            ScheduleCommand::Add(schedule) => self.schedule(schedule),
            ScheduleCommand::Remove { key, name } => self.unschedule(key, name),
            ScheduleCommand::Due { key, times } => self.schedule_due(key, times),
        }
    }

    fn run_stream(&mut self, command: &StreamCommand) -> Outcome {
        match command {
            StreamCommand::Configure { key, retention, duration_ms, ids_max } => {
                self.configure(key, *retention, *duration_ms, *ids_max)
            }
            StreamCommand::Trim { key, trim } => self.trim(key, trim),
            StreamCommand::DeleteEntries { key, ids, references: None } => {
                self.delete_entries(key, ids)
            }
            StreamCommand::DeleteEntries { key, ids, references: Some(references) } => {
                self.delete_entries_with(key, ids, *references)
            }
            StreamCommand::SetId { key, last_id, entries_added, max_deleted_id } => {
                self.set_id(key, *last_id, *entries_added, *max_deleted_id)
            }
            StreamCommand::Retain { key, retention, from } => self.retain(key, *retention, *from),
            StreamCommand::DeleteIdle { key } => self.delete_idle(key),
            StreamCommand::ExpireIds { key } => self.expire_ids(key),
            StreamCommand::ExpireOutcomes { key } => self.expire_outcomes(key),
            StreamCommand::TidyLinks { key } => self.tidy_links(key),
            StreamCommand::Erase(erasure) => self.erase(erasure),
        }
    }

    fn run_group(&mut self, command: &GroupCommand) -> Outcome {
        match command {
            GroupCommand::Create { key, group, start, make_stream, entries_read } => {
                self.group_create(key, group, *start, *make_stream, *entries_read)
            }
            GroupCommand::SetId { key, group, start, entries_read } => {
                self.group_set_id(key, group, *start, *entries_read)
            }
            GroupCommand::Destroy { key, group } => self.group_destroy(key, group),
            GroupCommand::CreateConsumer { key, group, consumer } => {
                self.consumer_create(key, group, consumer)
            }
            GroupCommand::DeleteConsumer { key, group, consumer } => {
                self.consumer_delete(key, group, consumer)
            }
            GroupCommand::SetPolicy { key, group, policy } => {
                self.set_policy(key, group, policy.as_deref())
            }
            GroupCommand::UpdatePolicy { key, group, patch } => {
                self.update_policy(key, group, patch)
            }
            GroupCommand::Pause { key, group, pause } => self.pause(key, group, *pause),
            GroupCommand::Due { key, group, ids } => self.group_due(key, group, ids),
            GroupCommand::Ensure { key, group, start, policy } => {
                self.group_ensure(key, group, *start, policy)
            }
        }
    }

    fn run_delivery(&mut self, command: &DeliveryCommand) -> Outcome {
        match command {
            DeliveryCommand::Read(read) => self.read_group(read),
            DeliveryCommand::Fetch(fetch) => self.fetch(fetch),
            DeliveryCommand::Claim(claim) => self.claim(claim),
            DeliveryCommand::AutoClaim(claim) => self.auto_claim(claim),
        }
    }

    fn run_settlement(&mut self, command: &SettlementCommand) -> Outcome {
        match command {
            SettlementCommand::AckDelete { key, group, ids, references } => {
                self.ack_delete(key, group, ids, *references)
            }
            SettlementCommand::Ack { key, group, ids } => {
                self.ack(key, group, ids, &JobResult::None)
            }
            SettlementCommand::Complete { key, group, id, result } => {
                self.complete(key, group, *id, result)
            }
            SettlementCommand::CompleteOwn { key, group, consumer, id, result } => {
                self.complete_own(key, group, consumer, *id, result)
            }
            SettlementCommand::CancelMany(many) => self.cancel_many(many),
            SettlementCommand::CancelScheduled { key, group, positions } => {
                self.cancel_scheduled(key, group, positions)
            }
            SettlementCommand::Cancel { key, group, job, reason } => {
                self.cancel_named(key, group, job, reason)
            }
            SettlementCommand::Save { key, group, consumer, id, value } => {
                self.save(key, group, consumer, *id, value)
            }
            SettlementCommand::FreeKeys { key, group, consumer, min_idle_ms } => {
                self.free_keys(key, group, consumer.as_ref(), *min_idle_ms)
            }
            SettlementCommand::Nack(nack) => self.nack(nack),
            SettlementCommand::Extend { key, group, consumer, ids } => {
                self.extend(key, group, consumer, ids)
            }
            SettlementCommand::Redrive { key, ids, options } => self.redrive(key, ids, *options),
            SettlementCommand::RedriveRange(range) => self.redrive_range(range),
            SettlementCommand::Settle { key, group, settlements } => {
                self.settle(key, group, settlements)
            }
        }
    }

    fn run_collection(&mut self, command: &CollectionCommand) -> Outcome {
        match command {
            CollectionCommand::Change { key, change } => self.change_collection(key, change),
            CollectionCommand::MoveItem(request) => self.move_item(request),
            CollectionCommand::StoreRange(request) => self.store_range(request),
        }
    }

    fn run_key(&mut self, command: &KeyCommand) -> Outcome {
        match command {
            KeyCommand::Delete { keys } => self.delete_keys(keys),
            KeyCommand::Rename { key, to, only_new } => self.rename(key, to, *only_new),
            KeyCommand::Copy { key, to, replace } => self.copy(key, to, *replace),
            KeyCommand::Restore { attempt, piece } => self.restore(*attempt, piece),
            KeyCommand::Expire { key, time, condition } => self.expire(key, *time, *condition),
            KeyCommand::Persist { key } => self.persist(key),
            KeyCommand::Watch { keys } => self.watch(keys),
        }
    }

    fn run_shard(&mut self, command: &ShardCommand) -> Outcome {
        match command {
            ShardCommand::Flush => self.flush(),
            ShardCommand::ExpireDue => self.expire_due(),
            ShardCommand::SetSettings(settings) => self.set_settings(*settings),
            ShardCommand::SetDefaults(defaults) => self.set_defaults(defaults),
            ShardCommand::LowerClock => self.lower_clock(),
            ShardCommand::ClampTimes => self.clamp_times(),
            ShardCommand::WriteOff(all) => self.write_off(all),
            ShardCommand::BlankOpenBlocks(streams) => self.blank_open_blocks(streams),
            ShardCommand::ForgetReplies { gone } => self.forget_replies(gone),
            ShardCommand::Split { .. } => Ok(Reply::Nil),
        }
    }

    /// Loads the evicted streams that a command names. Skips XADD, which loads its stream itself, and DEL,
    /// which needs no loaded stream.
    fn load_named(&mut self, command: &Command) -> Result<(), Fault> {
        if self.state.evicted_count() == 0
            || matches!(command, Command::Add(_) | Command::Key(KeyCommand::Delete { .. }))
        {
            return Ok(());
        }
        command.keys().try_for_each(|key| self.state.load_key(self.blocks, key))
    }
}
