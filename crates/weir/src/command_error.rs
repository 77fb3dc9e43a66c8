//! `CommandError`: why a command failed, as a text for the user and an exit code.

use journal::guard::GuardError;
use server::failure::ServerFailure;

/// A failed command. The text tells what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct CommandError {
    code: u8,
    text: String,
}

/// The request or the configuration is invalid, or a check has a negative result.
const REQUEST: u8 = 1;
/// The data is damaged.
const DATA: u8 = 2;
/// The machine or the network has a problem.
const MACHINE: u8 = 3;

impl CommandError {
    /// The request or the configuration is invalid, or a check has a negative result.
    pub(crate) fn request(text: impl Into<String>) -> Self {
        Self { code: REQUEST, text: text.into() }
    }

    /// The data is damaged.
    pub(crate) fn data(text: impl Into<String>) -> Self {
        Self { code: DATA, text: text.into() }
    }

    /// The machine or the network has a problem.
    pub(crate) fn machine(text: impl Into<String>) -> Self {
        Self { code: MACHINE, text: text.into() }
    }

    /// Passes on the exit code of another process or error.
    pub(crate) fn with_code(code: u8, text: impl Into<String>) -> Self {
        Self { code: code.max(REQUEST), text: text.into() }
    }

    /// Puts `context` in front of the text.
    pub(crate) fn with_context(mut self, context: &str) -> Self {
        self.text = format!("{context}: {}", self.text);
        self
    }

    /// Adds what to do next.
    pub(crate) fn with_hint(mut self, hint: &str) -> Self {
        self.text = format!("{}; {hint}", self.text);
        self
    }

    pub(crate) fn exit_code(&self) -> u8 {
        self.code
    }
}

impl From<GuardError> for CommandError {
    fn from(error: GuardError) -> Self {
        Self::with_code(error.exit_code(), error.to_string())
    }
}

impl From<shard_api::NodeError> for CommandError {
    fn from(failure: shard_api::NodeError) -> Self {
        Self::with_code(failure.exit_code(), failure.to_string())
    }
}

impl From<ServerFailure> for CommandError {
    fn from(failure: ServerFailure) -> Self {
        Self { code: failure.exit_code(), text: failure.to_string() }
    }
}
