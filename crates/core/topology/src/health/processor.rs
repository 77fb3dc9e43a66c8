//! Judges whether a node is slow: it waits for a processor far longer than its peers, although it does little.

use std::collections::VecDeque;
use std::time::Duration;

use base::TimeoutScale;

use super::vitals::SAMPLE_EVERY;

/// The number of recent samples by which a node is judged. A single pause doesn't move their median.
const SAMPLES_COUNT: usize = 9;

/// The median wait of a slow node is at least this long, and at least `SLOW_FACTOR` times the long waits
/// (upper quartiles) of most peers.
const SLOW_WAIT_MS: u16 = 30;
const SLOW_FACTOR: u16 = 5;

/// A node must seem slow for this long before it counts as slow. Meanwhile the peers can report a slowdown
/// that they share.
const SLOW_AFTER: Duration = Duration::from_secs(2);

/// A node still counts as slow for this long after it was last judged slow, because a throttled node's waits
/// for a processor vary with its load.
const SLOW_KEPT: Duration = Duration::from_secs(30);

/// A node that uses more than a quarter of a core counts as busy, not slow: any other leader with that load
/// would wait as long for a processor.
const BUSY_PART: u32 = 4;

#[derive(Debug)]
pub(super) struct Processor {
    scale: TimeoutScale,
    /// The wait and the processor time of each sample.
    samples: VecDeque<(Duration, Duration)>,
    suspected_for: Duration,
    /// For how much longer the node counts as slow.
    slow_for: Duration,
}

impl Processor {
    pub(super) fn new(scale: TimeoutScale) -> Self {
        let samples = VecDeque::from([Default::default(); SAMPLES_COUNT]);
        Self { scale, samples, suspected_for: Duration::ZERO, slow_for: Duration::ZERO }
    }

    pub(super) fn observe(&mut self, wait: Duration, used: Duration, peer_waits_ms: &[u16]) {
        self.samples.pop_front();
        self.samples.push_back((wait, used));
        let median_ms = self.wait_ms(SAMPLES_COUNT / 2);
        let far_faster = peer_waits_ms.iter().filter(|it| **it <= median_ms / SLOW_FACTOR);
        let is_suspect = median_ms >= SLOW_WAIT_MS
            && 2 * far_faster.count() > peer_waits_ms.len()
            && !self.is_busy();
        self.suspected_for =
            if is_suspect { self.suspected_for + SAMPLE_EVERY } else { Duration::ZERO };
        self.slow_for = if self.suspected_for >= SLOW_AFTER {
            SLOW_KEPT
        } else {
            self.slow_for.saturating_sub(SAMPLE_EVERY)
        };
    }

    pub(super) fn is_slow(&self) -> bool {
        !self.slow_for.is_zero()
    }

    /// The upper quartile of this node's waits for a processor, which is reported to its peers. If all nodes
    /// slow down, it rises before any node's median does.
    pub(super) fn long_wait_ms(&self) -> u16 {
        self.wait_ms(SAMPLES_COUNT * 3 / 4)
    }

    /// The wait at index `position` when the samples are sorted from the shortest, in milliseconds divided by
    /// the timeout scale.
    fn wait_ms(&self, position: usize) -> u16 {
        let mut waits: Vec<Duration> = self.samples.iter().map(|(wait, _)| *wait).collect();
        waits.sort_unstable();
        let unit = self.scale.apply(Duration::from_millis(1));
        u16::try_from(waits[position].as_micros() / unit.as_micros()).unwrap_or(u16::MAX)
    }

    fn is_busy(&self) -> bool {
        let used: Duration = self.samples.iter().map(|(_, used)| *used).sum();
        let passed: Duration = self.samples.iter().map(|(wait, _)| *wait + SAMPLE_EVERY).sum();
        used > passed / BUSY_PART
    }
}
