//! Matches the patterns of Lua 5.1, by backtracking. All work is charged to the budget, so no pattern
//! holds up a shard. Classes are those of ASCII, in no locale.

use std::ops::Range;

use bytes::Bytes;

use super::budget::Budget;
use super::error::{Abort, BadPattern, Outcome};
use super::item::Item;
use crate::limits::PATTERN_DEPTH_MAX;

const ESCAPE: u8 = b'%';

/// The most captures in one pattern, as in Lua.
const CAPTURES_MAX: usize = 32;

/// The number of pattern bytes that the matcher may test against the text for one step of the script's budget.
const TRIES_PER_STEP: usize = 4;

#[derive(Clone)]
enum Capture {
    /// A capture that begins at this offset of the text, and whose end is not known yet.
    Open(usize),
    Closed(Range<usize>),
    /// A position capture, `()`, which matched at this offset of the text.
    Position(usize),
}

/// Matches Lua patterns against one text, and keeps the captures of the last match.
pub(super) struct Matcher<'a> {
    text: &'a Bytes,
    /// The captures of the last match.
    captures: Vec<Capture>,
    /// The tries that are not charged yet, because they add up to less than one step.
    tries: usize,
}

impl<'a> Matcher<'a> {
    pub(super) fn new(text: &'a Bytes) -> Self {
        Self { text, captures: Vec::new(), tries: 0 }
    }

    /// The end of the match that begins at `start`, if there is one.
    pub(super) fn match_at(
        &mut self,
        start: usize,
        pattern: &[u8],
        budget: &mut Budget,
    ) -> Outcome<Option<usize>> {
        self.captures.clear();
        self.rest(start, pattern, 0, budget)
    }

    /// All captures of the last match.
    pub(super) fn captures(&self) -> Outcome<Vec<Item>> {
        self.captures.iter().map(|capture| self.item_of(capture)).collect()
    }

    /// The capture of the last match at `index`, counted from 0. If the pattern has no captures, index 0
    /// is the whole match.
    pub(super) fn capture(&self, index: usize, whole: Range<usize>) -> Outcome<Item> {
        match self.captures.get(index) {
            Some(capture) => self.item_of(capture),
            None if index == 0 => Ok(Item::Text(self.text.slice(whole))),
            None => Err(BadPattern::CaptureIndex.into()),
        }
    }

    fn item_of(&self, capture: &Capture) -> Outcome<Item> {
        match capture {
            Capture::Open(_) => Err(BadPattern::CaptureOpen.into()),
            Capture::Closed(range) => Ok(Item::Text(self.text.slice(range.clone()))),
            Capture::Position(at) => Ok(Item::Number((at + 1) as f64)),
        }
    }

    fn charge(&mut self, tries: usize, budget: &mut Budget) -> Result<(), Abort> {
        self.tries += tries;
        budget.steps(self.tries / TRIES_PER_STEP)?;
        self.tries %= TRIES_PER_STEP;
        Ok(())
    }

    /// Matches the rest of a pattern from a position, and returns where the match ends.
    fn rest(
        &mut self,
        mut at: usize,
        mut pattern: &[u8],
        depth: usize,
        budget: &mut Budget,
    ) -> Outcome<Option<usize>> {
        if depth > PATTERN_DEPTH_MAX {
            return Err(BadPattern::TooDeep.into());
        }
        let depth = depth + 1;
        loop {
            self.charge(1, budget)?;
            let (reached, behind) = match pattern {
                [] => return Ok(Some(at)),
                [b'$'] => return Ok((at == self.text.len()).then_some(at)),
                [b'(', b')', behind @ ..] => {
                    return self.open(Capture::Position(at), at, behind, depth, budget);
                }
                [b'(', behind @ ..] => {
                    return self.open(Capture::Open(at), at, behind, depth, budget);
                }
                [b')', behind @ ..] => return self.close(at, behind, depth, budget),
                [ESCAPE, b'b', open, close, behind @ ..] => {
                    (self.balanced(at, *open, *close, budget)?, behind)
                }
                [ESCAPE, b'b', ..] => return Err(BadPattern::BalanceWithoutEnds.into()),
                [ESCAPE, b'f', set @ ..] => self.frontier(at, set, budget)?,
                [ESCAPE, digit @ b'0'..=b'9', behind @ ..] => {
                    (self.repeated(at, *digit, budget)?, behind)
                }
                _ => match split_class(pattern)? {
                    (class, [repetition @ (b'?' | b'*' | b'+' | b'-'), behind @ ..]) => {
                        return self.repeat(at, class, *repetition, behind, depth, budget);
                    }
                    (class, behind) => (self.has(at, class, budget)?.then_some(at + 1), behind),
                },
            };
            let Some(reached) = reached else { return Ok(None) };
            at = reached;
            pattern = behind;
        }
    }

