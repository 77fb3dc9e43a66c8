//! Defaults by key prefix as bytes.

use crate::api::defaults::{Defaults, PrefixDefaults};
use crate::api::error::Fault;

use super::policy_values::{put_retention, read_retention};
use super::primitives::{Decoder, Put};

pub(super) fn put_defaults(to: &mut impl Put, defaults: &Defaults) {
    to.put_number(defaults.revision);
    to.put_list(&defaults.prefixes, |to, it| {
        to.put_bytes(&it.prefix);
        put_retention(to, it.retention);
        to.put_option(it.idle_ms, Put::put_number);
    });
}

pub(super) fn read_defaults(from: &mut Decoder) -> Result<Defaults, Fault> {
    let of_prefix = |from: &mut Decoder| {
        Ok(PrefixDefaults {
            prefix: from.bytes()?,
            retention: read_retention(from)?,
            idle_ms: from.option(Decoder::number)?,
        })
    };
    Ok(Defaults { revision: from.number()?, prefixes: from.list(of_prefix)? })
}
