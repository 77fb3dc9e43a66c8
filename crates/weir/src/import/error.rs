//! Why an import stops. No error contains a password.

use std::{fmt, io};

use super::reply::Malformed;
use super::rules::Conflict;

/// One of the two servers of an import: the source or the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Source,
    Target,
}

impl fmt::Display for Side {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Source => "source",
            Self::Target => "target",
        })
    }
}

/// An error reply of a server.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct ErrorReply {
    /// The first word, such as `NOAUTH`, which is meant for programs.
    pub(crate) code: String,
    text: String,
}

impl ErrorReply {
    pub(super) fn new(text: &str) -> Self {
        let code = text.split(' ').next().unwrap_or_default();
        Self { code: code.to_owned(), text: text.to_owned() }
    }

    /// Whether the server denied access to a key, as opposed to a command.
    pub(super) fn denies_key(&self) -> bool {
        self.code == "NOPERM" && self.text.contains("to access")
    }

    /// Whether the server's state is the cause, so that the same request may succeed later.
    pub(crate) fn is_temporary(&self) -> bool {
        const CODES: [&str; 7] =
            ["BUSY", "CLUSTERDOWN", "DISKFULL", "LOADING", "MASTERDOWN", "TRYAGAIN", "UNKNOWN"];
        CODES.contains(&self.code.as_str())
    }
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum ImportError {
    #[error("no {side} at {address}: {source}")]
    Unreachable { side: Side, address: String, source: io::Error },
    #[error("the connection to the {side} failed: {source}")]
    Disconnected { side: Side, source: io::Error },
    #[error("the {side} refused the password: {source}")]
    Password { side: Side, source: ErrorReply },
    #[error("the {side} refused `{request}`: {source}")]
    Refused { side: Side, request: String, source: ErrorReply },
    #[error("unexpected reply of the {side}: {source}")]
    Malformed { side: Side, source: Malformed },
    #[error("the source and the target are the same server or cluster")]
    SameServer,
    #[error("the target is not Weir")]
    TargetNotWeir,
    /// Keys at the target conflict with the import. This was found before anything was written.
    #[error("{}", lines(listed, *unlisted))]
    Conflicts { listed: Vec<(Vec<u8>, Conflict)>, unlisted: usize },
    #[error("stream {}: {difference}", key.escape_ascii())]
    Differs { key: Vec<u8>, difference: Difference },
    #[error("string {}: the target has another value", key.escape_ascii())]
    StringExists { key: Vec<u8> },
    #[error("string {}: the copy differs: stop the writers of the target", key.escape_ascii())]
    StringChanged { key: Vec<u8> },
    #[error("collection {}: the target has a key of another type: rename one of them", key.escape_ascii())]
    CollectionOfOtherType { key: Vec<u8> },
    #[error("collection {}: the target has other elements", key.escape_ascii())]
    CollectionExists { key: Vec<u8> },
    #[error("collection {}: the copy differs: stop the writers of the target", key.escape_ascii())]
    CollectionChanged { key: Vec<u8> },
    #[error("collection {}: it is larger than the 128 MiB that an import copies of one", key.escape_ascii())]
    CollectionTooLarge { key: Vec<u8> },
}

/// The first thing in which the two sides of a stream differ, as texts for people.
#[derive(Debug)]
pub(crate) struct Difference {
    pub(super) what: String,
    pub(super) source: String,
    pub(super) target: String,
    pub(crate) cause: Cause,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: source {}, target {}", self.what, self.source, self.target)
    }
}

/// The likely reason why a stream differs between the source and the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// A side was written to since the copy.
    Changed,
    /// The target has an entry or a consumer that the source lacks.
    Surplus,
    /// The target has a group that the source lacks.
    SurplusGroup,
    /// The target lacks an entry below its last one, where nothing can be appended.
    Gap,
    /// The source and the target have different fields under the same entry id, which no later write can cause.
    OtherContent,
}

fn lines(listed: &[(Vec<u8>, Conflict)], unlisted: usize) -> String {
    let mut text = String::new();
    for (key, conflict) in listed {
        text += &format!("{} is at the target already, and {conflict}\n", key.escape_ascii());
    }
    if unlisted > 0 {
        text += &format!("{unlisted} more keys are in conflict\n");
    }
    text + "nothing was changed"
}
