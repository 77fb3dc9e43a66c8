//! Where the jobs of a group are, and whose a dead letter is.

use base::EntryId;
use bytes::Bytes;

/// A RENAME of a stream, as one of its dead-letter streams records it. Entries never change, so the earlier letters keep
/// the old name in `weir-stream`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Renaming {
    pub from: Bytes,
    pub to: Bytes,
    /// The last id of the dead-letter stream at that time.
    pub up_to: EntryId,
}

/// The renamings that a dead-letter stream has recorded, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Renamings(pub Vec<Renaming>);

impl Renamings {
    /// The present name of the stream that the dead letter with this id calls `stream`.
    pub fn present_name(&self, letter_id: EntryId, stream: Bytes) -> Bytes {
        let later = self.0.iter().filter(|it| letter_id <= it.up_to);
        later.fold(stream, |name, it| if name == it.from { it.to.clone() } else { name })
    }

    /// All that a dead letter may call the stream whose present name this is.
    pub(crate) fn names_of<'a>(&'a self, present: &'a Bytes) -> Vec<&'a Bytes> {
        let mut names = vec![present];
        for renaming in self.0.iter().rev() {
            if names.contains(&&renaming.to) && !names.contains(&&renaming.from) {
                names.push(&renaming.from);
            }
        }
        names
    }

    pub(crate) fn names_bytes(&self) -> usize {
        self.0.iter().map(|it| it.from.len() + it.to.len()).sum()
    }
}

/// A stream that may have dead letters of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LetterStream {
    pub key: Bytes,
    pub last_id: EntryId,
    pub renamings: Renamings,
    /// Whether the group's policy names it. Otherwise the group or its stream has used it earlier.
    pub is_present: bool,
}

/// Where a dead letter is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LetterPlace {
    pub key: Bytes,
    pub id: EntryId,
}

/// Where the jobs of a group are at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Whereabouts {
    /// The shard's clock.
    pub now_ms: u64,
    /// That of the group's stream.
    pub last_id: EntryId,
    /// No scheduled entry has a greater `seq` in its position, and each later one gets a greater one. `None` if the stream has no
    /// scheduled entries.
    pub sequence_max: Option<u64>,
    pub groups_count: u64,
    pub keeps_outcomes: bool,
    /// Whether the stream may have [copies](super::copies) of jobs.
    pub has_copies: bool,
    /// Only those that have entries.
    pub letter_streams: Vec<LetterStream>,
    /// The newest dead letter of each job that the query has named. If they don't fit one read, those of the last jobs are
    /// missing. `None` while some dead letters are not indexed yet.
    pub letters: Option<Vec<Option<LetterPlace>>>,
}

impl Whereabouts {
    pub(crate) fn records_count(&self) -> usize {
        let of_streams = self.letter_streams.iter().map(|it| 1 + it.renamings.0.len());
        1 + of_streams.sum::<usize>() + self.letters.as_ref().map_or(0, Vec::len)
    }

    pub(crate) fn names_bytes(&self) -> usize {
        let of_streams =
            self.letter_streams.iter().map(|it| it.key.len() + it.renamings.names_bytes());
        let of_letters = self.letters.iter().flatten().flatten().map(|it| it.key.len());
        of_streams.chain(of_letters).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_letter_follows_only_the_renamings_that_came_after_it() {
        let id = |ms| EntryId::new(ms, 0);
        let renamed = |from: &'static str, to: &'static str, ms| Renaming {
            from: from.into(),
            to: to.into(),
            up_to: id(ms),
        };
        let all = Renamings(vec![renamed("a", "b", 5), renamed("b", "c", 7), renamed("a", "d", 9)]);
        let owner = |ms, name: &'static str| all.present_name(id(ms), name.into());
        assert_eq!(
            [owner(5, "a"), owner(6, "b"), owner(6, "a"), owner(10, "a")],
            ["c", "c", "d", "a"]
        );
        assert_eq!(all.names_of(&"c".into()), ["c", "b", "a"]);
    }
}
