//! This crate's types in the terms of tonic. They belong to the gRPC port, but Rust allows these
//! conversions only beside the types. The feature `grpc` enables them.

mod deadline;

use tonic::{Request, Status};
use tonic_types::{ErrorDetails, StatusExt};
use weir_proto::v1;

use crate::backend::Backend;
use crate::failure::{CallFailure, Code};
use crate::metrics::{Port, observe_failure};
use crate::permit::Permit;

const DOMAIN: &str = "weir";

impl Permit {
    /// The permit that the port has attached to a call. One from inside the process has none.
    pub fn of<T>(request: &Request<T>) -> Self {
        request.extensions().get().cloned().unwrap_or_else(Self::unrestricted)
    }
}

impl Backend {
    /// The backend of one call, which checks the caller's permissions.
    pub fn of<T>(&self, request: &Request<T>) -> Self {
        Self { permit: Permit::of(request), ..self.clone() }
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

/// Every error of a call passes here on its way to the client, and is counted.
impl From<CallFailure> for Status {
    fn from(failure: CallFailure) -> Self {
        observe_failure(Port::Grpc, &failure);
        let mut details =
            ErrorDetails::with_error_info(failure.reason(), DOMAIN, failure.metadata());
        if failure.retry_delay().is_some() {
            details.set_retry_info(failure.retry_delay());
        }
        Status::with_error_details(failure.code().into(), failure.message(), details)
    }
}

/// Counts the error, as the conversion to a `Status` does.
impl From<CallFailure> for v1::Failure {
    fn from(failure: CallFailure) -> Self {
        observe_failure(Port::Grpc, &failure);
        v1::Failure {
            metadata: failure.metadata(),
            code: tonic::Code::from(failure.code()) as i32,
            message: failure.message().to_owned(),
            reason: failure.reason().to_owned(),
        }
    }
}
