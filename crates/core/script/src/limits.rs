//! The limits of a script, each with its reason. The limits that apply at run time decide what replicas
//! do, so they never change within a version of the program encoding.

/// The maximum length of a script's text. Scripts for locks and queues have a few thousand bytes, and
/// compiling a script of this length takes a few milliseconds.
pub const SOURCE_BYTES_MAX: usize = 64 * 1024;

/// How deep blocks and brackets may nest. The parser recurses on them, on the caller's stack.
pub const NESTING_MAX: usize = 32;

/// The most variables and functions that a script may declare. Each variable has a slot of its own,
/// whose number must fit in one byte.
pub const LOCALS_MAX: usize = 250;

/// The most targets that one assignment may have. The stack offset of a target's table and key must fit
/// in one byte.
pub const TARGETS_MAX: usize = 100;

/// The most instructions that a compiled script may have. Every replica decodes all of them for each
/// run.
pub const INSTRUCTIONS_MAX: usize = 16 * 1024;

/// The maximum length of an encoded program: its strings, and at most 11 bytes for each instruction.
pub const PROGRAM_BYTES_MAX: usize = 256 * 1024;

/// The steps that each call of a Redis command takes from a script's budget.
pub const COMMAND_STEPS: usize = 100;

/// How deep the lists of a result may nest. Whoever encodes or drops a reply recurses on it, and a
/// list can contain itself. The deepest reply of a command has less than half as many levels.
pub const REPLY_DEPTH_MAX: usize = 24;

/// How deep JSON may nest. Reading and writing it recurse on it, and a table can contain itself.
pub const JSON_DEPTH_MAX: usize = 100;

/// The captures, repetitions and options of a pattern that may be open at once. Matching recurses on
/// them.
pub const PATTERN_DEPTH_MAX: usize = 200;

const _: () = assert!(SOURCE_BYTES_MAX + 11 * INSTRUCTIONS_MAX < PROGRAM_BYTES_MAX);
const _: () = assert!(INSTRUCTIONS_MAX < u16::MAX as usize);
const _: () = assert!(2 * TARGETS_MAX < u8::MAX as usize);
