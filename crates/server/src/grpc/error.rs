//! Failures as gRPC's statuses and messages.

use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt};
use weir_proto::v1;

use crate::service::failure::{CallFailure, Code};

const DOMAIN: &str = "weir";

impl CallFailure {
    /// The response with this entry has `bytes`, and the client accepts `bytes_max`. `advice` is the
    /// alternative to a higher limit.
    pub(super) fn entry_too_large(
        entry: &v1::Entry,
        bytes: usize,
        bytes_max: usize,
        advice: &str,
    ) -> Self {
        let v1::EntryId { ms, seq } = entry.id.unwrap_or_default();
        let message = format!(
            "entry {ms}-{seq} needs a response of {bytes} bytes, but the client accepts {bytes_max}; \
             raise `message_bytes_max` in the request and the limit of your gRPC library, or {advice}"
        );
        Self::refused(Code::ResourceExhausted, "ENTRY_ABOVE_MESSAGE_LIMIT", message)
            .with("entry_id", format!("{ms}-{seq}"))
            .with("entry_bytes", bytes.to_string())
    }
}

impl From<Code> for tonic::Code {
    fn from(code: Code) -> Self {
        match code {
            Code::InvalidArgument => Self::InvalidArgument,
            Code::DeadlineExceeded => Self::DeadlineExceeded,
            Code::NotFound => Self::NotFound,
            Code::AlreadyExists => Self::AlreadyExists,
            Code::PermissionDenied => Self::PermissionDenied,
            Code::ResourceExhausted => Self::ResourceExhausted,
            Code::FailedPrecondition => Self::FailedPrecondition,
            Code::Unimplemented => Self::Unimplemented,
            Code::Internal => Self::Internal,
            Code::Unavailable => Self::Unavailable,
            Code::DataLoss => Self::DataLoss,
            Code::Unauthenticated => Self::Unauthenticated,
        }
    }
}

impl From<CallFailure> for Status {
    fn from(failure: CallFailure) -> Self {
        let mut details =
            ErrorDetails::with_error_info(failure.reason(), DOMAIN, failure.metadata());
        if failure.retry_delay().is_some() {
            details.set_retry_info(failure.retry_delay());
        }
        Status::with_error_details(failure.code().into(), failure.message(), details)
    }
}

impl From<CallFailure> for v1::Failure {
    fn from(failure: CallFailure) -> Self {
        v1::Failure {
            metadata: failure.metadata(),
            code: tonic::Code::from(failure.code()) as i32,
            message: failure.message().to_owned(),
            reason: failure.reason().to_owned(),
        }
    }
}
