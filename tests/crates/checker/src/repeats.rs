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