    /// Whether the text's byte at offset `at` exists and belongs to the character class `class`.
    fn has(&mut self, at: usize, class: &[u8], budget: &mut Budget) -> Result<bool, Abort> {
        self.charge(class.len(), budget)?;
        Ok(self.text.get(at).is_some_and(|byte| is_in_class(*byte, class)))
    }

    /// Matches a class with `?`, `*`, `+` or `-`, and the pattern behind it.
    fn repeat(
        &mut self,
        start: usize,
        class: &[u8],
        repetition: u8,
        behind: &[u8],
        depth: usize,
        budget: &mut Budget,
    ) -> Outcome<Option<usize>> {
        let mut end = start;
        if repetition == b'-' {
            // The class was read to find its end, and may never be tried.
            budget.scan(class.len())?;
            loop {
                let matched = self.rest(end, behind, depth, budget)?;
                if matched.is_some() || !self.has(end, class, budget)? {
                    return Ok(matched);
                }
                end += 1;
            }
        }
        while self.has(end, class, budget)? && (repetition != b'?' || end == start) {
            end += 1;
        }
        for end in (start + usize::from(repetition == b'+')..=end).rev() {
            if let Some(matched) = self.rest(end, behind, depth, budget)? {
                return Ok(Some(matched));
            }
        }
        Ok(None)
    }

    fn open(
        &mut self,
        capture: Capture,
        at: usize,
        behind: &[u8],
        depth: usize,
        budget: &mut Budget,
    ) -> Outcome<Option<usize>> {
        if self.captures.len() == CAPTURES_MAX {
            return Err(BadPattern::TooManyCaptures.into());
        }
        self.captures.push(capture);
        let matched = self.rest(at, behind, depth, budget)?;
        if matched.is_none() {
            self.captures.pop();
        }
        Ok(matched)
    }

    fn close(
        &mut self,
        at: usize,
        behind: &[u8],
        depth: usize,
        budget: &mut Budget,
    ) -> Outcome<Option<usize>> {
        let open = |(index, capture): (usize, &Capture)| match capture {
            Capture::Open(start) => Some((index, *start)),
            Capture::Closed(_) | Capture::Position(_) => None,
        };
        let innermost = self.captures.iter().enumerate().rev().find_map(open);
        let (index, start) = innermost.ok_or(BadPattern::NoCaptureOpen)?;
        self.captures[index] = Capture::Closed(start..at);
        let matched = self.rest(at, behind, depth, budget)?;
        if matched.is_none() {
            self.captures[index] = Capture::Open(start);
        }
        Ok(matched)
    }

    /// Matches `%bxy`. If the text has `open` at `start`, returns the offset after the `close` that balances
    /// it.
    fn balanced(
        &mut self,
        start: usize,
        open: u8,
        close: u8,
        budget: &mut Budget,
    ) -> Result<Option<usize>, Abort> {
        let text = self.text;
        if text.get(start) != Some(&open) {
            return Ok(None);
        }
        let mut open_count = 1;
        for (at, byte) in text.iter().enumerate().skip(start + 1) {
            self.charge(1, budget)?;
            if *byte == close {
                open_count -= 1;
            } else if *byte == open {
                open_count += 1;
            }
            if open_count == 0 {
                return Ok(Some(at + 1));
            }
        }
        Ok(None)
    }

