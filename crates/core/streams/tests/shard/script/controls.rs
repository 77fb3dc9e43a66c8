//! Script lines about the controls and the pause of a group.

use base::Feature;
use bytes::Bytes;
use streams::command::{Command, GroupCommand};
use streams::controls::{Holds, KeyBacklog, Pause};
use streams::policy::{Policy, PolicyOption, PolicyPatch};
use streams::query::Query;

use super::{Words, list, or_nil, text};

impl Words {
    /// `pause`, `pause for 100`, `resume`, `keepcontrols` with a policy, and `patch` with the names of
    /// options and a policy.
    pub(super) fn control_command(&mut self, what: &str, key: Bytes, group: Bytes) -> Command {
        match what {
            "pause" => {
                let pause =
                    self.after("for", Self::number).map_or(Pause::UntilResumed, Pause::ForMs);
                Command::Group(GroupCommand::Pause { key, group, pause })
            }
            "resume" => Command::Group(GroupCommand::Pause { key, group, pause: Pause::None }),
            "keepcontrols" => {
                let policy = self.policy().unwrap_or_default();
                let patch = PolicyPatch::of(&policy, |it| it.row().feature == Feature::Policies);
                Command::Group(GroupCommand::UpdatePolicy { key, group, patch: patch.into() })
            }
            "patch" => {
                let names = self.word();
                let is_named =
                    |it: PolicyOption| names.split(',').any(|name| name == it.row().name);
                let patch = PolicyPatch::of(&self.policy().unwrap_or_default(), is_named);
                Command::Group(GroupCommand::UpdatePolicy { key, group, patch: patch.into() })
            }
            _ => panic!("no such subcommand: {what}"),
        }
    }

    /// `key group count 10 largest`.
    pub(super) fn holds(&mut self) -> Query {
        Query::Holds {
            key: self.bytes(),
            group: self.bytes(),
            keys_max: self.after("count", Self::number).unwrap_or(10),
            lists_largest: self.take("largest"),
        }
    }
}

/// Empty for a policy without controls.
pub(super) fn shown(policy: &Policy) -> String {
    if !policy.uses(Feature::Controls) {
        return String::new();
    }
    let field = or_nil(policy.order_by.as_ref().map(text));
    let pending_max = or_nil(policy.pending_max);
    let jitter = policy.jitter_percent.unwrap_or(0);
    format!(" order by {field} max pending {pending_max} jitter {jitter}")
}

pub(super) fn shown_holds(holds: &Holds) -> String {
    let keys = list(&holds.blocking, |key| {
        format!("{}: {} behind {}", text(&key.value), key.blocked_count, key.pending)
    });
    let size = |key: &KeyBacklog| {
        format!("{}: {} + {}", text(&key.value), key.blocked_count, key.pending_count)
    };
    let largest = holds
        .largest
        .as_ref()
        .map(|all| format!(" largest {}", list(all, size)))
        .unwrap_or_default();
    let levels = match &holds.blocked_by_level[..] {
        [] => String::new(),
        counts => format!(" levels {counts:?}"),
    };
    format!("pause {:?} blocked {} {keys}{largest}{levels}", holds.pause, holds.blocked_count)
}
