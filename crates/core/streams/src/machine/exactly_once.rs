//! Exactly-once commands: which commands of a gateway were applied, and the replies that it may
//! request again.
//!
//! ```text
//! sequence   1 .. lowest unanswered .. last applied   last applied + 1
//!            forgotten     | kept replies             the only one that is applied next
//! ```
//! The sequence numbers of an incarnation start at [`SEQUENCE_FIRST`](crate::SEQUENCE_FIRST) and
//! are contiguous in each shard, except for those that the leader answered without the log
//! ([`State::skip`]).

use base::planted::{Bug, is_planted};

use crate::api::limits::{KEPT_REPLIES_MAX, KEPT_REPLY_BYTES_MAX};
use crate::api::reply::{EntryRef, Reply};
use crate::api::session::{Admit, NotAdmitted, Origin};
use crate::shard::dirty;
use crate::shard::state::State;

impl State {
    /// Whether to apply the command that a gateway sent with this sequence number. Forgets the
    /// replies below `lowest_unanswered`, which the gateway's clients have.
    pub fn admit(&mut self, origin: &Origin, sequence: u64, lowest_unanswered: u64) -> Admit {
        let session = self.sessions.of(origin);
        if origin.incarnation < session.incarnation {
            return Admit::Refused(NotAdmitted::Stale);
        }
        session.forget_below(lowest_unanswered);
        if sequence <= session.last_applied && is_planted(Bug::RetryAppliedTwice) {
            return Admit::Apply;
        }
        if sequence <= session.last_applied {
            return match session.kept_at(sequence) {
                Some(reply) => Admit::Duplicate(reply.clone()),
                None => Admit::Refused(NotAdmitted::Stale),
            };
        }
        if sequence != session.last_applied + 1 {
            return Admit::Refused(NotAdmitted::Gap);
        }
        let full =
            session.kept.len() >= KEPT_REPLIES_MAX || session.kept_bytes >= KEPT_REPLY_BYTES_MAX;
        if full { Admit::Refused(NotAdmitted::TooMany) } else { Admit::Apply }
    }

    /// Skips the sequence numbers of a gateway below `first` that no log entry contains: the leader
    /// answered these commands, group reads that deliver nothing, without the log. If such a reply
    /// was lost, a repeated request gets [`Reply::Nil`]. If [`KEPT_REPLIES_MAX`] leaves no room for
    /// that many, the numbers remain a gap, which [`State::admit`] refuses.
    pub fn skip(&mut self, origin: &Origin, first: u64, lowest_unanswered: u64) {
        let session = self.sessions.of(origin);
        if origin.incarnation < session.incarnation {
            return;
        }
        session.forget_below(lowest_unanswered);
        let answered = first.min(lowest_unanswered).saturating_sub(1);
        session.last_applied = session.last_applied.max(answered);
        if first.saturating_sub(session.last_applied) > KEPT_REPLIES_MAX as u64 {
            return;
        }
        while session.last_applied + 1 < first {
            session.last_applied += 1;
            session.push(Reply::Nil);
        }
    }

    /// Keeps the reply to a command that [`State::admit`] admitted.
    pub fn keep(&mut self, origin: &Origin, sequence: u64, reply: &Reply<EntryRef>) {
        let session = self.sessions.of(origin);
        let is_next =
            session.incarnation == origin.incarnation && sequence == session.last_applied + 1;
        debug_assert!(is_next, "only replies to admitted commands are kept");
        if is_next {
            session.last_applied = sequence;
            session.push(reply.clone());
        }
        self.note_dirty_bytes(dirty::KEPT_REPLY_BYTES);
    }

    /// The reply that is kept for a gateway's command.
    pub fn kept_reply(&self, origin: &Origin, sequence: u64) -> Option<&Reply<EntryRef>> {
        self.sessions.current(origin)?.kept_at(sequence)
    }

    /// All kept replies, each with the origin and the sequence number of its command.
    pub fn kept_replies(&self) -> impl Iterator<Item = (Origin, u64, &Reply<EntryRef>)> {
        self.sessions.by_id.iter().flat_map(|(id, session)| {
            let origin = Origin {
                node: id.node,
                read_session: id.read_session,
                incarnation: session.incarnation,
            };
            let numbered = (session.kept_from()..).zip(&session.kept);
            numbered.map(move |(sequence, reply)| (origin, sequence, reply))
        })
    }

    /// The last sequence number applied for an incarnation of a gateway; `None` if the incarnation
    /// is unknown or not the newest one.
    pub fn last_applied(&self, origin: &Origin) -> Option<u64> {
        Some(self.sessions.current(origin)?.last_applied)
    }
}
