//! Applying commands, answering queries, and the state's other entry points for the node.

use crate::api::command::{Command, ReadGroup, ShardCommand, Stamp};
use crate::api::dialect::Dialect;
use crate::api::error::{Fault, Refusal};
use crate::api::event::Event;
use crate::api::query::Query;
use crate::api::reply::{Entry, EntryRef, Reply};
use crate::api::restriction::Restriction;
use crate::api::rules::Behaviour;
use crate::commands::delivery_preview;
use crate::data::blocks::block::Blocks;
use crate::shard::running::RunningCommand;
use crate::shard::state::State;

use super::compound::Compound;
use super::finder::Finder;
use super::resolve::resolve;
use super::step::{Done, answer};
use super::work::base_items;

/// The result of applying a command. All replicas get the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    pub reply: Reply<EntryRef>,
    /// The changes, in order.
    pub events: Vec<Event>,
    /// The jobs whose waits are worth waking. They are not among `events`, since those count towards the budget of a
    /// log entry, on which the replicas of all versions must agree.
    pub job_events: Vec<Event>,
    /// The cost of the command's copies, scripts and savepoint.
    pub cost_bytes: u64,
    /// The command's other work, in the same unit.
    pub work_bytes: u64,
}

/// What the log says about one command, beside the command itself.
#[derive(Clone, Debug, Default)]
pub struct CommandLimits {
    pub restriction: Option<Restriction>,
    /// See [`ReplyMemory::limit_of`](crate::ReplyMemory::limit_of).
    pub reply_bytes_max: Option<u64>,
}

impl State {
    /// Applies a command; the steps of a transaction one after the other.
    ///
    /// A refusal is a reply. A refused command has changed nothing but the clock, and has removed
    /// the expired keys that it names; one with a key that a split has taken away, nothing at all.
    /// After a [`Fault`] the state is unusable.
    ///
    /// Each command or query reads at most [`READ_BYTES_MAX`](crate::limits::READ_BYTES_MAX) of
    /// `blocks`, or the blocks of the ids that it names. A command loads the evicted streams that
    /// it needs. A script is a fault: see [`State::apply_with`].
    pub fn apply(
        &mut self,
        blocks: &dyn Blocks,
        stamp: Stamp,
        command: &Command,
    ) -> Result<Applied, Fault> {
        self.apply_with(None, None, blocks, stamp, command)
    }

    /// As [`State::apply`], with the dialect in which scripts call commands, and the leader's restriction.
    pub fn apply_with(
        &mut self,
        dialect: Option<&dyn Dialect>,
        restriction: Option<Restriction>,
        blocks: &dyn Blocks,
        stamp: Stamp,
        command: &Command,
    ) -> Result<Applied, Fault> {
        let limits = CommandLimits { restriction, reply_bytes_max: None };
        let applied = self.apply_in_log_entry(dialect, limits, blocks, stamp, command)?;
        self.recount();
        Ok(applied)
    }

    /// As [`State::apply_with`], but the caller must call [`State::recount`] after the log entry's last command. The
    /// joined appends of a log entry often go to the same streams, whose memory is then measured only once.
    pub fn apply_in_log_entry(
        &mut self,
        dialect: Option<&dyn Dialect>,
        CommandLimits { restriction, reply_bytes_max }: CommandLimits,
        blocks: &dyn Blocks,
        stamp: Stamp,
        command: &Command,
    ) -> Result<Applied, Fault> {
        let unwatched = std::mem::take(&mut self.running.unwatched);
        self.running = RunningCommand {
            restriction,
            reply_bytes_max,
            handled_items: base_items(command),
            unwatched,
            ..RunningCommand::default()
        };
        let done = self.apply_uncounted(dialect, blocks, stamp, command)?;
        if !matches!(command, Command::AddEach(_)) {
            // This also updates the indexes of groups, without which the next command would search longer.
            self.recount();
        }
        Ok(self.finish(done))
    }

    /// The result for a command that was routed by a map from before the shard's last split.
    pub fn refuse_outdated(&mut self) -> Applied {
        self.finish(Done::refused(Refusal::ShardSplit))
    }

    fn finish(&mut self, Done { reply, events }: Done) -> Applied {
        let cost_bytes = self.running.cost_bytes();
        let work_bytes = self.running.work_bytes(self.rules);
        let job_events = std::mem::take(&mut self.running.job_events);
        self.running.reset(self.rules);
        Applied { reply, events, job_events, cost_bytes, work_bytes }
    }

    /// For tests: panics if the groups of a stream contradict themselves. Passes over a stream whose groups
    /// take more than `bytes_max` of memory.
    pub fn assert_invariants(&self, key: &[u8], bytes_max: usize) {
        if let Some(stream) = self.loaded(key).filter(|it| it.counted.groups.lasting() <= bytes_max)
        {
            stream.assert_invariants();
        }
    }

