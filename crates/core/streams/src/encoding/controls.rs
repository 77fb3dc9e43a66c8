//! The pause of a group and what holds it back, as bytes.

use base::EntryId;
use bytes::Bytes;

use crate::api::controls::{BlockingKey, Holds, KeyBacklog, Pause};
use crate::api::error::Fault;
use crate::api::priority::Level;
use crate::api::quotas::QuotaUsage;

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};
use super::tags::ReplyTag;

records! {
    BlockingKey { value, pending, blocked_count }
    KeyBacklog { value, blocked_count, pending_count }
    QuotaUsage { keys_in_line, rate_wait_ms, backlog, is_full }
}

numbered! {
    Pause, "unknown form of a pause" {
        1 => None,
        2 => ForMs(ms),
        3 => UntilResumed,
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
    let has_levels = !holds.blocked_by_level.is_empty();
    let has_largest = has_fields_of_14(holds) || has_levels;
    let has_more = needs_later_tag(holds) || has_largest;
    to.put_tag(match (has_levels, has_largest, has_more) {
        (true, ..) => ReplyTag::HoldsWithLevels,
        (false, true, _) => ReplyTag::HoldsWithLargest,
        (false, false, true) => ReplyTag::HoldsWithQuotas,
        (false, false, false) => ReplyTag::Holds,
    });
    holds.pause.put(to);
    holds.blocked_count.put(to);
    holds.blocking.put(to);
    if has_more {
        holds.quotas.put(to);
        holds.reasons_count.put(to);
    }
    if has_largest {
        holds.largest.put(to);
        holds.is_pending_full.put(to);
    }
    if has_levels {
        holds.blocked_by_level.put(to);
    }
}

pub(super) fn read_holds(from: &mut Decoder) -> Result<Holds, Fault> {
    Ok(Holds {
        pause: Pause::read(from)?,
        blocked_count: from.number()?,
        blocking: Encoded::read(from)?,
        ..Holds::default()
    })
}

fn read_up_to_reasons(from: &mut Decoder) -> Result<Holds, Fault> {
    let holds = read_holds(from)?;
    Ok(Holds { quotas: Encoded::read(from)?, reasons_count: from.number()?, ..holds })
}

fn read_up_to_levels(from: &mut Decoder) -> Result<Holds, Fault> {
    let holds = read_up_to_reasons(from)?;
    Ok(Holds { largest: Encoded::read(from)?, is_pending_full: Encoded::read(from)?, ..holds })
}

pub(super) fn read_holds_with_levels(from: &mut Decoder) -> Result<Holds, Fault> {
    let holds = read_up_to_levels(from)?;
    let holds = Holds { blocked_by_level: Encoded::read(from)?, ..holds };
    if holds.blocked_by_level.len() == Level::ALL.len() {
        Ok(holds)
    } else {
        Err(from.damaged("number of levels"))
    }
}

pub(super) fn read_holds_with_largest(from: &mut Decoder) -> Result<Holds, Fault> {
    let holds = read_up_to_levels(from)?;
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
    from.list(|from| Ok((from.id()?, from.copied_bytes()?)))
}
