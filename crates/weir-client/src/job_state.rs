//! `JobState`: where a job is in its life, and how it has ended. A job is one entry as one group sees it.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use weir_proto::v1;

use crate::{Detail, EntryId, Error};

/// What a job has produced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum JobResult {
    /// The job was acknowledged without a result.
    #[default]
    None,
    /// The libraries for Python and Node.js write and expect JSON.
    Value(Bytes),
    /// There was a result, but it was too large or could not be encoded, or the cluster had no room for it.
    Dropped,
}

/// The state of a job. A reason may be empty. The time of an end is known if the group has kept the outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum JobState {
    /// The job's entry is not due yet, so it has no id.
    #[non_exhaustive]
    Scheduled {
        /// The name for [`Client::unschedule`](crate::Client::unschedule).
        name: String,
        /// The time until it is due.
        due_in: Duration,
    },
    /// The job has not been delivered yet.
    #[non_exhaustive]
    Waiting {
        /// What holds it: `resume`, `job`, `consumer`, `rate`, `place` or `turn`.
        waits_for: String,
        /// With `job`: the job of the same key that must end first.
        blocking_id: Option<EntryId>,
        /// The value that a worker has last saved.
        saved: Option<Bytes>,
    },
    /// A worker holds the job.
    #[non_exhaustive]
    Running {
        /// The name of the worker.
        consumer: String,
        /// The delivery count.
        deliveries: u64,
        /// The value that a worker has last saved.
        saved: Option<Bytes>,
    },
    /// The job was given back, has timed out or was redriven, and will be delivered again.
    #[non_exhaustive]
    Retrying {
        /// The delivery count.
        deliveries: u64,
        /// The time until it is due.
        due_in: Duration,
        /// Why it was last given back.
        reason: String,
        /// Whether the job has not failed, but was put off by its worker.
        is_snoozed: bool,
        /// The value that a worker has last saved.
        saved: Option<Bytes>,
    },
    /// The job is not delivered again by itself, as after a rejection in a group without a dead-letter stream.
    #[non_exhaustive]
    Parked {
        /// Why it was last given back.
        reason: String,
        /// The value that a worker has last saved.
        saved: Option<Bytes>,
    },
    /// The job was acknowledged.
    #[non_exhaustive]
    Done {
        /// What it has produced.
        result: JobResult,
        /// When it has ended.
        ended_at: Option<SystemTime>,
    },
    /// The job has become a dead letter.
    #[non_exhaustive]
    Dead {
        /// The `weir-reason` of the dead letter.
        reason: String,
        /// When it has ended.
        ended_at: Option<SystemTime>,
        /// The value that a worker has last saved. Only [`ConsumerGroup::jobs`](crate::ConsumerGroup::jobs) reads it from the dead letter.
        saved: Option<Bytes>,
    },
    /// The job was cancelled.
    #[non_exhaustive]
    Cancelled {
        /// The reason that was given.
        reason: String,
        /// When it has ended.
        ended_at: Option<SystemTime>,
    },
    /// The group doesn't have the job, and has no outcome of it.
    Unknown,
}

