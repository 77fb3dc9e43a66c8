//! The rules by which a shard applies commands and hashes its state. A log entry switches them, so
//! every replica replays each command by the same ones.

use base::{Feature, Format};

/// A shard goes from one set of rules to the next, and never back.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Up to format 7: a policy governs only reads with `>`, and retention removes whole blocks.
    #[default]
    Lenient,
    /// No format stops at these rules: they come with the paged ones.
    ///
    /// * A policy's limit and delays hold on every path that delivers, except XCLAIM.
    /// * A redelivery that is an entry's last comes alone in its reply.
    /// * An entry for which no retry follows is given up without a delay.
    /// * A dead letter has one story, and a redrive deletes it only if it will be delivered.
    /// * Groups count the entries that were removed before they handled them.
    /// * KEEP-MS removes single entries, and only those whose ids are times.
    Strict,
    /// From format 11 on. The strict rules hold, and nothing needs the whole index of a stream, so
    /// checkpoints may fold it into pages.
    Paged,
    /// From format 12 on. The paged rules hold, and:
    ///
    /// * MINID keeps the blocked entries of a group that has read up to that id.
    /// * A stream is not idle while a paused group has unread entries, nor right after the pause.
    /// * A rejected entry leaves the pending list once its stream no longer has it.
    /// * A redrive that appends an entry anew appends the later ones of its key, too.
    /// * A restore accepts collections.
    Careful,
    /// From format 13 on. The careful rules hold, and:
    ///
    /// * A limit refuses a request, instead of shortening a reply that can't say so.
    /// * A transaction or script ends at the first limit that it meets, and a large one is undone.
    /// * Scripts have larger budgets, and a log entry runs only as many as fit into one budget.
    /// * A trim with ACKED reads only the blocks of which a group refers to some entries, but not to all.
    /// * A scan of a collection ends, however many elements are added meanwhile.
    /// * A stream is not idle while one of its dead letters exists.
    Whole,
}

impl Rules {
    /// In the order of the numbers by which they are encoded.
    pub(crate) const ALL: [Self; 5] =
        [Self::Lenient, Self::Strict, Self::Paged, Self::Careful, Self::Whole];

    /// The newest rules that a cluster with this format allows.
    pub fn of(format: Format) -> Self {
        if format.has(Feature::WholeRules) {
            Self::Whole
        } else if format.has(Feature::CarefulRules) {
            Self::Careful
        } else if format.has(Feature::Archive) {
            Self::Paged
        } else {
            Self::Lenient
        }
    }

    pub(crate) fn are_strict(self) -> bool {
        self >= Self::Strict
    }

    pub(crate) fn are_paged(self) -> bool {
        self >= Self::Paged
    }

    pub(crate) fn are_careful(self) -> bool {
        self >= Self::Careful
    }

    pub fn are_whole(self) -> bool {
        self >= Self::Whole
    }
}
