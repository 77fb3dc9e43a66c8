//! Assigns sequence numbers to one node's standing reads on one shard. A *read session* is a session of the
//! shard that carries one standing read at a time. This module does no I/O.
//!
//! A read session is in use from the moment at which its number is handed to a leader until the node knows what
//! became of that number. Either that leader says so, or the node *voids* the number: it sends a command that
//! does nothing under it. Whichever of the two commands is first in the log counts, and its reply
//! answers both.

use std::collections::BTreeMap;

use streams::{CommandRun, ReadSession, SEQUENCE_FIRST};

/// The most read sessions that a node uses on one shard. The shard keeps one reply for each.
/// Readers without a read session are woken by a hint, and repeat their read.
const READ_SESSIONS_MAX: usize = 256;

/// Identifies a standing read: its read session, and its sequence number in that session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    pub read_session: ReadSession,
    pub number: u64,
}

impl Ticket {
    /// The ticket of a run that holds a standing read; `None` for a run without a read session.
    pub(crate) fn of(run: &CommandRun) -> Option<Self> {
        Some(Self { read_session: run.origin.read_session?, number: run.first })
    }

    fn next(self) -> Self {
        Self { number: self.number + 1, ..self }
    }
}

/// What happened to the standing read that was given a ticket's sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Usage {
    /// The read was never proposed, and never will be.
    Unused,
    /// The read was applied.
    Used,
    /// The read was applied, and its reply is too large for the shard to keep until the read session's next
    /// read.
    UsedWithLargeReply,
}

#[derive(Debug, Default)]
pub(super) struct ReadSessions {
    /// The next ticket of each free read session. The last one is taken first, so that few read sessions are used.
    free: Vec<Ticket>,
    taken: BTreeMap<ReadSession, Taken>,
    /// Tickets to void. One that has been returned meanwhile is skipped.
    to_void: Vec<Ticket>,
}

#[derive(Debug)]
struct Taken {
    ticket: Ticket,
    /// The wait that holds the ticket; `None` if the ticket was taken only to be voided.
    wait: Option<u64>,
}

impl ReadSessions {
    /// Takes a read session for `wait`, and returns the ticket with its
    /// sequence number; `None` if all read sessions are taken.
    pub(super) fn take(&mut self, wait: u64) -> Option<Ticket> {
        let ticket = self.free.pop().or_else(|| self.new_read_session())?;
        self.taken.insert(ticket.read_session, Taken { ticket, wait: Some(wait) });
        Some(ticket)
    }

    /// The first ticket of a new read session; `None` at `READ_SESSIONS_MAX`. Call this only while no read session is free.
    fn new_read_session(&self) -> Option<Ticket> {
        let count = Some(self.taken.len()).filter(|count| *count < READ_SESSIONS_MAX)?;
        Some(Ticket {
            read_session: ReadSession(u16::try_from(count).ok()?),
            number: SEQUENCE_FIRST,
        })
    }

    /// Releases a ticket whose outcome is known, and returns the id of the wait that held it. `None` if
    /// no wait holds the ticket, as when it is released twice.
    pub(super) fn give_back(&mut self, ticket: Ticket, usage: Usage) -> Option<u64> {
        if !self.is_taken(ticket) {
            return None;
        }
        let taken = self.taken.remove(&ticket.read_session)?;
        match usage {
            Usage::Unused => self.free.push(ticket),
            Usage::Used => self.free.push(ticket.next()),
            // The shard forgets a reply when it applies the next number.
            Usage::UsedWithLargeReply => {
                self.taken.insert(ticket.read_session, Taken { ticket: ticket.next(), wait: None });
                self.void(ticket.next());
            }
        }
        taken.wait
    }

    /// Queues a ticket to be voided, by a no-op command under its sequence number, because the leader
    /// can't say whether the ticket's read was applied.
    pub(super) fn void(&mut self, ticket: Ticket) {
        self.to_void.push(ticket);
    }

    /// Queues all taken tickets to be voided, by no-op commands under their sequence numbers, because
    /// the leader that received them is lost.
    pub(super) fn void_all(&mut self) {
        self.to_void = self.taken.values().map(|taken| taken.ticket).collect();
    }

    /// The tickets to void since the last call.
    pub(super) fn take_to_void(&mut self) -> Vec<Ticket> {
        let mut tickets = std::mem::take(&mut self.to_void);
        tickets.retain(|ticket| self.is_taken(*ticket));
        tickets
    }

    pub(super) fn is_any_taken(&self) -> bool {
        !self.taken.is_empty()
    }

    fn is_taken(&self, ticket: Ticket) -> bool {
        self.taken.get(&ticket.read_session).is_some_and(|taken| taken.ticket == ticket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticket(read_session: u16, number: u64) -> Ticket {
        Ticket { read_session: ReadSession(read_session), number }
    }

    #[test]
    fn the_numbers_of_a_read_session_have_no_gaps() {
        let mut read_sessions = ReadSessions::default();
        for (usage, number) in [(Usage::Used, 1), (Usage::Unused, 2), (Usage::Used, 2)] {
            assert_eq!(read_sessions.take(7), Some(ticket(0, number)));
            assert_eq!(read_sessions.give_back(ticket(0, number), usage), Some(7));
        }
        assert_eq!(read_sessions.take(8), Some(ticket(0, 3)));
    }

    #[test]
    fn a_second_reply_to_a_ticket_does_not_reach_the_next_reader_of_its_read_session() {
        let mut read_sessions = ReadSessions::default();
        let first = read_sessions.take(7).unwrap();
        read_sessions.void(first);
        read_sessions.give_back(first, Usage::Used);
        let second = read_sessions.take(8).unwrap();
        assert_eq!(read_sessions.give_back(first, Usage::Used), None);
        assert_eq!(read_sessions.take_to_void(), []);
        read_sessions.void_all();
        assert_eq!(read_sessions.take_to_void(), [second]);
    }

    #[test]
    fn a_read_session_with_a_large_reply_is_free_once_the_shard_has_forgotten_that() {
        let mut read_sessions = ReadSessions::default();
        let first = read_sessions.take(7).unwrap();
        assert_eq!(read_sessions.give_back(first, Usage::UsedWithLargeReply), Some(7));
        assert_eq!(read_sessions.take(8), Some(ticket(1, 1)));
        assert_eq!(read_sessions.take_to_void(), [ticket(0, 2)]);
        assert_eq!(read_sessions.give_back(ticket(0, 2), Usage::Used), None);
        assert_eq!(read_sessions.take(9), Some(ticket(0, 3)));
    }

    #[test]
    fn read_sessions_are_limited() {
        let mut read_sessions = ReadSessions::default();
        assert_eq!(
            (0..1000).filter_map(|wait| read_sessions.take(wait)).count(),
            READ_SESSIONS_MAX
        );
    }
}
