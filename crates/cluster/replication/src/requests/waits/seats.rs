//! Assigns sequence numbers to one node's standing reads on one shard. A *seat* is a session of the
//! shard that carries one standing read at a time. This module does no I/O.
//!
//! A seat is taken from the moment at which its number is handed to a leader until the node knows what
//! became of it. Either that leader says so, or the node *voids* the number: it sends a command that
//! does nothing under it. Whichever of the two commands is first in the log counts, and its reply
//! answers both.

use std::collections::BTreeMap;

use streams::{CommandRun, SEQUENCE_FIRST, Seat};

/// The most seats that a node uses on one shard. Each seat is a session for which the shard keeps one reply.
/// Readers without a seat are woken by a hint, and repeat their read.
const SEATS_MAX: usize = 256;

/// Identifies a standing read: its seat (a session of the shard), and its sequence number in that seat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    pub seat: Seat,
    pub number: u64,
}

impl Ticket {
    /// The ticket of a run that holds a standing read; `None` for a run without a seat.
    pub(crate) fn of(run: &CommandRun) -> Option<Self> {
        Some(Self { seat: run.origin.seat?, number: run.first })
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
    /// The read was applied, and its reply is too large for the shard to keep until the seat's next
    /// read.
    UsedWithLargeReply,
}

#[derive(Debug, Default)]
pub(super) struct Seats {
    /// The next ticket of each free seat. The last one is taken first, so that few seats are used.
    free: Vec<Ticket>,
    taken: BTreeMap<Seat, Taken>,
    /// Tickets to void. One that has been returned meanwhile is skipped.
    to_void: Vec<Ticket>,
}

#[derive(Debug)]
struct Taken {
    ticket: Ticket,
    /// The wait that holds the ticket; `None` if the ticket was taken only to be voided.
    wait: Option<u64>,
}

impl Seats {
    /// Takes a seat (a session for one standing read) for `wait`, and returns the ticket with its
    /// sequence number; `None` if all seats are taken.
    pub(super) fn take(&mut self, wait: u64) -> Option<Ticket> {
        let ticket = self.free.pop().or_else(|| self.new_seat())?;
        self.taken.insert(ticket.seat, Taken { ticket, wait: Some(wait) });
        Some(ticket)
    }

    /// The first ticket of a new seat; `None` at `SEATS_MAX`. Call this only while no seat is free.
    fn new_seat(&self) -> Option<Ticket> {
        let count = Some(self.taken.len()).filter(|count| *count < SEATS_MAX)?;
        Some(Ticket { seat: Seat(u16::try_from(count).ok()?), number: SEQUENCE_FIRST })
    }

    /// Releases a ticket whose outcome is known, and returns the id of the wait that held it. `None` if
    /// no wait holds the ticket, as when it is released twice.
    pub(super) fn give_back(&mut self, ticket: Ticket, usage: Usage) -> Option<u64> {
        if !self.is_taken(ticket) {
            return None;
        }
        let taken = self.taken.remove(&ticket.seat)?;
        match usage {
            Usage::Unused => self.free.push(ticket),
            Usage::Used => self.free.push(ticket.next()),
            // The shard forgets a reply when it applies the next number.
            Usage::UsedWithLargeReply => {
                self.taken.insert(ticket.seat, Taken { ticket: ticket.next(), wait: None });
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
        self.taken.get(&ticket.seat).is_some_and(|taken| taken.ticket == ticket)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticket(seat: u16, number: u64) -> Ticket {
        Ticket { seat: Seat(seat), number }
    }

    #[test]
    fn the_numbers_of_a_seat_have_no_gaps() {
        let mut seats = Seats::default();
        for (usage, number) in [(Usage::Used, 1), (Usage::Unused, 2), (Usage::Used, 2)] {
            assert_eq!(seats.take(7), Some(ticket(0, number)));
            assert_eq!(seats.give_back(ticket(0, number), usage), Some(7));
        }
        assert_eq!(seats.take(8), Some(ticket(0, 3)));
    }

    #[test]
    fn a_second_reply_to_a_ticket_does_not_reach_the_next_reader_of_its_seat() {
        let mut seats = Seats::default();
        let first = seats.take(7).unwrap();
        seats.void(first);
        seats.give_back(first, Usage::Used);
        let second = seats.take(8).unwrap();
        assert_eq!(seats.give_back(first, Usage::Used), None);
        assert_eq!(seats.take_to_void(), []);
        seats.void_all();
        assert_eq!(seats.take_to_void(), [second]);
    }

    #[test]
    fn a_seat_with_a_large_reply_is_free_once_the_shard_has_forgotten_that() {
        let mut seats = Seats::default();
        let first = seats.take(7).unwrap();
        assert_eq!(seats.give_back(first, Usage::UsedWithLargeReply), Some(7));
        assert_eq!(seats.take(8), Some(ticket(1, 1)));
        assert_eq!(seats.take_to_void(), [ticket(0, 2)]);
        assert_eq!(seats.give_back(ticket(0, 2), Usage::Used), None);
        assert_eq!(seats.take(9), Some(ticket(0, 3)));
    }

    #[test]
    fn seats_are_limited() {
        let mut seats = Seats::default();
        assert_eq!((0..1000).filter_map(|wait| seats.take(wait)).count(), SEATS_MAX);
    }
}
