//! The links of a stream, at the end of its first part. Numbers are LEB128.
//!
//! ```text
//! links       count | (key | last id) of a former dead-letter stream ... | copies? | index? | count | renaming ...
//!   copies    list | time of the last sweep, ms
//!   index     list | last indexed id | references added | removals at the last sweep | count | origin ... | has more origins
//!   list      number | key at which its sweep goes on?
//!   renaming  old name | new name | last id
//! ```

use bytes::Bytes;

use super::values::COUNTER_MAX;
use crate::api::error::Fault;
use crate::api::letters::{Renaming, Renamings};
use crate::data::links::{Copies, LetterIndex, Links, ReferenceList};
use crate::data::timetable::outcome::ListNumber;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};

pub(super) fn put_links(to: &mut Vec<u8>, links: &Links) {
    to.put_list(&Vec::from_iter(&links.former_streams), |to, (key, last_id)| {
        to.put_bytes(key);
        to.put_id(**last_id);
    });
    to.put_option(links.copies.as_ref(), |to, copies| {
        put_list(to, copies.list);
        to.put_number(copies.swept_ms);
    });
    to.put_option(links.index.as_ref(), |to, index| {
        put_list(to, index.list);
        to.put_id(index.indexed_up_to);
        to.put_number(index.added_count);
        to.put_number(index.swept_removals);
        to.put_list(&Vec::from_iter(&index.origins), |to, name| to.put_bytes(name));
        to.put_bool(index.has_more_origins);
    });
    links.renamings.put(to);
}

pub(super) fn read_links(from: &mut Decoder) -> Result<Links, Fault> {
    let former_streams = from.list(|from| Ok((from.copied_bytes()?, from.id()?)))?;
    let copies =
        from.option(|from| Ok(Copies { list: read_list(from)?, swept_ms: from.number()? }))?;
    let index = from.option(|from| {
        Ok(LetterIndex {
            list: read_list(from)?,
            indexed_up_to: from.id()?,
            added_count: from.number()?,
            swept_removals: from.number()?,
            origins: from.list(Decoder::copied_bytes)?.into_iter().collect(),
            has_more_origins: from.bool()?,
        })
    })?;
    if index.as_ref().is_some_and(|it| it.added_count >= COUNTER_MAX) {
        return Err(from.damaged("count of references"));
    }
    // Copies, since slices would keep the whole part in memory.
    let copied = |it: Renaming| Renaming {
        from: Bytes::copy_from_slice(&it.from),
        to: Bytes::copy_from_slice(&it.to),
        ..it
    };
    let renamings = Renamings(Renamings::read(from)?.0.into_iter().map(copied).collect());
    Ok(Links { former_streams: former_streams.into_iter().collect(), copies, index, renamings })
}

fn put_list(to: &mut impl Put, list: ReferenceList) {
    to.put_number(list.number.0);
    to.put_option(list.sweep_from, Put::put_id);
}

fn read_list(from: &mut Decoder) -> Result<ReferenceList, Fault> {
    Ok(ReferenceList { number: ListNumber(from.number()?), sweep_from: from.option(Decoder::id)? })
}
