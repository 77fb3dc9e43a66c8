//! Sets of numbers, most of which are consecutive.

use std::ops::RangeInclusive;

/// A set of numbers, kept as ranges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Numbers {
    /// The first and the last number of each range. They ascend, and no two touch.
    ranges: Vec<(u64, u64)>,
}

impl Numbers {
    /// The numbers of a range that is not empty.
    pub(crate) fn of(range: RangeInclusive<u64>) -> Self {
        Self { ranges: vec![range.into_inner()] }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub(crate) fn count(&self) -> u64 {
        self.ranges().map(|range| length(&range)).fold(0, u64::saturating_add)
    }

    /// The range from the set's lowest number to its highest; `None` if the set is empty.
    pub(crate) fn span(&self) -> Option<RangeInclusive<u64>> {
        Some(self.ranges.first()?.0..=self.ranges.last()?.1)
    }

    pub(crate) fn ranges(&self) -> impl ExactSizeIterator<Item = RangeInclusive<u64>> + '_ {
        self.ranges.iter().map(|(first, last)| *first..=*last)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = u64> + '_ {
        self.ranges().flatten()
    }

    /// The ranges that end at or after a number.
    fn ranges_from(&self, number: u64) -> &[(u64, u64)] {
        &self.ranges[self.ranges.partition_point(|(_, last)| *last < number)..]
    }

    /// The end of the run of consecutive numbers that contains `number`; `None` if it is not in the
    /// set.
    pub(crate) fn end_of_range(&self, number: u64) -> Option<u64> {
        let (first, last) = self.ranges_from(number).first()?;
        (*first <= number).then_some(*last)
    }

    pub(crate) fn contains(&self, number: u64) -> bool {
        self.end_of_range(number).is_some()
    }

    /// How many numbers of the set are below `number`; `None` if `number` is not in the set.
    pub(crate) fn position(&self, number: u64) -> Option<u64> {
        let mut before = 0;
        for range in self.ranges() {
            if range.contains(&number) {
                return Some(before + (number - range.start()));
            }
            before += length(&range);
        }
        None
    }

    /// Adds the numbers of a range that is not empty.
    pub(crate) fn insert(&mut self, range: RangeInclusive<u64>) {
        let (first, last) = range.into_inner();
        let from = self.ranges.partition_point(|(_, end)| end.saturating_add(1) < first);
        let to = self.ranges.partition_point(|(start, _)| *start <= last.saturating_add(1));
        let touched = &self.ranges[from..to];
        let first = touched.first().map_or(first, |(start, _)| first.min(*start));
        let last = touched.last().map_or(last, |(_, end)| last.max(*end));
        self.ranges.splice(from..to, [(first, last)]);
    }

    pub(crate) fn insert_all(&mut self, other: &Self) {
        other.ranges().for_each(|range| self.insert(range));
    }

    /// The numbers that are not in `other`.
    pub(crate) fn without(&self, other: &Self) -> Self {
        let mut ranges = Vec::new();
        for &(first, last) in &self.ranges {
            let mut next = Some(first);
            let cuts = other.ranges_from(first).iter().take_while(|(start, _)| *start <= last);
            for &(start, end) in cuts {
                ranges.extend(next.filter(|next| *next < start).map(|next| (next, start - 1)));
                next = end.checked_add(1);
            }
            ranges.extend(next.filter(|next| *next <= last).map(|next| (next, last)));
        }
        Self { ranges }
    }

    /// The numbers that are in `other`, too.
    pub(crate) fn within(&self, other: &Self) -> Self {
        self.without(&self.without(other))
    }
}

fn length(range: &RangeInclusive<u64>) -> u64 {
    (range.end() - range.start()).saturating_add(1)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use base::{Entropy, SeededEntropy};

    use super::*;

    /// Odd seeds give the greatest numbers that there are.
    fn random(entropy: &SeededEntropy, lowest: u64) -> (Numbers, BTreeSet<u64>) {
        let mut numbers = Numbers::default();
        let mut model = BTreeSet::new();
        for _ in 0..entropy.below(8) {
            let first = lowest + entropy.below(40);
            let range = first..=first.saturating_add(entropy.below(6));
            numbers.insert(range.clone());
            model.extend(range);
        }
        (numbers, model)
    }

    #[test]
    fn random_sets_agree_with_plain_ones() {
        for seed in 0..500 {
            let entropy = SeededEntropy::new(seed);
            let lowest = if seed % 2 == 0 { 0 } else { u64::MAX - 39 };
            let (one, one_model) = random(&entropy, lowest);
            let (other, other_model) = random(&entropy, lowest);
            assert!(one.iter().eq(one_model.iter().copied()));
            assert!(one.ranges.windows(2).all(|pair| pair[0].1 + 1 < pair[1].0), "{one:?}");
            assert_eq!(one.count(), one_model.len() as u64);
            assert!(one.without(&other).iter().eq(&one_model - &other_model));
            assert!(one.within(&other).iter().eq(&one_model & &other_model));
            for number in lowest..=lowest + 39 {
                let position = one_model.iter().position(|it| *it == number);
                assert_eq!(one.position(number), position.map(|it| it as u64));
                assert_eq!(one.contains(number), position.is_some());
            }
        }
    }
}
