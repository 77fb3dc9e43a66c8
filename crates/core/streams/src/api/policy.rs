//! The policy of a consumer group: when pending entries are delivered again, and when the group
//! gives them up. A group without a policy behaves as in Redis.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::quotas::Rate;
use super::rules::{Behaviour, Rules};

mod options;
mod patch;
mod value;

pub use options::{OutOfRange, Policy, PolicyOption, Range, Row};
pub use patch::PolicyPatch;
pub(crate) use patch::ReleasedPatch;
pub use value::Value;

/// What a group's policy does with a pending entry once the entry is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    DeliverAgain,
    /// The entry is delivered for the last time. That delivery counts as timed out only if its worker
    /// held no other entry: if the worker then dies, this entry is the cause, and not a bystander.
    DeliverLast,
    /// The entry moves to the dead-letter stream.
    GiveUp,
}

/// When a pending entry falls due, and what happens to it then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Due {
    /// The milliseconds until the entry is due; 0 if it is due already.
    pub in_ms: u64,
    pub fate: Fate,
}

impl Policy {
    /// Whether a group keeps the keys of its unfinished jobs when it changes between these two policies.
    pub(crate) fn has_same_keys(&self, other: &Self) -> bool {
        self.order_by == other.order_by
            && self.fair_by == other.fair_by
            && self.priority_by == other.priority_by
    }

    /// The options that the policy sets, with their values, in the order of the table in `options.rs`.
    pub fn options(&self) -> impl Iterator<Item = (PolicyOption, Value)> {
        PolicyOption::ALL.iter().filter_map(|option| Some((*option, self.get(*option)?)))
    }

    /// Whether the policy sets any option that belongs to this feature.
    pub fn uses(&self, feature: Feature) -> bool {
        self.options().any(|(option, _)| option.row().feature == feature)
    }

    /// The first option that is set although another option that it requires is missing.
    pub fn incomplete(&self) -> Option<PolicyOption> {
        let lacks = |needed: &PolicyOption| self.get(*needed).is_none();
        self.options().map(|(option, _)| option).find(|it| it.row().needs.iter().any(lacks))
    }

    /// Whether the policy has DEADLETTER without MAXDELIVER, so that only rejected entries become dead
    /// letters.
    pub fn has_lone_dead_letter(&self) -> bool {
        self.dead_letter_stream.is_some() && self.deliveries_max.is_none()
    }

    /// Whether retention and idle time keep the unfinished jobs of a group with this policy. A group without a policy
    /// is treated as one with the default policy.
    pub(crate) fn protects(policy: Option<&Self>, rules: Rules) -> bool {
        if rules.has(Behaviour::EveryGroupProtects) {
            policy.is_none_or(|it| !it.no_protect)
        } else {
            policy.is_some_and(|it| it.protect)
        }
    }

    /// The feature that the cluster's format must have for a command with this policy. `at_least` is
    /// the feature that the command needs without the policy.
    pub fn feature(&self, at_least: Feature) -> Feature {
        let of_options = self.options().map(|(option, _)| option.row().feature);
        let of_dead_letter = self.has_lone_dead_letter().then_some(Feature::PolicyPatches);
        of_options.chain(of_dead_letter).fold(at_least, Feature::later)
    }

    /// The field of ORDERBY or FAIRBY, whose value is an entry's key.
    pub fn key_field(&self) -> Option<&Bytes> {
        self.order_by.as_ref().or(self.fair_by.as_ref())
    }

    /// Whether entries with the same value in the ORDERBY or FAIRBY field are pending one at a time.
    pub fn keeps_order(&self) -> bool {
        self.order_by.is_some() || self.per_key == Some(1)
    }

    pub fn rate(&self) -> Option<Rate> {
        Some(Rate { deliveries: self.rate_deliveries?, window_ms: self.rate_window_ms? })
    }

    /// The bytes of the dead-letter stream's key and of the names of fields.
    pub(crate) fn names_bytes(&self) -> usize {
        let fields = self.key_field().into_iter().chain(&self.priority_by);
        self.dead_letter_stream.iter().chain(fields).map(Bytes::len).sum()
    }

    /// The delay after the given number of deliveries.
    pub(crate) fn backoff_ms(&self, deliveries: u64) -> u64 {
        let step = usize::try_from(deliveries.max(1) - 1).unwrap_or(usize::MAX);
        self.backoff_ms.get(step).or(self.backoff_ms.last()).copied().unwrap_or(0)
    }
}

/// XCFGSET: what the leader trims from a stream as time passes. `None` keeps everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// KEEP-MS: the age, by its id, at which an entry is removed.
    pub age_ms: Option<u64>,
    /// KEEP-BYTES: the size of the newest blocks that stay.
    pub bytes: Option<u64>,
    /// KEEP-LEN: the number of newest entries that stay.
    pub entries: Option<u64>,
}

impl Retention {
    /// Whether anything is ever removed.
    pub fn is_set(&self) -> bool {
        *self != Self::default()
    }

    /// Replaces each limit that `changes` has. 0 removes a limit.
    #[must_use]
    pub fn changed_by(self, changes: Self) -> Self {
        let change = |old: Option<u64>, new: Option<u64>| new.or(old).filter(|limit| *limit > 0);
        Self {
            age_ms: change(self.age_ms, changes.age_ms),
            bytes: change(self.bytes, changes.bytes),
            entries: change(self.entries, changes.entries),
        }
    }
}

/// One bounded step that redrives the dead letters from `start` to `end`, both included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RedriveRange {
    /// The dead-letter stream.
    pub key: Bytes,
    pub start: EntryId,
    pub end: EntryId,
    /// The stream and the group whose dead letters to redrive; `None` is all.
    pub origin: Option<(Bytes, Bytes)>,
    pub options: RedriveOptions,
}

/// How a redrive treats its dead letters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RedriveOptions {
    /// ADDMISSING: an entry that its stream no longer has is appended anew.
    pub add_missing: bool,
    /// AFRESH: the jobs don't get their saved values back.
    pub afresh: bool,
}

/// The result of a [`RedriveRange`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Redriven {
    pub done: u64,
    /// Dead letters that stay, because their entry or their group no longer exists, or because
    /// another entry has the id now.
    pub kept: u64,
    /// The id range for the next step, if another step is needed. The range leaves out dead letters
    /// that were added later, so a redrive ends even if its entries fail again at once.
    pub rest: Option<(EntryId, EntryId)>,
}
