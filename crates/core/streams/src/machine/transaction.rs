//! MULTI and EXEC. A transaction is one command, so the log contains all of it or nothing. Its
//! steps run one after the other, and every replica runs all of them, queries included.

use bytes::Bytes;

use crate::api::command::{Command, ScheduleCommand, Step, Transaction};
use crate::api::error::{Fault, Refusal};
use crate::api::limits::SAVED_ITEMS_MAX;
use crate::api::query::Query;
use crate::api::reply::{EntryRef, Reply};
use crate::api::rules::{Behaviour, Rules};
use crate::commands::conditions::EarlierSteps;
use crate::data::steps;
use crate::data::values::charges::Charges;
use crate::shard::state::State;

use super::compound::{Compound, Halt};
use super::step::Done;

/// The greatest COUNT of a range that keeps its entries if it is the only step of a transaction.
pub(super) const LONE_READ_ENTRIES_MAX: u64 = 16;

impl Compound<'_> {
    pub(super) fn transact(mut self, transaction: &Transaction) -> Result<Done, Fault> {
        if !self.state.is_unchanged(&transaction.watched) {
            return Ok(self.finish(Reply::Nil));
        }
        let steps = &transaction.steps;
        if let Err(halt) = self
            .check_conditions(transaction)
            .and_then(|()| self.check_deletions(transaction))
            .and_then(|()| self.check_times(transaction))
            .and_then(|()| self.prepare(steps))
            .and_then(|()| self.run_steps(steps))
        {
            match self.undo(halt)? {
                // The replies to the steps that stay may have what those have removed.
                interrupted @ Refusal::Interrupted(_) => {
                    self.replies.resize(steps.len(), Reply::Refused(interrupted))
                }
                limit => return Ok(self.finish(Reply::Refused(limit))),
            }
        }
        let replies = std::mem::take(&mut self.replies);
        Ok(self.finish(Reply::Transaction(replies)))
    }

    /// Refuses the steps if the condition of one fails. A condition on a key that an earlier step may change is judged
    /// in its turn, and the steps get a savepoint for that.
    fn check_conditions(&mut self, transaction: &Transaction) -> Result<(), Halt> {
        if !self.state.rules.has(Behaviour::ConditionsAbort)
            || !transaction.commands().any(Command::has_condition)
        {
            return Ok(());
        }
        let mut changes = EarlierSteps::default();
        for command in transaction.commands() {
            if changes.may_decide(command) {
                self.save(SAVED_ITEMS_MAX);
            } else if command.has_condition() {
                self.check_condition(command)?;
            }
            changes.add(command);
        }
        Ok(())
    }

    fn check_condition(&mut self, command: &Command) -> Result<(), Halt> {
        self.state.load_for_command(self.blocks, command)?;
        Ok(self.state.check_condition(self.blocks, command)?)
    }

    /// Refuses the steps before the first one runs, if their deletions are spread too widely.
    fn check_deletions(&mut self, transaction: &Transaction) -> Result<(), Halt> {
        Ok(transaction.commands().try_for_each(|it| self.state.admit_deletions(self.blocks, it))?)
    }

    /// Refuses the steps before the first one runs, if one schedules an entry too far ahead.
    fn check_times(&self, transaction: &Transaction) -> Result<(), Halt> {
        let mut refusals = transaction.commands().filter_map(|command| match command {
            Command::Schedule(ScheduleCommand::Add(it)) => {
                it.when.due_ms(self.state.clock.now_ms).err()
            }
            _ => None,
        });
        let limit =
            refusals.find(|it| it.is_limit() && self.state.rules.has(Behaviour::RefusalsUndo));
        limit.map_or(Ok(()), |it| Err(Halt::Limit(it)))
    }

    /// Refuses steps that would take too long, or would add to strings or collections which are above their limit
    /// already. Sets a savepoint if the steps may meet a limit.
    fn prepare(&mut self, steps: &[Step]) -> Result<(), Halt> {
        let state = &*self.state;
        // A single command is whole by itself, and a script sets its own savepoint.
        if !state.rules.has(Behaviour::WholeCompounds) || steps.len() < 2 {
            return Ok(());
        }
        if state.repeats_too_much(steps) {
            return Err(Halt::Limit(Refusal::TooMuchWork));
        }
        let growth = steps.iter().fold(Charges::default(), |sum, step| sum + state.growth(step));
        let growing = Charges {
            strings: if growth.strings > 0 { state.charges.strings } else { 0 },
            collections: if growth.collections > 0 { state.charges.collections } else { 0 },
        };
        state.check_charges(growing, state.charges_max()).map_err(Halt::Limit)?;
        let may_overflow =
            state.check_charges(growing + growth, state.charges_with_overshoot()).is_err();
        if may_overflow || state.may_rewrite_much(steps) || state.are_large(self.blocks, steps)? {
            self.save(SAVED_ITEMS_MAX);
        }
        Ok(())
    }

    fn run_steps(&mut self, steps: &[Step]) -> Result<(), Halt> {
        let last_removal = steps.iter().rposition(|step| removes_entries(step, self.state.rules));
        // Later writes of its pipeline may remove the entries before a new leader repeats the reply.
        let is_lone_read = self.state.rules.has(Behaviour::LoneReadKeepsEntries)
            && matches!(
                steps,
                [Step::Query(Query::Range { count: Some(..=LONE_READ_ENTRIES_MAX), .. })]
            );
        let mut replies_bytes = 0;
        self.replies.reserve_exact(steps.len());
        for (at, step) in steps.iter().enumerate() {
            let reply = match step {
                step if replies_bytes >= self.state.budgets.transaction_reply_bytes
                    && reads(step, self.state.rules) =>
                {
                    self.meet(Refusal::TransactionReadsTooMuch)?
                }
                Step::Command(Command::Script(script)) => self.run_script(script)?,
                step => self.step(step)?,
            };
            if let Reply::Refused(refusal) = &reply
                && refusal.is_failed_condition()
                && self.state.rules.has(Behaviour::ConditionsAbort)
            {
                return Err(Halt::Limit(refusal.clone()));
            }
            let mut reply_bytes = self.state.reply_bytes(self.blocks, &reply)?;
            if self.state.rules.has(Behaviour::MeasuredReplies) {
                reply_bytes += reply.records_bytes() as u64;
            }
            self.count_reply(&reply, reply_bytes)?;
            replies_bytes += reply_bytes + self.state.discarded_bytes(step, &reply);
            let removed_later = is_lone_read || last_removal.is_some_and(|removal| removal > at);
            self.replies.push(if names_entries(&reply) && removed_later {
                Reply::Resolved(Box::new(self.state.resolve(self.blocks, reply)?))
            } else {
                reply
            });
        }
        Ok(())
    }
}

