//! What a node was doing at a power cut, according to recently changed files and its log.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use base::Clock;
use journal::guard;

/// Files that changed within this before the cut count as being written.
const WITHIN: Duration = Duration::from_millis(100);

/// Number of cuts by what they hit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Activity {
    /// A cluster that was being formed.
    pub(crate) forming: u64,
    /// A store that was being written, by a checkpoint, a sweep or an install.
    pub(crate) checkpoints: u64,
    /// A journal whose segments were being created, removed or renamed.
    pub(crate) segments: u64,
    /// A snapshot that was being received.
    pub(crate) installs: u64,
}

impl Activity {
    /// What one node was doing.
    pub(crate) fn observe(data: &Path, log: &str) -> Self {
        let since = ago(WITHIN);
        Self {
            forming: 0,
            checkpoints: is_written(&data.join(guard::STORE_DIR), since).into(),
            segments: is_newer(&data.join(guard::JOURNAL_DIR), since).into(),
            installs: is_installing(log).into(),
        }
    }

    /// Combines the nodes of one cut, which counts each only once.
    pub(crate) fn or(self, other: Self) -> Self {
        Self {
            forming: self.forming.max(other.forming),
            checkpoints: self.checkpoints.max(other.checkpoints),
            segments: self.segments.max(other.segments),
            installs: self.installs.max(other.installs),
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.forming += other.forming;
        self.checkpoints += other.checkpoints;
        self.segments += other.segments;
        self.installs += other.installs;
    }
}

fn ago(length: Duration) -> SystemTime {
    let now = Duration::from_millis(base::SystemClock.wall_ms());
    SystemTime::UNIX_EPOCH + now.saturating_sub(length)
}

fn is_newer(path: &Path, since: SystemTime) -> bool {
    fs::metadata(path).and_then(|found| found.modified()).is_ok_and(|changed| changed >= since)
}

/// Whether a file below this directory was written.
fn is_written(dir: &Path, since: SystemTime) -> bool {
    let Ok(entries) = fs::read_dir(dir) else { return false };
    entries
        .flatten()
        .map(|entry| entry.path())
        .any(|path| if path.is_dir() { is_written(&path, since) } else { is_newer(&path, since) })
}

/// Whether a node is receiving a snapshot, according to its log since its start. An interrupted one counts until the next one of
/// its shard has arrived.
pub(crate) fn is_installing(log: &str) -> bool {
    let mut coming = BTreeSet::new();
    for line in log.lines() {
        let shard = |what: &str| {
            let (_, fields) = line.split_once(what)?;
            fields.split(' ').find(|field| field.starts_with("shard="))
        };
        coming.extend(shard("a snapshot begins"));
        if let Some(shard) = shard("a snapshot is installed") {
            coming.remove(shard);
        }
    }
    !coming.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_install_is_under_way_from_its_first_word_to_its_last() {
        let begins = |shard| format!("T  INFO a snapshot begins shard={shard} from=2 vote=<T3>\n");
        let ends = |shard| format!("T  INFO a snapshot is installed shard={shard} at=Some(3)\n");
        assert!(!is_installing("T  INFO ready\n"));
        assert!(is_installing(&begins("1")));
        assert!(is_installing(&(begins("1") + &begins("meta") + &ends("1"))));
        assert!(!is_installing(&(begins("1") + &begins("1") + &ends("1"))));
    }

    #[test]
    fn only_files_that_were_just_written_count() {
        let data = tempfile::tempdir().unwrap();
        assert_eq!(Activity::observe(data.path(), ""), Activity::default());
        let journal = data.path().join("journal");
        let store = data.path().join("store");
        fs::create_dir_all(store.join("blobs")).unwrap();
        fs::create_dir(&journal).unwrap();
        fs::write(store.join("blobs/1"), "x").unwrap();
        let activity = Activity::observe(data.path(), "");
        assert_eq!((activity.checkpoints, activity.segments, activity.installs), (1, 1, 0));

        let old = ago(Duration::from_secs(5));
        for path in [store.join("blobs/1"), journal] {
            fs::File::open(path).unwrap().set_modified(old).unwrap();
        }
        assert_eq!(Activity::observe(data.path(), ""), Activity::default());
    }
}
