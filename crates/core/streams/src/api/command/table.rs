//! One row for each command: the feature that it needs, its keys, its size, its routing and what it
//! needs permissions for. The match has no default, so a new command doesn't compile without a row.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use std::slice;

use base::Feature::{
    self, AtomicAppends, Controls, Defaults, Extensions, FormerProducers, Policies, Restore,
    RulesV13, Schedules, Splits, Streams, Tokens, WriteOffs,
};
use bytes::Bytes;

use crate::api::delivery::{Action, Token};
use crate::api::limits::CRON_BYTES_MAX;
use crate::api::named_keys::Keys::{self, Many, One, Two};
use crate::api::policy::Policy;
use crate::api::request_size::{fields_bytes, producer_bytes};
use crate::api::scripting::Effect;

use super::properties::{Properties, Reach, Routing, changes, grows};
use super::{Add, Appends, Command, Nack, Producer};

impl Command {
    #[expect(clippy::too_many_lines, reason = "a table with one row for each command")]
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            // Entries
            Self::Add(add) => appends(Streams, add),
            Self::AddIfLast { add, .. } => appends(Policies, add),
            Self::AddEach(appends) => {
                grows(appends.feature(), Many(appends.keys())).with_bytes(joined_bytes(appends))
            }
            Self::AddAll(add) => {
                grows(feature_with(AtomicAppends, add.producer.as_ref()), One(&add.key))
                    .creating(&add.key)
                    .appending(&add.entries)
                    .with_list(add)
                    .with_bytes(producer_bytes(add.producer.as_ref()))
            }
            Self::Schedule(schedule) => grows(schedule.feature(), One(&schedule.key))
                .creating(&schedule.key)
                .appending(slice::from_ref(&schedule.fields))
                .with_bytes(schedule.naming.name().map_or(0, Bytes::len))
                .with_bytes(schedule.when.repeat().map_or(0, |it| it.bytes()))
                .with_bytes(schedule.fields.encoded_bytes()),
            Self::Unschedule { key, name } => changes(Schedules, One(key)).with(name),
            Self::Trim { key, .. } => changes(Streams, One(key)),
            Self::DeleteEntries { key, ids } => changes(Streams, One(key)).with_ids(ids),
            Self::DeleteEntriesWith { key, ids, .. } => changes(Streams, One(key)).with_ids(ids),
            Self::SetId { key, .. } => changes(Streams, One(key)),
            Self::ConfigureProducers { key, .. } => changes(Streams, One(key)),
            Self::SetRetention { key, .. } => changes(Policies, One(key)),

            // Groups and consumers
            Self::GroupCreate { key, group, .. } => {
                grows(Streams, One(key)).creating(key).creating(group).with(group)
            }
            Self::GroupEnsure { key, group, policy, .. } => grows(policy.feature(Tokens), One(key))
                .creating(key)
                .creating(group)
                .reaching(of_new_group(key, policy))
                .with(group)
                .with_policy(policy),
            Self::GroupSetId { key, group, .. } => changes(Streams, One(key)).with(group),
            Self::GroupDestroy { key, group } => changes(Streams, One(key)).with(group),
            Self::ConsumerCreate { key, group, consumer } => {
                grows(Streams, One(key)).creating(consumer).with(group).with(consumer)
            }
            Self::ConsumerDelete { key, group, consumer } => {
                changes(Streams, One(key)).with(group).with(consumer)
            }
            Self::SetPolicy { key, group, policy: None } => changes(Policies, One(key)).with(group),
            Self::SetPolicy { key, group, policy: Some(policy) } => {
                sets_policy(policy.feature(Policies), key, policy).with(group)
            }
            Self::UpdatePolicy { key, group, patch } => {
                sets_policy(patch.feature(), key, patch.values()).with(group)
            }
            Self::Pause { key, group, .. } => changes(Controls, One(key)).with(group),

