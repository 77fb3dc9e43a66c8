//! The arguments of reads, as commands and queries encode them.

use crate::api::command::GroupStart;
use crate::api::error::Fault;
use crate::api::read::{ReadFrom, ReadGroup, ReadLimits};

use super::primitives::{Put, Reader};

/// Writes a group read behind the tag `plain`, or behind `limited` if it has MAXCOUNT, MAXSIZE or
/// CLAIM.
pub(super) fn put_tagged_read<T: Into<u8>>(
    to: &mut Vec<u8>,
    read: &ReadGroup,
    plain: T,
    limited: T,
) {
    let is_plain = read.limits == ReadLimits::default() && read.claim_idle_ms.is_none();
    to.put_tag(if is_plain { plain } else { limited });
    put_group_read(to, read);
    if !is_plain {
        put_read_limits(to, read.limits);
        to.put_option(read.claim_idle_ms, Put::put_number);
    }
}

/// Reads what [`put_tagged_read`] wrote behind the tag `limited`.
pub(super) fn read_limited_group_read(from: &mut Reader) -> Result<ReadGroup, Fault> {
    let read = read_group_read(from)?;
    let (limits, claim_idle_ms) = (read_read_limits(from)?, from.option(Reader::number)?);
    if limits == ReadLimits::default() && claim_idle_ms.is_none() {
        return Err(from.damaged("a limited read without limits"));
    }
    Ok(ReadGroup { limits, claim_idle_ms, ..read })
}

pub(super) fn put_read_limits(to: &mut Vec<u8>, limits: ReadLimits) {
    to.put_option(limits.entries, Put::put_number);
    to.put_option(limits.bytes, Put::put_number);
}

pub(super) fn read_read_limits(from: &mut Reader) -> Result<ReadLimits, Fault> {
    Ok(ReadLimits { entries: from.option(Reader::number)?, bytes: from.option(Reader::number)? })
}

fn put_group_read(to: &mut Vec<u8>, read: &ReadGroup) {
    to.put_bytes(&read.group);
    to.put_bytes(&read.consumer);
    to.put_number(read.count);
    to.put_bool(read.no_ack);
    to.put_list(&read.streams, |to, (key, from)| {
        to.put_bytes(key);
        match from {
            ReadFrom::New => to.put_u8(1),
            ReadFrom::History(id) => {
                to.put_u8(2);
                to.put_id(*id);
            }
        }
    });
}

pub(super) fn read_group_read(from: &mut Reader) -> Result<ReadGroup, Fault> {
    Ok(ReadGroup {
        group: from.bytes()?,
        consumer: from.bytes()?,
        count: from.number()?,
        limits: ReadLimits::default(),
        no_ack: from.bool()?,
        claim_idle_ms: None,
        streams: from.list(|from| {
            let key = from.bytes()?;
            let wanted = match from.u8()? {
                1 => ReadFrom::New,
                2 => ReadFrom::History(from.id()?),
                _ => return Err(from.damaged("unknown position to read from")),
            };
            Ok((key, wanted))
        })?,
    })
}

/// Writes where a group begins to read.
pub(super) fn put_start(to: &mut Vec<u8>, start: GroupStart) {
    match start {
        GroupStart::Last => to.put_u8(1),
        GroupStart::After(id) => {
            to.put_u8(2);
            to.put_id(id);
        }
    }
}

pub(super) fn read_start(from: &mut Reader) -> Result<GroupStart, Fault> {
    match from.u8()? {
        1 => Ok(GroupStart::Last),
        2 => Ok(GroupStart::After(from.id()?)),
        _ => Err(from.damaged("unknown start")),
    }
}
