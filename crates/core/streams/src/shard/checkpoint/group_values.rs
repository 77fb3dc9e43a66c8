//! A group and its consumers in a checkpoint. Numbers are LEB128.
//!
//! ```text
//! group           1 to 12 | name | last id | entries read? | next consumer number | in 1: its consumers
//!                 | from 3 on: policy? | count | number of a deleted consumer ...
//!                 | from 4 on: lost entries | in 5: the end of its pause, ms
//!                 | in 6: the end of its pause? | key and id of its last dead letter
//!                 | from 7 on: the end of its pause? | its last dead letter? | entries ahead
//!                 | from 8 on: count | stalled call ... | last settlement ms | grace?
//!                 | from 10 on: owes a round u8 | in 10: the number of its list of outcomes
//!                 | from 11 on: that number? | count | (first reopened id | last reopened id | sequence) ...
//!                 | in 12: the number of its list of saved values? | first id that may yet expire
//!   grace         count | start of an outage, ms ... | end ms
//!   policy        as in `encoding/policy_values.rs`
//! consumer chunk  1 | count | consumer ...
//!   consumer      number | name | seen ms | active ms?
//! ```

use std::sync::Arc;

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::read::CallId;
use crate::data::groups::calls::STALLED_MAX;
use crate::data::groups::grace::{Grace, OUTAGES_MAX};
use crate::data::groups::group::{Consumer, Group, GroupMeta, GroupNumber};
use crate::data::groups::pending::ConsumerNumber;
use crate::data::groups::reopened::{Reopened, SEEKS_MAX, Seek};
use crate::data::timetable::outcome::ListNumber;
use crate::data::tracked::Tracked;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};

use super::values::{COUNTER_MAX, VERSION, version_of};

/// The version of a group whose consumers are in chunks. In version 1 the group contains them.
const VERSION_CHUNKED: u8 = 2;
/// The version of a group with a policy, or with deleted consumers that have entries to give back.
const VERSION_POLICY: u8 = 3;
/// The version of a group that has lost entries. It has the fields for a policy, too.
const VERSION_LOSSES: u8 = 4;
/// The version of a group with a pause. It has the fields of version 4.
const VERSION_PAUSE: u8 = 5;
/// The version of a group that knows its last dead letter.
const VERSION_DEAD_LETTER: u8 = 6;
/// The encoding version of a group that has MAXBACKLOG and unread entries.
const VERSION_BACKLOG: u8 = 7;
/// The encoding version of a group that stores state about `Consume` calls, or a grace period after an outage.
const VERSION_CALLS: u8 = 8;
/// The encoding version of a group with `owes_round` set: new entries go before its next delivery that must be
/// alone in a reply. It has the fields of version 8.
const VERSION_ROUND: u8 = 9;
/// The encoding version of a group with KEEPOUTCOMES.
const VERSION_OUTCOMES: u8 = 10;
/// The encoding version of a group whose seeks have reopened jobs.
const VERSION_REOPENED: u8 = 11;
/// The encoding version of a group that has saved values, or has ended late jobs that were blocked.
const VERSION_SAVING: u8 = 12;

/// The oldest version that has all fields which a group uses.
fn version_for(group: &Group) -> u8 {
    if group.meta.saves_or_expires() {
        VERSION_SAVING
    } else if group.meta.reopened.is_some() {
        VERSION_REOPENED
    } else if group.meta.outcomes.is_some() {
        VERSION_OUTCOMES
    } else if group.meta.owes_round {
        VERSION_ROUND
    } else if group.has_calls_or_grace() {
        VERSION_CALLS
    } else if group.meta.ahead_count > 0 {
        VERSION_BACKLOG
    } else if group.meta.last_dead_letter.is_some() {
        VERSION_DEAD_LETTER
    } else if group.meta.paused_until_ms.is_some() {
        VERSION_PAUSE
    } else if group.meta.lost_count > 0 {
        VERSION_LOSSES
    } else if group.meta.policy.is_some() || !group.meta.leaving.is_empty() {
        VERSION_POLICY
    } else {
        VERSION_CHUNKED
    }
}

