//! Which backups a prune deletes. Pure; it never chooses the newest backup of a series.

use std::time::Duration;

use crate::manifest::Backup;

/// What to keep of each series: the backups of the same keys of the same cluster. A backup stays if
/// either rule keeps it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// So many of the newest.
    pub last: usize,
    /// Those that began at most so long before the newest. It is not counted from now, so backups that
    /// have stopped coming don't age away.
    pub within: Option<Duration>,
}

impl Retention {
    /// The backups to delete. `backups` and the result have the oldest first. `now_ms` only keeps a
    /// backup with a time in the future from making the others look old.
    pub fn expired<'a>(&self, backups: &'a [Backup], now_ms: u64) -> Vec<&'a Backup> {
        let is_expired = |at: usize, backup: &Backup| {
            let newer: Vec<_> = backups[at + 1..].iter().filter(|it| it.replaces(backup)).collect();
            let Some(newest) = newer.last() else { return false };
            let age_ms =
                newest.manifest.began_ms.min(now_ms).saturating_sub(backup.manifest.began_ms);
            let is_recent = self.within.is_some_and(|it| Duration::from_millis(age_ms) <= it);
            newer.len() >= self.last && !is_recent
        };
        let expired = backups.iter().enumerate().filter(|(at, backup)| is_expired(*at, backup));
        expired.map(|(_, backup)| backup).collect()
    }
}

#[cfg(test)]
mod tests {
    use backup::Manifest;

    use super::*;
    use crate::manifest::{Source, Totals};

    const NOW_MS: u64 = 100;

    /// Each word is a backup: the letter of its cluster, then when it began. `s` has a single key of `a`.
    /// `o` is from stopped nodes of `a`, and `p` from some that lack data.
    fn expired(words: &str, last: usize, within_ms: Option<u64>) -> String {
        let backup = |word: &str| Backup {
            name: word.to_owned(),
            number: 0,
            manifest: Manifest {
                cluster: word[..1].replace(['s', 'o', 'p'], "a").into(),
                streams: word.starts_with('s').then(|| "key".into()).into_iter().collect(),
                began_ms: word[1..].parse().unwrap(),
                ..Manifest::default()
            },
            source: match &word[..1] {
                "o" => Source::Stopped,
                "p" => Source::Partial,
                _ => Source::Running,
            },
            totals: Totals::default(),
            shards: Vec::new(),
        };
        let backups: Vec<_> = words.split(' ').map(backup).collect();
        let retention = Retention { last, within: within_ms.map(Duration::from_millis) };
        let names = retention.expired(&backups, NOW_MS).into_iter().map(|it| &*it.name);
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
        assert_eq!(expired("a50 a95 a9000", 0, Some(10)), "a50");
        assert_eq!(expired("a50 a95 a1", 0, Some(10)), "");
        assert_eq!(expired("a9000 a95", 1, None), "a9000");
    }
}
