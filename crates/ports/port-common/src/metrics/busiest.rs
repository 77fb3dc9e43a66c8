//! The streams with the most appends through this node. They are counted only while somebody asks.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

/// The most streams whose appends are counted in one period. The first streams to get an append are chosen, so
/// a busy stream is almost surely among them.
const COUNTED_MAX: usize = 1000;

/// The longest stream name in a node's figures. Longer names are left out, because the figures are sent
/// to peers every second.
pub(super) const NAME_BYTES_MAX: usize = 1024;

const LISTED_MAX: usize = 10;

/// The shortest period over which append rates are measured.
const PERIOD: Duration = Duration::from_millis(1900);

/// Appends are no longer counted once nobody has requested the rates for this long.
const UNASKED_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub struct Busiest {
    is_counting: AtomicBool,
    period: Mutex<Period>,
}

#[derive(Debug, Default)]
struct Period {
    began: Duration,
    appends: BTreeMap<Bytes, u64>,
    /// The busiest streams of the previous period, with their appends per second.
    rates: Vec<(Bytes, u64)>,
}

impl Busiest {
    pub(super) fn note(&self, key: &Bytes, entries_count: u64) {
        if !self.is_counting.load(Ordering::Relaxed) || key.len() > NAME_BYTES_MAX {
            return;
        }
        let appends = &mut self.period.lock().appends;
        if let Some(count) = appends.get_mut(key) {
            *count += entries_count;
        } else if appends.len() < COUNTED_MAX {
            // A copy, since `key` is a slice that keeps its whole request in memory.
            appends.insert(Bytes::copy_from_slice(key), entries_count);
        }
    }

    /// The busiest streams, with their appends a second. The first call starts the counting.
    pub(super) fn rates(&self, now: Duration) -> Vec<(Bytes, u64)> {
        let mut period = self.period.lock();
        if !self.is_counting.swap(true, Ordering::Relaxed) {
            *period = Period { began: now, ..Period::default() };
        }
        let length = now.saturating_sub(period.began);
        if length >= PERIOD {
            let ms = u64::try_from(length.as_millis()).unwrap_or(u64::MAX);
            let appends = std::mem::take(&mut period.appends).into_iter();
            let mut rates: Vec<_> =
                appends.map(|(key, count)| (key, (count * 1000).div_ceil(ms))).collect();
            rates.sort_by_key(|(_, rate)| Reverse(*rate));
            rates.truncate(LISTED_MAX);
            *period = Period { began: now, appends: BTreeMap::new(), rates };
        }
        period.rates.clone()
    }

    /// Stops counting appends per stream if nobody has asked for the rates lately. Must be called
    /// regularly.
    pub fn rest(&self, now: Duration) {
        let mut period = self.period.lock();
        if now.saturating_sub(period.began) > UNASKED_MAX {
            self.is_counting.store(false, Ordering::Relaxed);
            *period = Period::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn appends_are_counted_only_while_somebody_asks() {
        let busiest = Busiest::default();
        let append =
            |key: &'static str, count| (0..count).for_each(|_| busiest.note(&key.into(), 1));
        let at = Duration::from_secs;
        append("early", 5);
        assert_eq!(busiest.rates(at(100)), []);
        append("slow", 2);
        append("fast", 20);
        assert_eq!(busiest.rates(at(102)), [("fast".into(), 10), ("slow".into(), 1)]);
        busiest.rest(at(113));
        append("late", 5);
        assert!(busiest.period.lock().appends.is_empty());
    }
}
