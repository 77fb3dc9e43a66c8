//! XDEFAULTS: the default settings for all streams whose keys begin with a given prefix.

use bytes::Bytes;
use dialect::commands::xcfgset::limit;
use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::error::SyntaxError;
use shard_api::defaults::DefaultsChange;
use streams::defaults::PrefixDefaults;

use crate::commands::help::write_help;
use crate::dispatch::defaults::DefaultsRequest;
use crate::session::HandlerContext;

static HELP: &[&str] = &[
    "DEL <prefix>",
    "    Delete the defaults of a prefix.",
    "LIST",
    "    Return the defaults of each prefix.",
    "SET <prefix> [KEEP-MS <ms>] [KEEP-BYTES <bytes>] [KEEP-LEN <entries>] [IDLE-MS <ms>]",
    "    Replace the defaults of a prefix. IDLE-MS deletes streams after so long without an append.",
];

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "XDEFAULTS", HELP);
    Ok(())
}

pub(crate) fn set(args: Args<'_>) -> Result<DefaultsRequest, SyntaxError> {
    let mut defaults = PrefixDefaults { prefix: Bytes::clone(&args[2]), ..Default::default() };
    let (pairs, []) = args[3..].as_chunks::<2>() else { return Err(SyntaxError::Syntax) };
    for [option, value] in pairs {
        let options = [
            ("KEEP-MS", &mut defaults.retention.age_ms),
            ("KEEP-BYTES", &mut defaults.retention.bytes),
            ("KEEP-LEN", &mut defaults.retention.entries),
            ("IDLE-MS", &mut defaults.idle_ms),
        ];
        let found = options.into_iter().find(|(name, _)| is_word(option, name));
        let (name, setting) = found.ok_or(SyntaxError::Syntax)?;
        if setting.replace(limit(name, value)?).is_some() {
            return Err(SyntaxError::SpecifiedTwice(name));
        }
    }
    Ok(DefaultsRequest::Change(DefaultsChange::Set(defaults)))
}

pub(crate) fn delete(args: Args<'_>) -> Result<DefaultsRequest, SyntaxError> {
    Ok(DefaultsRequest::Change(DefaultsChange::Delete(Bytes::clone(&args[2]))))
}

pub(crate) fn list(_: Args<'_>) -> Result<DefaultsRequest, SyntaxError> {
    Ok(DefaultsRequest::List)
}
