//! The pause of a group and what holds it back, as bytes.

use base::EntryId;
use bytes::Bytes;

use crate::api::controls::{BlockingKey, Holds, KeyBacklog, Pause};
use crate::api::error::Fault;

use super::primitives::{Decoder, Put};
use super::quotas::{put_usage, read_usage};
use super::tags::ReplyTag;

const RUNNING: u8 = 1;
const FOR_MS: u8 = 2;
const UNTIL_RESUMED: u8 = 3;

pub(super) fn put_pause(to: &mut impl Put, pause: Pause) {
    match pause {
        Pause::None => to.put_u8(RUNNING),
        Pause::ForMs(ms) => {
            to.put_u8(FOR_MS);
            to.put_number(ms);
        }
        Pause::UntilResumed => to.put_u8(UNTIL_RESUMED),
    }
}

pub(super) fn read_pause(from: &mut Decoder) -> Result<Pause, Fault> {
    match from.u8()? {
        RUNNING => Ok(Pause::None),
        FOR_MS => Ok(Pause::ForMs(from.number()?)),
        UNTIL_RESUMED => Ok(Pause::UntilResumed),
        _ => Err(from.damaged("unknown form of a pause")),
    }
}

fn needs_later_tag(holds: &Holds) -> bool {
    holds.quotas.is_some() || holds.reasons_count > 0
}

/// Whether the reply has a field that format 14 added, and so needs the tag of that format.
fn has_fields_of_14(holds: &Holds) -> bool {
    holds.largest.is_some() || holds.is_pending_full.is_some()
}

pub(super) fn put_holds(to: &mut impl Put, holds: &Holds) {
    let has_more = needs_later_tag(holds) || has_fields_of_14(holds);
    to.put_tag(match (has_fields_of_14(holds), has_more) {
        (true, _) => ReplyTag::HoldsOf14,
        (false, true) => ReplyTag::HoldsWithQuotas,
        (false, false) => ReplyTag::Holds,
    });
    put_pause(to, holds.pause);
    to.put_number(holds.blocked_count);
    to.put_list(&holds.blocking, |to, key| {
        to.put_bytes(&key.value);
        to.put_id(key.pending);
        to.put_number(key.blocked_count);
    });
    if has_more {
        to.put_option(holds.quotas, put_usage);
        to.put_number(holds.reasons_count);
    }
    if has_fields_of_14(holds) {
        to.put_option(holds.largest.as_ref(), |to, largest| {
            to.put_list(largest, |to, key| {
                to.put_bytes(&key.value);
                to.put_number(key.blocked_count);
                to.put_number(key.pending_count);
            });
        });
        to.put_option(holds.is_pending_full, Put::put_bool);
    }
}

pub(super) fn read_holds(from: &mut Decoder) -> Result<Holds, Fault> {
    let key = |from: &mut Decoder| {
        Ok(BlockingKey { value: from.bytes()?, pending: from.id()?, blocked_count: from.number()? })
    };
    Ok(Holds {
        pause: read_pause(from)?,
        blocked_count: from.number()?,
        blocking: from.list(key)?,
        ..Holds::default()
    })
}

fn read_up_to_reasons(from: &mut Decoder) -> Result<Holds, Fault> {
    let holds = read_holds(from)?;
    Ok(Holds { quotas: from.option(read_usage)?, reasons_count: from.number()?, ..holds })
}

pub(super) fn read_holds_of_14(from: &mut Decoder) -> Result<Holds, Fault> {
    let key = |from: &mut Decoder| {
        Ok(KeyBacklog {
            value: from.bytes()?,
            blocked_count: from.number()?,
            pending_count: from.number()?,
        })
    };
    let holds = read_up_to_reasons(from)?;
    let largest = from.option(|from| from.list(key))?;
    let holds = Holds { largest, is_pending_full: from.option(Decoder::bool)?, ..holds };
    if has_fields_of_14(&holds) {
        Ok(holds)
    } else {
        Err(from.damaged("holds with neither `largest` nor `is_pending_full`"))
    }
}

pub(super) fn read_holds_with_quotas(from: &mut Decoder) -> Result<Holds, Fault> {
    let holds = read_up_to_reasons(from)?;
    if needs_later_tag(&holds) {
        Ok(holds)
    } else {
        Err(from.damaged("holds without quotas or reasons"))
    }
}

pub(crate) fn put_reasons(to: &mut impl Put, reasons: &[(EntryId, Bytes)]) {
    to.put_list(reasons, |to, (id, reason)| {
        to.put_id(*id);
        to.put_bytes(reason);
    });
}

/// The reasons are copies, so that none keeps the whole input in memory.
pub(crate) fn read_reasons(from: &mut Decoder) -> Result<Vec<(EntryId, Bytes)>, Fault> {
    from.list(|from| Ok((from.id()?, Bytes::copy_from_slice(&from.bytes()?))))
}
