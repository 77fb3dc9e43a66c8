//! Approximate sizes of commands and queries, in bytes. They count against limits.

#![deny(clippy::wildcard_enum_match_arm)]

use bytes::Bytes;
use streams::command::{Add, AddAll, Command, Producer, Step};
use streams::delivery::{Action, Fetch, Token};
use streams::policy::{Policy, RedriveRange};
use streams::query::Query;

const OVERHEAD: usize = 64;
const ID: usize = 16;

/// What a value takes besides its text. Otherwise many empty values would count as nothing.
const SLICE: usize = size_of::<Bytes>();

/// The approximate size of a command in memory.
pub(crate) fn command_bytes(command: &Command) -> usize {
    OVERHEAD + arguments_bytes(command)
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each command")]
fn arguments_bytes(command: &Command) -> usize {
    match command {
        Command::Add(add) | Command::AddIfLast { add, .. } => add_bytes(add),
        Command::AddAll(add) => add_all_bytes(add),
        Command::Schedule(schedule) => schedule.bytes(),
        Command::Unschedule { key, name } => key.len() + name.len(),
        Command::SetDefaults(defaults) => defaults.bytes(),
        Command::Extend { key, group, consumer, ids } => {
            key.len() + group.len() + consumer.len() + ids.len() * ID
        }
        Command::Delete { key, ids }
        | Command::DeleteWith { key, ids, .. }
        | Command::Redrive { key, ids, .. } => key.len() + ids.len() * ID,
        Command::Ack { key, group, ids }
        | Command::AckDelete { key, group, ids, .. }
        | Command::GroupDue { key, group, ids } => key.len() + group.len() + ids.len() * ID,
        Command::Claim(claim) => {
            claim.key.len() + claim.group.len() + claim.consumer.len() + claim.ids.len() * ID
        }
        Command::Nack(nack) | Command::NackFor { nack, .. } => {
            nack.key.len() + nack.group.len() + nack.ids.len() * ID
        }
        Command::AutoClaim(claim) => claim.key.len() + claim.group.len() + claim.consumer.len(),
        Command::ReadGroup(read) => {
            let streams: usize = read.streams.iter().map(|(key, _)| key.len() + ID).sum();
            read.group.len() + read.consumer.len() + streams
        }
        Command::String(command) => {
            slices_bytes(command.keys().into_iter().chain(command.values()))
        }
        Command::Remove { keys } | Command::Watch { keys } => slices_bytes(keys),
        Command::Script(script) => {
            script.program.len() + slices_bytes(script.keys.iter().chain(&script.args))
        }
        Command::Transaction(transaction) => {
            let watched = transaction.watched.iter().map(|(key, _)| key.len() + ID);
            watched.sum::<usize>() + transaction.steps.iter().map(step_bytes).sum::<usize>()
        }
        Command::Trim { key, .. }
        | Command::SetId { key, .. }
        | Command::Configure { key, .. }
        | Command::SetRetention { key, .. }
        | Command::ScheduleDue { key }
        | Command::RemoveIdle { key }
        | Command::Retain { key, .. } => key.len(),
        Command::SetPolicy { key, group, policy } => {
            key.len() + group.len() + policy.as_deref().map_or(0, policy_bytes)
        }
        Command::GroupEnsure { key, group, policy, .. }
        | Command::SetPolicyKeepingControls { key, group, policy } => {
            key.len() + group.len() + policy_bytes(policy)
        }
        Command::Settle { key, group, settlements } => {
            key.len() + group.len() + settlements.iter().map(settlement_bytes).sum::<usize>()
        }
        Command::Restore { piece, .. } => piece.bytes(),
        Command::RedriveRange(range) => range_bytes(range),
        Command::GroupCreate { key, group, .. }
        | Command::GroupSetId { key, group, .. }
        | Command::Pause { key, group, .. }
        | Command::GroupDestroy { key, group } => key.len() + group.len(),
        Command::ConsumerCreate { key, group, consumer }
        | Command::Fetch(Fetch { key, group, consumer, .. })
        | Command::ConsumerDelete { key, group, consumer } => {
            key.len() + group.len() + consumer.len()
        }
        Command::Expire { key, .. } | Command::Persist { key } => key.len(),
        Command::Rename { key, to, .. } | Command::Copy { key, to, .. } => key.len() + to.len(),
        Command::Flush
        | Command::Set(_)
        | Command::ExpireDue
        | Command::Split { .. }
        | Command::Void
        | Command::Damaged
        | Command::Misplaced => 0,
        Command::WriteOff(all) => size_of_val(&all[..]),
    }
}

fn slices_bytes<'a>(slices: impl IntoIterator<Item = &'a Bytes>) -> usize {
    slices.into_iter().map(|slice| slice.len() + SLICE).sum()
}

