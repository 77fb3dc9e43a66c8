//! `string.find`, `string.match` and `string.gsub`. A replacement is a string or a table, never a
//! function.

use std::ops::Range;

use bytes::Bytes;

use super::arguments::Arguments;
use super::budget::Budget;
use super::error::{Abort, BadArgument, Mistake, Outcome};
use super::heap::Heap;
use super::item::{Item, TableId};
use super::pattern::Matcher;
use crate::number::until_zero;

/// The special characters of Lua patterns. A pattern without any of them is plain text.
const SPECIAL: &[u8] = b"^$*+?.([%-";

/// A pattern, and whether it began with `^`. As in Lua 5.1, it ends at a zero byte.
struct Pattern<'a> {
    body: &'a [u8],
    is_anchored: bool,
}

impl<'a> Pattern<'a> {
    fn of(text: &'a [u8], budget: &mut Budget) -> Result<Self, Abort> {
        budget.scan(text.len())?;
        let text = until_zero(text);
        let anchored = text.strip_prefix(b"^");
        Ok(Self { body: anchored.unwrap_or(text), is_anchored: anchored.is_some() })
    }

    /// The first match that begins within these positions.
    fn search(
        &self,
        matcher: &mut Matcher<'_>,
        starts: Range<usize>,
        budget: &mut Budget,
    ) -> Outcome<Option<Range<usize>>> {
        for start in starts.take(if self.is_anchored { 1 } else { usize::MAX }) {
            if let Some(end) = matcher.match_at(start, self.body, budget)? {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }
}

pub(super) fn find(args: &mut Arguments) -> Outcome<Vec<Item>> {
    let text = args.text(1)?;
    let wanted = args.text(2)?;
    let start = start_of(args, &text)?;
    let is_plain = args.get(4).is_true();
    let budget = &mut args.heap.budget;
    let pattern = Pattern::of(&wanted, budget)?;
    let mut matcher = Matcher::new(&text);
    let found = if is_plain || !until_zero(&wanted).iter().any(|byte| SPECIAL.contains(byte)) {
        find_plain(&text, start, &wanted, budget)?
    } else {
        pattern.search(&mut matcher, start..text.len() + 1, budget)?
    };
    let Some(found) = found else { return Ok(vec![Item::Nil]) };
    let mut results = vec![Item::Number((found.start + 1) as f64), Item::Number(found.end as f64)];
    results.extend(matcher.captures()?);
    Ok(results)
}

fn find_plain(
    text: &[u8],
    mut start: usize,
    wanted: &[u8],
    budget: &mut Budget,
) -> Result<Option<Range<usize>>, Abort> {
    let Some(first) = wanted.first() else { return Ok(Some(start..start)) };
    while let Some(skipped) = text[start..].iter().position(|byte| byte == first) {
        budget.steps(1)?;
        budget.scan(skipped + wanted.len())?;
        start += skipped;
        if text[start..].starts_with(wanted) {
            return Ok(Some(start..start + wanted.len()));
        }
        start += 1;
    }
    budget.scan(text.len() - start)?;
    Ok(None)
}

pub(super) fn first_match(args: &mut Arguments) -> Outcome<Vec<Item>> {
    let text = args.text(1)?;
    let wanted = args.text(2)?;
    let start = start_of(args, &text)?;
    let budget = &mut args.heap.budget;
    let mut matcher = Matcher::new(&text);
    let found =
        Pattern::of(&wanted, budget)?.search(&mut matcher, start..text.len() + 1, budget)?;
    let Some(found) = found else { return Ok(vec![Item::Nil]) };
    let captures = matcher.captures()?;
    Ok(if captures.is_empty() { vec![Item::Text(text.slice(found))] } else { captures })
}

/// Converts the third argument, the start position of a search, to an offset into `text`. The position counts
/// from 1, or from the end if it is negative.
fn start_of(args: &mut Arguments, text: &[u8]) -> Outcome<usize> {
    let length = text.len() as i64;
    let position = args.integer_or(3, 1)?;
    let offset = if position < 0 { position + length } else { position - 1 };
    Ok(offset.clamp(0, length) as usize)
}

enum Replacement {
    /// A replacement string, in which `%1` to `%9` stand for captures.
    Template(Bytes),
    /// A table that maps the first capture of a match to its replacement.
    Table(TableId),
}

pub(super) fn replace(args: &mut Arguments) -> Outcome<Vec<Item>> {
    let text = args.text(1)?;
    let wanted = args.text(2)?;
    let count_max = args.integer_or(4, i64::MAX)?;
    let replacement = match args.get(3) {
        Item::Text(_) | Item::Number(_) => Replacement::Template(args.text(3)?),
        Item::Table(id) => Replacement::Table(id),
        Item::Nil | Item::Boolean(_) | Item::Null => {
            return Err(args.bad(3, BadArgument::Replacement));
        }
    };
    let heap = &mut *args.heap;
    let pattern = Pattern::of(&wanted, &mut heap.budget)?;
    let mut rewriter = Rewriter { text: &text, matcher: Matcher::new(&text), out: Vec::new() };
    let mut count = 0;
    let mut copied = 0;
    let mut starts = 0..text.len() + 1;
    while count < count_max
        && let Some(found) =
            pattern.search(&mut rewriter.matcher, starts.clone(), &mut heap.budget)?
    {
        rewriter.add(&text[copied..found.start], &mut heap.budget)?;
        rewriter.add_replacement(&replacement, found.clone(), heap)?;
        count += 1;
        copied = found.end;
        // After an empty match, the next one begins a byte later.
        starts.start = found.end.max(found.start + 1);
        if pattern.is_anchored {
            break;
        }
    }
    rewriter.add(&text[copied..], &mut heap.budget)?;
    Ok(vec![Item::Text(rewriter.out.into()), Item::Number(count as f64)])
}

/// The result of `gsub` so far.
struct Rewriter<'a> {
    text: &'a Bytes,
    matcher: Matcher<'a>,
    out: Vec<u8>,
}

impl Rewriter<'_> {
    fn add(&mut self, piece: &[u8], budget: &mut Budget) -> Result<(), Abort> {
        budget.steps(1)?;
        budget.bytes(piece.len())?;
        self.out.extend_from_slice(piece);
        Ok(())
    }

