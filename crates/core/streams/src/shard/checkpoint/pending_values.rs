//! The pending entries of a group in a checkpoint and in the hash. Numbers are LEB128.
//!
//! ```text
//! pending chunk   1 to 5 | count | pending ...
//!   pending       ms − previous | seq (− previous where ms is the same) | from 2 on: flags u8
//!                 | with an owner: consumer | delivered ms
//!                 | without: due ms | last consumer + 1, or 0
//!                 | deliveries, the greatest if it is rejected
//!                 | from 3 on: the number in its token, or 0
//!                 | from 4 on: its call, or 0 | marks u8 | turn u8 | promised ms
//!                 | from 5 on: snoozed u8 | uncounted deliveries u8
//!   flags         1: unclaimable; 2: without an owner
//!   marks         1: has timed out; 2: removed; 4: shared last; 8: excused; 16: has yielded
//! ```
//! A chunk has the lowest version that can hold all its entries.

use std::num::NonZeroU64;

use base::{EntryId, Feature};
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::read::CallId;
use crate::data::groups::claim_order::{PromisedAckWait, RetryTurn};
use crate::data::groups::pending::{
    ConsumerNumber, History, Ownership, Pending, PendingState, Queueing, Release,
};
use crate::encoding::primitives::{Decoder, Put};

use super::order_values::{put_id_after, read_id_after};
use super::values::{VERSION, version_of};

const VERSION_FLAGS: u8 = 2;
const VERSION_TOKENS: u8 = 3;
const VERSION_MARKS: u8 = 4;
const VERSION_SNOOZES: u8 = 5;

/// In the hashed bytes of a pending entry, this number marks an entry without an owner. The numbers just below
/// it mark other optional fields. No consumer has such a number.
const NO_CONSUMER: u64 = u64::MAX;

pub(crate) fn put_pending_chunk(chunk: &[(EntryId, Pending)]) -> Bytes {
    let version = chunk.iter().map(|(_, it)| version_for(it)).max().unwrap_or(VERSION);
    let mut to = vec![version];
    let mut previous = EntryId::MIN;
    to.put_list(chunk, |to, (id, pending)| {
        put_id_after(to, previous, *id);
        if version >= VERSION_FLAGS {
            to.put_u8(flags_of(pending));
        }
        numbers_of(pending).into_iter().for_each(|number| to.put_number(number));
        if version >= VERSION_TOKENS {
            to.put_number(pending.token().map_or(0, NonZeroU64::get));
        }
        if version >= VERSION_MARKS {
            put_marks(to, pending);
        }
        if version >= VERSION_SNOOZES {
            put_snoozes(to, pending);
        }
        previous = *id;
    });
    Bytes::from(to)
}

pub(crate) fn read_pending_chunk(value: &Bytes) -> Result<Vec<(EntryId, Pending)>, Fault> {
    let version = version_of(value, VERSION_SNOOZES);
    Decoder::decode(value, "pending chunk", version, |from| {
        let mut previous = EntryId::MIN;
        from.list(|from| {
            previous = read_id_after(from, previous)?;
            Ok((previous, read_pending(from, version)?))
        })
    })
}

/// The bytes that a pending entry adds to the hash.
pub(super) fn put_hashed(to: &mut Vec<u8>, id: EntryId, pending: &Pending) {
    let [first, rest @ ..] = numbers_of(pending);
    to.put_id(id);
    if !pending.is_owned() {
        to.put_number(NO_CONSUMER);
    }
    to.put_number(first);
    if pending.history.is_unclaimable {
        to.put_number(NO_CONSUMER - 1);
    }
    if let Some(token) = pending.token() {
        to.put_number(NO_CONSUMER - 2);
        to.put_number(token.get());
    }
    if version_for(pending) >= VERSION_MARKS {
        to.put_number(NO_CONSUMER - 3);
        put_marks(to, pending);
    }
    if version_for(pending) >= VERSION_SNOOZES {
        to.put_number(NO_CONSUMER - 4);
        put_snoozes(to, pending);
    }
    rest.into_iter().for_each(|number| to.put_number(number));
}

/// The feature that a cluster needs to restore a chunk of this version.
pub(super) fn feature_of(version: Option<u8>) -> Feature {
    match version {
        Some(VERSION_SNOOZES) => Feature::RulesV15,
        Some(VERSION_MARKS) => Feature::RulesV14,
        _ => Feature::Restore,
    }
}

