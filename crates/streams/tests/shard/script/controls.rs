//! Script lines about the controls and the pause of a group.

use bytes::Bytes;
use streams::command::Command;
use streams::controls::{Controls, Holds, Pause};
use streams::policy::Unstated;
use streams::query::Query;
use streams::quotas::{FairBy, Quotas, Rate};

use super::{Words, list, or_nil, text};

impl Words {
    /// `orderby field maxpending 10 jitter 50`, in this order.
    pub(super) fn controls(&mut self) -> Controls {
        Controls {
            order_by: self.after("orderby", Self::bytes),
            pending_max: self.after("maxpending", Self::number),
            jitter_percent: self.after("jitter", Self::number).unwrap_or(0).try_into().unwrap(),
        }
    }

    /// `fairby field perkey 2 rate 10 1000 maxbacklog 50`, in this order.
    pub(super) fn quotas(&mut self) -> Quotas {
        Quotas {
            fair_by: self.after("fairby", |it| FairBy {
                field: it.bytes(),
                per_key: it.after("perkey", Self::number),
            }),
            rate: self.after("rate", |it| Rate { deliveries: it.number(), window_ms: it.number() }),
            backlog_max: self.after("maxbacklog", Self::number),
        }
    }

    /// `pause`, `pause for 100`, `resume`, and `keepcontrols` with a policy.
    pub(super) fn control_command(&mut self, what: &str, key: Bytes, group: Bytes) -> Command {
        match what {
            "pause" => {
                let pause =
                    self.after("for", Self::number).map_or(Pause::UntilResumed, Pause::ForMs);
                Command::Pause { key, group, pause }
            }
            "resume" => Command::Pause { key, group, pause: Pause::None },
            "keepcontrols" => {
                let policy = self.policy().unwrap_or_default();
                Command::UpdatePolicy { key, group, policy, unstated: Unstated::Both }
            }
            _ => panic!("no such subcommand: {what}"),
        }
    }

    /// `key group count 10`.
    pub(super) fn holds(&mut self) -> Query {
        Query::Holds {
            key: self.bytes(),
            group: self.bytes(),
            keys_max: self.after("count", Self::number).unwrap_or(10),
        }
    }
}

/// Empty for a policy without controls.
pub(super) fn shown(controls: &Controls) -> String {
    if !controls.is_set() {
        return String::new();
    }
    let field = or_nil(controls.order_by.as_ref().map(text));
    let pending_max = or_nil(controls.pending_max);
    format!(" order by {field} max pending {pending_max} jitter {}", controls.jitter_percent)
}

pub(super) fn shown_holds(holds: &Holds) -> String {
    let keys = list(&holds.blocking, |key| {
        format!("{}: {} behind {}", text(&key.value), key.blocked_count, key.pending)
    });
    format!("pause {:?} blocked {} {keys}", holds.pause, holds.blocked_count)
}
