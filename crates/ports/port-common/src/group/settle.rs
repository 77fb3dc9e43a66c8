//! Settling deliveries by their tokens.

use base::EntryId;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use streams::command::{Command, SettlementCommand};
use streams::delivery::{Action, Fetched, Settled, Token, cut_reason};
use streams::jobs::{JobResult, Save};
use streams::limits::{POLICY_MS_MAX, SAVED_BYTES_MAX};
use streams::reply::{Entry, Reply};

use super::call::GroupCall;
use crate::checks::at_most;
use crate::failure::CallFailure;
use crate::limits::ITEMS_MAX;
use crate::token;

/// The future results of settlements that have been proposed.
pub type Settling = BoxFuture<'static, Result<Vec<Settled>, CallFailure>>;

/// A client's request to settle one delivery, such as to acknowledge it, before it has been validated.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `token` and `action`")]
pub struct StatedSettlement {
    pub token: String,
    pub action: Option<StatedAction>,
    pub delay_ms: Option<u64>,
    #[serde(default)]
    pub reason: String,
    /// Only gRPC has results.
    #[serde(skip)]
    pub result: JobResult,
    /// In JSON, this is any value. Its text is saved.
    #[serde(default, deserialize_with = "json_text")]
    pub saved: Option<Bytes>,
    pub save_number: Option<u64>,
}

/// An [`Action`] without its details.
#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum StatedAction {
    Ack,
    Retry,
    Release,
    Extend,
    DeadLetter,
    Save,
}

fn json_text<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Bytes>, D::Error> {
    Box::<RawValue>::deserialize(from)
        .map(|json| Some(Bytes::copy_from_slice(json.get().as_bytes())))
}

/// The text by which a caller settles a delivery.
pub fn token_of(fetched: &Fetched<Entry>) -> String {
    token_text(Token { id: fetched.entry.id, number: fetched.number })
}

pub fn token_text(Token { id, number }: Token) -> String {
    token::text([id.ms, id.seq, number])
}

/// The inverse of [`token_text`].
pub fn parse_token(text: &str) -> Option<Token> {
    let [ms, seq, number] = token::numbers(text.as_bytes())?;
    Some(Token { id: EntryId::new(ms, seq), number })
}

/// Validates settlements, and returns the token and action of each. Fails if there are too many, or if
/// one is invalid.
pub fn checked(
    all: impl ExactSizeIterator<Item = StatedSettlement>,
) -> Result<Vec<(Token, Action)>, CallFailure> {
    at_most("the number of settlements", all.len() as u64, ITEMS_MAX.into())?;
    all.map(StatedSettlement::checked).collect()
}

impl StatedSettlement {
    fn checked(self) -> Result<(Token, Action), CallFailure> {
        let invalid = |reason, message| Err(CallFailure::invalid(reason, message));
        let Some(token) = parse_token(&self.token) else {
            return invalid("BAD_TOKEN", "`token` is not the token of a delivery");
        };
        let Some(action) = self.action else {
            return invalid("NO_ACTION", "a settlement needs an `action`, such as ACK");
        };
        let reason = cut_reason(self.reason.as_bytes());
        if self.result != JobResult::None && !matches!(action, StatedAction::Ack) {
            return invalid("RESULT_WITHOUT_ACK", "`result` needs ACK");
        }
        if self.saved.is_some() != matches!(action, StatedAction::Save) {
            return invalid("SAVED_WITHOUT_SAVE", "`saved` and the action SAVE belong together");
        }
        let action = match (action, self.delay_ms) {
            (StatedAction::Ack, None) if self.result != JobResult::None => {
                Action::Complete(self.result)
            }
            (StatedAction::Retry, delay_ms) => Action::Retry { delay_ms, reason },
            (StatedAction::Release, delay_ms) => {
                Action::Release { delay_ms: delay_ms.unwrap_or(0), reason }
            }
            (_, Some(_)) => {
                return invalid("DELAY_WITHOUT_RETRY", "`delay_ms` needs RETRY or RELEASE");
            }
            (StatedAction::Ack, None) => Action::Ack,
            (StatedAction::Extend, None) => Action::Extend,
            (StatedAction::Save, None) => {
                let value = self.saved.unwrap_or_default();
                at_most(
                    "the size of `saved` in bytes",
                    value.len() as u64,
                    SAVED_BYTES_MAX as u64,
                )?;
                Action::Save(Save { value, number: self.save_number })
            }
            (StatedAction::DeadLetter, None) => Action::DeadLetter { reason },
        };
        at_most("`delay_ms`", self.delay_ms.unwrap_or(0), POLICY_MS_MAX)?;
        Ok((token, action))
    }
}

impl GroupCall {
    /// Proposes the settlements of deliveries immediately, without waiting for the returned future to be
    /// polled.
    pub fn settle(&self, settlements: Vec<(Token, Action)>) -> Settling {
        if settlements.is_empty() {
            // Polling workers settle after every fetch. That must not cost a log entry.
            return std::future::ready(Ok(Vec::new())).boxed();
        }
        let key = self.key.clone();
        let group = self.group.clone();
        let answer = self.backend.write(
            Command::Settlement(SettlementCommand::Settle { key, group, settlements }),
            self.deadline,
        );
        Box::pin(async move {
            match answer.await? {
                Reply::Settled(results) => Ok(results),
                _ => Err(CallFailure::unexpected_reply("a settlement")),
            }
        })
    }
}
