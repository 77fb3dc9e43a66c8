//! Code that the HTTP API's requests with a body share: the permission check and reading the body.

use axum::body::Body;
use axum::http::{HeaderMap, header};
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::rights::Operation;
use serde::de::DeserializeOwned;

use crate::guard;
use crate::site::{Client, Site};

/// The size limit for a request body without entries. It fits the maximum number of settlements, each with a
/// long reason.
const OPTIONS_BYTES_MAX: usize = 2 << 20;

/// The stream key and the group name in a URL's path. A name that the route doesn't have is empty.
#[derive(Debug, Default)]
pub(super) struct Names {
    pub(super) key: Bytes,
    pub(super) group: Bytes,
}

/// A request that may change something, from an admitted caller and origin.
pub(super) struct Submission<'a> {
    pub(super) site: &'a Site,
    pub(super) client: Client,
    pub(super) names: Names,
    pub(super) headers: &'a HeaderMap,
}

impl Submission<'_> {
    /// Checks that the caller may use `operation` on the stream, and returns the backend that runs it.
    /// Call this before reading the body, so that a user without the permission occupies no memory.
    pub(super) fn doing(&self, operation: Operation) -> Result<Backend, CallFailure> {
        let backend = self.client.doing(operation)?;
        backend.permit.check_keys([&self.names.key].into_iter())?;
        check_encoding(self.headers)?;
        Ok(backend)
    }

    /// As [`Submission::doing`], for the group in the path.
    pub(super) fn group_call(&self, operation: Operation) -> Result<GroupCall, CallFailure> {
        let Names { key, group } = &self.names;
        let backend = self.doing(operation)?;
        Ok(GroupCall { backend, key: key.clone(), group: group.clone(), deadline: None })
    }

    /// Reads a body with one JSON object. An empty body counts as an empty object.
    pub(super) async fn options<T: DeserializeOwned>(&self, body: Body) -> Result<T, CallFailure> {
        let body = self.site.receive_at_most(OPTIONS_BYTES_MAX, body).await?;
        let json = body.bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&body.bytes);
        let json = match json.trim_ascii().first() {
            None => b"{}",
            Some(b'{') => json,
            Some(_) => return Err(CallFailure::invalid("MALFORMED", "the body is no JSON object")),
        };
        serde_json::from_slice(json)
            .map_err(|error| CallFailure::invalid("MALFORMED", format!("in the body: {error}")))
    }
}

fn check_encoding(headers: &HeaderMap) -> Result<(), CallFailure> {
    match guard::text(headers, header::CONTENT_ENCODING.as_str()) {
        None | Some("" | "identity") => Ok(()),
        Some(other) => {
            let message =
                format!("`Content-Encoding` is \"{other:.100}\"; send the body uncompressed");
            Err(CallFailure::invalid("MALFORMED", message))
        }
    }
}
