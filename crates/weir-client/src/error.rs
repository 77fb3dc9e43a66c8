//! `Error`, grouped by who must act, and the decision whether a failed attempt may be retried.

use std::collections::HashMap;
use std::error::Error as _;
use std::fmt;
use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::StatusExt;
use weir_proto::v1;

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The write may have happened or may still happen. Check, or repeat it if a duplicate does no
    /// harm.
    #[error("the outcome is unknown: {0}")]
    Unknown(Detail),
    /// No node could serve the call before the timeout. Nothing was changed; retry later.
    #[error("not available: {0}")]
    Unavailable(Detail),
    /// A limit of the server is reached. Nothing was changed; slow down or free disk space.
    #[error("limit exceeded: {0}")]
    Exhausted(Detail),
    /// The request is invalid. Correct it before you retry.
    #[error("invalid: {0}")]
    Invalid(Detail),
    /// The stream, group or node does not exist.
    #[error("not found: {0}")]
    NotFound(Detail),
    /// The object to create exists already.
    #[error("already exists: {0}")]
    Exists(Detail),
    /// The state of the stream or cluster does not allow the request, for example an id that is not
    /// above the stream's last one.
    #[error("refused: {0}")]
    Refused(Detail),
    /// The password is missing or wrong.
    #[error("not authenticated: {0}")]
    Unauthenticated(Detail),
    /// The caller is authenticated but may not do this.
    #[error("not permitted: {0}")]
    Denied(Detail),
    /// The text is not an address.
    #[error("`{0}` is not an address: write host:port")]
    Address(String),
    /// The reply violates the protocol: the node runs an incompatible version or has a bug.
    #[error("unexpected reply: {0}")]
    Unexpected(Detail),
    /// A job has not ended within the timeout of a wait. It may still run.
    #[error("{0}")]
    WaitTimeout(Detail),
}

impl Error {
    /// Whether another node, or a later attempt, may succeed.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::Unknown(_) | Self::Unavailable(_))
            || matches!(self, Self::Exhausted(it) if it.reason == "OVERLOADED")
    }

    /// Tells the caller of an append with an unknown outcome how to repeat it, so that it is stored only once.
    pub(crate) fn with_request_id(mut self, producer: &str, request_id: &str) -> Self {
        if let Self::Unknown(detail) = &mut self {
            let names = [("producer", producer), ("request_id", request_id)];
            detail.metadata.extend(names.map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        self
    }

    /// Whether the node belongs to a fenced cluster, or to another than the required one.
    pub(crate) fn is_wrong_cluster(&self) -> bool {
        matches!(self, Self::Unavailable(it) if matches!(&*it.reason, "FENCED" | "OTHER_CLUSTER"))
    }
}

/// The details of a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Detail {
    /// A text for people.
    pub message: String,
    /// A constant in capitals such as `ID_NOT_ABOVE`. Empty if the failure was not reported by a
    /// node.
    pub reason: String,
    /// Keys include `outcome`, `leader`, `leader_address`, `shard` and `node`. After an append with an unknown
    /// outcome, `producer` and `request_id` are those for [`Client::append_once`](crate::Client::append_once).
    pub metadata: HashMap<String, String>,
}

impl Detail {
    pub(crate) fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), ..Self::default() }
    }

    pub(crate) fn because(reason: &str, message: impl Into<String>) -> Self {
        Self { reason: reason.to_owned(), ..Self::new(message) }
    }
}

impl fmt::Display for Detail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

/// Whether a call can change data. A write is retried only if it certainly had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Write,
    Read,
}

/// What follows a failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextStep {
    /// Return the error to the caller.
    Fail(Error),
    /// Nothing was changed: retry at the leader's address if the node named it, after the pause
    /// if the node requested one. `error` is returned if no time is left.
    Retry { error: Error, leader: Option<String>, pause: Option<Duration> },
}

