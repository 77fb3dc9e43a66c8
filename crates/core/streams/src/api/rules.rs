//! The rules by which a shard applies commands and hashes its state. A log entry switches them, so
//! every replica replays each command by the same ones.

use base::{Feature, Format};

/// A version of the rules for applying commands, named after its cluster format. Each version adds to
/// the previous one, and a shard never returns to an older version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rules {
    /// Up to format 7: a policy governs only reads with `>`, and retention removes whole blocks.
    #[default]
    V1,
    /// No released format stops at these rules: they come with those of format 11.
    ///
    /// * A policy's limit and delays hold on every path that delivers, except XCLAIM.
    /// * A redelivery that is an entry's last comes alone in its reply.
    /// * An entry for which no retry follows is given up without a delay.
    /// * A dead letter has one story, and a redrive deletes it only if it will be delivered.
    /// * Groups count the entries that were removed before they handled them.
    /// * KEEP-MS removes single entries, and only those whose ids are times.
    V10,
    /// Nothing needs the whole index of a stream, so checkpoints may fold it into pages.
    V11,
    /// * MINID keeps the blocked entries of a group that has read up to that id.
    /// * A stream is not idle while a paused group has unread entries, nor right after the pause.
    /// * A rejected entry leaves the pending list once its stream no longer has it.
    /// * A redrive that appends an entry anew appends the later ones of its key, too.
    /// * A restore accepts collections.
    V12,
    /// * A limit refuses a request, instead of shortening a reply that can't say so.
    /// * A transaction or script ends at the first limit that it meets, and a large one is undone.
    /// * Scripts have larger budgets, and a log entry runs only as many as fit into one budget.
    /// * A trim with ACKED reads only the blocks of which a group refers to some entries, but not to all.
    /// * A scan of a collection ends, however many elements are added meanwhile.
    /// * A stream is not idle while one of its dead letters exists.
    V13,
    /// * A group tracks the open deliveries of each call, and gives out last deliveries by them.
    /// * Owners keep the ACKWAIT of their delivery, and get a grace period after an outage.
    /// * A retry uses the turn of its key, needs a free place under MAXPENDING, and yields to new entries.
    /// * A pending entry that has left its stream counts against no bound.
    /// * A stream is not idle while a policy holds back its entries.
    /// * A command that MAXBACKLOG refuses moves the shard's clock, as other refused commands do.
    V14,
}

impl Rules {
    /// All versions, in the order of the numbers by which they are encoded.
    pub(crate) const ALL: [Self; 6] =
        [Self::V1, Self::V10, Self::V11, Self::V12, Self::V13, Self::V14];

    /// The newest rules that a cluster with this format allows.
    pub fn of(format: Format) -> Self {
        if format.has(Feature::RulesV14) {
            Self::V14
        } else if format.has(Feature::RulesV13) {
            Self::V13
        } else if format.has(Feature::RulesV12) {
            Self::V12
        } else if format.has(Feature::Archive) {
            Self::V11
        } else {
            Self::V1
        }
    }
}
