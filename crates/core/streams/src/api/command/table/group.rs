//! The rows of the commands that manage groups, their consumers and their policies.

use base::Feature;
use bytes::Bytes;

use crate::api::command::costs::{
    Adds, CallSteps, Member, PolicyChange, Reads, Returns, Visits, Work,
};
use crate::api::command::properties::{Properties, Reach, changes, grows};
use crate::api::command::{GroupCommand, GroupStart};
use crate::api::named_keys::Keys::One;
use crate::api::policy::Policy;

impl GroupCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Create { key, group, .. } => {
                creates(Feature::Released, key, group).keeping_entries()
            }
            Self::Ensure { key, group, start, policy } => {
                creates(policy.feature(Feature::Released), key, group)
                    .reaching(of_new_group(key, policy))
                    .with_policy(policy)
                    .reading(match (start, policy.backlog_max) {
                        (GroupStart::After(id), Some(_)) => {
                            Reads::Entries(std::slice::from_ref(id))
                        }
                        (GroupStart::Last, _) | (_, None) => Reads::Nothing,
                    })
            }
            Self::SetId { key, group, start, .. } => {
                rebuilds(Feature::Released, key, group, Adds::Nothing)
                    .reading(match start {
                        GroupStart::After(id) => Reads::Seek(group, id),
                        GroupStart::Last => Reads::Nothing,
                    })
                    .in_scripts(CallSteps::Blocked { key, group })
                    .keeping_entries()
            }
            Self::Destroy { key, group } => {
                rebuilds(Feature::Released, key, group, Adds::Nothing).keeping_entries()
            }
            Self::CreateConsumer { key, group, consumer } => grows(Feature::Released, One(key))
                .costing(
                    Returns::Little,
                    Adds::Consumer(Member { key, group, consumer }),
                    Visits::Nothing,
                )
                .creating(consumer)
                .with(group)
                .with(consumer)
                .keeping_entries(),
            Self::DeleteConsumer { key, group, consumer } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Nothing, Visits::OwnKeys)
                .with(group)
                .with(consumer)
                .working(Work::InReply)
                .keeping_entries(),
            Self::SetPolicy { key, group, policy } => {
                let row = match policy {
                    Some(policy) => sets_policy(key, group, PolicyChange::Replace(policy)),
                    None => rebuilds(Feature::Released, key, group, Adds::Nothing),
                };
                row.in_scripts(CallSteps::Blocked { key, group })
            }
            Self::UpdatePolicy { key, group, patch } => {
                sets_policy(key, group, PolicyChange::Patch(patch))
            }
            Self::Pause { key, group, .. } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Pause(key), Visits::Nothing)
                .with(group),
            Self::Due { key, group, ids } => grows(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Upkeep(group, ids.len()), Visits::Nothing)
                .with(group)
                .with_ids(ids)
                .reading(Reads::Due { group, ids })
                .working(Work::InReply),
        }
    }
}

fn creates<'a>(feature: Feature, key: &'a Bytes, group: &'a Bytes) -> Properties<'a> {
    grows(feature, One(key))
        .costing(Returns::Little, Adds::Group { key, group }, Visits::Nothing)
        .creating(key)
        .creating(group)
        .with(group)
}

/// A command that may visit all pending and blocked entries of a group.
fn rebuilds<'a>(
    feature: Feature,
    key: &'a Bytes,
    group: &'a Bytes,
    adds: Adds<'a>,
) -> Properties<'a> {
    changes(feature, One(key))
        .costing(Returns::Little, adds, Visits::OwnKeys)
        .with(group)
        .working(Work::Group { key, group })
}

fn sets_policy<'a>(key: &'a Bytes, group: &'a Bytes, change: PolicyChange<'a>) -> Properties<'a> {
    let (feature, policy) = match change {
        PolicyChange::Replace(policy) => (policy.feature(Feature::Released), policy),
        PolicyChange::Patch(patch) => (patch.feature(), patch.values()),
    };
    let row = rebuilds(feature, key, group, Adds::Policy { key, group, change })
        .reading(match (policy.backlog_max, policy.start_within_ms) {
            (None, None) => Reads::Nothing,
            (_, start_within_ms) => Reads::Position { group, start_within_ms },
        })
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
