//! What Redis prescribes for every command: how arguments are parsed, the words of errors, the
//! shapes of replies.

pub(crate) mod address;
pub(crate) mod arguments;
pub(crate) mod callable;
pub(crate) mod entry_size;
pub(crate) mod error;
pub(crate) mod key_type;
pub(crate) mod lock_script;
pub(crate) mod refusal;
pub(crate) mod reply;
pub(crate) mod script_reply;
pub(crate) mod setting_error;
