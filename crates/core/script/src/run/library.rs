//! The functions of the library, as in Lua 5.1 and Redis. None of them runs a command.

use super::arguments::Arguments;
use super::convert::{ERROR_FIELD, STATUS_FIELD};
use super::error::{BadArgument, Failure, Mistake, Outcome, located};
use super::format::format;
use super::heap::Heap;
use super::item::{self, Item};
use super::table::Key;
use super::{json, operators, search};
use crate::number;
use crate::program::Builtin;

/// The steps for a call, which allocates its arguments and its results.
const CALL_STEPS: usize = 4;

/// Calls a built-in function with the arguments `items`, and returns its results. `line` is the source line of
/// the call.
pub(super) fn call(
    builtin: Builtin,
    items: Vec<Item>,
    line: u16,
    heap: &mut Heap,
) -> Outcome<Vec<Item>> {
    heap.budget.steps(CALL_STEPS + items.len())?;
    let args = &mut Arguments::new(builtin.path(), items, heap);
    let result = match builtin {
        Builtin::Assert => return assert(args, line),
        Builtin::Error => return Err(Failure::Raised(error_value(args, line)?)),
        Builtin::Unpack => return unpack(args),
        Builtin::Next => return next(args),
        Builtin::Insert => return insert(args).map(|()| Vec::new()),
        Builtin::Remove => return remove(args).map(Vec::from_iter),
        Builtin::Find => return search::find(args),
        Builtin::Match => return search::first_match(args),
        Builtin::Gsub => return search::replace(args),
        Builtin::Decode => json::decode(args)?,
        Builtin::Encode => json::encode(args)?,
        Builtin::ToNumber => to_number(args)?.map_or(Item::Nil, Item::Number),
        Builtin::ToString => to_string(args)?,
        Builtin::Type => Item::of_static(args.any(1)?.type_of().name()),
        Builtin::Abs => Item::Number(args.number(1)?.abs()),
        Builtin::Ceil => Item::Number(args.number(1)?.ceil()),
        Builtin::Floor => Item::Number(args.number(1)?.floor()),
        Builtin::Max => extreme(args, |candidate, best| candidate > best)?,
        Builtin::Min => extreme(args, |candidate, best| candidate < best)?,
        Builtin::Pow => operators::power(args.number(1)?, args.number(2)?, &mut args.heap.budget)?,
        Builtin::Format => format(args)?,
        Builtin::Len => Item::Number(args.text(1)?.len() as f64),
        Builtin::Lower => with_case(args, <[u8]>::to_ascii_lowercase)?,
        Builtin::Upper => with_case(args, <[u8]>::to_ascii_uppercase)?,
        Builtin::Sub => substring(args)?,
        Builtin::Concat => concat(args)?,
        Builtin::GetN => Item::Number(args.heap.length(args.table(1)?) as f64),
        Builtin::ErrorReply => error_reply(args)?,
        Builtin::StatusReply => status_reply(args)?,
        // Since Redis 7 it does nothing but succeed.
        Builtin::ReplicateCommands => Item::Boolean(true),
    };
    Ok(vec![result])
}

fn assert(args: &mut Arguments, line: u16) -> Outcome<Vec<Item>> {
    if args.any(1)?.is_true() {
        return Ok(std::mem::take(&mut args.items));
    }
    let message = args.text_or(2, "assertion failed!")?;
    Err(Failure::Raised(with_line(&message, line, args.heap)?))
}

fn next(args: &mut Arguments) -> Outcome<Vec<Item>> {
    let table = args.table(1)?;
    let last = Key::of(args.get(2));
    if let Some(last) = &last {
        args.heap.charge_search(last)?;
    }
    let (pair, nils_count) = args.heap.table(table).pair_after(last.as_ref());
    args.heap.budget.steps(nils_count)?;
    Ok(pair.map_or(vec![Item::Nil], |(key, item)| vec![key.into_item(), item]))
}

fn error_value(args: &mut Arguments, line: u16) -> Outcome<Item> {
    let level = args.integer_or(2, 1)?;
    let value = args.get(1);
    match value.to_text(&mut args.heap.budget)? {
        Some(message) if level == 1 => with_line(&message, line, args.heap),
        Some(message) if level > 1 => Ok(Item::Text(message)),
        Some(_) | None => Ok(value),
    }
}

fn with_line(message: &[u8], line: u16, heap: &mut Heap) -> Outcome<Item> {
    heap.budget.bytes(message.len())?;
    Ok(Item::Text(located(line, message).into()))
}

fn to_number(args: &mut Arguments) -> Outcome<Option<f64>> {
    let base = args.integer_or(2, 10)?;
    if base == 10 {
        return Ok(args.any(1)?.to_number(&mut args.heap.budget)?);
    }
    let text = args.text(1)?;
    if !(2..=36).contains(&base) {
        return Err(args.bad(2, BadArgument::Base));
    }
    item::charge_reading(&text, &mut args.heap.budget)?;
    Ok(number::parse_in_base(&text, base as u32))
}

