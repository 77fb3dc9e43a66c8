//! Tells new losses of groups from those that happened before this node led their shard. No I/O.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::subjects::Name;

/// The `lost_count` of the groups of one shard that have one, by a hash of their names. A *round* is one scan of all
/// streams of the shard. A group is forgotten when a whole round has not seen it.
#[derive(Debug, Default)]
pub(super) struct Losses {
    this_round: HashMap<u64, u64>,
    /// `None` during the first round, in which any count may be an old one.
    last_round: Option<HashMap<u64, u64>>,
}

impl Losses {
    /// Notes a group's count, and returns how many entries are newly lost. `shown_count` is its count in the metrics.
    pub(super) fn note(&mut self, name: &Name, count: u64, shown_count: Option<u64>) -> u64 {
        let mut hasher = DefaultHasher::new();
        name.hash(&mut hasher);
        let hash = hasher.finish();
        let in_this_round = match count {
            0 => self.this_round.remove(&hash),
            _ => self.this_round.insert(hash, count),
        };
        let in_last_round = self.last_round.as_mut().map(|it| it.remove(&hash).unwrap_or(0));
        let before = in_this_round.or(in_last_round).or(shown_count).unwrap_or(count);
        // A lower count is that of a new group with the same name.
        count.checked_sub(before).unwrap_or(count)
    }

    pub(super) fn end_round(&mut self) {
        self.last_round = Some(std::mem::take(&mut self.this_round));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_is_reported_once_also_for_a_group_that_was_never_shown() {
        let name = |key: &'static str| (key.into(), "g".into());
        let mut losses = Losses::default();
        assert_eq!(losses.note(&name("old"), 7, None), 0);
        assert_eq!(losses.note(&name("shown"), 2, Some(0)), 2);
        losses.end_round();
        for (key, count, new) in
            [("old", 7, 0), ("old", 9, 2), ("old", 9, 0), ("unseen", 1, 1), ("old", 3, 3)]
        {
            assert_eq!(losses.note(&name(key), count, None), new, "{key} {count}");
        }
        losses.end_round();
        losses.end_round();
        assert_eq!(losses.last_round, Some(HashMap::new()));
    }
}
