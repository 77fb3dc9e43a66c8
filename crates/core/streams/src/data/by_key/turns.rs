//! The line in which the ready keys of a group with FAIRBY or PRIORITYBY wait for their turns. A key is the hash
//! of its queue.

use super::discipline::Discipline;
use crate::data::containers::number_queue::NumberQueue;
use crate::data::containers::shared_map::SharedMap;
use crate::data::heap::HeapBytes;

/// The keys that may have an entry delivered, the next one first.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turns {
    pub(crate) line: NumberQueue,
    /// The place of each key, derived from `line`.
    places: SharedMap<u64, u64>,
}

impl Turns {
    /// Puts a key behind the others of its level, unless it has a place.
    pub(super) fn join(&mut self, key: u64, discipline: Discipline) {
        let places = discipline.places_of(key);
        if !self.places.contains_key(&key) {
            self.places.insert(key, self.line.push_back_within(&places, key));
        }
    }

    pub(super) fn leave(&mut self, key: u64) {
        if let Some(place) = self.places.remove(&key) {
            self.line.remove(&place);
        }
    }

    /// The place of the first key. It changes when that key's turn ends, or the key leaves the line.
    pub(crate) fn first_place(&self) -> Option<u64> {
        self.line.first().map(|(place, _)| *place)
    }

    /// Moves the first key behind the others of its level.
    pub(super) fn rotate(&mut self, discipline: Discipline) {
        if self.line.len() > 1
            && let Some(key) = self.line.pop_front()
        {
            self.places.insert(key, self.line.push_back_within(&discipline.places_of(key), key));
        }
    }

    pub(super) fn clear(&mut self) {
        self.line.retain(|_, _| false);
        self.places = SharedMap::default();
    }

    /// Derives the places after the line was loaded. Returns `false` if it has a key twice, or among those
    /// of another level.
    pub(super) fn link(&mut self, discipline: Discipline) -> bool {
        self.places = self.line.iter().map(|(place, key)| (*key, *place)).collect();
        self.places.len() == self.line.len()
            && self.places.iter().all(|(key, place)| discipline.places_of(*key).contains(place))
    }
}

impl HeapBytes for Turns {
    fn heap_bytes(&self) -> usize {
        self.line.heap_bytes() + self.places.heap_bytes()
    }
}