fn to_string(args: &mut Arguments) -> Outcome<Item> {
    let value = args.any(1)?;
    let text = value.to_text(&mut args.heap.budget)?;
    Ok(Item::Text(text.unwrap_or_else(|| value.shown())))
}

fn extreme(args: &mut Arguments, is_better: fn(f64, f64) -> bool) -> Outcome<Item> {
    let mut best = args.number(1)?;
    for position in 2..=args.items.len() {
        let candidate = args.number(position)?;
        if is_better(candidate, best) {
            best = candidate;
        }
    }
    Ok(Item::Number(best))
}

fn with_case(args: &mut Arguments, change: fn(&[u8]) -> Vec<u8>) -> Outcome<Item> {
    let text = args.text(1)?;
    args.heap.budget.scan(text.len())?;
    args.heap.budget.bytes(text.len())?;
    Ok(Item::Text(change(&text).into()))
}

/// Implements `string.sub`. The result shares the memory of the original string.
fn substring(args: &mut Arguments) -> Outcome<Item> {
    let text = args.text(1)?;
    let length = text.len() as i64;
    let from_start = |position: i64| if position < 0 { position + length + 1 } else { position };
    let first = from_start(args.integer(2)?).max(1);
    let last = from_start(args.integer_or(3, -1)?).min(length);
    if first > last {
        return Ok(Item::of_static(""));
    }
    Ok(Item::Text(text.slice(first as usize - 1..last as usize)))
}

fn unpack(args: &mut Arguments) -> Outcome<Vec<Item>> {
    let table = args.table(1)?;
    let first = args.integer_or(2, 1)?;
    let last = args.integer_or(3, args.heap.length(table))?;
    (first..=last).map(|index| Ok(args.heap.get(table, &Key::Integer(index))?)).collect()
}

fn concat(args: &mut Arguments) -> Outcome<Item> {
    let separator = args.text_or(2, "")?;
    let table = args.table(1)?;
    let first = args.integer_or(3, 1)?;
    let last = args.integer_or(4, args.heap.length(table))?;
    let heap = &mut *args.heap;
    let mut joined = Vec::new();
    for index in first..=last {
        let item = heap.get(table, &Key::Integer(index))?;
        let mistake = Mistake::ConcatItem(item.type_of(), index);
        let text = item.to_text(&mut heap.budget)?.ok_or(mistake)?;
        let before = if index == first { &[][..] } else { &separator };
        heap.budget.bytes(before.len() + text.len())?;
        joined.extend_from_slice(before);
        joined.extend_from_slice(&text);
    }
    Ok(Item::Text(joined.into()))
}

fn insert(args: &mut Arguments) -> Outcome {
    let table = args.table(1)?;
    let length = args.heap.length(table);
    let position = match args.items.len() {
        2 => length + 1,
        3 => args.integer(2)?,
        _ => return Err(Mistake::InsertArguments.into()),
    };
    for index in (position..=length).rev() {
        let moved = args.heap.get(table, &Key::Integer(index))?;
        args.heap.set(table, Key::Integer(index + 1), moved)?;
    }
    let item = args.get(args.items.len());
    Ok(args.heap.set(table, Key::Integer(position), item)?)
}

fn remove(args: &mut Arguments) -> Outcome<Option<Item>> {
    let table = args.table(1)?;
    let length = args.heap.length(table);
    let position = args.integer_or(2, length)?;
    if !(1..=length).contains(&position) {
        return Ok(None);
    }
    let removed = args.heap.get(table, &Key::Integer(position))?;
    for index in position..=length {
        let moved = args.heap.get(table, &Key::Integer(index + 1))?;
        args.heap.set(table, Key::Integer(index), moved)?;
    }
    Ok(Some(removed))
}

fn status_reply(args: &mut Arguments) -> Outcome<Item> {
    match args.items.as_slice() {
        [Item::Text(status)] => Ok(args.heap.new_record(STATUS_FIELD, status.clone())?),
        _ => misused_reply(args.heap),
    }
}

/// Implements `redis.error_reply`. The first word of the message is the error code. A message of one word gets
/// the code `ERR`.
fn error_reply(args: &mut Arguments) -> Outcome<Item> {
    let [Item::Text(message)] = args.items.as_slice() else {
        return misused_reply(args.heap);
    };
    args.heap.budget.scan(message.len())?;
    let message = number::until_zero(message);
    let message = message.strip_prefix(b"-").unwrap_or(message);
    let code = if message.contains(&b' ') { "" } else { "ERR " };
    let text = args.heap.new_text(&[code.as_bytes(), message])?;
    Ok(args.heap.new_record(ERROR_FIELD, text)?)
}

/// The error for wrong arguments to `redis.status_reply` or `redis.error_reply`. As in Redis, it is returned as
/// a value instead of being raised.
fn misused_reply(heap: &mut Heap) -> Outcome<Item> {
    Ok(heap.new_record(ERROR_FIELD, "ERR wrong number or type of arguments".into())?)
}