pub(crate) fn put_group(name: &Bytes, group: &Group) -> Bytes {
    let version = version_for(group);
    let mut to = vec![version];
    to.put_bytes(name);
    to.put_id(group.meta.last_id);
    to.put_option(group.meta.entries_read, Put::put_number);
    to.put_number(group.meta.consumer_next);
    if version >= VERSION_POLICY {
        to.put_option(group.meta.policy.as_deref(), |to, policy| policy.put(to));
        let leaving: Vec<ConsumerNumber> = group.meta.leaving.iter().copied().collect();
        to.put_list(&leaving, |to, number| to.put_number(number.0));
    }
    if version >= VERSION_LOSSES {
        to.put_number(group.meta.lost_count);
    }
    if version >= VERSION_BACKLOG {
        to.put_option(group.meta.paused_until_ms, Put::put_number);
        to.put_option(group.meta.last_dead_letter.as_deref(), put_dead_letter);
        to.put_number(group.meta.ahead_count);
    } else if let Some(letter) = &group.meta.last_dead_letter {
        to.put_option(group.meta.paused_until_ms, Put::put_number);
        put_dead_letter(&mut to, letter);
    } else if let Some(until_ms) = group.meta.paused_until_ms {
        to.put_number(until_ms);
    }
    if version >= VERSION_CALLS {
        put_calls_and_grace(&mut to, group);
    }
    if version >= VERSION_OUTCOMES {
        to.put_bool(group.meta.owes_round);
    }
    let list = group.meta.outcomes.map(|it| it.0);
    if version >= VERSION_REOPENED {
        to.put_option(list, Put::put_number);
        put_reopened(&mut to, group.meta.reopened.as_deref().unwrap_or(&Reopened::default()));
    } else if let Some(list) = list {
        to.put_number(list);
    }
    if version >= VERSION_SAVING {
        put_saving_and_expiry(&mut to, &group.meta);
    }
    Bytes::from(to)
}

pub(crate) fn read_group(number: GroupNumber, value: &Bytes) -> Result<(Bytes, Group), Fault> {
    let version = version_of(value, VERSION_SAVING);
    Decoder::decode(value, "group", version, |from| {
        let name = from.copied_bytes()?;
        let mut meta = GroupMeta {
            last_id: from.id()?,
            entries_read: from.option(Decoder::number)?,
            consumer_next: from.number()?,
            owes_round: version == VERSION_ROUND,
            ..GroupMeta::default()
        };
        if version >= VERSION_POLICY {
            meta.policy = from.option(Encoded::read)?.map(Arc::new);
            let leaving = from.list(|from| from.number().map(ConsumerNumber))?;
            meta.leaving = leaving.into_iter().collect();
        }
        if version >= VERSION_LOSSES {
            meta.lost_count = from.number()?;
        }
        if version >= VERSION_BACKLOG {
            meta.paused_until_ms = from.option(Decoder::number)?;
            meta.last_dead_letter = from.option(read_dead_letter)?;
            meta.ahead_count = from.number()?;
        } else if version == VERSION_DEAD_LETTER {
            meta.paused_until_ms = from.option(Decoder::number)?;
            meta.last_dead_letter = Some(read_dead_letter(from)?);
        } else if version == VERSION_PAUSE {
            meta.paused_until_ms = Some(from.number()?);
        } else if version == VERSION_LOSSES && meta.lost_count == 0 {
            return Err(from.damaged("a group with losses has none"));
        }
        if version >= VERSION_CALLS {
            read_calls_and_grace(from, &mut meta)?;
        }
        read_outcomes(from, version, &mut meta)?;
        let mut group =
            Group { number, meta: Tracked::saved(meta), stored: true, ..Group::default() };
        if version < VERSION_CHUNKED {
            // Group and consumers count as changed, so the next checkpoint writes both in the new
            // version.
            group.meta.mark_changed();
            for (number, consumer) in from.list(read_consumer)? {
                let new = group.names.insert(consumer.name.clone(), number).is_none();
                if group.consumers.insert(number, consumer).is_some() || !new {
                    return Err(from.damaged("consumer twice"));
                }
            }
        }
        Ok((name, group))
    })
}

pub(super) fn put_calls_and_grace(to: &mut Vec<u8>, group: &Group) {
    let calls = group.meta.calls.as_deref();
    to.put_list(calls.map_or(&[], |it| &it.stalled[..]), |to, call| to.put_number(call.0.get()));
    to.put_number(calls.map_or(0, |calls| calls.worked_ms));
    to.put_option(group.meta.grace.as_deref(), |to, grace| {
        to.put_list(&grace.outages_from_ms, |to, from_ms| to.put_number(*from_ms));
        to.put_number(grace.until_ms);
    });
}

