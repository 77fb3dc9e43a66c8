//! MULTI and EXEC. A transaction is one command, so the log contains all of it or nothing. Its
//! steps run one after the other, and every replica runs all of them, queries included.

use bytes::Bytes;

use crate::api::command::{Command, Stamp, Step, Transaction};
use crate::api::dialect::Dialect;
use crate::api::error::{Fault, Refusal};
use crate::api::event::Event;
use crate::api::limits::TRANSACTION_REPLY_BYTES_MAX;
use crate::api::reply::{EntryRef, Reply};
use crate::data::block::Blocks;
use crate::data::steps;
use crate::shard::state::State;

use super::step::Applied;

impl State {
    /// Runs the steps of a transaction. `events` are those of the command itself: the removal of
    /// expired keys.
    pub(super) fn transact(
        &mut self,
        dialect: Option<&dyn Dialect>,
        blocks: &dyn Blocks,
        stamp: Stamp,
        transaction: &Transaction,
        mut events: Vec<Event>,
    ) -> Result<Applied, Fault> {
        if !self.is_unchanged(&transaction.watched) {
            return Ok(Applied { reply: Reply::Nil, events });
        }
        let last_removal = transaction.steps.iter().rposition(removes_entries);
        let mut replies = Vec::with_capacity(transaction.steps.len());
        let mut replies_bytes = 0;
        for (at, step) in transaction.steps.iter().enumerate() {
            let reply = match step {
                step if replies_bytes >= TRANSACTION_REPLY_BYTES_MAX && reads(step) => {
                    Reply::Refused(Refusal::TransactionReadsTooMuch)
                }
                Step::Command(command) => {
                    let applied = self.apply_or_run(dialect, blocks, stamp, command)?;
                    events.extend(applied.events);
                    applied.reply
                }
                Step::Query(query) => self.answer_step(blocks, query)?,
            };
            replies_bytes += self.step_bytes(blocks, step, &reply)?;
            let removed_later = last_removal.is_some_and(|removal| removal > at);
            replies.push(if names_entries(&reply) && removed_later {
                Reply::Resolved(Box::new(self.resolve(blocks, reply)?))
            } else {
                reply
            });
        }
        Ok(Applied { reply: Reply::Transaction(replies), events })
    }

    /// Whether every watched stream still has its number, and every missing key is still missing.
    fn is_unchanged(&self, watched: &[(Bytes, Option<u64>)]) -> bool {
        let number = |key| self.stream(key).map(|stream| stream.watched);
        watched.iter().all(|(key, expected)| number(key) == expected.map(Some))
    }
}

/// Whether the reply to a step names entries that a later step could remove.
#[deny(clippy::wildcard_enum_match_arm)]
fn names_entries(reply: &Reply<EntryRef>) -> bool {
    match reply {
        Reply::Entries(_)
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
fn reads(step: &Step) -> bool {
    match step {
        Step::Command(command) => command.returns_data(),
        Step::Query(query) => query.returns_data(),
    }
}

/// Whether a step may remove entries that an earlier reply names.
fn removes_entries(step: &Step) -> bool {
    steps::count();
    match step {
        Step::Query(_) => false,
        Step::Command(Command::Add(add)) => add.trim.is_some(),
        Step::Command(command) => !matches!(
            command,
            Command::GroupCreate { .. }
                | Command::GroupSetId { .. }
                | Command::GroupDestroy { .. }
                | Command::ConsumerCreate { .. }
                | Command::ConsumerDelete { .. }
                | Command::ReadGroup(_)
                | Command::Ack { .. }
                | Command::Claim(_)
                | Command::AutoClaim(_)
                | Command::Persist { .. }
                | Command::String(_)
                | Command::Collection { .. }
        ),
    }
}
