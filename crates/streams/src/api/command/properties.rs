//! What the rest of the program must know about each command. No match here has a default, so a new
//! command doesn't compile until every question is answered for it.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use base::Feature;
use bytes::Bytes;

use crate::api::delivery::Fetch;
use crate::api::policy::RedriveRange;
use crate::api::restore::Piece;
use crate::api::schedule::Schedule;
use crate::api::scripting::Effect;
use crate::api::texts::Texts;

use super::{Add, AddAll, Command, ReadFrom, Step};

impl Command {
    /// Every key that the command names, in its order.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let mut nested = Vec::new();
        let (one, many, read): (Option<&Bytes>, &[Bytes], &[(Bytes, ReadFrom)]) = match self {
            Self::Add(add) | Self::AddIfLast { add, .. } => (Some(&add.key), &[], &[]),
            Self::Configure { key, .. }
            | Self::Trim { key, .. }
            | Self::Delete { key, .. }
            | Self::DeleteWith { key, .. }
            | Self::AckDelete { key, .. }
            | Self::SetId { key, .. }
            | Self::GroupCreate { key, .. }
            | Self::GroupSetId { key, .. }
            | Self::GroupDestroy { key, .. }
            | Self::ConsumerCreate { key, .. }
            | Self::ConsumerDelete { key, .. }
            | Self::Ack { key, .. }
            | Self::Expire { key, .. }
            | Self::Persist { key }
            | Self::SetRetention { key, .. }
            | Self::SetPolicy { key, .. }
            | Self::Redrive { key, .. }
            | Self::RedriveRange(RedriveRange { key, .. })
            | Self::GroupEnsure { key, .. }
            | Self::Fetch(Fetch { key, .. })
            | Self::Settle { key, .. }
            | Self::Restore { piece: Piece { key, .. }, .. }
            | Self::AddAll(AddAll { key, .. })
            | Self::Schedule(Schedule { key, .. })
            | Self::Unschedule { key, .. }
            | Self::RemoveIdle { key }
            | Self::ScheduleDue { key }
            | Self::SetPolicyKeepingControls { key, .. }
            | Self::Pause { key, .. }
            | Self::Extend { key, .. }
            | Self::GroupDue { key, .. }
            | Self::Retain { key, .. } => (Some(key), &[], &[]),
            Self::Nack(nack) | Self::NackFor { nack, .. } => (Some(&nack.key), &[], &[]),
            Self::Claim(claim) => (Some(&claim.key), &[], &[]),
            Self::AutoClaim(claim) => (Some(&claim.key), &[], &[]),
            Self::Rename { key, to, .. } | Self::Copy { key, to, .. } => {
                (Some(key), std::slice::from_ref(to), &[])
            }
            Self::Remove { keys } | Self::Watch { keys } => (None, keys, &[]),
            Self::Script(script) => (None, &script.keys, &[]),
            Self::Transaction(transaction) => {
                nested = transaction.keys();
                (None, &[], &[])
            }
            Self::String(command) => {
                nested = command.keys();
                (None, &[], &[])
            }
            Self::ReadGroup(read) => (None, &[], &read.streams),
            Self::Flush
            | Self::ExpireDue
            | Self::Set(_)
            | Self::SetDefaults(_)
            | Self::Split { .. }
            | Self::Void
            | Self::WriteOff(_)
            | Self::Damaged
            | Self::Misplaced => (None, &[], &[]),
        };
        one.into_iter().chain(many).chain(read.iter().map(|(key, _)| key)).chain(nested)
    }

    /// What the cluster's format must have before the command may enter a log.
    pub fn feature(&self) -> Feature {
        match self {
            Self::Add(Add { producer: Some(producer), .. })
            | Self::AddIfLast { add: Add { producer: Some(producer), .. }, .. }
            | Self::AddAll(AddAll { producer: Some(producer), .. })
                if producer.former_name.is_some() =>
            {
                Feature::FormerProducers
            }
            Self::WriteOff(_) | Self::Damaged => Feature::WriteOffs,
            Self::Fetch(fetch) => fetch.feature(),
            Self::ReadGroup(read) => read.feature(),
            Self::Add(_)
            | Self::Configure { .. }
            | Self::Trim { .. }
            | Self::DeleteWith { .. }
            | Self::AckDelete { .. }
            | Self::Delete { .. }
            | Self::SetId { .. }
            | Self::GroupCreate { .. }
            | Self::GroupSetId { .. }
            | Self::GroupDestroy { .. }
            | Self::ConsumerCreate { .. }
            | Self::ConsumerDelete { .. }
            | Self::Ack { .. }
            | Self::Nack(_)
            | Self::Claim(_)
            | Self::AutoClaim(_)
            | Self::Remove { .. }
            | Self::Expire { .. }
            | Self::Persist { .. }
            | Self::Rename { .. }
            | Self::Copy { .. }
            | Self::Flush
            | Self::ExpireDue
            | Self::Watch { .. }
            | Self::Set(_)
            | Self::Void
            | Self::Misplaced => Feature::Streams,
            Self::AddIfLast { .. }
            | Self::SetRetention { .. }
            | Self::NackFor { .. }
            | Self::SetPolicy { policy: None, .. }
            | Self::Redrive { .. }
            | Self::GroupDue { .. }
            | Self::Retain { .. } => Feature::Policies,
            Self::SetPolicy { policy: Some(policy), .. } => policy.feature(Feature::Policies),
            Self::GroupEnsure { policy, .. } => policy.feature(Feature::Tokens),
            Self::String(command) => command.feature(),
            Self::RedriveRange(_) | Self::Settle { .. } => Feature::Tokens,
            Self::Restore { piece, .. } => piece.feature(),
            Self::Split { .. } => Feature::Splits,
            Self::Schedule(_) | Self::Unschedule { .. } | Self::ScheduleDue { .. } => {
                Feature::Schedules
            }
            Self::SetPolicyKeepingControls { .. } | Self::Pause { .. } => Feature::Controls,
            Self::Extend { .. } => Feature::Leases,
            Self::AddAll(_) => Feature::AtomicAppends,
            Self::SetDefaults(_) | Self::RemoveIdle { .. } => Feature::Defaults,
            Self::Script(script) => script.edition.feature(),
            Self::Transaction(transaction) => {
                let features = transaction.steps.iter().map(Step::feature);
                features.max_by_key(|feature| feature.since()).unwrap_or(Feature::Streams)
            }
        }
    }

    /// Whether the command is refused while disk space is low. Commands that free space, or that
    /// workers need to finish their entries, are not.
    pub fn needs_disk_space(&self) -> bool {
        match self {
            Self::String(command) => command.needs_disk_space(),
            Self::Script(script) => script.effect == Effect::Grows,
            Self::Transaction(transaction) => {
                transaction.steps.iter().any(|step| step.effect() == Effect::Grows)
            }
            Self::Add(_)
            | Self::AddIfLast { .. }
            | Self::GroupCreate { .. }
            | Self::ConsumerCreate { .. }
            | Self::Redrive { .. }
            | Self::RedriveRange(_)
            | Self::Restore { .. }
            | Self::GroupEnsure { .. }
            | Self::Copy { .. }
            | Self::AddAll(_)
            | Self::Schedule(_)
            | Self::ScheduleDue { .. }
            | Self::GroupDue { .. } => true,
            Self::Configure { .. }
            | Self::Unschedule { .. }
            | Self::SetRetention { .. }
            | Self::Trim { .. }
            | Self::DeleteWith { .. }
            | Self::AckDelete { .. }
            | Self::Delete { .. }
            | Self::SetId { .. }
            | Self::GroupSetId { .. }
            | Self::GroupDestroy { .. }
            | Self::ConsumerDelete { .. }
            | Self::ReadGroup(_)
            | Self::Ack { .. }
            | Self::Nack(_)
            | Self::NackFor { .. }
            | Self::SetPolicy { .. }
            | Self::SetPolicyKeepingControls { .. }
            | Self::Pause { .. }
            | Self::Extend { .. }
            | Self::Fetch(_)
            | Self::Settle { .. }
            | Self::Claim(_)
            | Self::AutoClaim(_)
            | Self::Remove { .. }
            | Self::Expire { .. }
            | Self::Persist { .. }
            | Self::Rename { .. }
            | Self::Flush
            | Self::ExpireDue
            | Self::Retain { .. }
            | Self::Watch { .. }
            | Self::Set(_)
            | Self::SetDefaults(_)
            | Self::RemoveIdle { .. }
            | Self::Split { .. }
            | Self::Void
            | Self::WriteOff(_)
            | Self::Damaged
            | Self::Misplaced => false,
        }
    }

    /// Whether the reply may contain entries or a whole string, and so may be large.
    pub fn returns_data(&self) -> bool {
        match self {
            Self::String(command) => command.returns_value(),
            Self::ReadGroup(_)
            | Self::Fetch(_)
            | Self::Claim(_)
            | Self::AutoClaim(_)
            | Self::Script(_)
            | Self::Transaction(_) => true,
            Self::Add(_)
            | Self::AddIfLast { .. }
            | Self::AddAll(_)
            | Self::Schedule(_)
            | Self::Unschedule { .. }
            | Self::ScheduleDue { .. }
            | Self::Configure { .. }
            | Self::SetRetention { .. }
            | Self::Trim { .. }
            | Self::DeleteWith { .. }
            | Self::AckDelete { .. }
            | Self::Delete { .. }
            | Self::SetId { .. }
            | Self::GroupCreate { .. }
            | Self::GroupSetId { .. }
            | Self::GroupDestroy { .. }
            | Self::ConsumerCreate { .. }
            | Self::ConsumerDelete { .. }
            | Self::Ack { .. }
            | Self::Nack(_)
            | Self::NackFor { .. }
            | Self::SetPolicy { .. }
            | Self::SetPolicyKeepingControls { .. }
            | Self::Pause { .. }
            | Self::Extend { .. }
            | Self::Redrive { .. }
            | Self::RedriveRange(_)
            | Self::Restore { .. }
            | Self::GroupEnsure { .. }
            | Self::Settle { .. }
            | Self::Remove { .. }
            | Self::Expire { .. }
            | Self::Persist { .. }
            | Self::Rename { .. }
            | Self::Copy { .. }
            | Self::Flush
            | Self::ExpireDue
            | Self::GroupDue { .. }
            | Self::Retain { .. }
            | Self::Watch { .. }
            | Self::Set(_)
            | Self::SetDefaults(_)
            | Self::RemoveIdle { .. }
            | Self::Split { .. }
            | Self::Void
            | Self::WriteOff(_)
            | Self::Damaged
            | Self::Misplaced => false,
        }
    }

    /// Whether the command is refused if one of its keys is not a stream.
    pub(crate) fn needs_streams(&self) -> bool {
        match self {
            Self::Restore { .. }
            | Self::String(_)
            | Self::Remove { .. }
            | Self::Expire { .. }
            | Self::Persist { .. }
            | Self::Rename { .. }
            | Self::Copy { .. }
            | Self::Watch { .. }
            | Self::Script(_)
            | Self::Transaction(_) => false,
            Self::Add(_)
            | Self::AddIfLast { .. }
            | Self::AddAll(_)
            | Self::Schedule(_)
            | Self::Unschedule { .. }
            | Self::ScheduleDue { .. }
            | Self::Configure { .. }
            | Self::SetRetention { .. }
            | Self::Trim { .. }
            | Self::DeleteWith { .. }
            | Self::AckDelete { .. }
            | Self::Delete { .. }
            | Self::SetId { .. }
            | Self::GroupCreate { .. }
            | Self::GroupSetId { .. }
            | Self::GroupDestroy { .. }
            | Self::ConsumerCreate { .. }
            | Self::ConsumerDelete { .. }
            | Self::ReadGroup(_)
            | Self::Ack { .. }
            | Self::Nack(_)
            | Self::NackFor { .. }
            | Self::SetPolicy { .. }
            | Self::SetPolicyKeepingControls { .. }
            | Self::Pause { .. }
            | Self::Extend { .. }
            | Self::Redrive { .. }
            | Self::RedriveRange(_)
            | Self::GroupEnsure { .. }
            | Self::Fetch(_)
            | Self::Settle { .. }
            | Self::Claim(_)
            | Self::AutoClaim(_)
            | Self::Flush
            | Self::ExpireDue
            | Self::GroupDue { .. }
            | Self::Retain { .. }
            | Self::Set(_)
            | Self::SetDefaults(_)
            | Self::RemoveIdle { .. }
            | Self::Split { .. }
            | Self::Void
            | Self::WriteOff(_)
            | Self::Damaged
            | Self::Misplaced => true,
        }
    }

    /// The fields of each entry that the command itself brings, without those of its steps.
    pub fn new_entries(&self) -> &[Texts] {
        match self {
            Self::Add(add) | Self::AddIfLast { add, .. } => std::slice::from_ref(&add.fields),
            Self::Schedule(schedule) => std::slice::from_ref(&schedule.fields),
            Self::AddAll(add) => &add.entries,
            Self::String(_)
            | Self::ReadGroup(_)
            | Self::Fetch(_)
            | Self::Claim(_)
            | Self::AutoClaim(_)
            | Self::Script(_)
            | Self::Transaction(_)
            | Self::Unschedule { .. }
            | Self::ScheduleDue { .. }
            | Self::Configure { .. }
            | Self::SetRetention { .. }
            | Self::Trim { .. }
            | Self::DeleteWith { .. }
            | Self::AckDelete { .. }
            | Self::Delete { .. }
            | Self::SetId { .. }
            | Self::GroupCreate { .. }
            | Self::GroupSetId { .. }
            | Self::GroupDestroy { .. }
            | Self::ConsumerCreate { .. }
            | Self::ConsumerDelete { .. }
            | Self::Ack { .. }
            | Self::Nack(_)
            | Self::NackFor { .. }
            | Self::SetPolicy { .. }
            | Self::SetPolicyKeepingControls { .. }
            | Self::Pause { .. }
            | Self::Extend { .. }
            | Self::Redrive { .. }
            | Self::RedriveRange(_)
            | Self::Restore { .. }
            | Self::GroupEnsure { .. }
            | Self::Settle { .. }
            | Self::Remove { .. }
            | Self::Expire { .. }
            | Self::Persist { .. }
            | Self::Rename { .. }
            | Self::Copy { .. }
            | Self::Flush
            | Self::ExpireDue
            | Self::GroupDue { .. }
            | Self::Retain { .. }
            | Self::Watch { .. }
            | Self::Set(_)
            | Self::SetDefaults(_)
            | Self::RemoveIdle { .. }
            | Self::Split { .. }
            | Self::Void
            | Self::WriteOff(_)
            | Self::Damaged
            | Self::Misplaced => &[],
        }
    }

    /// The names of keys, groups and consumers that the command may create.
    pub(crate) fn new_names(&self) -> impl Iterator<Item = &Bytes> {
        let [one, two] = match self {
            Self::Add(add) | Self::AddIfLast { add, .. } => [Some(&add.key), None],
            Self::SetPolicy { policy, .. } => {
                let dead_letter = policy.as_ref().and_then(|policy| policy.dead_letter.as_ref());
                [dead_letter.map(|dead_letter| &dead_letter.key), None]
            }
            Self::SetPolicyKeepingControls { policy, .. } => {
                [policy.dead_letter.as_ref().map(|dead_letter| &dead_letter.key), None]
            }
            Self::AddAll(add) => [Some(&add.key), None],
            Self::Schedule(schedule) => [Some(&schedule.key), None],
            Self::Restore { piece, .. } => [Some(&piece.key), None],
            Self::Fetch(fetch) => [Some(&fetch.consumer), None],
            Self::GroupCreate { key, group, .. } | Self::GroupEnsure { key, group, .. } => {
                [Some(key), Some(group)]
            }
            Self::Rename { to, .. } | Self::Copy { to, .. } => [Some(to), None],
            Self::ConsumerCreate { consumer, .. } => [Some(consumer), None],
            Self::ReadGroup(read) => [Some(&read.consumer), None],
            Self::Claim(claim) => [Some(&claim.consumer), None],
            Self::AutoClaim(claim) => [Some(&claim.consumer), None],
            // These check each of their keys when they come to it.
            Self::String(_) | Self::Script(_) | Self::Transaction(_) => [None, None],
            Self::Configure { .. }
            | Self::Unschedule { .. }
            | Self::ScheduleDue { .. }
            | Self::Pause { .. }
            | Self::Extend { .. }
            | Self::SetRetention { .. }
            | Self::Trim { .. }
            | Self::DeleteWith { .. }
            | Self::AckDelete { .. }
            | Self::Delete { .. }
            | Self::SetId { .. }
            | Self::GroupSetId { .. }
            | Self::GroupDestroy { .. }
            | Self::ConsumerDelete { .. }
            | Self::Ack { .. }
            | Self::Nack(_)
            | Self::NackFor { .. }
            | Self::Redrive { .. }
            | Self::RedriveRange(_)
            | Self::Settle { .. }
            | Self::Remove { .. }
            | Self::Expire { .. }
            | Self::Persist { .. }
            | Self::Flush
            | Self::ExpireDue
            | Self::GroupDue { .. }
            | Self::Retain { .. }
            | Self::Watch { .. }
            | Self::Set(_)
            | Self::SetDefaults(_)
            | Self::RemoveIdle { .. }
            | Self::Split { .. }
            | Self::Void
            | Self::WriteOff(_)
            | Self::Damaged
            | Self::Misplaced => [None, None],
        };
        one.into_iter().chain(two)
    }
}

impl Step {
    fn feature(&self) -> Feature {
        match self {
            Self::Command(command) => command.feature(),
            Self::Query(query) => query.feature(),
        }
    }

    /// What the step does to its shard.
    pub fn effect(&self) -> Effect {
        match self {
            Self::Command(command) if command.needs_disk_space() => Effect::Grows,
            Self::Command(_) => Effect::Changes,
            Self::Query(_) => Effect::Reads,
        }
    }
}
