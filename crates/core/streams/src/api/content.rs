//! `ContentHash`: tells whether two requests have the same entries. Streams store it, so its value for given entries
//! never changes.

use std::num::NonZeroU64;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::texts::Texts;

/// The fields of a trace. A repeat of a request is part of another trace, or of another span.
const TRACE_FIELDS: [&[u8]; 2] = [b"traceparent", b"tracestate"];

const TIME_BITS: u64 = (1 << 24) - 1;

/// A hash of some entries in their order. It ignores traces, and the order of each entry's fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContentHash(pub(crate) NonZeroU64);

impl ContentHash {
    pub fn of<'a>(entries: impl IntoIterator<Item = &'a Texts>) -> Self {
        let of_entry = |fields: &Texts| {
            let own = fields.pairs().filter(|(name, _)| !TRACE_FIELDS.contains(name));
            own.map(|(name, value)| xxh3_64_with_seed(value, xxh3_64(name)))
                .fold(0, u64::wrapping_add)
        };
        let chain = |before, fields| xxh3_64_with_seed(&of_entry(fields).to_le_bytes(), before);
        Self(NonZeroU64::new(entries.into_iter().fold(0, chain)).unwrap_or(NonZeroU64::MIN))
    }

    /// The hash of a scheduled entry. Its lowest bits stand for the due time, which not every repeat states.
    pub(crate) fn of_scheduled(fields: &Texts, due_ms: u64) -> Self {
        let bits =
            Self::of([fields]).0.get() & !TIME_BITS | xxh3_64(&due_ms.to_le_bytes()) & TIME_BITS;
        Self(NonZeroU64::new(bits).unwrap_or(NonZeroU64::MIN))
    }

    /// Whether this is the hash of a scheduled entry with these fields and, if it is stated, this due time. Earlier rules
    /// have hashed the fields alone.
    pub(crate) fn is_of_scheduled(self, fields: &Texts, due_ms: Option<u64>) -> bool {
        let of_fields = Self::of([fields]);
        match due_ms {
            Some(due_ms) => self == of_fields || self == Self::of_scheduled(fields, due_ms),
            None => (self.0.get() ^ of_fields.0.get()) & !TIME_BITS == 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(entries: &[&str]) -> u64 {
        let entries = Vec::from_iter(entries.iter().map(|it| Texts::of(it.split(' '))));
        ContentHash::of(&entries).0.get()
    }

    #[test]
    fn only_traces_and_the_order_of_fields_are_ignored() {
        assert_eq!(hash(&["a 1 b 2"]), hash(&["b 2 traceparent 00 a 1 tracestate x"]));
        let all: [&[&str]; 7] = [
            &["a 1 b 2"],
            &["a 2 b 1"],
            &["1 a 2 b"],
            &["a 1"],
            &["a 1 a 1"],
            &["a 1", "b 2"],
            &["b 2", "a 1"],
        ];
        assert_eq!(std::collections::BTreeSet::from(all.map(hash)).len(), all.len());
    }

    #[test]
    fn golden() {
        assert_eq!(hash(&["a 1 b 2", "c 3"]), 5_839_848_038_373_049_322);
    }
}