fn add_bytes(add: &Add) -> usize {
    // A node with an older program makes a slice of each name and value.
    let slices = add.fields.count() * SLICE;
    add.key.len() + add.fields.encoded_bytes() + slices + producer_bytes(add.producer.as_ref())
}

fn add_all_bytes(add: &AddAll) -> usize {
    let entries = add.entries.iter().map(|fields| size_of_val(fields) + fields.encoded_bytes());
    add.key.len() + entries.sum::<usize>() + producer_bytes(add.producer.as_ref())
}

fn producer_bytes(producer: Option<&Producer>) -> usize {
    producer.map_or(0, |it| it.name.len() + it.id.len())
}

fn policy_bytes(policy: &Policy) -> usize {
    let dead_letter = policy.dead_letter.as_ref().map_or(0, |it| it.key.len());
    let order_by = policy.controls.order_by.as_ref().map_or(0, Bytes::len);
    dead_letter + order_by + size_of_val(&policy.backoff_ms[..])
}

fn settlement_bytes(settlement: &(Token, Action)) -> usize {
    let reason = if let Action::DeadLetter { reason } = &settlement.1 { reason.len() } else { 0 };
    size_of_val(settlement) + reason
}

fn range_bytes(range: &RedriveRange) -> usize {
    range.key.len() + range.origin.as_ref().map_or(0, |(stream, group)| stream.len() + group.len())
}

fn step_bytes(step: &Step) -> usize {
    match step {
        Step::Command(command) => command_bytes(command),
        Step::Query(query) => query.keys().map(Bytes::len).sum(),
    }
}

/// The approximate size of a query in a message. It includes all names, because clients may send
/// megabytes of them in each query.
pub(crate) fn query_bytes(query: &Query) -> usize {
    let names = match query {
        Query::PendingSummary { group, .. }
        | Query::Consumers { group, .. }
        | Query::Policy { group, .. } => group.len(),
        Query::PendingRange { group, consumer, .. } => {
            group.len() + consumer.as_ref().map_or(0, Bytes::len)
        }
        Query::Scan { pattern: Some(pattern), .. } | Query::Keys { pattern } => pattern.len(),
        Query::StreamPage { prefix, from, .. } => prefix.len() + from.len(),
        Query::GroupPage { from, .. } => from.len(),
        Query::PendingPage { group, .. } | Query::Holds { group, .. } => group.len(),
        Query::WouldDeliver(read) => read.group.len() + read.consumer.len(),
        Query::Scan { pattern: None, .. }
        | Query::Scheduled { .. }
        | Query::Length { .. }
        | Query::Range { .. }
        | Query::Read { .. }
        | Query::Stream { .. }
        | Query::StreamFull { .. }
        | Query::Groups { .. }
        | Query::String { .. }
        | Query::Strings { .. }
        | Query::Exists { .. }
        | Query::Type { .. }
        | Query::KeysCount
        | Query::LastIds { .. }
        | Query::KeyAt { .. }
        | Query::Lifetime { .. }
        | Query::Object { .. } => 0,
    };
    OVERHEAD + names + query.keys().map(|key| key.len() + OVERHEAD).sum::<usize>()
}
