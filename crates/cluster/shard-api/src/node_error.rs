//! The errors that keep a node from starting, or end its process.

use journal::guard::GuardError;

/// Why a node doesn't start, or why its process ends. The message is one line that says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The configuration is invalid.
    #[error("{0}")]
    Config(String),
    /// The node's data is missing or can't be trusted.
    #[error("{0}")]
    Untrusted(String),
    /// The machine refused an operation: repair it, then start again.
    #[error("{0}")]
    Refused(String),
}

impl NodeError {
    /// The exit code of the process.
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::Config(_) => 1,
            Self::Untrusted(_) => 2,
            Self::Refused(_) => 3,
        }
    }
}

impl From<GuardError> for NodeError {
    fn from(error: GuardError) -> Self {
        match error.exit_code() {
            2 => Self::Untrusted(error.to_string()),
            _ => Self::Refused(error.to_string()),
        }
    }
}

impl From<journal::DiskError> for NodeError {
    fn from(error: journal::DiskError) -> Self {
        Self::Refused(error.to_string())
    }
}
