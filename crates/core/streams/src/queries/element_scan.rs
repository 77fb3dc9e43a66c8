//! One step of HSCAN, SSCAN or ZSCAN.
//!
//! An element keeps its number for as long as it exists, and a new one gets a greater number than all
//! others. The elements that a scan must return therefore come first, and it may end once it has
//! examined as many as the collection had at its start. With more than a million elements, the cursor has
//! no room for that count, and the scan goes on to the last element.
//!
//! ```text
//! cursor   the number of the next element; or 2^45 + (that number << 20 | elements left to examine)
//! ```

use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::glob;
use crate::api::limits::{ELEMENT_SCAN_BYTES, ELEMENT_SCAN_MAX, ELEMENT_SCAN_MIN};
use crate::api::rules::{Behaviour, Rules};
use crate::data::values::collection::{Collection, Element, size};

/// Added to a cursor that also counts the elements left to examine. It is above every element's number.
/// Cursors still fit a double, in which some clients keep them.
const COUNTING: u64 = 1 << 45;

const LEFT_BITS: u32 = 20;
const LEFT_MAX: u64 = (1 << LEFT_BITS) - 1;

/// The elements that match, and the next cursor, which is 0 at the end.
pub(super) struct Scanned<'a> {
    pub(super) found: Vec<(&'a Bytes, &'a Element)>,
    pub(super) next: u64,
}

pub(super) fn scan<'a>(
    collection: &'a Collection,
    rules: Rules,
    cursor: u64,
    count: u64,
    pattern: Option<&[u8]>,
) -> Result<Scanned<'a>, Refusal> {
    let counting = cursor.checked_sub(COUNTING).filter(|_| rules.has(Behaviour::FiniteScans));
    let first = counting.map_or(cursor, |bits| bits >> LEFT_BITS);
    let left = counting.map_or(collection.len() as u64, |bits| bits & LEFT_MAX);
    let count = count.clamp(ELEMENT_SCAN_MIN, ELEMENT_SCAN_MAX);
    let mut found = Vec::new();
    let mut bytes = 0;
    for (examined, (name, element)) in
        (0..left).zip(collection.numbered_from(first, size(count + 1)))
    {
        if examined == count || bytes >= ELEMENT_SCAN_BYTES {
            return Ok(Scanned { found, next: cursor_of(rules, element.number, left - examined) });
        }
        let (is_match, steps) =
            pattern.map_or(Ok((true, 0)), |it| glob::selects(it, name, rules))?;
        bytes += element.content.bytes_with(name) + steps;
        if is_match {
            found.push((name, element));
        }
    }
    Ok(Scanned { found, next: 0 })
}

fn cursor_of(rules: Rules, number: u64, left: u64) -> u64 {
    let counting =
        number.checked_mul(1 << LEFT_BITS).and_then(|bits| bits.checked_add(COUNTING + left));
    counting.filter(|_| left <= LEFT_MAX && rules.has(Behaviour::FiniteScans)).unwrap_or(number)
}
