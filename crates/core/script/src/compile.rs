//! Compiles the text of a Lua script to a program. Anything outside the supported subset of Lua is
//! refused here, never in the middle of a run.

mod builder;
mod calls;
mod comments;
mod error;
mod expressions;
mod first_line;
mod parse;
mod statements;

use builder::Builder;
use error::Cause;
pub use error::CompileError;

use crate::limits::SOURCE_BYTES_MAX;
use crate::program::Program;

/// Compiles the text of a script, which need not be UTF-8.
pub fn compile(source: &[u8]) -> Result<Program, CompileError> {
    if source.len() > SOURCE_BYTES_MAX {
        return Err(Cause::TooLong.at(1));
    }
    let (access, body) = first_line::split(source)?;
    let block = parse::parse(body)?;
    let mut builder = Builder::new(access);
    builder.body(&block)?;
    builder.finish()
}
