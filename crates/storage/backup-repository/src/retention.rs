//! Decides which backups a prune deletes. No I/O. Of each series (same cluster, same keys), it never
//! chooses the newest backup, nor the newest that has keys and no known damage.

use std::time::Duration;

use crate::manifest::Backup;

/// What to keep of each series: the backups of the same keys of the same cluster. A backup stays if
/// either rule keeps it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// How many of the newest backups to keep.
    pub last: usize,
    /// Keeps backups up to this age. The age counts back from the newest backup, not from now, so the
    /// existing backups don't all expire when no new ones are made.
    pub within: Option<Duration>,
}

/// The most that one gap between two backups adds to a backup's age. `gap_ms_max` raises this limit for a
/// series whose gaps are usually long.
const GAP_MS: u64 = 2 * 86_400_000;

impl Retention {
    /// The backups to delete. `backups` and the result have the oldest first.
    pub fn expired<'a>(&self, backups: &'a [Backup]) -> Vec<&'a Backup> {
        let is_expired = |at: usize, backup: &Backup| {
            let newer: Vec<_> = backups[at + 1..].iter().filter(|it| it.replaces(backup)).collect();
            let series = backups.iter().filter(|it| it.is_in_series_of(&backup.manifest));
            let gap_ms_max = gap_ms_max(gaps_ms(series));
            let gaps_ms = gaps_ms([backup].into_iter().chain(newer.iter().copied()));
            let age_ms = gaps_ms.into_iter().map(|gap_ms| gap_ms.min(gap_ms_max)).sum();
            let is_recent = self.within.is_some_and(|it| Duration::from_millis(age_ms) <= it);
            newer.len() >= self.last.max(1) && !is_recent
        };
        let expired = backups.iter().enumerate().filter(|(at, backup)| is_expired(*at, backup));
        expired.map(|(_, backup)| backup).collect()
    }
}

/// The time from each backup to the next; 0 where a clock has gone back.
fn gaps_ms<'a>(backups: impl Iterator<Item = &'a Backup>) -> Vec<u64> {
    let times_ms = Vec::from_iter(backups.map(|backup| backup.manifest.began_ms));
    times_ms.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).collect()
}

/// The most that one gap adds to a backup's age: twice the usual gap, but at least `GAP_MS`. A longer gap may
/// come from a clock jump, which must not make backups expire.
fn gap_ms_max(mut gaps_ms: Vec<u64>) -> u64 {
    gaps_ms.sort_unstable();
    let usual_ms = (gaps_ms.len() / 2).checked_sub(1).map_or(0, |at| gaps_ms[at]);
    GAP_MS.max(usual_ms.saturating_mul(2))
}

#[cfg(test)]
mod tests {
    use backup_format::Manifest;

    use super::*;
    use crate::manifest::{Source, Totals};

    const DAY_MS: u64 = 86_400_000;

    /// Each word is a backup: the letter of its cluster, then the day on which it began. `s` has a single key of `a`.
    /// `o` is from stopped nodes of `a`, and `p` from some that lack data. `e` is an empty one of `a`, and
    /// `d` a damaged one.
    fn expired(words: &str, last: usize, within_days: Option<u64>) -> String {
        let backup = |word: &str| Backup {
            name: word.to_owned(),
            number: 0,
            manifest: Manifest {
                cluster: word[..1].replace(['s', 'o', 'p', 'e', 'd'], "a").into(),
                streams: word.starts_with('s').then(|| "key".into()).into_iter().collect(),
                began_ms: word[1..].parse::<u64>().unwrap() * DAY_MS,
                ..Manifest::default()
            },
            source: match &word[..1] {
                "o" => Source::Stopped,
                "p" => Source::Partial,
                _ => Source::Running,
            },
            totals: Totals { keys: (!word.starts_with('e')).into(), ..Totals::default() },
            is_damaged: word.starts_with('d'),
            shards: Vec::new(),
        };
        let backups: Vec<_> = words.split(' ').map(backup).collect();
        let within = within_days.map(|days| Duration::from_millis(days * DAY_MS));
        let retention = Retention { last, within };
        let names = retention.expired(&backups).into_iter().map(|it| &*it.name);
        names.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_backup_stays_if_either_rule_keeps_it() {
        assert_eq!(expired("a10 a20 a30 a40", 2, None), "a10 a20");
        assert_eq!(expired("a10 a20 a30 a40", 0, Some(20)), "a10");
        assert_eq!(expired("a10 a20 a30 a40", 2, Some(20)), "a10");
        assert_eq!(expired("a10 a20 a30 a40", 3, Some(5)), "a10");
    }

    #[test]
    fn the_newest_backup_of_each_series_always_stays() {
        assert_eq!(expired("a1 b2 a3 s4 b5 s6", 0, None), "a1 b2 s4");
        assert_eq!(expired("a1 a2 b3 b4 b5 s6 s7", 2, None), "b3");
    }

    #[test]
    fn a_backup_of_stopped_nodes_displaces_none_that_may_have_more() {
        assert_eq!(expired("a10 a30 o20", 1, None), "a10");
        assert_eq!(expired("a10 p20 p30", 1, None), "");
        assert_eq!(expired("p10 o20 o30", 1, None), "p10 o20");
        assert_eq!(expired("o10 p20 a30", 1, None), "o10 p20");
    }

    #[test]
    fn a_wrong_clock_expires_nothing_that_is_recent() {
        assert_eq!(expired("a1 a2 a3 a368", 0, Some(30)), "");
        assert_eq!(expired("a3 a368", 0, Some(30)), "");
        assert_eq!(expired("a1 a8 a15 a387", 0, Some(25)), "a1");
        assert_eq!(expired("a1 a2 a368 a4 a370 a6", 0, Some(30)), "");
        assert_eq!(expired("a50 a51 a52 a1", 0, Some(10)), "");
        assert_eq!(expired("a9000 a95", 1, None), "a9000");
    }

    #[test]
    fn an_empty_or_damaged_backup_displaces_none_that_has_keys_and_is_intact() {
        assert_eq!(expired("a1 a2 a3 e4 e5 e6", 2, None), "a1 e4");
        assert_eq!(expired("a1 a2 d3 d4 e5", 0, Some(0)), "a1 d3");
        assert_eq!(expired("a1 d2 e3 a4", 1, None), "a1 d2 e3");
    }
}
