//! A change of a policy, in which each option is kept, cleared or set.

use std::collections::BTreeSet;

use base::{Feature, Format};

use super::{Policy, PolicyOption, Value};

/// A partial update of a policy: clears or sets the options that it names, and keeps all other options.
/// The default patch changes nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PolicyPatch {
    named: BTreeSet<PolicyOption>,
    /// The values that the patch sets. Only options that the patch names have a value here.
    values: Policy,
}

/// The policy patches that cluster formats before 14 can express. Each sets or clears a fixed set of options:
/// all options of one or two features.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReleasedPatch {
    /// Covers only the options of `Feature::Policies`. If the patched policy has no option set, the group's
    /// policy is removed.
    Basic,
    WithControls,
    WithQuotas,
}

impl ReleasedPatch {
    fn names(self, option: PolicyOption) -> bool {
        match option.row().feature {
            Feature::Policies => true,
            Feature::Controls => self == Self::WithControls,
            Feature::Quotas => self == Self::WithQuotas,
            _ => false,
        }
    }

    pub(crate) fn of(self, policy: &Policy) -> PolicyPatch {
        PolicyPatch::of(policy, |option| self.names(option))
    }
}

impl PolicyPatch {
    /// The patch that gives each option selected by `is_named` the value that it has in `policy`.
    pub fn of(policy: &Policy, is_named: impl Fn(PolicyOption) -> bool) -> Self {
        let named = PolicyOption::ALL.iter().copied().filter(|option| is_named(*option));
        named.map(|option| (option, policy.get(option))).collect()
    }

    pub fn names(&self, option: PolicyOption) -> bool {
        self.named.contains(&option)
    }

    /// The named options. Those without a value are cleared.
    pub fn changes(&self) -> impl Iterator<Item = (PolicyOption, Option<Value>)> {
        self.named.iter().map(|option| (*option, self.values.get(*option)))
    }

    /// The options that the patch sets, with their new values.
    pub fn values(&self) -> &Policy {
        &self.values
    }

    pub fn keeps_nothing(&self) -> bool {
        self.named.len() == PolicyOption::ALL.len()
    }

    /// The policy after the patch. Setting one of PROTECT and NOPROTECT clears the other.
    #[must_use]
    pub fn applied_to(&self, present: &Policy) -> Policy {
        let mut policy = present.clone();
        policy.protect &= !self.values.no_protect;
        policy.no_protect &= !self.values.protect;
        self.changes().for_each(|(option, value)| policy.set(option, value));
        policy
    }

    pub(crate) fn as_released(&self) -> Option<ReleasedPatch> {
        let is_equal = |released: &ReleasedPatch| {
            PolicyOption::ALL.iter().all(|option| released.names(*option) == self.names(*option))
        };
        [ReleasedPatch::Basic, ReleasedPatch::WithControls, ReleasedPatch::WithQuotas]
            .into_iter()
            .find(is_equal)
    }

    /// The feature that the cluster's format must have for a command with this patch. Even an option that is only cleared
    /// has a number that older programs don't know.
    pub fn feature(&self) -> Feature {
        self.named.iter().map(|option| option.row().feature).fold(Feature::Released, Feature::later)
    }

    /// Removes the options that the patch only clears and that `format` lacks. No policy has them, and older nodes
    /// can't decode them.
    pub(crate) fn fit(&mut self, format: Format) {
        let Self { named, values } = self;
        named.retain(|it| format.has(it.row().feature) || values.get(*it).is_some());
    }
}

impl FromIterator<(PolicyOption, Option<Value>)> for PolicyPatch {
    fn from_iter<I: IntoIterator<Item = (PolicyOption, Option<Value>)>>(changes: I) -> Self {
        let mut patch = Self::default();
        for (option, value) in changes {
            patch.named.insert(option);
            patch.values.set(option, value);
        }
        patch
    }
}