/// The lowest version of a chunk that can hold an entry.
pub(super) fn version_for(pending: &Pending) -> u8 {
    if pending.is_snoozed() || pending.history.uncounted_deliveries > 0 {
        VERSION_SNOOZES
    } else if pending.call().is_some()
        || marks_of(pending) != 0
        || pending.queueing.turn != RetryTurn::None
        || pending.promise() != PromisedAckWait::NONE
    {
        VERSION_MARKS
    } else if pending.token().is_some() {
        VERSION_TOKENS
    } else if flags_of(pending) != 0 {
        VERSION_FLAGS
    } else {
        VERSION
    }
}

/// The three numbers that are encoded for every pending entry. With an owner: consumer, delivery time and
/// delivery count. Without one: due time, last consumer plus 1 (0 if unknown) and delivery count.
fn numbers_of(pending: &Pending) -> [u64; 3] {
    match pending.state {
        PendingState::Delivered(it) => [it.consumer.0, it.since_ms, it.deliveries],
        PendingState::Released { release, .. }
        | PendingState::Snoozed { release, .. }
        | PendingState::Rejected(release) => {
            [release.due_ms, release.last_consumer.map_or(0, |it| it.0 + 1), pending.deliveries()]
        }
    }
}

fn flags_of(pending: &Pending) -> u8 {
    byte_of([pending.history.is_unclaimable, !pending.is_owned()])
}

fn marks_of(pending: &Pending) -> u8 {
    byte_of([
        pending.history.has_timed_out,
        pending.history.is_removed,
        pending.ownership().is_some_and(|it| it.is_shared_last),
        pending.ownership().is_some_and(|it| it.is_excused),
        pending.queueing.has_yielded,
        pending.history.is_under_start_within,
    ])
}

fn put_marks(to: &mut Vec<u8>, pending: &Pending) {
    to.put_number(CallId::number(pending.call()));
    to.put_u8(marks_of(pending));
    to.put_choice(&RetryTurn::ALL, &pending.queueing.turn);
    to.put_number(pending.promise().0.into());
}

fn put_snoozes(to: &mut Vec<u8>, pending: &Pending) {
    to.put_bool(pending.is_snoozed());
    to.put_u8(pending.history.uncounted_deliveries);
}

fn read_pending(from: &mut Decoder, version: u8) -> Result<Pending, Fault> {
    let [is_unclaimable, is_released] =
        if version >= VERSION_FLAGS { read_bits(from)? } else { [false; 2] };
    let state = if is_released {
        let due_ms = from.number()?;
        let last_consumer = from.number()?.checked_sub(1).map(ConsumerNumber);
        PendingState::after(Release { due_ms, last_consumer }, from.number()?)
    } else {
        PendingState::Delivered(Ownership::new(
            ConsumerNumber(from.number()?),
            from.number()?,
            from.number()?,
        ))
    };
    let history = History { is_unclaimable, ..History::default() };
    let mut pending = Pending { state, queueing: Queueing::default(), history };
    if version >= VERSION_TOKENS {
        pending = pending.with_token(NonZeroU64::new(from.number()?), None);
    }
    if version >= VERSION_MARKS {
        read_marks(from, &mut pending)?;
    }
    if version >= VERSION_SNOOZES {
        if from.bool()? {
            pending = pending.snoozed();
        }
        pending.history.uncounted_deliveries = from.u8()?;
    }
    Ok(pending)
}

fn read_marks(from: &mut Decoder, pending: &mut Pending) -> Result<(), Fault> {
    let call = CallId::of(from.number()?);
    let [has_timed_out, is_removed, is_shared_last, is_excused, has_yielded, is_under_start_within] =
        read_bits(from)?;
    pending.history =
        History { has_timed_out, is_removed, is_under_start_within, ..pending.history };
    pending.queueing = Queueing { turn: from.choice(&RetryTurn::ALL)?, has_yielded };
    let promise = PromisedAckWait(from.u32()?);
    if let PendingState::Delivered(ownership) = &mut pending.state {
        *ownership = Ownership { call, promise, is_shared_last, is_excused, ..*ownership };
    }
    Ok(())
}

/// Packs bits into a byte, the lowest first.
fn byte_of<const N: usize>(bits: [bool; N]) -> u8 {
    bits.into_iter().rfold(0, |byte, bit| byte << 1 | u8::from(bit))
}

fn read_bits<const N: usize>(from: &mut Decoder) -> Result<[bool; N], Fault> {
    let byte = from.u8()?;
    if byte >> N != 0 {
        return Err(from.damaged("flags of a pending entry"));
    }
    Ok(std::array::from_fn(|at| byte >> at & 1 == 1))
}
