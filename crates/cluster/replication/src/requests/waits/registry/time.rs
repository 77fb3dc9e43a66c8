//! Wakes the readers for whom time has made entries due, or for whom RATE allows more.

use streams::State;

use super::Registry;
use super::readers::QueueName;
use crate::requests::waits::registry::Queue;

impl Registry {
    /// Wakes the readers that may now take a pending entry, because it has been pending long enough for
    /// their CLAIM option or their group's policy. Also wakes the readers of a group whose pause is
    /// over.
    pub(crate) fn time_passed(&mut self, state: &State, now_ms: u64) {
        if state.has_upkeep() {
            let is_due = |((key, group), queue): &(&QueueName, &Queue)| {
                queue.has_passed_over
                    || group.as_ref().is_some_and(|group| state.has_entry_for(key, group, now_ms))
            };
            let due =
                Vec::from_iter(self.queues.iter().filter(is_due).map(|(name, _)| name.clone()));
            due.iter().for_each(|name| self.wake_for_entries(state, name, now_ms));
        }
        for place in self.claims.clone() {
            if self.may_claim(state, place, now_ms) {
                self.wake(place);
            }
        }
    }

    /// The earliest time at which the RATE limit of a consumer group with waiting readers releases
    /// entries that it holds back.
    pub(crate) fn next_alarm_ms(&self) -> Option<u64> {
        self.alarms.first().map(|(ms, _)| *ms)
    }

    /// Wakes the waiting readers of the consumer groups whose RATE limit allows further deliveries at
    /// `now_ms`.
    pub(crate) fn ring_alarms(&mut self, state: &State, now_ms: u64) {
        while let Some((_, name)) = self.alarms.first().filter(|(ms, _)| *ms <= now_ms).cloned() {
            self.set_alarm(&name, None);
            self.wake_for_entries(state, &name, now_ms);
        }
    }

    pub(super) fn set_alarm(&mut self, name: &QueueName, alarm_ms: Option<u64>) {
        let Some(queue) = self.queues.get_mut(name) else { return };
        if let Some(before_ms) = std::mem::replace(&mut queue.alarm_ms, alarm_ms) {
            self.alarms.remove(&(before_ms, name.clone()));
        }
        self.alarms.extend(alarm_ms.map(|ms| (ms, name.clone())));
    }
}
