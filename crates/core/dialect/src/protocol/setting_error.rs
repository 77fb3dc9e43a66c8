//! Why CONFIG SET refuses a value, in the words of Redis where Redis has the error.

/// Why CONFIG SET refuses a value, which the client must correct. The text ends the error reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingError {
    #[error("duplicate parameter")]
    Duplicate,
    #[error("can't set immutable config")]
    Immutable,
    #[error("in Weir it is always '{value}'")]
    Fixed { value: String },
    #[error("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")]
    EventClass,
    #[error("argument must be one of the following: {}", choices.join(", "))]
    NotAmong { choices: Vec<&'static str> },
    #[error("argument couldn't be parsed into an integer")]
    NotInteger,
    #[error("argument must be between {min} and {max} inclusive")]
    NotBetween { min: u64, max: u64 },
}
