//! `Delivery`: an entry that a consumer has to settle.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::oneshot;
use weir_proto::v1::{self, Action};

use crate::consumer::{Lease, Outbox};
use crate::policy::ms;
use crate::saved_value::Save;
use crate::warning::warn;
use crate::{Detail, Entry, EntryId, Error, JobResult, Lost, SavedValue, limits};

/// One delivery of an entry. Dropping it unsettled is [`Verdict::Retry`].
#[derive(Debug)]
pub struct Delivery {
    /// The entry that is delivered.
    pub entry: Entry,
    /// The delivery count: 1 for the first delivery.
    pub deliveries: u64,
    pub(crate) receipt: Receipt,
}

/// What becomes of a delivered entry.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// The entry is handled.
    Ack,
    /// The entry is delivered again after the policy's backoff, or without one after 1 s, 2 s, 4 s and so on.
    Retry,
    /// The entry is delivered again after this time, [`limits::DELAY_MAX`] at most.
    RetryAfter(Duration),
    /// The entry is delivered again at once, and this delivery doesn't count.
    Release,
    /// The entry moves to the dead-letter stream, with this reason.
    DeadLetter(String),
    /// The entry is retried, and a reason is recorded.
    RetryBecause {
        /// Why the delivery failed. It is listed with the pending entry, and the last reason goes into
        /// the dead letter.
        reason: String,
        /// The delay before the next delivery; `None` uses the policy's backoff.
        delay: Option<Duration>,
    },
    /// As [`Verdict::RetryAfter`], but this delivery doesn't count.
    ReleaseAfter(Duration),
    /// As [`Verdict::Ack`]. A group that keeps outcomes keeps the result, unless it is larger than 8 KiB.
    AckWith(JobResult),
}

/// The result of settling a delivery: of acknowledging, retrying, releasing or dead-lettering it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Settled {
    /// The settlement is on disk on a majority of the replicas.
    Done,
    /// The entry was settled, cancelled or delivered again since. Nothing was changed.
    NotYours,
    /// The entry was given back, but is not delivered again: the group has no policy, or no
    /// dead-letter stream that takes it.
    Parked,
}

/// The result of a settlement that is under way. Dropping it doesn't cancel the settlement.
#[derive(Debug)]
pub struct Settling(oneshot::Receiver<Result<Settled, Error>>);

/// The right to settle a delivery.
#[derive(Debug)]
pub(crate) struct Receipt {
    pub(crate) id: EntryId,
    pub(crate) lost: Lost,
    /// `None` once the delivery is settled.
    pub(crate) token: Option<String>,
    /// The credit that the entry uses.
    pub(crate) bytes: u64,
    pub(crate) ack_wait: Option<Duration>,
    /// The group's rules for retries. `None` for a group without a policy.
    pub(crate) retry_rules: Option<v1::RetryRules>,
    /// Whether the application has received the delivery.
    pub(crate) is_seen: bool,
    pub(crate) outbox: Arc<Outbox>,
}

/// A settlement on its way to a node.
#[derive(Debug)]
pub(crate) struct Settlement {
    pub(crate) id: EntryId,
    pub(crate) message: v1::Settlement,
    /// The bytes of the consumer's credit that this settlement frees; `None` if it only extends the ack wait.
    pub(crate) frees: Option<u64>,
    /// Set by the consumer if the settlement ends a delivery that it still held.
    pub(crate) lease: Option<Lease>,
    /// Whether this settlement was already sent on a call that failed.
    pub(crate) is_repeated: bool,
    caller: Caller,
}

/// Who waits for the result of a settlement.
#[derive(Debug)]
enum Caller {
    Settling(oneshot::Sender<Result<Settled, Error>>),
    Saving(Save),
}

/// A handler that returns `Ok(())` acknowledges its entry.
impl From<()> for Verdict {
    fn from((): ()) -> Self {
        Self::Ack
    }
}

impl Verdict {
    /// Whether the entry is handled.
    pub(crate) fn is_success(&self) -> bool {
        matches!(self, Self::Ack | Self::AckWith(_))
    }
}

impl Delivery {
    /// Acknowledges the entry. Await the result to learn that this is durable.
    pub fn ack(self) -> Settling {
        self.settle(Verdict::Ack)
    }

    /// Settles the delivery. Await the result to learn that this is durable.
    pub fn settle(mut self, verdict: Verdict) -> Settling {
        self.receipt.settle(verdict)
    }

    /// Restarts the delivery's ack wait.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`] if the consumer has failed.
    pub async fn extend(&self) -> Result<Settled, Error> {
        self.receipt.extend().await
    }

    /// The signal that the entry is no longer this consumer's, as after a cancellation.
    pub fn lost(&self) -> Lost {
        self.receipt.lost.clone()
    }

    /// The value that earlier deliveries have saved, and the way to save a new one.
    pub fn saved_value(&self) -> SavedValue {
        SavedValue(self.lost())
    }

