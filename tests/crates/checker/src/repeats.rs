//! Checks that a repeat is appended once for each of its times, or once for several that were missed.

/// A repeat at one moment. Its stream gets no other entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Sighting {
    pub stream: &'static str,
    pub due_ms: u64,
    pub length: u64,
}

/// The violations by repeats that have the same period.
pub fn check(period_ms: u64, mut sightings: Vec<Sighting>) -> Vec<String> {
    sightings.sort_unstable();
    let mut violations = Vec::new();
    for pair in sightings.windows(2).filter(|pair| pair[0].stream == pair[1].stream) {
        let passed_ms = pair[1].due_ms - pair[0].due_ms;
        let times = passed_ms / period_ms;
        let allowed = pair[0].length + times.min(1)..=pair[0].length + times;
        if !allowed.contains(&pair[1].length) {
            violations.push(format!("a repeat is lost or doubled: {pair:?}"));
        } else if !passed_ms.is_multiple_of(period_ms) {
            violations.push(format!("a repeat has left its times: {pair:?}"));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A repeat with a period of 100 ms was due at 1,000 with 5 entries, and is seen again.
    fn violations(due_ms: u64, length: u64) -> Vec<String> {
        let first = Sighting { stream: "s", due_ms: 1_000, length: 5 };
        check(100, vec![Sighting { due_ms, length, ..first }, first])
    }

    #[test]
    fn a_repeat_may_be_appended_once_for_several_missed_times() {
        for (due_ms, length) in [(1_000, 5), (1_100, 6), (1_300, 6), (1_300, 8)] {
            assert_eq!(violations(due_ms, length), [""; 0], "{due_ms}, {length}");
        }
    }

    #[test]
    fn a_lost_a_doubled_and_a_shifted_repeat_are_found() {
        for (due_ms, length, expected) in [
            (1_100, 5, "lost or doubled"),
            (1_100, 7, "lost or doubled"),
            (1_000, 6, "lost or doubled"),
            (1_150, 6, "left its times"),
        ] {
            let found = violations(due_ms, length);
            assert!(found.len() == 1 && found[0].contains(expected), "{expected}: {found:?}");
        }
    }
}
