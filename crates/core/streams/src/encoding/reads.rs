//! The arguments of reads, as commands and queries encode them.

use crate::api::delivery::Fetch;
use crate::api::error::Fault;
use crate::api::read::{CallId, ReadFrom, ReadGroup, ReadLimits, Receiver};

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};
use super::tags::CommandTag;

records! {
    ReadLimits { entries, bytes }
}

numbered! {
    ReadFrom, "unknown position of a group read" {
        1 => New,
        2 => History(id),
    }
}

/// The tags of a group read's forms.
pub(super) struct ReadTags<T> {
    pub(super) plain: T,
    /// The tag of a read with MAXCOUNT, MAXSIZE or CLAIM.
    pub(super) limited: T,
    /// The tag of a read with [`Receiver::SharedReply`]. It has the same fields as the `limited` form.
    pub(super) deferring: T,
    /// The tag of a read with [`Receiver::ContinuedReply`]. It has the same fields as the `limited` form.
    pub(super) continued: T,
    /// The tag of a read with `Receiver::Call`. It has the fields of the `limited` form, followed by the id of
    /// the call or 0.
    pub(super) in_call: T,
}

/// Writes a group read in the oldest form that can express it.
pub(super) fn put_tagged_read<T: Into<u8>>(to: &mut impl Put, read: &ReadGroup, tags: ReadTags<T>) {
    if read.receiver == Receiver::OwnReply && !has_limits(read) {
        to.put_tag(tags.plain);
        return put_group_read(to, read);
    }
    to.put_tag(match read.receiver {
        Receiver::OwnReply => tags.limited,
        Receiver::SharedReply => tags.deferring,
        Receiver::ContinuedReply => tags.continued,
        Receiver::Call(_) => tags.in_call,
    });
    put_group_read(to, read);
    read.limits.put(to);
    to.put_option(read.claim_idle_ms, Put::put_number);
    put_call(to, read.receiver);
}

pub(super) fn put_fetch(to: &mut impl Put, fetch: &Fetch) {
    let tag = match fetch.receiver {
        Receiver::OwnReply => CommandTag::Fetch,
        // A fetch has one stream, so it continues no reply.
        Receiver::SharedReply | Receiver::ContinuedReply => CommandTag::FetchDeferring,
        Receiver::Call(_) => CommandTag::FetchInCall,
    };
    to.put_tagged(tag, &[&fetch.key, &fetch.group, &fetch.consumer]);
    to.put_number(fetch.entries_max);
    to.put_number(fetch.bytes_max);
    put_call(to, fetch.receiver);
}

pub(super) fn read_fetch(
    from: &mut Decoder,
    read_receiver: fn(&mut Decoder) -> Result<Receiver, Fault>,
) -> Result<Fetch, Fault> {
    Ok(Fetch {
        key: from.bytes()?,
        group: from.bytes()?,
        consumer: from.bytes()?,
        entries_max: from.number()?,
        bytes_max: from.number()?,
        receiver: read_receiver(from)?,
    })
}

/// Writes nothing unless the receiver is a call.
fn put_call(to: &mut impl Put, receiver: Receiver) {
    if let Receiver::Call(id) = receiver {
        to.put_number(CallId::number(id));
    }
}

pub(super) fn read_call(from: &mut Decoder) -> Result<Receiver, Fault> {
    Ok(Receiver::Call(CallId::of(from.number()?)))
}

pub(super) fn read_group_read_in_call(from: &mut Decoder) -> Result<ReadGroup, Fault> {
    let read = read_with_limits(from)?;
    Ok(ReadGroup { receiver: read_call(from)?, ..read })
}

fn has_limits(read: &ReadGroup) -> bool {
    read.limits != ReadLimits::default() || read.claim_idle_ms.is_some()
}

pub(super) fn read_limited_group_read(from: &mut Decoder) -> Result<ReadGroup, Fault> {
    let read = read_with_limits(from)?;
    if has_limits(&read) { Ok(read) } else { Err(from.damaged("a limited read without limits")) }
}

pub(super) fn read_group_read_for(
    receiver: Receiver,
    from: &mut Decoder,
) -> Result<ReadGroup, Fault> {
    Ok(ReadGroup { receiver, ..read_with_limits(from)? })
}

fn read_with_limits(from: &mut Decoder) -> Result<ReadGroup, Fault> {
    let read = read_group_read(from)?;
    let limits = ReadLimits::read(from)?;
    let claim_idle_ms = from.option(Decoder::number)?;
    Ok(ReadGroup { limits, claim_idle_ms, ..read })
}

fn put_group_read(to: &mut impl Put, read: &ReadGroup) {
    to.put_bytes(&read.group);
    to.put_bytes(&read.consumer);
    to.put_number(read.count);
    to.put_bool(read.no_ack);
    read.streams.put(to);
}

pub(super) fn read_group_read(from: &mut Decoder) -> Result<ReadGroup, Fault> {
    Ok(ReadGroup {
        group: from.bytes()?,
        consumer: from.bytes()?,
        count: from.number()?,
        limits: ReadLimits::default(),
        no_ack: from.bool()?,
        claim_idle_ms: None,
        receiver: Receiver::OwnReply,
        streams: Encoded::read(from)?,
    })
}
