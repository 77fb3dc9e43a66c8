//! The errors for which the compiler refuses a script. Errors of a running script are not among them.

use crate::limits::{INSTRUCTIONS_MAX, LOCALS_MAX, NESTING_MAX, SOURCE_BYTES_MAX, TARGETS_MAX};

/// How much of a script an error quotes.
const QUOTED_BYTES_MAX: usize = 100;

/// Why a script is refused. Its text is one line, and names the script's line and the construct.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct CompileError {
    line: u32,
    cause: Cause,
}

impl CompileError {
    /// Whether the text is no Lua at all, rather than outside the supported subset.
    pub fn is_invalid_lua(&self) -> bool {
        matches!(self.cause, Cause::Syntax(_) | Cause::BreakOutsideLoop)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Cause {
    #[error("syntax error: {0}")]
    Syntax(String),
    #[error("{0} is not supported")]
    Unsupported(Construct),
    #[error("'{0}' is neither a local variable nor a supported part of the library")]
    Unknown(String),
    #[error("cannot assign to '{0}', which is no local variable")]
    NotAssignable(String),
    #[error("'{0}' is a function, which can be called but not used as a value")]
    FunctionAsValue(String),
    #[error("the function '{0}' calls itself, which is not supported")]
    Recursion(String),
    #[error("the format of string.format must be a literal with only %d, %i, %x, %f, %g and %s")]
    Format,
    #[error("'break' outside a loop")]
    BreakOutsideLoop,
    #[error("'{0}' is not supported in a first line with '#!'")]
    FirstLine(String),
    #[error("the script is longer than {SOURCE_BYTES_MAX} bytes")]
    TooLong,
    #[error("blocks, brackets or method calls are nested more than {NESTING_MAX} deep")]
    TooDeep,
    #[error("the expression has too many operators")]
    TooManyOperators,
    #[error("the script declares more than {LOCALS_MAX} variables and functions")]
    TooManyLocals,
    #[error("the assignment has more than {TARGETS_MAX} targets")]
    TooManyTargets,
    #[error("the script compiles to more than {INSTRUCTIONS_MAX} instructions")]
    TooManyInstructions,
}

/// A construct of Lua that is outside the subset which Weir supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Construct {
    #[error("a 'repeat' loop")]
    Repeat,
    #[error("'goto'")]
    Goto,
    #[error("a 'for' loop other than over a range, ipairs(table) or pairs(table)")]
    Iterator,
    #[error("a function that is not 'local'")]
    GlobalFunction,
    #[error("a function as a value")]
    FunctionValue,
    #[error("calling a value")]
    CallOfValue,
    #[error("'pcall' of 'pcall'")]
    NestedPcall,
    #[error("'...'")]
    VarArgs,
    #[error("an attribute of a variable")]
    Attribute,
    #[error("the operator '{0}'")]
    Operator(&'static str),
    #[error("an escape in a string that Lua 5.1 doesn't define")]
    Escape,
}

impl Cause {
    pub(super) fn at(self, line: u32) -> CompileError {
        CompileError { line, cause: self }
    }
}

impl From<Construct> for Cause {
    fn from(construct: Construct) -> Self {
        Self::Unsupported(construct)
    }
}

/// A part of a script, fit for a message: short, and without control characters.
pub(super) fn quoted(text: &[u8]) -> String {
    let start = String::from_utf8_lossy(&text[..text.len().min(QUOTED_BYTES_MAX)]);
    start.replace(char::is_control, "?")
}