            // Deliveries
            Self::ReadGroup(read) => {
                let keys = Keys::OfGroupRead(&read.streams);
                delivers(read.feature(), keys, &read.consumer).with(&read.group)
            }
            Self::Fetch(fetch) => {
                delivers(fetch.feature(), One(&fetch.key), &fetch.consumer).with(&fetch.group)
            }
            Self::Claim(claim) => delivers(Streams, One(&claim.key), &claim.consumer)
                .with(&claim.group)
                .with_ids(&claim.ids),
            Self::AutoClaim(claim) => {
                delivers(Streams, One(&claim.key), &claim.consumer).with(&claim.group)
            }
            Self::Ack { key, group, ids } => changes(Streams, One(key)).with(group).with_ids(ids),
            Self::AckDelete { key, group, ids, .. } => {
                changes(Streams, One(key)).with(group).with_ids(ids)
            }
            Self::Nack(nack) => releases(Streams, nack),
            Self::NackFor { nack, .. } => releases(Policies, nack),
            Self::Extend { key, group, consumer, ids } => {
                changes(Extensions, One(key)).with(group).with(consumer).with_ids(ids)
            }
            Self::Settle { key, group, settlements } => {
                changes(of_settlements(settlements), One(key))
                    .reaching(Reach::Acknowledges(key))
                    .with(group)
                    .with_list(settlements)
            }
            Self::Redrive { key, ids, .. } => {
                grows(Policies, One(key)).reaching(Reach::Origin(None)).with_ids(ids)
            }
            Self::RedriveRange(range) => {
                let origin = range.origin.as_ref();
                grows(Tokens, One(&range.key))
                    .reaching(Reach::Origin(origin.map(|(stream, _)| stream)))
                    .with_bytes(origin.map_or(0, |(stream, group)| stream.len() + group.len()))
            }

            // Keys of any type
            Self::String(command) => changes(command.feature(), Keys::OfStrings(command))
                .growing_if(command.needs_disk_space())
                .returning_data_if(command.returns_value())
                .on_any_type()
                .routed(Routing::KeysTogether),
            Self::Collection { key, change } => changes(change.feature(), One(key))
                .growing_if(change.adds())
                .returning_data_if(change.reads_elements())
                .on_any_type()
                .with_list(change),
            Self::MoveItem(it) => grows(Feature::Lists, Two(&it.source, &it.target))
                .returning_data()
                .on_any_type()
                .routed(Routing::KeysTogether),
            Self::StoreRange(it) => grows(Feature::FifthEdition, Two(&it.target, &it.source))
                .on_any_type()
                .routed(Routing::KeysTogether)
                .with_list(&it.range),
            Self::DeleteKeys { keys } => changes(Streams, Many(keys))
                .on_any_type()
                .routed(Routing::ByKey(|keys| Self::DeleteKeys { keys })),
            Self::Expire { key, .. } => changes(Streams, One(key)).on_any_type(),
            Self::Persist { key } => changes(Streams, One(key)).on_any_type(),
            Self::Rename { key, to, .. } => changes(Streams, Two(key, to))
                .creating(to)
                .on_any_type()
                .routed(Routing::KeysTogether),
            Self::Copy { key, to, .. } => grows(Streams, Two(key, to))
                .creating(to)
                .on_any_type()
                .routed(Routing::KeysTogether),
            // Its parts decide what else it needs.
            Self::Restore { piece, .. } => grows(Restore, One(&piece.key))
                .creating(&piece.key)
                .on_any_type()
                .reaching(Reach::Piece(piece))
                .with_list(piece),
            Self::Flush => changes(Streams, Keys::None).routed(Routing::AllShards),
            Self::Watch { keys } => changes(Streams, Many(keys)).on_any_type(),
            // Its steps decide what else it needs.
            Self::Transaction(transaction) => {
                changes(Streams, Keys::OfTransaction(transaction)).returning_data().on_any_type()
            }
            Self::Script(script) => changes(script.edition.feature(), Many(&script.keys))
                .growing_if(script.effect >= Effect::Grows)
                .returning_data()
                .on_any_type()
                .routed(Routing::KeysTogether)
                .with_list(script),

