//! Redis's conversions between Lua values and the arguments and replies of commands. Each converted
//! string is charged to the script's budget, even if its memory is shared, because the receiver copies
//! it.

use bytes::Bytes;

use super::error::Abort;
use super::heap::Heap;
use super::item::{self, Item, TableId, Type};
use super::table::{ITEM_BYTES, Key};
use crate::limits::REPLY_DEPTH_MAX;
use crate::number;
use crate::value::Value;

pub(super) const STATUS_FIELD: &str = "ok";
pub(super) const ERROR_FIELD: &str = "err";

/// The table fields that make Redis return a script's result as a RESP3 type, such as a map. Weir refuses such
/// a result, because converting the table to an empty list would give a wrong reply.
const RESP3_FIELDS: [(&str, Type); 5] = [
    ("double", Type::Number),
    ("big_number", Type::Text),
    ("verbatim_string", Type::Table),
    ("map", Type::Table),
    ("set", Type::Table),
];

/// Converts a Lua value to an argument of a command; `None` if it is neither a string nor a number.
pub(super) fn to_word(item: Item, heap: &mut Heap) -> Result<Option<Bytes>, Abort> {
    let word = match item {
        Item::Text(text) => text,
        Item::Number(number) => {
            item::charge_writing(number, &mut heap.budget)?;
            number::exact_text(number).into()
        }
        Item::Nil | Item::Boolean(_) | Item::Table(_) | Item::Null => return Ok(None),
    };
    Ok(Some(word))
}

/// The reply of a command, as a script sees it.
pub(super) fn of_reply(reply: Value, heap: &mut Heap) -> Result<Item, Abort> {
    heap.budget.steps(1)?;
    if let Value::Bulk(text) | Value::Status(text) | Value::Error(text) = &reply {
        heap.budget.bytes(text.len())?;
    }
    match reply {
        Value::Nil => Ok(Item::Boolean(false)),
        Value::Integer(integer) => Ok(Item::Number(integer as f64)),
        Value::Bulk(text) => Ok(Item::Text(text)),
        Value::Status(text) => heap.new_record(STATUS_FIELD, text),
        Value::Error(text) => heap.new_record(ERROR_FIELD, text),
        Value::Array(replies) => {
            let items = replies.into_iter().map(|reply| of_reply(reply, heap));
            let items = items.collect::<Result<_, _>>()?;
            heap.new_list(items)
        }
    }
}

/// The result of a script, as its client sees it. `depth` counts the lists around the item.
pub(super) fn to_result(item: Item, depth: usize, heap: &mut Heap) -> Result<Value, Abort> {
    heap.budget.steps(1)?;
    heap.budget.bytes(ITEM_BYTES)?;
    match item {
        Item::Nil | Item::Null | Item::Boolean(false) => Ok(Value::Nil),
        Item::Boolean(true) => Ok(Value::Integer(1)),
        Item::Number(number) => Ok(Value::Integer(number::truncate(number))),
        Item::Text(text) => {
            heap.budget.bytes(text.len())?;
            Ok(Value::Bulk(text))
        }
        Item::Table(id) => table_to_result(id, depth, heap),
    }
}

fn table_to_result(id: TableId, depth: usize, heap: &mut Heap) -> Result<Value, Abort> {
    if let Some(text) = text_field(id, ERROR_FIELD, heap) {
        return Ok(Value::Error(to_line(&text, heap)?));
    }
    if let Some(text) = text_field(id, STATUS_FIELD, heap) {
        return Ok(Value::Status(to_line(&text, heap)?));
    }
    for (name, kind) in RESP3_FIELDS {
        if heap.table(id).get(&Key::named(name)).type_of() == kind {
            return Err(Abort::ReplyType(name));
        }
    }
    heap.budget.steps(RESP3_FIELDS.len())?;
    if depth == REPLY_DEPTH_MAX {
        return Err(Abort::ReplyDepth);
    }
    let mut values = Vec::new();
    while let Some(item) = heap.table(id).list().get(values.len()).filter(|it| !it.is_nil()) {
        values.push(to_result(item.clone(), depth + 1, heap)?);
    }
    Ok(Value::Array(values))
}

/// The field of a table, if it is a string.
pub(super) fn text_field(id: TableId, name: &'static str, heap: &Heap) -> Option<Bytes> {
    let Item::Text(text) = heap.table(id).get(&Key::named(name)) else { return None };
    Some(text)
}

/// A status or an error as one line, so that no part of it can be mistaken for another reply.
pub(super) fn to_line(text: &[u8], heap: &mut Heap) -> Result<Bytes, Abort> {
    heap.budget.scan(text.len())?;
    heap.budget.bytes(text.len())?;
    let without_line_end = |byte: &u8| if matches!(byte, b'\r' | b'\n') { b' ' } else { *byte };
    Ok(number::until_zero(text).iter().map(without_line_end).collect())
}
