//! Script lines about policies, retention and defaults.

use bytes::Bytes;
use streams::command::Command;
use streams::defaults::{Defaults, PrefixDefaults};
use streams::policy::{DeadLetter, Policy, Retention};

use super::{Words, controls, list, or_nil, text};

impl Words {
    /// `ackwait 100 backoff 5,10 maxdeliver 3 deadletter key protect`, then the controls and quotas, in this
    /// order.
    pub(super) fn policy(&mut self) -> Option<Box<Policy>> {
        if self.is_empty() {
            return None;
        }
        let ack_wait_ms = self.after("ackwait", Self::number);
        let steps = self.after("backoff", Self::word).unwrap_or_default();
        let steps = steps.split(',').filter(|step| !step.is_empty());
        let deliveries_max = self.after("maxdeliver", Self::number);
        Some(Box::new(Policy {
            ack_wait_ms,
            backoff_ms: steps.map(|step| step.parse().expect("milliseconds")).collect(),
            dead_letter: deliveries_max.map(|deliveries_max| {
                assert!(self.take("deadletter"));
                DeadLetter { deliveries_max, key: self.bytes() }
            }),
            protect: self.take("protect"),
            controls: self.controls(),
            quotas: self.quotas(),
        }))
    }

    pub(super) fn retention(&mut self, key: Bytes) -> Command {
        Command::SetRetention { key, changes: self.limits_kept(), duration_ms: None, ids_max: None }
    }

    /// The revision, then each prefix with its retention and `idle 100`.
    pub(super) fn defaults(&mut self) -> Command {
        let mut defaults = Defaults { revision: self.number(), prefixes: Vec::new() };
        while !self.is_empty() {
            defaults.prefixes.push(PrefixDefaults {
                prefix: self.bytes(),
                retention: self.limits_kept(),
                idle_ms: self.after("idle", Self::number),
            });
        }
        Command::SetDefaults(defaults)
    }

    /// `keepms 100 keepbytes 1000 keeplen 10`, in this order.
    fn limits_kept(&mut self) -> Retention {
        Retention {
            age_ms: self.after("keepms", Self::number),
            bytes: self.after("keepbytes", Self::number),
            entries: self.after("keeplen", Self::number),
        }
    }
}

pub(super) fn shown(policy: Option<&Policy>) -> String {
    let Some(policy) = policy else { return "no policy".to_owned() };
    let dead_letter = policy.dead_letter.as_ref();
    let dead_letter =
        dead_letter.map(|dead| format!("{} after {}", text(&dead.key), dead.deliveries_max));
    format!(
        "ack wait {} backoff {} dead letter {} protect {}{}",
        or_nil(policy.ack_wait_ms),
        list(&policy.backoff_ms, u64::to_string),
        or_nil(dead_letter),
        policy.protect,
        controls::shown(&policy.controls)
    )
}
