//! The keys of the parts that may be archived: the name of a series, then a number.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;

use crate::numbers::Numbers;

const SERIES_BYTES: usize = 10;
const KEY_BYTES: usize = SERIES_BYTES + size_of::<u64>();

/// Says whether a key of 18 bytes belongs to a series. Its first ten bytes name the series and must
/// decide this; the others are a big-endian number.
pub type IsInSeries = fn(&[u8]) -> bool;

/// The name of a series: the common key prefix of parts whose keys differ only in a final number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Series(pub(crate) [u8; SERIES_BYTES]);

impl Series {
    /// Splits a key into series and number; `None` if it doesn't have the length of a series' keys.
    pub(crate) fn split(key: &[u8]) -> Option<(Self, u64)> {
        let (series, number) = key.split_first_chunk()?;
        Some((Self(*series), u64::from_be_bytes(number.try_into().ok()?)))
    }

    /// Splits a key into series and number; `None` if the key belongs to no series.
    pub(crate) fn of_key(key: &[u8], is_in_series: IsInSeries) -> Option<(Self, u64)> {
        Self::split(key).filter(|_| is_in_series(key))
    }

    /// Which keys start with `prefix`: the name of their series, and the range of their final numbers.
    /// `None` unless the prefix has a whole name and at least one byte of the number.
    pub(crate) fn of_prefix(
        prefix: &[u8],
        is_in_series: IsInSeries,
    ) -> Option<(Self, RangeInclusive<u64>)> {
        if prefix.len() <= SERIES_BYTES {
            return None;
        }
        let filled_with = |byte| {
            let mut key = [byte; KEY_BYTES];
            key.get_mut(..prefix.len())?.copy_from_slice(prefix);
            Self::of_key(&key, is_in_series)
        };
        let (series, first) = filled_with(0)?;
        let (_, last) = filled_with(u8::MAX)?;
        Some((series, first..=last))
    }

    pub(crate) fn key(self, number: u64) -> Bytes {
        [&self.0[..], &number.to_be_bytes()].concat().into()
    }

    /// An exclusive start key for listing the parts of this series from `number` on.
    pub(crate) fn before(self, number: u64) -> Bytes {
        match number.checked_sub(1) {
            Some(previous) => self.key(previous),
            None => Bytes::copy_from_slice(&self.0),
        }
    }
}

/// An exclusive start key for listing the parts of series whose keys start with `prefix`.
pub(crate) fn before_prefix(prefix: &[u8]) -> &[u8] {
    &prefix[..prefix.len().min(KEY_BYTES - 1)]
}

/// A set of parts of series.
#[derive(Clone, Debug, Default)]
pub(crate) struct Selection(BTreeMap<Series, Numbers>);

impl Selection {
    pub(crate) fn insert(&mut self, series: Series, numbers: RangeInclusive<u64>) {
        self.0.entry(series).or_default().insert(numbers);
    }

    pub(crate) fn insert_all(&mut self, series: Series, numbers: &Numbers) {
        numbers.ranges().for_each(|range| self.insert(series, range));
    }

    pub(crate) fn add(&mut self, other: &Self) {
        other.iter().for_each(|(series, numbers)| self.insert_all(series, numbers));
    }

    pub(crate) fn remove(&mut self, series: Series, numbers: &Numbers) {
        let Some(own) = self.0.remove(&series) else { return };
        self.insert_all(series, &own.without(numbers));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn get(&self, series: Series) -> Option<&Numbers> {
        self.0.get(&series)
    }

    pub(crate) fn contains(&self, series: Series, number: u64) -> bool {
        self.get(series).is_some_and(|numbers| numbers.contains(number))
    }

    /// The members of `numbers` that are not in the set.
    pub(crate) fn others(&self, series: Series, numbers: &Numbers) -> Numbers {
        self.get(series).map_or_else(|| numbers.clone(), |own| numbers.without(own))
    }

    /// The set's keys that sort after `after`, which must be empty or the key of a part of a series.
    pub(crate) fn keys_after(&self, after: &[u8]) -> impl Iterator<Item = Bytes> {
        let passed = Series::split(after);
        let first_series = passed.map_or(Series([0; SERIES_BYTES]), |(series, _)| series);
        self.0.range(first_series..).flat_map(move |(series, numbers)| {
            let passed = passed.filter(|(of, _)| of == series).map(|(_, number)| number);
            let left = numbers.without(&passed.map(|it| Numbers::of(0..=it)).unwrap_or_default());
            let ranges: Vec<_> = left.ranges().collect();
            ranges.into_iter().flatten().map(|number| series.key(number))
        })
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Series, &Numbers)> {
        self.0.iter().map(|(series, numbers)| (*series, numbers))
    }
}