fn read_calls_and_grace(from: &mut Decoder, group: &mut GroupMeta) -> Result<(), Fault> {
    let calls = group.calls.get_or_insert_default();
    calls.stalled =
        from.list(|from| CallId::of(from.number()?).ok_or_else(|| from.damaged("call")))?;
    calls.worked_ms = from.number()?;
    let grace = from.option(|from| {
        Ok(Grace { outages_from_ms: from.list(Decoder::number)?, until_ms: from.number()? })
    })?;
    let outages_count = grace.as_ref().map_or(0, |grace| grace.outages_from_ms.len());
    if calls.stalled.len() > STALLED_MAX || outages_count > OUTAGES_MAX {
        return Err(from.damaged("too many stalled calls or outages"));
    }
    group.grace = grace.map(Box::new);
    Ok(())
}

fn read_outcomes(from: &mut Decoder, version: u8, group: &mut GroupMeta) -> Result<(), Fault> {
    if version >= VERSION_OUTCOMES {
        group.owes_round = from.bool()?;
    }
    if version == VERSION_OUTCOMES {
        group.outcomes = Some(ListNumber(from.number()?));
    } else if version >= VERSION_REOPENED {
        group.outcomes = from.option(Decoder::number)?.map(ListNumber);
        group.reopened = Some(Box::new(read_reopened(from)?)).filter(|it| !it.0.is_empty());
    }
    if version >= VERSION_SAVING {
        group.saved_values = from.option(Decoder::number)?.map(ListNumber);
        group.unexamined_from = from.id()?;
    }
    let keeps_outcomes = group.policy.as_ref().is_some_and(|it| it.keep_outcomes_ms.is_some());
    if keeps_outcomes == group.outcomes.is_some() {
        Ok(())
    } else {
        Err(from.damaged("list of outcomes"))
    }
}

pub(super) fn put_saving_and_expiry(to: &mut Vec<u8>, group: &GroupMeta) {
    to.put_option(group.saved_values.map(|it| it.0), Put::put_number);
    to.put_id(group.unexamined_from);
}

pub(super) fn put_reopened(to: &mut Vec<u8>, reopened: &Reopened) {
    to.put_list(&reopened.0, |to, seek| {
        to.put_id(*seek.ids.start());
        to.put_id(*seek.ids.end());
        to.put_number(seek.sequence);
    });
}

fn read_reopened(from: &mut Decoder) -> Result<Reopened, Fault> {
    let seeks =
        from.list(|from| Ok(Seek { ids: from.id()?..=from.id()?, sequence: from.number()? }))?;
    if seeks.len() > SEEKS_MAX || seeks.iter().any(|it| it.sequence >= COUNTER_MAX) {
        return Err(from.damaged("seeks of a group"));
    }
    Ok(Reopened(seeks))
}

fn put_dead_letter(to: &mut Vec<u8>, (key, id): &(Bytes, EntryId)) {
    to.put_bytes(key);
    to.put_id(*id);
}

fn read_dead_letter(from: &mut Decoder) -> Result<Box<(Bytes, EntryId)>, Fault> {
    Ok(Box::new((from.copied_bytes()?, from.id()?)))
}

pub(crate) fn put_consumer_chunk(chunk: &[(ConsumerNumber, Consumer)]) -> Bytes {
    let mut to = vec![VERSION];
    to.put_list(chunk, |to, (number, consumer)| {
        to.put_number(number.0);
        to.put_bytes(&consumer.name);
        to.put_number(consumer.seen_ms);
        to.put_option(consumer.active_ms, Put::put_number);
    });
    Bytes::from(to)
}

pub(crate) fn read_consumer_chunk(value: &Bytes) -> Result<Vec<(ConsumerNumber, Consumer)>, Fault> {
    Decoder::decode(value, "consumer chunk", VERSION, |from| from.list(read_consumer))
}

fn read_consumer(from: &mut Decoder) -> Result<(ConsumerNumber, Consumer), Fault> {
    let number = ConsumerNumber(from.number()?);
    let consumer = Consumer {
        name: from.copied_bytes()?,
        seen_ms: from.number()?,
        active_ms: from.option(Decoder::number)?,
        ..Consumer::default()
    };
    Ok((number, consumer))
}
