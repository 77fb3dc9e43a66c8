//! Applies the commands of a gateway's run, each exactly once.

use streams::command::{Command, ShardCommand, Stamp};
use streams::error::Refusal;
use streams::event::Event;
use streams::limits::RUN_REPLY_BYTES_MAX;
use streams::reply::{EntryRef, Reply};
use streams::split::SplitStep;
use streams::{Admit, Applied, CommandLimits, CommandRun, NotAdmitted, Origin};

use super::Data;
use super::budget::LogEntryBudget;
use crate::machine::Broken;
use crate::runtime::types::RunReply;

impl Data {
    /// Applies the commands of a run in order. Stops early when their replies reach
    /// [`RUN_REPLY_BYTES_MAX`], or once the log entry has used up its
    /// budget. `events` is `None` if nobody wants them.
    pub(super) fn apply_run(
        &mut self,
        run: &CommandRun,
        stamp: Stamp,
        events: &mut Option<Vec<Event>>,
        budget: &mut LogEntryBudget,
        answer: bool,
    ) -> Result<Vec<RunReply>, Broken> {
        let mut replies = Vec::with_capacity(if answer { run.commands.len() } else { 0 });
        let mut cost_bytes = 0;
        let mut spare_bytes = run.reply_memory.as_ref().map_or(0, |it| it.spare_bytes);
        self.follow_confirmations(run)?;
        if run.skips {
            self.state.skip(&run.origin, run.first, run.lowest_unanswered);
        }
        for (sequence, command) in (run.first..).zip(&run.commands) {
            let must_wait = budget.defers(self.state.rules(), &run.origin, command);
            if must_wait || cost_bytes >= RUN_REPLY_BYTES_MAX {
                break;
            }
            let mut is_repeated = false;
            let reply = match self.state.admit(&run.origin, sequence, run.lowest_unanswered) {
                Admit::Apply => {
                    let applied = self.apply_new(run, sequence, stamp, command)?;
                    cost_bytes += applied.cost_bytes;
                    budget.charge(&run.origin, applied.cost_bytes + applied.work_bytes);
                    if let Some(events) = events {
                        events.extend(applied.events);
                        events.extend(applied.job_events);
                    }
                    applied.reply
                }
                // No caller waits for the reply any more. A read session asks for its reply in this way.
                Admit::Duplicate(_)
                    if matches!(command, Command::Void) && run.origin.read_session.is_none() =>
                {
                    Reply::Nil
                }
                Admit::Duplicate(mut reply) => {
                    is_repeated = true;
                    self.collect_messages(&run.origin, &mut reply);
                    self.blocks.open(|blocks| self.state.load_for_reply(blocks, &reply))?;
                    reply
                }
                Admit::Refused(refused) => Reply::Refused(refusal(refused)),
            };
            // All replicas must end the run at the same command, so this never depends on an original.
            let reply_bytes = self.blocks.open(|blocks| self.state.reply_bytes(blocks, &reply))?;
            cost_bytes += reply_bytes;
            self.cursors.note_command(command, reply_bytes);
            if answer {
                let reply = if is_repeated {
                    self.repeat((run.origin, sequence), reply)?
                } else {
                    RunReply::Given(self.resolve(reply)?)
                };
                let memory = run.reply_memory.as_ref().filter(|_| command.may_return_much());
                replies.push(match memory {
                    Some(memory) => within_room(reply, memory.room_of(sequence), &mut spare_bytes),
                    None => reply,
                });
            }
        }
        Ok(replies)
    }

    /// Forgets the originals whose replies the gateway has. The state is about to forget the replies below
    /// `lowest_unanswered`, so those that the gateway still awaits are copied.
    fn follow_confirmations(&mut self, run: &CommandRun) -> Result<(), Broken> {
        let awaited = run.reply_memory.as_ref().map_or(&[][..], |it| &it.awaited);
        self.originals.forget_below(run.origin, run.lowest_unanswered, awaited);
        awaited.iter().try_for_each(|sequence| self.copy_reply((run.origin, *sequence)))
    }

    fn apply_new(
        &mut self,
        run: &CommandRun,
        sequence: u64,
        stamp: Stamp,
        command: &Command,
    ) -> Result<Applied, Broken> {
        if matches!(command, Command::Shard(ShardCommand::Split { step: SplitStep::Cut, .. })) {
            self.copy_replies_with_entries()?;
        }
        let Self { state, blocks, dialect, .. } = self;
        let mut applied = if run.splits < state.splits() {
            state.refuse_outdated()
        } else {
            let limits = CommandLimits {
                restriction: run.restriction_of(sequence).cloned(),
                reply_bytes_max: run.reply_memory.as_ref().and_then(|it| it.limit_of(sequence)),
            };
            blocks
                .open(|blocks| state.apply_in_log_entry(*dialect, limits, blocks, stamp, command))?
        };
        self.collect_messages(&run.origin, &mut applied.reply);
        self.state.keep(&run.origin, sequence, &applied.reply);
        if applied.reply.concerns_entries() {
            self.note_original((run.origin, sequence), &applied.reply)?;
        }
        let has_expired = |event: &&Event| matches!(event, Event::Expired { .. });
        self.expired += applied.events.iter().filter(has_expired).count() as u64;
        Ok(applied)
    }

    fn collect_messages(&mut self, origin: &Origin, reply: &mut Reply<EntryRef>) {
        if let Some(messages) = self.state.take_messages(reply) {
            self.publication.messages.extend(messages);
            self.publication.client_nodes.insert(origin.node);
        }
    }
}

/// Withholds a reply that exceeds its own room, unless the spare bytes of its run suffice.
fn within_room(reply: RunReply, room_bytes: u64, spare_bytes: &mut u64) -> RunReply {
    let RunReply::Given(given) = &reply else { return reply };
    let bytes = given.approximate_bytes() as u64;
    match spare_bytes.checked_sub(if bytes > room_bytes { bytes } else { 0 }) {
        Some(left_bytes) => {
            *spare_bytes = left_bytes;
            reply
        }
        None => RunReply::Withheld { bytes },
    }
}

fn refusal(refused: NotAdmitted) -> Refusal {
    match refused {
        NotAdmitted::Stale | NotAdmitted::Gap => Refusal::Stale,
        NotAdmitted::TooMany => Refusal::TooManyKept,
    }
}