    fn add_item(&mut self, item: &Item, budget: &mut Budget) -> Outcome {
        let text = item.to_text(budget)?.ok_or(Mistake::Replacement(item.type_of()))?;
        Ok(self.add(&text, budget)?)
    }

    fn add_replacement(
        &mut self,
        replacement: &Replacement,
        found: Range<usize>,
        heap: &mut Heap,
    ) -> Outcome {
        match replacement {
            Replacement::Template(template) => {
                self.add_template(template, &found, &mut heap.budget)
            }
            Replacement::Table(id) => {
                let item =
                    heap.index(&Item::Table(*id), self.matcher.capture(0, found.clone())?)?;
                let item = if item.is_true() { item } else { Item::Text(self.text.slice(found)) };
                self.add_item(&item, &mut heap.budget)
            }
        }
    }

    fn add_template(
        &mut self,
        mut template: &[u8],
        found: &Range<usize>,
        budget: &mut Budget,
    ) -> Outcome {
        while let Some(escape) = template.iter().position(|byte| *byte == b'%') {
            self.add(&template[..escape], budget)?;
            // Behind the end, Lua finds the zero byte that ends its strings.
            match template.get(escape + 1).copied().unwrap_or(0) {
                b'0' => self.add(&self.text[found.clone()], budget)?,
                digit @ b'1'..=b'9' => {
                    let capture = self.matcher.capture(usize::from(digit - b'1'), found.clone())?;
                    self.add_item(&capture, budget)?;
                }
                other => self.add(&[other], budget)?,
            }
            template = template.get(escape + 2..).unwrap_or_default();
        }
        Ok(self.add(template, budget)?)
    }
}
