//! The settings of a consumer group: its policy and its position.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use weir_proto::v1;
use weir_proto::v1::position::Position as Message;

use crate::{Controls, EntryId, IntoBytes, JobOptions, Quotas, pages};

/// When a group delivers pending entries again, and when it gives them up. By default it delivers
/// them again after 30 s, without end.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Policy {
    /// How long a consumer may take to settle a delivery; `None` is no limit.
    pub ack_wait: Option<Duration>,
    /// The delay added after the first delivery, the second, and so on. The last one repeats.
    pub backoff: Vec<Duration>,
    /// After how many deliveries an entry is given up, and the stream that it moves to. With 0
    /// deliveries there is no limit, and only rejected entries move.
    pub dead_letter: Option<(u32, Bytes)>,
    /// States the default: retention keeps the group's unfinished jobs.
    pub protect: bool,
    /// With `Some(true)`, retention and idle time may remove the group's unfinished jobs. With `None`, a group keeps what
    /// it has. The status of a protected group has `None`.
    pub no_protect: Option<bool>,
    /// The options that hold deliveries back. With `None`, a group keeps the controls that it has;
    /// [`Controls::default`] removes them. The status of a group without controls has `None`.
    pub controls: Option<Controls>,
    /// The options for fairness, rate and backlog. With `None`, a group keeps the quotas that it has;
    /// [`Quotas::default`] removes them. The status of a group without quotas has `None`.
    pub quotas: Option<Quotas>,
    /// The options for priorities and outcomes. With `None`, a group keeps those that it has;
    /// [`JobOptions::default`] removes them. The status of a group without them has `None`.
    pub job_options: Option<JobOptions>,
    /// A job that no worker has begun within this time after the time in its id is cancelled. With `None`, a group keeps what it
    /// has; zero removes the option.
    pub start_within: Option<Duration>,
    /// With `Some(true)`, of the waiting jobs with the same value in the field of [`Controls::order_by`] all but the newest are
    /// cancelled. With `None`, a group keeps what it has.
    pub newest_wins: Option<bool>,
}

impl Default for Policy {
    fn default() -> Self {
        let ack_wait = Some(Duration::from_secs(30));
        Self {
            ack_wait,
            backoff: Vec::new(),
            dead_letter: None,
            protect: false,
            no_protect: None,
            controls: None,
            quotas: None,
            job_options: None,
            start_within: None,
            newest_wins: None,
        }
    }
}

impl Policy {
    /// Sets how long a consumer may take to settle a delivery.
    #[must_use]
    pub fn ack_wait(self, wait: Duration) -> Self {
        Self { ack_wait: Some(wait), ..self }
    }

    /// Sets the delays between deliveries.
    #[must_use]
    pub fn backoff(self, delays: impl Into<Vec<Duration>>) -> Self {
        Self { backoff: delays.into(), ..self }
    }

    /// Moves an entry to `stream` after this many deliveries. That stream must share the slot of the
    /// group's stream, as `{orders}:dead` does with `orders`.
    #[must_use]
    pub fn dead_letter(self, deliveries_max: u32, stream: impl IntoBytes) -> Self {
        Self { dead_letter: Some((deliveries_max, stream.into_bytes())), ..self }
    }

    /// Keeps retention from removing the group's unfinished jobs, which is the default.
    #[must_use]
    pub fn protect(self) -> Self {
        Self { protect: true, no_protect: None, ..self }
    }

    /// Lets retention and idle time remove the group's unfinished jobs.
    #[must_use]
    pub fn no_protect(self) -> Self {
        Self { protect: false, no_protect: Some(true), ..self }
    }

    /// Replaces all controls: order by key, the limit of pending entries, and jitter.
    #[must_use]
    pub fn controls(self, controls: Controls) -> Self {
        Self { controls: Some(controls), ..self }
    }

    /// Replaces all quotas: turns among keys, the rate, and the bound on the backlog.
    #[must_use]
    pub fn quotas(self, quotas: Quotas) -> Self {
        Self { quotas: Some(quotas), ..self }
    }

    /// Replaces the options for priorities and outcomes.
    #[must_use]
    pub fn job_options(self, options: JobOptions) -> Self {
        Self { job_options: Some(options), ..self }
    }

    /// Cancels a job that no worker has begun within this time.
    #[must_use]
    pub fn start_within(self, time: Duration) -> Self {
        Self { start_within: Some(time), ..self }
    }

    /// Sets whether a waiting job is cancelled once its key has a newer one.
    #[must_use]
    pub fn newest_wins(self, is_on: bool) -> Self {
        Self { newest_wins: Some(is_on), ..self }
    }
}

impl From<Policy> for v1::Policy {
    fn from(policy: Policy) -> Self {
        let (deliveries_max, dead_letter_stream_bytes) = policy.dead_letter.unwrap_or_default();
        Self {
            ack_wait_ms: Some(policy.ack_wait.map_or(0, ms)),
            backoff_ms: policy.backoff.into_iter().map(ms).collect(),
            deliveries_max,
            dead_letter_stream: String::new(),
            dead_letter_stream_bytes,
            start_within_ms: policy.start_within.map(ms),
            newest_wins: policy.newest_wins,
            protect: policy.protect,
            no_protect: policy.no_protect,
            controls: policy.controls.map(Into::into),
            quotas: policy.quotas.map(Into::into),
            job_options: policy.job_options.map(Into::into),
        }
    }
}

impl From<v1::Policy> for Policy {
    fn from(policy: v1::Policy) -> Self {
        let stream = pages::name(policy.dead_letter_stream, policy.dead_letter_stream_bytes);
        Self {
            ack_wait: policy.ack_wait_ms.filter(|ms| *ms > 0).map(Duration::from_millis),
            backoff: policy.backoff_ms.into_iter().map(Duration::from_millis).collect(),
            dead_letter: (!stream.is_empty() || policy.deliveries_max > 0)
                .then_some((policy.deliveries_max, stream)),
            start_within: policy.start_within_ms.map(Duration::from_millis),
            newest_wins: policy.newest_wins,
            protect: policy.protect,
            no_protect: policy.no_protect,
            controls: policy.controls.map(Into::into),
            quotas: policy.quotas.map(Into::into),
            job_options: policy.job_options.map(Into::into),
        }
    }
}

/// The position from which a group delivers new entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// Before the first entry.
    Start,
    /// After the last entry.
    End,
    /// After the entry with this id.
    After(EntryId),
    /// Before the first entry whose id has this time or a later one.
    Time(SystemTime),
}

impl From<Position> for v1::Position {
    fn from(position: Position) -> Self {
        let position = match position {
            Position::Start => Message::Start(true),
            Position::End => Message::End(true),
            Position::After(id) => Message::After(id.into()),
            Position::Time(time) => {
                Message::TimeMs(u64::try_from(since_epoch(time).as_millis()).unwrap_or(u64::MAX))
            }
        };
        Self { position: Some(position) }
    }
}

/// The time since 1970; zero for an earlier one.
pub(crate) fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// Whole milliseconds. Rounds up, since 0 often means no limit.
pub(crate) fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}