    /// Matches the frontier `%f[set]`: the byte at `at` must be in the set, and the previous byte must not.
    /// Bytes outside the text count as zero. Returns `at` if the frontier matches, and the rest of the pattern.
    fn frontier<'p>(
        &mut self,
        at: usize,
        pattern: &'p [u8],
        budget: &mut Budget,
    ) -> Outcome<(Option<usize>, &'p [u8])> {
        if !pattern.starts_with(b"[") {
            return Err(BadPattern::FrontierWithoutSet.into());
        }
        let (set, behind) = split_class(pattern)?;
        self.charge(2 * set.len(), budget)?;
        let before = self.text[..at].last().copied().unwrap_or(0);
        let next = self.text.get(at).copied().unwrap_or(0);
        Ok(((!is_in_class(before, set) && is_in_class(next, set)).then_some(at), behind))
    }

    /// Matches a back-reference, `%1` to `%9`, at offset `at`. Returns the offset after the match.
    fn repeated(&mut self, at: usize, digit: u8, budget: &mut Budget) -> Outcome<Option<usize>> {
        let index = digit.checked_sub(b'1').map(usize::from);
        let range = match index.and_then(|index| self.captures.get(index)) {
            None | Some(Capture::Open(_)) => return Err(BadPattern::CaptureIndex.into()),
            Some(Capture::Position(_)) => return Ok(None),
            Some(Capture::Closed(range)) => range.clone(),
        };
        budget.scan(range.len())?;
        let end = at + range.len();
        Ok(self.text[at..].starts_with(&self.text[range]).then_some(end))
    }
}

/// Splits `pattern` into its first character class and the rest. `pattern` must not be empty.
fn split_class(pattern: &[u8]) -> Result<(&[u8], &[u8]), BadPattern> {
    let mut end = match pattern {
        [ESCAPE] => return Err(BadPattern::EndsWithEscape),
        [ESCAPE, ..] => return Ok(pattern.split_at(2)),
        [b'[', b'^', ..] => 2,
        [b'[', ..] => 1,
        _ => return Ok(pattern.split_at(1)),
    };
    // The first byte of a set may be `]`.
    loop {
        end += if *pattern.get(end).ok_or(BadPattern::OpenSet)? == ESCAPE { 2 } else { 1 };
        if pattern.get(end) == Some(&b']') {
            return Ok(pattern.split_at(end + 1));
        }
    }
}

fn is_in_class(byte: u8, class: &[u8]) -> bool {
    match class {
        [b'.'] => true,
        [ESCAPE, letter] => is_in_named_class(byte, *letter),
        [b'[', b'^', set @ .., b']'] => !is_in_set(byte, set),
        [b'[', set @ .., b']'] => is_in_set(byte, set),
        _ => class == [byte],
    }
}

fn is_in_set(byte: u8, mut set: &[u8]) -> bool {
    loop {
        let (is_in_item, behind) = match set {
            [] => return false,
            [ESCAPE, letter, behind @ ..] => (is_in_named_class(byte, *letter), behind),
            [first, b'-', last, behind @ ..] => ((*first..=*last).contains(&byte), behind),
            [single, behind @ ..] => (*single == byte, behind),
        };
        if is_in_item {
            return true;
        }
        set = behind;
    }
}

/// Whether `byte` is in the character class that `letter` names, such as `%d`. An upper-case letter names the
/// complement of the class.
fn is_in_named_class(byte: u8, letter: u8) -> bool {
    let is_in_lower = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return byte == letter,
    };
    is_in_lower == letter.is_ascii_lowercase()
}
