//! A shard's defaults in the header of a checkpoint.
//!
//! ```text
//! defaults  revision | count | (prefix | retention | idle limit?) ...
//!   idle limit  ms | since ms
//! ```

use bytes::Bytes;

use crate::api::error::Fault;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};
use crate::shard::defaults::{Covering, IdleLimit, ShardDefaults};

pub(super) fn put_defaults(to: &mut Vec<u8>, defaults: &ShardDefaults) {
    to.put_number(defaults.revision);
    to.put_size(defaults.by_prefix.len());
    for (prefix, covering) in &defaults.by_prefix {
        to.put_bytes(prefix);
        covering.retention.put(to);
        to.put_option(covering.idle, |to, idle| {
            to.put_number(idle.ms);
            to.put_number(idle.since_ms);
        });
    }
}

pub(super) fn read_defaults(from: &mut Decoder) -> Result<ShardDefaults, Fault> {
    let revision = from.number()?;
    let by_prefix = from.list(read_prefix)?.into_iter().collect();
    Ok(ShardDefaults { revision, by_prefix })
}

fn read_prefix(from: &mut Decoder) -> Result<(Bytes, Covering), Fault> {
    let prefix = from.copied_bytes()?;
    let retention = Encoded::read(from)?;
    let idle =
        from.option(|from| Ok(IdleLimit { ms: from.number()?, since_ms: from.number()? }))?;
    Ok((prefix, Covering { retention, idle }))
}