    /// Applies a command. The caller must update the shard's memory accounting afterwards.
    pub(super) fn apply_uncounted(
        &mut self,
        dialect: Option<&dyn Dialect>,
        blocks: &dyn Blocks,
        stamp: Stamp,
        command: &Command,
    ) -> Result<Done, Fault> {
        if self.slots.owned.is_some() && !self.owns(command.keys()) {
            return Ok(Done::refused(Refusal::Misplaced));
        }
        if let Command::AddEach(appends) = command {
            return self.add_each(blocks, stamp, appends);
        }
        if self.has_resting() {
            // An evicted stream may have reached its MAXBACKLOG.
            let mut appended = command.with_steps().filter_map(Command::appends);
            appended.try_for_each(|(key, _)| self.load_key(blocks, key))?;
        }
        let refusal = self
            .check_restriction(blocks, stamp, command)?
            .or_else(|| self.check_intake(stamp, command))
            .or_else(|| self.check_backlog(stamp, command).err())
            .or_else(|| self.check_removed_values(command));
        if let Some(full) = refusal {
            // Joined appends move the clock even if all are refused, and a single one must do the same.
            if self.rules.has(Behaviour::FullBacklogMovesClock) {
                self.clock = self.clock.max(stamp);
            }
            return Ok(Done::refused(full));
        }
        let mut done = self.apply_step(blocks, stamp, command)?;
        if let Command::Transaction(transaction) = command {
            done = Compound::new(self, dialect, blocks, stamp, command, done.events)
                .transact(transaction)?;
        } else if let Command::Script(script) = command {
            done = Compound::new(self, dialect, blocks, stamp, command, done.events)
                .run_alone(script)?;
        } else if let Command::Shard(ShardCommand::Split { number, step }) = command {
            self.split(blocks, *number, *step)?;
        }
        self.check_loaded()?;
        Ok(done)
    }

    /// Answers a query, as of the greater of the shard clock and `stamp`. If streams may be
    /// evicted, call [`State::load_for_query`] first.
    pub fn answer(
        &self,
        blocks: &dyn Blocks,
        stamp: Stamp,
        query: &Query,
    ) -> Result<Reply<EntryRef>, Fault> {
        self.answer_within(blocks, stamp, query, None)
    }

    /// As [`State::answer`], with a lower limit for the entries of one read. The first entry may have any size.
    pub fn answer_within(
        &self,
        blocks: &dyn Blocks,
        stamp: Stamp,
        query: &Query,
        read_bytes_max: Option<u64>,
    ) -> Result<Reply<EntryRef>, Fault> {
        if self.slots.owned.is_some() && !self.owns(query.keys()) {
            return Ok(Reply::Refused(Refusal::Misplaced));
        }
        let reply =
            answer::<Entry>(self.as_of(stamp).reading_at_most(read_bytes_max), blocks, query)?;
        self.check_loaded()?;
        Ok(reply)
    }

    /// Replaces the references in a reply by the entries. An entry that was deleted meanwhile has
    /// no fields in the reply to XREAD and XREADGROUP, and is left out of all others.
    pub fn resolve(
        &self,
        blocks: &dyn Blocks,
        reply: Reply<EntryRef>,
    ) -> Result<Reply<Entry>, Fault> {
        let reply = resolve(&mut Finder::new(self, blocks), reply)?;
        self.check_loaded()?;
        Ok(reply)
    }

    /// Notes that a consumer sent a read that no log entry contains. Only the leader knows of it:
    /// the hash and checkpoints leave it out. Ignores evicted streams.
    pub fn note_seen(&mut self, read: &ReadGroup, stamp: Stamp) {
        let now_ms = self.clock.max(stamp).now_ms;
        for (key, _) in &read.streams {
            let stream = self.for_local_change(key);
            let Some(group) = stream.and_then(|s| s.groups.get_mut(&read.group)) else { continue };
            let Some(consumer) = group.consumer_number(&read.consumer) else { continue };
            if let Some(consumer) = group.consumers.get_unstored_mut(&consumer) {
                consumer.seen_by_leader_ms = consumer.seen_by_leader_ms.max(now_ms);
            }
        }
    }

    /// The shard clock from which a group read with CLAIM gets an entry from any of its streams, judged
    /// at `now_ms`; `None` if only a command can give it one. If the stream no longer has that
    /// entry, the read finds out, and the next call returns the time of another entry. Returns 0 if a
    /// stream is evicted, because only a read can tell then.
    pub fn claimable_ms(&self, read: &ReadGroup, now_ms: u64) -> Option<u64> {
        if self.names_evicted(read) {
            return Some(0);
        }
        delivery_preview::ready_ms(self.at(self.clock.now_ms.max(now_ms)), read)
    }
}
