//! What each command does to the state, one file per family. Option rules that need no state were
//! checked when the command was built.

mod ack;
mod add;
mod add_all;
mod claim;
mod clock;
mod collection;
mod configure;
pub(crate) mod context;
mod controls;
mod copy;
mod dead_letter;
mod defaults;
mod delete;
mod delivery;
mod expire;
mod extend;
mod groups;
mod keys;
mod nack;
mod policy;
pub(crate) mod prospect;
mod read_group;
mod redrive;
mod references;
mod restore;
mod retention;
mod room;
mod run;
pub(crate) mod schedule;
mod set_id;
mod settings;
pub(crate) mod story;
mod string;
mod trim;
mod watch;
mod write_off;
