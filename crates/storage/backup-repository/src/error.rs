//! Why an operation on a repository failed. The texts don't name the repository.

use std::io;

/// Why an operation on a repository failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Setup(#[from] SetupError),
    /// The object store has refused a request, and repeating the request would not help.
    #[error("cannot {action}: {cause}")]
    Refused { action: String, cause: String },
    /// The store or the network has failed, also when the request was repeated.
    #[error("cannot {action}: {cause}")]
    Failed { action: String, cause: String },
    #[error("{object} {damage}")]
    Damaged { object: String, damage: Damage },
    #[error("nothing more is deleted, because the backup {name} is damaged: {source}")]
    InTheWay { name: String, source: Box<Error> },
    #[error("there is no backup {0}")]
    NoSuchBackup(String),
    #[error("{0} is the only backup")]
    OnlyBackup(String),
    #[error("a prune took this backup for abandoned, because it made no progress for an hour")]
    Abandoned,
    #[error("a node has left out a span that the repository lacks")]
    UnknownSpan,
}

impl Error {
    /// Whether the next request would probably fail, too, however often it is repeated.
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::Failed { .. })
    }
}

/// How an object in the backup repository is damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    #[error("is missing")]
    Missing,
    #[error("is cut short")]
    Truncated,
    #[error("has a wrong checksum")]
    Checksum,
    #[error("does not decode")]
    Malformed,
    #[error("has version {0}: use the newer program that wrote it")]
    Newer(u8),
}

impl Damage {
    pub(crate) fn of(self, object: impl ToString) -> Error {
        Error::Damaged { object: object.to_string(), damage: self }
    }
}

/// Why a repository cannot be opened. No request has been sent.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    #[error(
        "no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
         AWS_EC2_METADATA_DISABLED=false to use the role of this EC2 instance. Profiles in ~/.aws \
         are not read"
    )]
    NoCredentials,
    #[error("{set} is set, but {missing} is not")]
    Incomplete { set: &'static str, missing: &'static str },
    #[error("{variable} must be {expected}")]
    Invalid { variable: String, expected: &'static str },
    #[error("cannot read AWS_CA_BUNDLE: {0}")]
    Authorities(#[source] io::Error),
    #[error("cannot set up the client: {0}")]
    Client(String),
    #[error("cannot open the directory: {0}")]
    Directory(#[source] io::Error),
}