    /// The time to settle or extend the delivery; `None` is no limit.
    pub fn ack_wait(&self) -> Option<Duration> {
        self.receipt.ack_wait
    }
}

impl Receipt {
    pub(crate) fn settle(&mut self, verdict: Verdict) -> Settling {
        let limited_ms = |delay: Duration| ms(delay.min(limits::DELAY_MAX));
        let with_result = match &verdict {
            Verdict::AckWith(result) => self.with_result(result),
            _ => v1::Settlement::default(),
        };
        let (action, delay_ms, mut reason) = match verdict {
            Verdict::Ack | Verdict::AckWith(_) => (Action::Ack, None, String::new()),
            Verdict::Retry => (Action::Retry, None, String::new()),
            Verdict::RetryAfter(delay) => (Action::Retry, Some(limited_ms(delay)), String::new()),
            Verdict::RetryBecause { reason, delay } => {
                (Action::Retry, delay.map(limited_ms), reason)
            }
            Verdict::ReleaseAfter(delay) => {
                (Action::Release, Some(limited_ms(delay)), String::new())
            }
            Verdict::Release => (Action::Release, None, String::new()),
            Verdict::DeadLetter(reason) => (Action::DeadLetter, None, reason),
        };
        reason.truncate(reason.floor_char_boundary(limits::REASON_BYTES));
        let token = self.token.take().unwrap_or_default();
        self.send(
            v1::Settlement { token, action: action.into(), delay_ms, reason, ..with_result },
            Some(self.bytes),
        )
    }

    /// A settlement with as much of `result` as the group keeps.
    fn with_result(&self, result: &JobResult) -> v1::Settlement {
        let bytes_max = self.retry_rules.map_or(0, |rules| rules.result_bytes_max) as usize;
        let dropped = v1::Settlement { result_dropped: true, ..v1::Settlement::default() };
        match result {
            _ if bytes_max == 0 => v1::Settlement::default(),
            JobResult::None => v1::Settlement::default(),
            JobResult::Dropped => dropped,
            JobResult::Value(value) if value.len() > bytes_max => {
                let bytes = value.len();
                warn(format_args!(
                    "job {} is done, but its result is dropped: it has {bytes} bytes, and the limit is {bytes_max}",
                    self.id
                ));
                dropped
            }
            JobResult::Value(value) => {
                v1::Settlement { result: Some(value.clone()), ..v1::Settlement::default() }
            }
        }
    }

    pub(crate) fn extend(&self) -> Settling {
        let token = self.token.clone().unwrap_or_default();
        let action = Action::Extend.into();
        self.send(v1::Settlement { token, action, ..v1::Settlement::default() }, None)
    }

    fn send(&self, message: v1::Settlement, frees: Option<u64>) -> Settling {
        let (result, receiver) = oneshot::channel();
        let id = self.id;
        self.outbox.send(Settlement {
            id,
            message,
            frees,
            lease: None,
            is_repeated: false,
            caller: Caller::Settling(result),
        });
        Settling(receiver)
    }
}

impl Drop for Receipt {
    fn drop(&mut self) {
        if self.token.is_some() {
            self.settle(if self.is_seen { Verdict::Retry } else { Verdict::Release });
        }
    }
}

impl Settlement {
    pub(crate) fn of_save(save: Save, token: String, number: u64) -> Self {
        let message = v1::Settlement {
            token,
            action: Action::Save.into(),
            saved: Some(save.value.clone()),
            save_number: Some(number),
            ..v1::Settlement::default()
        };
        Self {
            id: save.id,
            message,
            frees: None,
            lease: None,
            is_repeated: false,
            caller: Caller::Saving(save),
        }
    }

    /// Passes a node's result to whoever waits for it. Returns a save whose token was refused, with that token.
    pub(crate) fn answer(self, result: i32) -> Option<(Save, String)> {
        let result = match v1::SettleResult::try_from(result) {
            Ok(v1::SettleResult::Settled | v1::SettleResult::NotSaved) => Ok(Settled::Done),
            Ok(v1::SettleResult::Parked) => Ok(Settled::Parked),
            Ok(v1::SettleResult::NotYours) if self.is_repeated && self.frees.is_some() => Err(
                Error::Unknown(Detail::new("a node failed, and may have used the token before")),
            ),
            Ok(v1::SettleResult::NotYours) => Ok(Settled::NotYours),
            _ => Err(Error::Unexpected(Detail::new(format!("{result} is no known result")))),
        };
        match (self.caller, result) {
            (Caller::Saving(save), Ok(Settled::NotYours)) => {
                return Some((save, self.message.token));
            }
            (Caller::Saving(save), result) => drop(save.answer.send(result.map(drop))),
            (Caller::Settling(caller), result) => drop(caller.send(result)),
        }
        None
    }
}

impl Future for Settling {
    type Output = Result<Settled, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let failed = |_| Err(Error::Unknown(Detail::new("the consumer has failed")));
        Pin::new(&mut self.0).poll(context).map(|result| result.unwrap_or_else(failed))
    }
}