impl State {
    /// Whether every watched stream still has the number that WATCH returned, and every watched key that was
    /// missing is still missing.
    fn is_unchanged(&self, watched: &[(Bytes, Option<u64>)]) -> bool {
        let number = |key| self.key(key).map(|it| it.watched.get());
        watched.iter().all(|(key, expected)| number(key) == expected.map(Some))
    }
}

/// Whether the reply to a step names entries that a later step could remove.
#[deny(clippy::wildcard_enum_match_arm)]
fn names_entries(reply: &Reply<EntryRef>) -> bool {
    match reply {
        Reply::Entries(_)
        | Reply::LongRange { .. }
        | Reply::Streams(_)
        | Reply::Deliveries(_)
        | Reply::AutoClaimed { .. }
        | Reply::Stream(_)
        | Reply::StreamFull(_) => true,
        // No client can put a fetch or a transaction into a transaction.
        Reply::Fetched { .. } | Reply::Transaction(_) => false,
        Reply::Ok
        | Reply::Nil
        | Reply::Count(_)
        | Reply::Added(_)
        | Reply::Deleted(_)
        | Reply::Ids(_)
        | Reply::PendingSummary(_)
        | Reply::Pending(_)
        | Reply::Groups(_)
        | Reply::Consumers(_)
        | Reply::Policy(_)
        | Reply::Settled(_)
        | Reply::Redriven(_)
        | Reply::StreamPage(_)
        | Reply::GroupPage(_)
        | Reply::PendingPage(_)
        | Reply::Holds(_)
        | Reply::Crons(_)
        | Reply::Reasons(_)
        | Reply::Jobs(_)
        | Reply::Job(_)
        | Reply::Erased(_)
        | Reply::Whereabouts(_)
        | Reply::Forecast(_)
        | Reply::KeysAhead(_)
        | Reply::Script(_)
        | Reply::Publishing { .. }
        | Reply::Listing(_)
        | Reply::Scheduled(_)
        | Reply::Type(_)
        | Reply::Strings(_)
        | Reply::NoKey
        | Reply::Signed(_)
        | Reply::Watched(_)
        | Reply::Resolved(_)
        | Reply::Text(_)
        | Reply::Keys(_)
        | Reply::Scanned { .. }
        | Reply::Refused(_) => false,
    }
}

/// Whether the reply to a step may be long.
fn reads(step: &Step, rules: Rules) -> bool {
    match step {
        Step::Command(command) => command.costs_under(rules).returns.has_data(),
        Step::Query(query) => query.returns_data(),
    }
}

/// Whether a step may remove entries that an earlier reply names.
fn removes_entries(step: &Step, rules: Rules) -> bool {
    steps::count();
    matches!(step, Step::Command(command) if !command.costs_under(rules).keeps_entries)
}
