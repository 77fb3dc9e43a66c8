//! Commands on lists as bytes: a tag, then the fields in the order of the type. A cluster has them only
//! from format 14 on.

use crate::api::error::Fault;
use crate::api::list::{ListChange, MoveItem};

use super::collections::{ENDS, put_names};
use super::primitives::{Decoder, Put};
use super::tags::ListChangeTag as Tag;

pub(super) fn put_list_change(to: &mut Vec<u8>, change: &ListChange) {
    match change {
        ListChange::Push { end, items, creates_list } => {
            to.put_tag(Tag::Push);
            to.put_choice(&ENDS, end);
            put_names(to, items);
            to.put_bool(*creates_list);
        }
        ListChange::Pop { end, count } => {
            to.put_tag(Tag::Pop);
            to.put_choice(&ENDS, end);
            to.put_option(*count, Put::put_number);
        }
        ListChange::Set { index, item } => {
            to.put_tag(Tag::Set);
            to.put_signed(*index);
            to.put_bytes(item);
        }
        ListChange::Remove { item, count } => {
            to.put_tagged(Tag::Remove, &[item]);
            to.put_signed(*count);
        }
        ListChange::Trim { first, last } => {
            to.put_tag(Tag::Trim);
            to.put_signed(*first);
            to.put_signed(*last);
        }
    }
}

pub(super) fn read_list_change(from: &mut Decoder) -> Result<ListChange, Fault> {
    Ok(match Tag::read(from)? {
        Tag::Push => ListChange::Push {
            end: from.choice(&ENDS)?,
            items: from.list(Decoder::bytes)?,
            creates_list: from.bool()?,
        },
        Tag::Pop => {
            ListChange::Pop { end: from.choice(&ENDS)?, count: from.option(Decoder::number)? }
        }
        Tag::Set => ListChange::Set { index: from.signed()?, item: from.bytes()? },
        Tag::Remove => ListChange::Remove { item: from.bytes()?, count: from.signed()? },
        Tag::Trim => ListChange::Trim { first: from.signed()?, last: from.signed()? },
    })
}

pub(super) fn put_move(to: &mut Vec<u8>, request: &MoveItem) {
    to.put_bytes(&request.source);
    to.put_choice(&ENDS, &request.source_end);
    to.put_bytes(&request.target);
    to.put_choice(&ENDS, &request.target_end);
}

pub(super) fn read_move(from: &mut Decoder) -> Result<MoveItem, Fault> {
    Ok(MoveItem {
        source: from.bytes()?,
        source_end: from.choice(&ENDS)?,
        target: from.bytes()?,
        target_end: from.choice(&ENDS)?,
    })
}
