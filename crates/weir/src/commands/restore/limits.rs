//! What expiry, retention and the defaults of a cluster's key prefixes do to a key as soon as it is
//! restored. Pure.

use std::time::Duration;

use backup_format::Outline;
use bytes::Bytes;
use shard_api::defaults::DefaultsChange;
use weir_client::{Defaults, Retention};

use crate::command_error::CommandError;
use crate::commands::stream::defaults::{has_limits, in_force, is_tighter};
use crate::out::word;

/// The defaults by key prefix in the backup (`saved`), and those in force after the restore.
pub(super) struct Limits {
    pub(super) saved: Vec<Defaults>,
    pub(super) restored: Vec<Defaults>,
    pub(super) now_ms: u64,
}

/// How a restored key comes to differ from the backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The cluster's defaults for this prefix may remove entries that the backup's defaults keep.
    Trimmed(Bytes),
    /// The defaults of this prefix are tighter than those of the backup, and remove nothing yet.
    Limited(Bytes),
    /// The age limit that already applied to the stream in the backup now removes entries.
    Aged,
    Expired,
}

impl Limits {
    /// How expiry or retention will affect this key once it is restored; `None` if it stays as it is.
    pub(super) fn loss(&self, key: &[u8], outline: &Outline) -> Option<Loss> {
        if outline.expires_ms.is_some_and(|last_ms| last_ms < self.now_ms) {
            return Some(Loss::Expired);
        }
        if outline.value.is_some() {
            return None;
        }
        // A retention of its own takes the place of the prefix's.
        let in_effect = |all: &[Defaults]| {
            let found = in_force(all, key).cloned().unwrap_or_else(|| Defaults::of(""));
            let own = outline.retention.map(|it| retention(it.age_ms, it.bytes, it.entries));
            own.into_iter().fold(found, Defaults::retention)
        };
        let saved = in_effect(&self.saved);
        let restored = in_effect(&self.restored);
        let Retention { age, bytes, entries } = restored.retention;
        let is_aged = age.is_some_and(|age| outline.may_be_older_than(self.ms_ago(age)));
        let is_trimmed = is_aged && is_lower(age, saved.retention.age)
            || is_lower(entries, saved.retention.entries) && entries < Some(outline.length)
            || is_lower(bytes, saved.retention.bytes) && bytes < Some(outline.bytes_max());
        if is_trimmed {
            Some(Loss::Trimmed(restored.prefix))
        } else if is_aged {
            Some(Loss::Aged)
        } else {
            is_tighter(&restored, Some(&saved)).then_some(Loss::Limited(restored.prefix))
        }
    }

    fn ms_ago(&self, age: Duration) -> u64 {
        self.now_ms.saturating_sub(age.as_millis().try_into().unwrap_or(u64::MAX))
    }
}

/// Whether `limit` is lower than `other`. `None` means unlimited.
fn is_lower<T: Ord>(limit: Option<T>, other: Option<T>) -> bool {
    limit.is_some_and(|limit| other.is_none_or(|other| limit < other))
}

fn retention(age_ms: Option<u64>, bytes: Option<u64>, entries: Option<u64>) -> Retention {
    Retention { age: age_ms.map(Duration::from_millis), bytes, entries }
}

/// The defaults of a prefix from their stored form. The cluster refuses those that don't decode.
pub(super) fn decode(prefix: &[u8], limits: &[u8]) -> Option<Defaults> {
    let DefaultsChange::Set(stored) = shard_api::defaults::restored(prefix, limits)? else {
        return None;
    };
    let limits = stored.retention;
    let mut defaults = Defaults::of(stored.prefix);
    defaults.retention = retention(limits.age_ms, limits.bytes, limits.entries);
    defaults.idle = stored.idle_ms.map(Duration::from_millis);
    Some(defaults)
}

/// Fails if the defaults of a prefix would limit a key restored under the new name `name`, because such
/// a copy is meant to stay as it is.
pub(super) fn check_new_name(defaults: &[Defaults], name: &str) -> Result<(), CommandError> {
    let Some(found) = in_force(defaults, name.as_bytes()).filter(|it| has_limits(it)) else {
        return Ok(());
    };
    let prefix = word(&found.prefix);
    let name = word(name.as_bytes());
    Err(CommandError::request(format!(
        "the defaults of the prefix {prefix} would remove entries from {name}, so nothing was \
         restored. Choose another name, or exempt this one first with: XDEFAULTS SET {name}"
    )))
}
