//! Requests that took at least `latency-monitor-threshold`, by second, for LATENCY.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;

use crate::limits;

/// Redis's event names: for commands without the flag "fast", and for those with it.
const EVENTS: [&str; 2] = ["command", "fast-command"];

/// One second with at least one slow request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sample {
    /// Unix time.
    pub(crate) at_s: u64,
    /// The duration of the slowest request of that second.
    pub(crate) ms: u64,
}

/// The samples of one event.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct History {
    /// The slowest request since the last reset, samples that were dropped included.
    pub(crate) ms_max: u64,
    /// The event's samples, oldest first.
    pub(crate) samples: VecDeque<Sample>,
}

/// The samples of one node.
#[derive(Debug, Default)]
pub(crate) struct Latency(Mutex<BTreeMap<&'static str, History>>);

impl Latency {
    pub(crate) fn record(&self, is_fast: bool, at_s: u64, ms: u64) {
        let mut events = self.0.lock();
        let history = events.entry(EVENTS[usize::from(is_fast)]).or_default();
        history.ms_max = history.ms_max.max(ms);
        match history.samples.back_mut() {
            Some(last) if last.at_s == at_s => last.ms = last.ms.max(ms),
            _ => history.samples.push_back(Sample { at_s, ms }),
        }
        if history.samples.len() > limits::LATENCY_SAMPLES_MAX {
            history.samples.pop_front();
        }
    }

    /// Every event with samples.
    pub(crate) fn events(&self) -> BTreeMap<&'static str, History> {
        self.0.lock().clone()
    }

    /// Removes the events that `is_named` selects; returns how many it removed.
    pub(crate) fn reset(&self, is_named: impl Fn(&str) -> bool) -> usize {
        let mut events = self.0.lock();
        let before = events.len();
        events.retain(|event, _| !is_named(event));
        before - events.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_is_one_sample_and_samples_are_bounded() {
        let latency = Latency::default();
        latency.record(true, 5, 10);
        latency.record(true, 5, 30);
        latency.record(true, 5, 20);
        let expected = vec![Sample { at_s: 5, ms: 30 }];
        assert_eq!(latency.events()["fast-command"].samples, expected);
        (0..1000).for_each(|at_s| latency.record(false, at_s, 1));
        assert_eq!(latency.events()["command"].samples.len(), limits::LATENCY_SAMPLES_MAX);
        assert_eq!(latency.reset(|event| event == "command"), 1);
        assert_eq!(latency.reset(|_| true), 1);
    }
}
