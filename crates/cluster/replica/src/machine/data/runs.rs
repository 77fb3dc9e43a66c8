//! Applies the commands of a gateway's run, each exactly once.

use streams::command::{Command, ShardCommand, Stamp};
use streams::error::Refusal;
use streams::event::Event;
use streams::limits::RUN_REPLY_BYTES_MAX;
use streams::reply::{EntryRef, Reply};
use streams::split::SplitStep;
use streams::{Admit, Applied, CommandRun, NotAdmitted, Origin};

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
        self.originals.forget_below(run.origin, run.lowest_unanswered);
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
                    }
                    applied.reply
                }
                // No caller waits for the reply any more. A seat asks for its reply in this way.
                Admit::Duplicate(_)
                    if matches!(command, Command::Void) && run.origin.seat.is_none() =>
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
                replies.push(if is_repeated {
                    self.repeat((run.origin, sequence), reply)?
                } else {
                    RunReply::Given(self.resolve(reply)?)
                });
            }
        }
        Ok(replies)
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
            let restriction = run.restriction_of(sequence).cloned();
            blocks.open(|blocks| {
                state.apply_in_log_entry(*dialect, restriction, blocks, stamp, command)
            })?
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

fn refusal(refused: NotAdmitted) -> Refusal {
    match refused {
        NotAdmitted::Stale | NotAdmitted::Gap => Refusal::Stale,
        NotAdmitted::TooMany => Refusal::TooManyKept,
    }
}
