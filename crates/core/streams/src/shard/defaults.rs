//! A shard's copy of the cluster's defaults by key prefix, and the lookup of the defaults for a key.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

use base::EntryId;
use bytes::Bytes;

use crate::api::defaults::{Defaults, PrefixDefaults};
use crate::api::policy::Retention;
use crate::data::stream::Stream;

/// A shard's copy of the cluster's default retention and idle limits, by key prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShardDefaults {
    pub(crate) revision: u64,
    pub(crate) by_prefix: BTreeMap<Bytes, Covering>,
}

/// The defaults of one key prefix. They apply to each stream for whose key this is the longest matching prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Covering {
    pub(crate) retention: Retention,
    pub(crate) idle: Option<IdleLimit>,
}

impl Covering {
    pub(crate) fn of_prefix(self, prefix: &Bytes) -> PrefixDefaults {
        PrefixDefaults {
            prefix: prefix.clone(),
            retention: self.retention,
            idle_ms: self.idle.map(|it| it.ms),
        }
    }

    /// The limits without KEEP-MS and IDLE-MS.
    pub(crate) fn ageless(self) -> Self {
        Self { retention: self.retention.ageless(), idle: None }
    }
}

/// A prefix's IDLE-MS limit: how long a stream may be idle before it is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IdleLimit {
    pub(crate) ms: u64,
    /// From this shard clock on, every append to a covered stream was noted. Idle time never counts
    /// from an earlier moment.
    pub(crate) since_ms: u64,
}

impl IdleLimit {
    /// The shard clock time at which a stream reaches this idle limit, as far as is known at `now_ms`.
    /// `touched_ms` and `last_id` are the stream's fields.
    pub(crate) fn due_ms(self, touched_ms: Option<u64>, last_id: EntryId, now_ms: u64) -> u64 {
        // An id ahead of the clock is not the time of its append, which was before `since_ms`.
        let id_ms = if last_id.ms <= now_ms { last_id.ms } else { 0 };
        touched_ms.unwrap_or(id_ms).max(self.since_ms).saturating_add(self.ms)
    }
}

impl ShardDefaults {
    /// The defaults of the longest prefix that matches a key; `None` if no prefix matches.
    pub(crate) fn of(&self, key: &[u8]) -> Option<Covering> {
        self.longest_prefix(key).map(|(_, covering)| *covering)
    }

    /// Whether the same prefix is the longest for both keys.
    pub(crate) fn have_same_prefix(&self, key: &[u8], other: &[u8]) -> bool {
        let [prefix, of_other] =
            [key, other].map(|it| self.longest_prefix(it).map(|(prefix, _)| prefix));
        prefix == of_other
    }

    pub(crate) fn idle_limit(&self, key: &[u8]) -> Option<IdleLimit> {
        self.of(key)?.idle
    }

    /// Restarts the idle time of a changed stream, if it has IDLE-MS.
    pub(crate) fn touch(&self, stream: &mut Stream, now_ms: u64) {
        if self.idle_limit(&stream.key).is_some() {
            stream.touched_ms.set((stream.meta.last_id.ms != now_ms).then_some(now_ms));
        }
    }

    pub(crate) fn longest_prefix(&self, mut key: &[u8]) -> Option<(&Bytes, &Covering)> {
        loop {
            let mut up_to_key = self.by_prefix.range::<[u8], _>((Unbounded, Included(key)));
            let (prefix, covering) = up_to_key.next_back()?;
            let common = prefix.iter().zip(key).take_while(|(one, other)| one == other).count();
            if common == prefix.len() {
                return Some((prefix, covering));
            }
            // A longer prefix of the key would have sorted between the two.
            key = &key[..common];
        }
    }

    /// The defaults that replace these when `next` arrives at `now_ms`. A prefix that already had
    /// IDLE-MS keeps its `since_ms`, unless it takes over the streams of a removed prefix.
    pub(crate) fn followed_by(&self, next: &Defaults, now_ms: u64) -> Self {
        let mut followed = Self { revision: next.revision, by_prefix: BTreeMap::new() };
        for it in &next.prefixes {
            let before = self.by_prefix.get(&it.prefix).and_then(|before| before.idle);
            let since_ms = before.map_or(now_ms, |before| before.since_ms);
            let idle = it.idle_ms.map(|ms| IdleLimit { ms, since_ms });
            // A copy: the prefix is a slice of a whole batch.
            let prefix = Bytes::copy_from_slice(&it.prefix);
            followed.by_prefix.insert(prefix, Covering { retention: it.retention, idle });
        }
        for prefix in self.by_prefix.keys() {
            followed.restart_heir_of(prefix, now_ms);
        }
        followed
    }

    /// The defaults that would follow if `prefix` got `new` ones at `now_ms`, or lost its own.
    pub(crate) fn changed(
        &self,
        prefix: &Bytes,
        new: Option<&PrefixDefaults>,
        now_ms: u64,
    ) -> Self {
        let others = self.by_prefix.iter().filter(|(other, _)| *other != prefix);
        let prefixes =
            others.map(|(other, covering)| covering.of_prefix(other)).chain(new.cloned()).collect();
        self.followed_by(&Defaults { revision: self.revision, prefixes }, now_ms)
    }

    /// A copy of these defaults in which idle time counts from `now_ms` at the earliest.
    pub(crate) fn restarted_at(&self, now_ms: u64) -> Self {
        let mut restarted = self.clone();
        let limits = restarted.by_prefix.values_mut().filter_map(|it| it.idle.as_mut());
        limits.for_each(|idle| idle.since_ms = now_ms);
        restarted
    }

    /// If `prefix` was removed, restarts the idle time of the shorter prefix that now covers its streams. The
    /// times of appends to those streams may not have been recorded.
    fn restart_heir_of(&mut self, prefix: &Bytes, now_ms: u64) {
        let heir = self.longest_prefix(prefix).map(|(heir, _)| heir.clone());
        let covering =
            heir.filter(|heir| heir != prefix).and_then(|it| self.by_prefix.get_mut(&it));
        if let Some(idle) = covering.and_then(|covering| covering.idle.as_mut()) {
            idle.since_ms = now_ms;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::defaults::PrefixDefaults;

    /// All texts of up to four letters of a small alphabet.
    fn texts() -> Vec<Vec<u8>> {
        let mut texts = vec![Vec::new()];
        for at in 0..1 + 3 + 9 + 27 {
            texts.extend(b"abc".map(|letter| [&texts[at][..], &[letter]].concat()));
        }
        texts
    }

    #[test]
    fn the_longest_prefix_of_a_key_counts() {
        let texts = texts();
        for step in 1..20 {
            let chosen: Vec<_> = texts.iter().skip(step % 3).step_by(step).collect();
            let of_prefix = |it: &&Vec<u8>| PrefixDefaults {
                prefix: Bytes::copy_from_slice(it),
                ..PrefixDefaults::default()
            };
            let next = Defaults { revision: 1, prefixes: chosen.iter().map(of_prefix).collect() };
            let defaults = ShardDefaults::default().followed_by(&next, 0);
            for key in &texts {
                let expected = chosen.iter().filter(|it| key.starts_with(it)).max();
                let found = defaults.longest_prefix(key).map(|(prefix, _)| &prefix[..]);
                assert_eq!(found, expected.map(|it| &it[..]), "{}", key.escape_ascii());
            }
        }
    }
}
