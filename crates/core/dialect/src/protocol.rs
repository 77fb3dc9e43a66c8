//! What Redis prescribes for every command: how arguments are parsed, the words of errors, the
//! shapes of replies.

pub mod arguments;
pub mod callable;
pub mod entry_size;
pub mod error;
pub(crate) mod key_type;
pub mod lock_script;
pub mod refusal;
pub mod reply;
pub(crate) mod script_reply;
pub mod setting_error;
