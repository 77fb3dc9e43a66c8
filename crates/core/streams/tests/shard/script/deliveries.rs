//! Script lines about deliveries with tokens.

use bytes::Bytes;
use streams::command::{Command, DeliveryCommand, GroupCommand, SettlementCommand};
use streams::delivery::{Action, Fetch, Token};
use streams::jobs::{JobResult, Save};
use streams::policy::{RedriveOptions, RedriveRange};
use streams::reply::{Entry, Reply};

use super::{Words, entry, list, or_nil};

impl Words {
    pub(super) fn delivery_command(&mut self, name: &str, key: Bytes) -> Command {
        match name {
            "fetch" => Command::Delivery(DeliveryCommand::Fetch(Fetch {
                key,
                group: self.bytes(),
                consumer: self.bytes(),
                entries_max: self.number(),
                bytes_max: self.after("bytes", Self::number).unwrap_or(u64::MAX),
                receiver: self.receiver(),
            })),
            "settle" => Command::Settlement(SettlementCommand::Settle {
                key,
                group: self.bytes(),
                settlements: std::iter::from_fn(|| self.settlement()).collect(),
            }),
            "ensure" => Command::Group(GroupCommand::Ensure {
                key,
                group: self.bytes(),
                start: self.start(),
                policy: self.policy().unwrap_or_default(),
            }),
            _ => Command::Settlement(SettlementCommand::RedriveRange(RedriveRange {
                key,
                start: self.id(),
                end: self.end_id(),
                origin: self.after("of", |words| (words.bytes(), words.bytes())),
                options: self.redrive_options(),
            })),
        }
    }

    pub(super) fn redrive_options(&mut self) -> RedriveOptions {
        RedriveOptions { add_missing: self.take("addmissing"), afresh: self.take("afresh") }
    }

    /// An id, the number of its token, and an action.
    fn settlement(&mut self) -> Option<(Token, Action)> {
        let token = (!self.is_empty()).then(|| Token { id: self.id(), number: self.number() })?;
        let action = match self.word().as_str() {
            "ack" => Action::Ack,
            "complete" => Action::Complete(JobResult::of(self.bytes())),
            "retry" => {
                Action::Retry { delay_ms: self.after("after", Self::number), reason: self.reason() }
            }
            "release" => Action::Release {
                delay_ms: self.after("after", Self::number).unwrap_or(0),
                reason: self.reason(),
            },
            "unsent" => Action::Unsent,
            "extend" => Action::Extend,
            "save" => Action::Save(Save {
                value: self.bytes(),
                number: self.after("number", Self::number),
            }),
            "dead" => Action::DeadLetter { reason: self.bytes() },
            other => panic!("no such action: {other}"),
        };
        Some((token, action))
    }
}

pub(super) fn shown(reply: &Reply<Entry>) -> String {
    match reply {
        Reply::Fetched { entries, is_last, .. } => list(entries, |it| {
            let last = if *is_last { " last" } else { "" };
            let saved = super::jobs::saved(it.saved.as_ref());
            format!(
                "{} token {} delivery {}{last}{saved}",
                entry(&it.entry),
                it.number,
                it.deliveries
            )
        }),
        Reply::Settled(results) => format!("{results:?}"),
        Reply::Redriven(it) => {
            let rest = it.rest.map(|(start, end)| format!("{start} {end}"));
            format!("done {} kept {} rest {}", it.done, it.kept, or_nil(rest))
        }
        other => format!("{other:?}"),
    }
}
