//! The replies to deliveries with tokens and the pages of streams and groups, as bytes. A cluster
//! uses them only from format 4 on.

use crate::api::delivery::{Fetched, Settled};
use crate::api::error::Fault;
use crate::api::policy::Redriven;
use crate::api::reply::{GroupStatus, Page, Reply, StreamStatus};

use super::deliveries::tag;
use super::policy_values::{put_policy, put_retention, read_policy, read_retention};
use super::primitives::{Put, Reader};
use super::reply::{EncodedEntry, put_group, read_group};

const SETTLED: [Settled; 3] = [Settled::Done, Settled::NotYours, Settled::Parked];

/// Writes a reply of this file; `false` if it is another one.
pub(super) fn put_reply<E: EncodedEntry>(to: &mut Vec<u8>, reply: &Reply<E>) -> bool {
    match reply {
        Reply::Fetched { entries, ack_wait_ms } => {
            to.put_u8(tag::FETCH);
            to.put_list(entries, |to, fetched| {
                fetched.entry.put(to);
                to.put_number(fetched.number);
                to.put_number(fetched.deliveries);
            });
            to.put_option(*ack_wait_ms, Put::put_number);
        }
        Reply::Settled(results) => {
            to.put_u8(tag::SETTLE);
            to.put_list(results, |to, result| to.put_choice(&SETTLED, result));
        }
        Reply::Redriven(redriven) => {
            to.put_u8(tag::REDRIVE_RANGE);
            to.put_number(redriven.done);
            to.put_number(redriven.kept);
            to.put_option(redriven.rest, |to, (start, end)| {
                to.put_id(start);
                to.put_id(end);
            });
        }
        Reply::StreamPage(page) => put_page(to, tag::STREAM_PAGE, page, |to, stream| {
            to.put_bytes(&stream.key);
            to.put_number(stream.length);
            to.put_number(stream.bytes);
            to.put_id(stream.last_id);
            to.put_number(stream.groups_count);
            put_retention(to, stream.retention);
        }),
        Reply::GroupPage(page) => put_page(to, tag::GROUP_PAGE, page, |to, group| {
            put_group(to, &group.info, true);
            to.put_option(group.policy.as_ref(), put_policy);
            to.put_number(group.dead_letters_count);
            to.put_bool(group.is_dead_letter_blocked);
        }),
        _ => return false,
    }
    true
}

/// Reads a reply of this file behind its tag.
pub(super) fn read_reply<E: EncodedEntry>(tag: u8, from: &mut Reader) -> Result<Reply<E>, Fault> {
    Ok(match tag {
        tag::FETCH => Reply::Fetched {
            entries: from.list(|from| {
                Ok(Fetched {
                    entry: E::read(from)?,
                    number: from.number()?,
                    deliveries: from.number()?,
                })
            })?,
            ack_wait_ms: from.option(Reader::number)?,
        },
        tag::SETTLE => Reply::Settled(from.list(|from| from.choice(&SETTLED))?),
        tag::REDRIVE_RANGE => Reply::Redriven(Redriven {
            done: from.number()?,
            kept: from.number()?,
            rest: from.option(|from| Ok((from.id()?, from.id()?)))?,
        }),
        tag::STREAM_PAGE => Reply::StreamPage(read_page(from, |from| {
            Ok(StreamStatus {
                key: from.bytes()?,
                length: from.number()?,
                bytes: from.number()?,
                last_id: from.id()?,
                groups_count: from.number()?,
                retention: read_retention(from)?,
            })
        })?),
        tag::GROUP_PAGE => Reply::GroupPage(read_page(from, |from| {
            Ok(GroupStatus {
                info: read_group(from, true)?,
                policy: from.option(read_policy)?,
                dead_letters_count: from.number()?,
                is_dead_letter_blocked: from.bool()?,
            })
        })?),
        _ => return Err(from.damaged("unknown reply")),
    })
}

fn put_page<T>(to: &mut Vec<u8>, tag: u8, page: &Page<T>, put: impl FnMut(&mut Vec<u8>, &T)) {
    to.put_u8(tag);
    to.put_list(&page.items, put);
    to.put_option(page.next.as_deref(), Put::put_bytes);
}

fn read_page<T>(
    from: &mut Reader,
    read: impl FnMut(&mut Reader) -> Result<T, Fault>,
) -> Result<Page<T>, Fault> {
    Ok(Page { items: from.list(read)?, next: from.option(Reader::bytes)? })
}
