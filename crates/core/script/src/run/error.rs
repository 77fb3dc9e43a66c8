//! The errors of a running script. Faults of the host that executes its commands are not among them: the
//! interpreter never sees those.

use super::item::{Item, Type};
use crate::limits::{JSON_DEPTH_MAX, REPLY_DEPTH_MAX};

pub(super) type Outcome<T = ()> = Result<T, Failure>;

pub(super) enum Failure {
    /// A runtime error of the script. `pcall` catches it as a message that begins with the line number.
    Mistake(Mistake),
    /// The value passed to Lua's `error`, or the error of a Redis command. `pcall` catches it.
    Raised(Item),
    /// An error that ends the run, such as an exhausted budget. `pcall` cannot catch it.
    Abort(Abort),
}

/// A runtime error that the script caused, such as arithmetic on nil, worded as in Lua.
#[derive(Debug, thiserror::Error)]
pub(super) enum Mistake {
    #[error("attempt to perform arithmetic on a {0} value")]
    Arithmetic(Type),
    #[error("attempt to concatenate a {0} value")]
    Concatenate(Type),
    #[error("attempt to get length of a {0} value")]
    Length(Type),
    #[error("attempt to index a {0} value")]
    Index(Type),
    #[error("attempt to compare two {0} values")]
    CompareAlike(Type),
    #[error("attempt to compare {0} with {1}")]
    Compare(Type, Type),
    #[error("table index is nil")]
    NilKey,
    #[error("table index is NaN")]
    NanKey,
    #[error("'for' {0} must be a number")]
    Range(&'static str),
    #[error("bad argument #{position} to '{function}' ({problem})")]
    Argument { position: usize, function: &'static str, problem: BadArgument },
    #[error("wrong number of arguments to 'insert'")]
    InsertArguments,
    #[error("invalid value ({0}) at index {1} in table for 'concat'")]
    ConcatItem(Type, i64),
    #[error("an exponent must be a whole number")]
    Exponent,
    #[error("attempt to call a method of a table: only strings have methods")]
    Method,
    #[error(transparent)]
    Pattern(BadPattern),
    #[error("invalid replacement value (a {0})")]
    Replacement(Type),
    #[error("Cannot serialise {0}: {1}")]
    Unwritable(Type, &'static str),
    #[error("Cannot serialise, excessive nesting ({})", JSON_DEPTH_MAX + 1)]
    TableTooDeep,
    #[error("Expected {expected} but found {found} at character {position}")]
    Json { expected: &'static str, found: &'static str, position: usize },
    #[error("Found too many nested data structures ({}) at character {position}", JSON_DEPTH_MAX + 1)]
    JsonTooDeep { position: usize },
}

#[derive(Debug, thiserror::Error)]
pub(super) enum BadPattern {
    #[error("malformed pattern (ends with '%')")]
    EndsWithEscape,
    #[error("malformed pattern (missing ']')")]
    OpenSet,
    #[error("missing '[' after '%f' in pattern")]
    FrontierWithoutSet,
    #[error("unbalanced pattern")]
    BalanceWithoutEnds,
    #[error("invalid capture index")]
    CaptureIndex,
    #[error("invalid pattern capture")]
    NoCaptureOpen,
    #[error("unfinished capture")]
    CaptureOpen,
    #[error("too many captures")]
    TooManyCaptures,
    #[error("pattern too complex")]
    TooDeep,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum BadArgument {
    #[error("{0} expected, got {1}")]
    Wrong(Type, Type),
    #[error("{0} expected, got no value")]
    Missing(Type),
    #[error("value expected")]
    ValueExpected,
    #[error("no value")]
    NoValue,
    #[error("base out of range")]
    Base,
    #[error("string/function/table expected")]
    Replacement,
    #[error("expected 1 argument")]
    NotOne,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Abort {
    #[error("the script exceeded its budget of {0} steps")]
    Steps(usize),
    #[error("the script exceeded its budget of {0} bytes")]
    Bytes(usize),
    #[error("the script's result is nested more than {REPLY_DEPTH_MAX} deep")]
    ReplyDepth,
    #[error("a result with the field '{0}' is not supported")]
    ReplyType(&'static str),
    #[error("the name of a command must be a string literal, unless it is PUBLISH or SPUBLISH")]
    CommandNotLiteral,
    /// The program is invalid, for example it misuses the stack. The compiler never produces such a
    /// program.
    #[error("the script's program is malformed")]
    Malformed,
}

impl Failure {
    /// Whether the script failed because of a limit that Weir has and Redis doesn't.
    pub(super) fn is_limit(&self) -> bool {
        match self {
            Self::Abort(abort) => abort.is_limit(),
            Self::Mistake(mistake) => matches!(
                mistake,
                Mistake::TableTooDeep
                    | Mistake::JsonTooDeep { .. }
                    | Mistake::Pattern(BadPattern::TooDeep)
            ),
            Self::Raised(_) => false,
        }
    }
}

impl Abort {
    pub(super) fn is_limit(&self) -> bool {
        match self {
            Self::Steps(_) | Self::Bytes(_) | Self::ReplyDepth | Self::CommandNotLiteral => true,
            Self::ReplyType(_) | Self::Malformed => false,
        }
    }
}

impl From<Mistake> for Failure {
    fn from(mistake: Mistake) -> Self {
        Self::Mistake(mistake)
    }
}

impl From<BadPattern> for Failure {
    fn from(problem: BadPattern) -> Self {
        Self::Mistake(Mistake::Pattern(problem))
    }
}

impl From<Abort> for Failure {
    fn from(abort: Abort) -> Self {
        Self::Abort(abort)
    }
}

/// Prefixes an error message with `user_script:` and the line number, as Lua does.
pub(super) fn located(line: u16, message: &[u8]) -> Vec<u8> {
    [format!("user_script:{line}: ").as_bytes(), message].concat()
}
