//! Script lines about policies, retention and defaults.

use bytes::Bytes;
use streams::command::{Command, ShardCommand, StreamCommand};
use streams::defaults::{Defaults, PrefixDefaults};
use streams::policy::{Policy, PolicyOption, Range, Retention, Value};

use super::{Words, controls, list, or_nil, text};

impl Words {
    /// Options such as `ackwait 100 backoff 5,10 protect rate 10 1000`, in the order of their table.
    pub(super) fn policy(&mut self) -> Option<Box<Policy>> {
        if self.is_empty() {
            return None;
        }
        let mut policy = Policy::default();
        let keyword = |option: &PolicyOption| option.row().keyword;
        for options in PolicyOption::ALL.chunk_by(|one, other| keyword(one) == keyword(other)) {
            if self.take(&keyword(&options[0]).to_lowercase()) {
                options.iter().for_each(|it| policy.set(*it, Some(self.value(it.row().range))));
            }
        }
        Some(Box::new(policy))
    }

    fn value(&mut self, range: Range) -> Value {
        match range {
            Range::Flag => Value::Flag,
            Range::Count(_) | Range::Percent | Range::Millis => Value::Number(self.number()),
            Range::Steps => {
                Value::Steps(self.word().split(',').map(|ms| ms.parse().unwrap()).collect())
            }
            Range::Field | Range::Key => Value::Name(self.bytes()),
        }
    }

    pub(super) fn retention(&mut self, key: Bytes) -> Command {
        Command::Stream(StreamCommand::Configure {
            key,
            retention: Some(self.limits_kept()),
            duration_ms: None,
            ids_max: None,
        })
    }

    /// The revision, then each prefix with its retention and `idle 100`.
    pub(super) fn defaults(&mut self) -> Command {
        let mut defaults = Defaults { revision: self.number(), prefixes: Vec::new() };
        while !self.is_empty() {
            defaults.prefixes.push(self.prefix_defaults());
        }
        Command::Shard(ShardCommand::SetDefaults(defaults))
    }

    pub(super) fn prefix_defaults(&mut self) -> PrefixDefaults {
        PrefixDefaults {
            prefix: self.bytes(),
            retention: self.limits_kept(),
            idle_ms: self.after("idle", Self::number),
        }
    }

    /// `keepms 100 keepbytes 1000 keeplen 10`, in this order.
    pub(super) fn limits_kept(&mut self) -> Retention {
        Retention {
            age_ms: self.after("keepms", Self::number),
            bytes: self.after("keepbytes", Self::number),
            entries: self.after("keeplen", Self::number),
        }
    }
}

pub(super) fn shown(policy: Option<&Policy>) -> String {
    let Some(policy) = policy else { return "no policy".to_owned() };
    let stream = policy.dead_letter_stream.as_ref();
    let dead_letter =
        stream.map(|it| format!("{} after {}", text(it), or_nil(policy.deliveries_max)));
    format!(
        "ack wait {} backoff {} dead letter {} protect {}{}",
        or_nil(policy.ack_wait_ms),
        list(&policy.backoff_ms, u64::to_string),
        or_nil(dead_letter),
        policy.protect,
        controls::shown(policy)
    )
}