            // What leaders and gateways propose by themselves
            Self::ExpireDue => changes(Streams, Keys::None),
            Self::ExpireIds { key } => changes(Feature::RulesV15, One(key)),
            Self::GroupDue { key, group, ids } => {
                grows(Policies, One(key)).with(group).with_ids(ids)
            }
            Self::Retain { key, .. } => changes(Policies, One(key)),
            Self::ScheduleDue { key } => grows(Schedules, One(key)),
            Self::CronsDue { key, times } => {
                grows(Feature::Repeats, One(key)).with_bytes(times.len() * CRON_BYTES_MAX)
            }
            Self::DeleteIdle { key } => changes(Defaults, One(key)),
            Self::SetSettings(settings) => changes(settings.feature(), Keys::None),
            Self::SetDefaults(defaults) => changes(Defaults, Keys::None).with_list(defaults),
            Self::WriteOff(all) => changes(WriteOffs, Keys::None).with_bytes(size_of_val(&all[..])),
            Self::LowerClock | Self::ClampTimes => changes(RulesV13, Keys::None),
            Self::Split { .. } => changes(Splits, Keys::None),
            Self::Void => changes(Streams, Keys::None),
            Self::Misplaced => changes(Streams, Keys::None),
            Self::Damaged => changes(WriteOffs, Keys::None),
        }
    }
}

fn appends(feature: Feature, add: &Add) -> Properties<'_> {
    grows(feature_with(feature, add.producer.as_ref()), One(&add.key))
        .creating(&add.key)
        .appending(slice::from_ref(&add.fields))
        .with_bytes(fields_bytes(&add.fields) + producer_bytes(add.producer.as_ref()))
}

/// The size of the fields and the request ids of joined appends.
fn joined_bytes(appends: &Appends) -> usize {
    let producers = appends.options().iter().map(|it| producer_bytes(it.producer.as_ref()));
    appends.encoded().len() + producers.sum::<usize>()
}

/// The feature that an append needs: `feature`, or a newer one if its producer numbers its requests or has a
/// former name.
fn feature_with(feature: Feature, producer: Option<&Producer>) -> Feature {
    match producer {
        Some(Producer { answered: Some(_), .. }) => Feature::NumberedAppends,
        Some(Producer { former_name: Some(_), .. }) => FormerProducers,
        Some(_) | None => feature,
    }
}

fn delivers<'a>(feature: Feature, keys: Keys<'a>, consumer: &'a Bytes) -> Properties<'a> {
    changes(feature, keys).creating(consumer).returning_data().with(consumer)
}

fn releases(feature: Feature, nack: &Nack) -> Properties<'_> {
    let feature = if nack.reason.is_empty() { feature } else { Feature::Reasons };
    changes(feature, One(&nack.key)).with(&nack.group).with(&nack.reason).with_ids(&nack.ids)
}

fn of_settlements(settlements: &[(Token, Action)]) -> Feature {
    if settlements.iter().any(|(_, action)| action.is_extended()) {
        Feature::Reasons
    } else {
        Tokens
    }
}

fn sets_policy<'a>(feature: Feature, key: &'a Bytes, policy: &'a Policy) -> Properties<'a> {
    let row = changes(feature, One(key)).reaching(Reach::Policy(key, policy)).with_policy(policy);
    match &policy.dead_letter_stream {
        Some(stream) => row.creating(stream),
        None => row,
    }
}

/// The `Reach` of a command that creates a group with this policy. Only DEADLETTER, PROTECT and MAXBACKLOG
/// affect streams. The creator is free to choose the other options, such as the group's timing.
fn of_new_group<'a>(key: &'a Bytes, policy: &'a Policy) -> Reach<'a> {
    if policy.dead_letter_stream.is_some() || policy.protect || policy.backlog_max.is_some() {
        Reach::Policy(key, policy)
    } else {
        Reach::OwnKeys
    }
}
