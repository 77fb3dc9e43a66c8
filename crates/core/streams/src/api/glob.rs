//! Glob patterns with `*`, `?`, `[a-z]` and `\`, as Redis matches names.
//!
//! Matching is not recursive, and its time is bounded for every pattern: otherwise one long pattern
//! and one long name would stall a whole shard.

use super::error::Refusal;
use super::limits::{PATTERN_STEPS_MAX, PATTERN_STEPS_PER_BYTE};
use super::rules::{Behaviour, Rules};

/// Whether matching distinguishes upper and lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// Case matters, as for keys and channels.
    Sensitive,
    /// Case is ignored, as for names of commands and settings.
    Insensitive,
}

impl Case {
    fn of(self, byte: u8) -> u8 {
        match self {
            Self::Sensitive => byte,
            Self::Insensitive => byte.to_ascii_lowercase(),
        }
    }
}

/// Whether the pattern matches the whole text. Returns `false` if that takes more than
/// [`PATTERN_STEPS_MAX`] steps.
pub fn matches(pattern: &[u8], text: &[u8], case: Case) -> bool {
    matches_with_steps(pattern, text, case).0
}

/// The result of [`matches()`], and the steps that it took.
pub(crate) fn matches_with_steps(pattern: &[u8], text: &[u8], case: Case) -> (bool, usize) {
    let (is_match, steps) = matches_within(pattern, text, case, PATTERN_STEPS_MAX);
    (is_match == Some(true), steps)
}

/// Returns whether a name in a listing matches the pattern, and the number of steps used. From rules V13 on, a
/// match that runs out of steps is refused, so that no name is silently left out.
pub(crate) fn selects(pattern: &[u8], name: &[u8], rules: Rules) -> Result<(bool, usize), Refusal> {
    if !rules.has(Behaviour::WholeReplies) {
        return Ok(matches_with_steps(pattern, name, Case::Sensitive));
    }
    let steps_max = PATTERN_STEPS_MAX + PATTERN_STEPS_PER_BYTE * name.len();
    let (is_match, steps) = matches_within(pattern, name, Case::Sensitive, steps_max);
    Ok((is_match.ok_or(Refusal::PatternTooSlow)?, steps))
}

/// Returns whether the pattern matches `text`, and the number of steps used. The first value is `None` if the
/// match runs out of steps.
fn matches_within(
    pattern: &[u8],
    text: &[u8],
    case: Case,
    steps_max: usize,
) -> (Option<bool>, usize) {
    let mut at = 0;
    let mut text_at = 0;
    let mut star: Option<(usize, usize)> = None;
    let mut steps = 0;
    while steps < steps_max {
        let matched = match (pattern.get(at), text.get(text_at)) {
            (None, None) => return (Some(true), steps),
            (Some(b'*'), _) => {
                star = Some((at + 1, text_at));
                at += 1;
                steps += 1;
                continue;
            }
            (Some(_), Some(byte)) => {
                let (matched, length) = one(&pattern[at..], *byte, case);
                steps += length;
                matched.then_some(length)
            }
            _ => {
                steps += 1;
                None
            }
        };
        match (matched, star) {
            (Some(length), _) => {
                at += length;
                text_at += 1;
            }
            (None, Some((after_star, from))) if from < text.len() => {
                star = Some((after_star, from + 1));
                at = after_star;
                text_at = from + 1;
            }
            (None, _) => return (Some(false), steps),
        }
    }
    (None, steps)
}

/// Whether the pattern's first element matches the byte, and the length of that element.
fn one(pattern: &[u8], byte: u8, case: Case) -> (bool, usize) {
    let same = |literal: &u8| case.of(*literal) == case.of(byte);
    match pattern {
        [b'?', ..] => (true, 1),
        [b'[', rest @ ..] => {
            let (matches, length) = class(rest, byte, case);
            (matches, length + 1)
        }
        [b'\\', literal, ..] => (same(literal), 2),
        [literal, ..] => (same(literal), 1),
        [] => (false, 0),
    }
}

/// Returns whether `byte` matches a character class, and how many bytes of `pattern` the class takes. `pattern`
/// starts after the class's `[`.
fn class(pattern: &[u8], byte: u8, case: Case) -> (bool, usize) {
    let byte = case.of(byte);
    let negated = pattern.first() == Some(&b'^');
    let mut at = usize::from(negated);
    let mut found = false;
    loop {
        match &pattern[at.min(pattern.len())..] {
            [] => break,
            [b']', ..] => {
                at += 1;
                break;
            }
            [b'\\', literal, ..] => {
                found |= case.of(*literal) == byte;
                at += 2;
            }
            [low, b'-', high, ..] if *high != b']' => {
                let low = case.of(*low);
                let high = case.of(*high);
                found |= (low.min(high)..=low.max(high)).contains(&byte);
                at += 3;
            }
            [literal, ..] => {
                found |= case.of(*literal) == byte;
                at += 1;
            }
        }
    }
    (found != negated, at)
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    fn check(pattern: &str, text: &str, expected: bool) {
        let got = matches(pattern.as_bytes(), text.as_bytes(), Case::Insensitive);
        assert_eq!(got, expected, "{pattern} {text}");
    }

    #[test]
    fn patterns_match_names_as_in_redis() {
        for (pattern, text) in [
            ("*", ""),
            ("*", "abc"),
            ("a*c", "abbc"),
            ("a?c", "abc"),
            ("A*", "abc"),
            ("", ""),
            ("h[ae]llo", "hallo"),
            ("h[^e]llo", "hallo"),
            ("h[a-b]llo", "hbllo"),
            ("a\\*", "a*"),
            ("*max*clients*", "maxclients"),
            ("**a", "a"),
            ("[a", "a"),
        ] {
            check(pattern, text, true);
        }
        for (pattern, text) in [
            ("", "a"),
            ("a", ""),
            ("a?c", "ac"),
            ("h[ae]llo", "hillo"),
            ("h[^a]llo", "hallo"),
            ("a\\*", "ab"),
            ("*b", "abc"),
            ("[", "a"),
        ] {
            check(pattern, text, false);
        }
    }

    #[test]
    fn case_sensitive_matching_distinguishes_capital_letters() {
        let exact = |pattern: &str, text: &str| {
            matches(pattern.as_bytes(), text.as_bytes(), Case::Sensitive)
        };
        assert!(exact("A[B-D]*", "ACe") && exact("\\A?c", "Abc"));
        assert!(!exact("A*", "abc") && !exact("[A-C]", "b") && !exact("\\A", "a"));
    }

    /// CVE-2022-36021, CVE-2024-31228: a pattern that takes exponential time, or exhausts the
    /// stack.
    #[test]
    fn no_pattern_takes_long() {
        let pattern = "*a".repeat(2000);
        check(&pattern, &"a".repeat(1999), false);
        check(&"*".repeat(100_000), "abc", true);
    }

    /// Without the limit, matching a pattern and a name of a megabyte each takes minutes.
    #[test]
    fn cve_2022_36021_a_match_that_takes_too_many_steps_fails() {
        let short = "a".repeat(100);
        let long = "a".repeat(100_000);
        let pattern = |middle: &str| format!("*{middle}b");
        check(&pattern(&short), &format!("{short}b"), true);
        check(&pattern(&short), &format!("{}b", "a".repeat(1_000)), true);
        check(&pattern(&long), &format!("{long}{long}b"), false);
        // The class is compared with each byte.
        check(&format!("*[{long}]b"), &format!("{short}b"), false);
    }
}