/// Decides from a call's status whether to retry it.
pub(crate) fn next_step(status: &Status, effect: Effect) -> NextStep {
    let details = status.get_error_details();
    let Some(info) = details.error_info().filter(|info| info.domain == "weir") else {
        return next_step_without_details(status, effect);
    };
    let detail = Detail {
        message: status.message().to_owned(),
        reason: info.reason.clone(),
        metadata: info.metadata.clone(),
    };
    let leader = detail.metadata.get("leader_address").cloned();
    let pause = details.retry_info().and_then(|retry| retry.retry_delay);
    let overloaded = detail.reason == "OVERLOADED";
    let error = error_of(status.code(), detail);
    match error {
        // The node used up the call's whole timeout: no time is left for a retry.
        Error::Unavailable(_)
            if effect == Effect::Write && status.code() == Code::DeadlineExceeded =>
        {
            NextStep::Fail(error)
        }
        Error::Unavailable(_) => NextStep::Retry { error, leader, pause },
        Error::Unknown(_) if effect == Effect::Read => NextStep::Retry { error, leader, pause },
        Error::Exhausted(_) if overloaded => NextStep::Retry { error, leader: None, pause },
        _ => NextStep::Fail(error),
    }
}

/// The error of one append within an `AppendMany` response.
pub(crate) fn failure(failure: v1::Failure) -> Error {
    let v1::Failure { code, mut message, reason, metadata } = failure;
    if message.is_empty() {
        // A response with very many failures has no messages.
        message.clone_from(&reason);
    }
    error_of(Code::from_i32(code), Detail { message, reason, metadata })
}

fn error_of(code: Code, detail: Detail) -> Error {
    match code {
        Code::Unavailable | Code::DeadlineExceeded
            if detail.metadata.get("outcome").is_some_and(|outcome| outcome == "NONE") =>
        {
            Error::Unavailable(detail)
        }
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Aborted => {
            Error::Unknown(detail)
        }
        Code::ResourceExhausted => Error::Exhausted(detail),
        Code::InvalidArgument => Error::Invalid(detail),
        Code::NotFound => Error::NotFound(detail),
        Code::AlreadyExists => Error::Exists(detail),
        Code::FailedPrecondition => Error::Refused(detail),
        Code::Unauthenticated => Error::Unauthenticated(detail),
        Code::PermissionDenied => Error::Denied(detail),
        Code::Ok
        | Code::Unknown
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::Internal
        | Code::DataLoss => Error::Unexpected(detail),
    }
}

/// Decides about a failure without Weir's error details: it comes from the connection, this
/// client's gRPC library or a proxy.
fn next_step_without_details(status: &Status, effect: Effect) -> NextStep {
    let detail = Detail::new(if is_timeout(status) {
        "no reply before the timeout".to_owned()
    } else {
        message_with_sources(status)
    });
    let retry = |error| NextStep::Retry { error, leader: None, pause: None };
    if never_sent(status) {
        return retry(Error::Unavailable(detail));
    }
    match status.code() {
        Code::Unimplemented => NextStep::Fail(Error::Unexpected(detail)),
        Code::Unauthenticated => NextStep::Fail(Error::Unauthenticated(detail)),
        Code::PermissionDenied => NextStep::Fail(Error::Denied(detail)),
        _ if effect == Effect::Read => retry(Error::Unavailable(detail)),
        _ => NextStep::Fail(Error::Unknown(detail)),
    }
}

/// Whether the request certainly never left this client: connecting failed, or the connection
/// closed before the request was written.
pub(crate) fn never_sent(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>()
            || error.downcast_ref::<hyper::Error>().is_some_and(hyper::Error::is_canceled)
        {
            return true;
        }
        source = error.source();
    }
    false
}

/// Whether the client's own timeout ended the call.
fn is_timeout(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<tonic::TimeoutExpired>() {
            return true;
        }
        source = error.source();
    }
    false
}

/// The status message followed by its sources: tonic's own message is often just
/// `transport error`.
fn message_with_sources(status: &Status) -> String {
    let mut last = status.message().to_owned();
    let mut text = last.clone();
    let mut source = status.source();
    while let Some(error) = source {
        let next = error.to_string();
        if !last.contains(&next) {
            text = format!("{text}: {next}");
        }
        last = next;
        source = error.source();
    }
    text
}
