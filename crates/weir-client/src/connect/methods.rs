//! Tells a proxy without a route from a node that lacks a method. A proxy that restarts may answer 404, which gRPC turns into
//! `UNIMPLEMENTED`. A node sends that code with details.

use std::collections::HashSet;

use tonic::body::Body;
use tonic::codegen::http::{Response, StatusCode};
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// The paths of the methods that have worked for a client.
#[derive(Debug, Default)]
pub(super) struct KnownMethods(HashSet<String>);

impl KnownMethods {
    /// Learns from a response. If it denies a method that has worked, returns one that lets the call try again.
    pub(super) fn check(&mut self, path: &str, response: Response<Body>) -> Response<Body> {
        let status = Status::from_header_map(response.headers());
        let is_denied = status.as_ref().map_or(response.status() == StatusCode::NOT_FOUND, |it| {
            it.code() == Code::Unimplemented && it.details().is_empty()
        });
        if is_denied && self.0.contains(path) {
            let details =
                ErrorDetails::with_error_info("", "weir", [("outcome".into(), "NONE".into())]);
            let message = "a proxy has no route for this call";
            return Status::with_error_details(Code::Unavailable, message, details).into_http();
        }
        if status.is_none() && response.status() == StatusCode::OK && !self.0.contains(path) {
            self.0.insert(path.to_owned());
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::{Effect, NextStep, next_step};

    #[test]
    fn a_bare_unimplemented_is_retried_only_for_a_method_that_has_worked() {
        let mut methods = KnownMethods::default();
        let with_status = |status| Response::builder().status(status).body(Body::empty()).unwrap();
        methods.check("/worked", with_status(200));
        for (path, is_retried) in [("/worked", true), ("/other", false), ("/other", false)] {
            for response in [with_status(404), Status::unimplemented("").into_http()] {
                let status = Status::from_header_map(methods.check(path, response).headers());
                let step = status.map(|it| next_step(&it, Effect::Write));
                assert_eq!(matches!(step, Some(NextStep::Retry { .. })), is_retried, "{path}");
            }
        }
    }
}
