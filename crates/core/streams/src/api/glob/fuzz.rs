//! Random patterns and names: matching never panics, and agrees with an exhaustive matcher where
//! that one ends in time. The limit on steps has a test of its own.

use ::fuzz::{Random, Target};

use super::{Case, matches, one};

/// Separates pattern and name in an input.
const SEPARATOR: u8 = 0xff;
/// The limits of the exhaustive matcher.
const STARS_MAX: usize = 4;
const NAME_BYTES_MAX: usize = 24;

/// The exhaustive matcher: tries every length for every star.
fn matches_by_trial(pattern: &[u8], name: &[u8], case: Case) -> bool {
    match (pattern, name) {
        ([], name) => name.is_empty(),
        ([b'*', rest @ ..], name) => {
            (0..=name.len()).any(|at| matches_by_trial(rest, &name[at..], case))
        }
        (_, []) => false,
        (pattern, [byte, after @ ..]) => {
            let (matched, length) = one(pattern, *byte, case);
            matched && matches_by_trial(pattern.get(length..).unwrap_or_default(), after, case)
        }
    }
}

fn check(input: &[u8]) {
    let mut parts = input.splitn(2, |byte| *byte == SEPARATOR);
    let pattern = parts.next().unwrap_or_default();
    let name = parts.next().unwrap_or_default();
    for case in [Case::Sensitive, Case::Insensitive] {
        let got = matches(pattern, name, case);
        let stars = pattern.iter().filter(|byte| **byte == b'*').count();
        if stars <= STARS_MAX && name.len() <= NAME_BYTES_MAX {
            assert_eq!(got, matches_by_trial(pattern, name, case));
        }
    }
}

fn make(random: &mut Random) -> Vec<u8> {
    const PIECES: &[&str] = &[
        "*", "?", "a", "b", "A", "ab", "[ab]", "[^a]", "[a-c]", "[c-a]", "[", "]", "[^", "\\",
        "\\*", "[\\]", "-", "[a-", "**",
    ];
    let mut input = Vec::new();
    for _ in 0..random.below(8) {
        input.extend(random.pick(PIECES).bytes());
    }
    input.push(SEPARATOR);
    for _ in 0..random.below(8) {
        input.extend(random.pick(&["a", "b", "c", "A", "ab", "*", "]", "-"]).bytes());
    }
    input
}

#[test]
fn fuzz_patterns() {
    let corpus = [&b"h[^e]llo*\xffhallo!"[..], b"*max*clients*\xffmaxclients", b"[a\xffa"];
    let corpus = corpus.iter().map(|input| input.to_vec()).collect();
    Target { name: "patterns", inputs_count: 100_000, corpus, make: &make }.run(|| check);
}
