//! Redis's syntax for the commands on keys: their parsers, the texts of errors and the shapes of replies.
//! Pure. The RESP port uses it for clients, and every replica for the calls of scripts inside `apply`.
//! Whatever a script can observe of it is therefore part of the cluster's format: see
//! [`protocol::callable`].
//!
//! A file uses only its own folder and those above it in this list:
//!
//! | folder | what it holds |
//! |---|---|
//! | `spec` | the description of a command: name, arity, keys, flags |
//! | `protocol` | Redis's conventions: parsing of arguments, texts of errors, shapes of replies |
//! | `commands` | one file for each command or family: from arguments to a request |
//! | `table` | every command on keys with its parser and its documentation |
//! | `calls` | the calls of scripts |

mod calls;
pub mod commands;
pub mod protocol;
pub mod spec;
pub mod table;

pub use calls::RedisDialect;
