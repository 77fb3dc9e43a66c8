//! Decides from sizes when the live parts are counted, and when they are copied. No I/O.

use crate::limits::FILE_BYTES_PER_STORED_MAX;

/// Divisor of the stored bytes: the live parts are counted again when the stored bytes have fallen by a
/// sixteenth. Counting all records costs far less than sweeping a sixteenth of them.
const FALL_PART: u64 = 16;

/// Copying the store to free orphaned chunks is worthwhile only if the live data is at most this many times
/// their size.
const LIVE_PER_ORPHAN: u64 = 2;

/// The sizes of a store that are known without scanning its records.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sizes {
    pub(super) file_bytes: u64,
    /// The estimated size of the data in the store, including garbage that is not swept yet.
    pub(super) stored_bytes: u64,
    pub(super) orphans_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    Nothing,
    Survey,
    Copy { live_bytes: u64 },
}

#[derive(Debug, Default)]
pub(super) struct Trigger {
    /// The most stored bytes since the last survey.
    peak_bytes: u64,
    /// The sizes at the last survey, and the live bytes that it found.
    surveyed: Option<(Sizes, u64)>,
}

impl Sizes {
    fn is_wasteful(self, live_bytes: u64, slack_bytes: u64) -> bool {
        let allowed = live_bytes.saturating_mul(FILE_BYTES_PER_STORED_MAX);
        self.file_bytes > allowed.saturating_add(slack_bytes)
            || self.orphans_bytes > slack_bytes.max(live_bytes / LIVE_PER_ORPHAN)
    }
}

impl Trigger {
    pub(super) fn need(&mut self, now: Sizes, slack_bytes: u64) -> Need {
        self.peak_bytes = self.peak_bytes.max(now.stored_bytes);
        if now.file_bytes <= slack_bytes {
            return Need::Nothing;
        }
        // The sweep may have only begun with a large deletion.
        let has_fallen =
            self.peak_bytes - now.stored_bytes > self.peak_bytes.max(slack_bytes) / FALL_PART;
        let has_grown = |then: &Sizes| {
            now.file_bytes > then.file_bytes.saturating_add(slack_bytes)
                || now.stored_bytes > then.stored_bytes.saturating_add(slack_bytes)
        };
        match self.surveyed.filter(|(then, _)| !has_fallen && !has_grown(then)) {
            Some((_, live_bytes)) if now.is_wasteful(live_bytes, slack_bytes) => {
                Need::Copy { live_bytes }
            }
            None if has_fallen || now.is_wasteful(now.stored_bytes, slack_bytes) => Need::Survey,
            Some(_) | None => Need::Nothing,
        }
    }

    pub(super) fn surveyed(&mut self, now: Sizes, live_bytes: u64) {
        self.peak_bytes = now.stored_bytes;
        self.surveyed = Some((now, live_bytes));
    }

    /// Records the sizes of a store that was just replaced by its copy. A fresh copy's file can't get
    /// smaller, whatever the estimates say.
    pub(super) fn copied(&mut self, now: Sizes) {
        self.surveyed(now, now.stored_bytes.max(now.file_bytes / FILE_BYTES_PER_STORED_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SLACK: u64 = 100;

    fn sizes(file_bytes: u64, stored_bytes: u64) -> Sizes {
        Sizes { file_bytes, stored_bytes, orphans_bytes: 0 }
    }

    #[test]
    fn a_file_is_copied_only_after_a_survey_has_found_it_wasteful() {
        let mut trigger = Trigger::default();
        assert_eq!(trigger.need(sizes(3_100, 1_000), SLACK), Need::Nothing);
        assert_eq!(trigger.need(sizes(3_200, 1_000), SLACK), Need::Survey);
        trigger.surveyed(sizes(3_200, 1_000), 2_000);
        assert_eq!(trigger.need(sizes(3_250, 1_000), SLACK), Need::Nothing);
        assert_eq!(trigger.need(sizes(3_400, 1_000), SLACK), Need::Survey);
        trigger.surveyed(sizes(3_400, 1_000), 900);
        assert_eq!(trigger.need(sizes(3_400, 1_000), SLACK), Need::Copy { live_bytes: 900 });
    }

    #[test]
    fn a_large_deletion_is_noticed_long_before_it_is_swept() {
        let mut trigger = Trigger::default();
        assert_eq!(trigger.need(sizes(20_000, 16_000), SLACK), Need::Nothing);
        assert_eq!(trigger.need(sizes(20_000, 15_100), SLACK), Need::Nothing);
        assert_eq!(trigger.need(sizes(20_000, 14_900), SLACK), Need::Survey);
    }

    #[test]
    fn many_orphans_are_worth_a_copy() {
        let need = |orphans_bytes| {
            Trigger::default().need(Sizes { orphans_bytes, ..sizes(2_500, 1_000) }, SLACK)
        };
        assert_eq!(need(500), Need::Nothing);
        assert_eq!(need(501), Need::Survey);
    }

    #[test]
    fn a_fresh_copy_is_not_copied_again() {
        let mut trigger = Trigger::default();
        trigger.copied(sizes(9_000, 1_000));
        assert_eq!(trigger.need(sizes(9_000, 1_000), SLACK), Need::Nothing);
    }
}