impl JobState {
    /// The word that all of Weir's interfaces use for the state, such as `waiting`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Scheduled { .. } => "scheduled",
            Self::Waiting { .. } => "waiting",
            Self::Running { .. } => "running",
            Self::Retrying { .. } => "retrying",
            Self::Parked { .. } => "parked",
            Self::Done { .. } => "done",
            Self::Dead { .. } => "dead",
            Self::Cancelled { .. } => "cancelled",
            Self::Unknown => "unknown",
        }
    }

    /// The value that a worker has last saved with [`SavedValue::save`](crate::SavedValue::save).
    pub fn saved(&self) -> Option<&Bytes> {
        match self {
            Self::Waiting { saved, .. }
            | Self::Running { saved, .. }
            | Self::Retrying { saved, .. }
            | Self::Parked { saved, .. }
            | Self::Dead { saved, .. } => saved.as_ref(),
            Self::Scheduled { .. } | Self::Done { .. } | Self::Cancelled { .. } | Self::Unknown => {
                None
            }
        }
    }

    /// Whether the job is done, dead or cancelled.
    pub fn has_ended(&self) -> bool {
        matches!(self, Self::Done { .. } | Self::Dead { .. } | Self::Cancelled { .. })
    }

    /// The result of a job that is done.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] with the reason `JOB_FAILED` if the job is dead or cancelled, with `RESULT_DROPPED` if it is done but
    /// its result was not kept, and with `NO_OUTCOME` in any other state.
    pub fn result(self) -> Result<JobResult, Error> {
        let name = self.name();
        match self {
            Self::Done { result: JobResult::Dropped, .. } => Err(Error::Refused(Detail::because(
                "RESULT_DROPPED",
                "the job is done, but its result was dropped: it was over 8 KiB or could not be encoded, or the cluster had no room for it".to_owned(),
            ))),
            Self::Done { result, .. } => Ok(result),
            Self::Dead { reason, .. } | Self::Cancelled { reason, .. } => {
                let colon = if reason.is_empty() { "" } else { ": " };
                Err(Error::Refused(Detail::because(
                    "JOB_FAILED",
                    format!("the job is {name}{colon}{reason}"),
                )))
            }
            _ => Err(no_outcome(format!("the job is {name}"))),
        }
    }
}

pub(crate) fn no_outcome(message: String) -> Error {
    Error::Refused(Detail::because("NO_OUTCOME", message))
}

impl From<v1::Job> for JobState {
    fn from(job: v1::Job) -> Self {
        let state = job.state();
        let v1::Job { waits_for, blocking_id, consumer, deliveries, reason, saved, .. } = job;
        let due_in = Duration::from_millis(job.due_in_ms);
        let ended_at = job.ended_ms.map(|ms| SystemTime::UNIX_EPOCH + Duration::from_millis(ms));
        match state {
            v1::JobState::Scheduled => Self::Scheduled { name: job.scheduled_name, due_in },
            v1::JobState::Waiting => {
                Self::Waiting { waits_for, blocking_id: blocking_id.map(Into::into), saved }
            }
            v1::JobState::Running => Self::Running { consumer, deliveries, saved },
            v1::JobState::Retrying => {
                Self::Retrying { deliveries, due_in, saved, reason, is_snoozed: job.snoozed }
            }
            v1::JobState::Parked => Self::Parked { reason, saved },
            v1::JobState::Done if job.result_dropped => {
                Self::Done { result: JobResult::Dropped, ended_at }
            }
            v1::JobState::Done => Self::Done {
                result: job.result.map_or(JobResult::None, JobResult::Value),
                ended_at,
            },
            v1::JobState::Dead => Self::Dead { reason, ended_at, saved },
            v1::JobState::Cancelled => Self::Cancelled { reason, ended_at },
            v1::JobState::Unknown | v1::JobState::Unspecified => Self::Unknown,
        }
    }
}

#[cfg(feature = "serde")]
impl JobResult {
    /// `value` as JSON. If it can't be encoded, this logs a warning and is [`JobResult::Dropped`].
    pub fn json(value: &impl serde::Serialize) -> Self {
        match serde_json::to_vec(value) {
            Ok(json) => Self::Value(json.into()),
            Err(error) => {
                crate::warning::warn(format_args!(
                    "the result of a job cannot be stored as JSON: {error}"
                ));
                Self::Dropped
            }
        }
    }

    /// Reads the result as JSON. [`JobResult::None`] is `null`.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`] with the reason `INVALID_PAYLOAD` if it doesn't fit the type, and [`Error::Refused`] with
    /// `RESULT_DROPPED` if it was dropped.
    pub fn parse<T: serde::de::DeserializeOwned>(&self) -> Result<T, Error> {
        let json: &[u8] = match self {
            Self::None => b"null",
            Self::Value(value) => value,
            Self::Dropped => {
                let message = "the job is done, but its result was dropped";
                return Err(Error::Refused(Detail::because("RESULT_DROPPED", message)));
            }
        };
        serde_json::from_slice(json).map_err(|error| {
            Error::Invalid(Detail::because(
                "INVALID_PAYLOAD",
                format!("the result doesn't fit the type: {error}"),
            ))
        })
    }
}
