//! The rows of the commands that manage groups, their consumers and their policies.

use base::Feature;
use bytes::Bytes;

use crate::api::command::costs::{Adds, CallSteps, Member, Reads, Visits, Work};
use crate::api::command::properties::{Properties, Reach, changes, grows};
use crate::api::command::{GroupCommand, GroupStart};
use crate::api::named_keys::Keys::One;
use crate::api::policy::Policy;

impl GroupCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Create { key, group, .. } => {
                creates(Feature::Streams, key, group).keeping_entries()
            }
            Self::Ensure { key, group, start, policy } => {
                creates(policy.feature(Feature::Tokens), key, group)
                    .reaching(of_new_group(key, policy))
                    .with_policy(policy)
                    .reading(match (start, policy.backlog_max) {
                        (GroupStart::After(id), Some(_)) => {
                            Reads::Entries(std::slice::from_ref(id))
                        }
                        (GroupStart::Last, _) | (_, None) => Reads::Nothing,
                    })
            }
            Self::SetId { key, group, start, .. } => rebuilds(Feature::Streams, key, group)
                .reading(match start {
                    GroupStart::After(id) => Reads::Seek(group, id),
                    GroupStart::Last => Reads::Nothing,
                })
                .in_scripts(CallSteps::Blocked { key, group })
                .keeping_entries(),
            Self::Destroy { key, group } => {
                rebuilds(Feature::Streams, key, group).keeping_entries()
            }
            Self::CreateConsumer { key, group, consumer } => grows(Feature::Streams, One(key))
                .creating(consumer)
                .with(group)
                .with(consumer)
                .adding(Adds::Consumer(Member { key, group, consumer }))
                .keeping_entries(),
            Self::DeleteConsumer { key, group, consumer } => changes(Feature::Streams, One(key))
                .with(group)
                .with(consumer)
                .working(Work::InReply)
                .visiting(Visits::OwnKeys)
                .keeping_entries(),
            Self::SetPolicy { key, group, policy } => {
                let row = match policy {
                    Some(policy) => {
                        sets_policy(policy.feature(Feature::Policies), key, group, policy)
                    }
                    None => rebuilds(Feature::Policies, key, group),
                };
                row.in_scripts(CallSteps::Blocked { key, group })
            }
            Self::UpdatePolicy { key, group, patch } => {
                sets_policy(patch.feature(), key, group, patch.values())
            }
            Self::Pause { key, group, .. } => {
                changes(Feature::Controls, One(key)).with(group).adding(Adds::Policy(key))
            }
            // A dead letter takes the place of a pending entry.
            Self::Due { key, group, ids } => grows(Feature::Policies, One(key))
                .with(group)
                .with_ids(ids)
                .adding(Adds::Nothing)
                .reading(Reads::Due { group, ids })
                .working(Work::InReply),
        }
    }
}

fn creates<'a>(feature: Feature, key: &'a Bytes, group: &'a Bytes) -> Properties<'a> {
    grows(feature, One(key))
        .creating(key)
        .creating(group)
        .with(group)
        .adding(Adds::Group { key, group })
}

/// A command that may visit all pending and blocked entries of a group.
fn rebuilds<'a>(feature: Feature, key: &'a Bytes, group: &'a Bytes) -> Properties<'a> {
    changes(feature, One(key))
        .with(group)
        .working(Work::Group { key, group })
        .visiting(Visits::OwnKeys)
}

fn sets_policy<'a>(
    feature: Feature,
    key: &'a Bytes,
    group: &'a Bytes,
    policy: &'a Policy,
) -> Properties<'a> {
    let row = rebuilds(feature, key, group)
        .adding(Adds::Policy(key))
        .reading(policy.backlog_max.map_or(Reads::Nothing, |_| Reads::Position(group)))
        .reaching(Reach::Policy(key, policy))
        .with_policy(policy);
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
