//! What is visible in a shard's tree at one version. Immutable: each switch makes a new view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::layout::Version;

#[derive(Clone, Debug)]
pub(super) struct View {
    pub(super) version: Version,
    pub(super) meta: Bytes,
    /// Lower versions that were abandoned and may still have records.
    pub(super) abandoned: BTreeSet<Version>,
    pub(super) drops: Arc<Drops>,
}

/// Dropped prefixes that aren't swept yet, each with the newest version that dropped it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Drops {
    newest: BTreeMap<Bytes, Version>,
    /// The different lengths of the prefixes: few, however many prefixes there are.
    lengths: BTreeSet<usize>,
}

impl Drops {
    pub(super) fn add(&mut self, prefix: &Bytes, version: Version) {
        self.lengths.insert(prefix.len());
        let newest = self.newest.entry(prefix.clone()).or_insert(version);
        *newest = version.max(*newest);
    }

    pub(super) fn len(&self) -> usize {
        self.newest.len()
    }

    /// Whether a drop removed the part with this key that `version` wrote.
    pub(super) fn cover(&self, key: &[u8], version: Version) -> bool {
        self.lengths
            .iter()
            .filter_map(|length| key.get(..*length))
            .filter_map(|prefix| self.newest.get(prefix))
            .any(|dropped| version < *dropped)
    }
}

impl FromIterator<(Bytes, Version)> for Drops {
    fn from_iter<I: IntoIterator<Item = (Bytes, Version)>>(drops: I) -> Self {
        let mut all = Self::default();
        for (prefix, version) in drops {
            all.add(&prefix, version);
        }
        all
    }
}
