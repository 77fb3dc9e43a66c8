//! A node's gateway for one shard: it numbers commands, retries them, and drains after a split.

use super::setup::{Defect, Part, Setup};
use super::shard::Reply;

/// The answer to a client.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Outcome {
    Acknowledged,
    NotExecuted,
    Unknown,
    /// The command was sent to a shard that does not own its key.
    Misrouted,
}

/// The state of a sequence number.
#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum NumberState {
    /// The client waits. `is_uncertain` is set once a leader may have received the command.
    Sent {
        part: Part,
        is_uncertain: bool,
    },
    /// The command has expired. The number is sent as `Void` until the shard answers it.
    Void,
    /// The shard answered `ShardSplit`, so the command waits to be rerouted.
    Refused(Part),
    Answered,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Gateway {
    /// The state of each sequence number that was sent.
    pub(super) numbers: Vec<NumberState>,
    pub(super) unsent: Vec<Part>,
    /// The `splits` of every run. It changes only when the gateway has drained.
    pub(super) splits: usize,
    /// The version of a map in which the shard has more splits, once the gateway has learned it.
    pub(super) new_map: Option<usize>,
    /// Whether a `ShardSplit` reply has stopped the gateway from sending new numbers.
    is_stopped: bool,
}

impl Gateway {
    pub(super) fn accept(&mut self, part: Part) {
        self.unsent.push(part);
    }

    pub(super) fn lowest_unanswered(&self) -> usize {
        let is_answered =
            |state: &&NumberState| matches!(state, NumberState::Answered | NumberState::Refused(_));
        self.numbers.iter().take_while(is_answered).count()
    }

    pub(super) fn may_send(&self) -> bool {
        !self.unsent.is_empty() && !self.is_stopped && self.new_map.is_none()
    }

    /// Gives the first unsent command the next number.
    pub(super) fn send(&mut self, is_uncertain: bool) -> (usize, Part) {
        let part = self.unsent.remove(0);
        self.numbers.push(NumberState::Sent { part, is_uncertain });
        (self.numbers.len() - 1, part)
    }

    /// Returns every number from the lowest unanswered one, with its command if the client waits.
    pub(super) fn send_again(&mut self) -> impl Iterator<Item = (usize, Option<Part>)> {
        let lowest = self.lowest_unanswered();
        self.numbers.iter_mut().enumerate().skip(lowest).map(|(number, state)| {
            let NumberState::Sent { part, is_uncertain } = state else { return (number, None) };
            *is_uncertain = true;
            (number, Some(*part))
        })
    }

    /// Handles a reply. Returns the answer to the client, if there is one.
    pub(super) fn receive(
        &mut self,
        setup: &Setup,
        number: usize,
        reply: Reply,
    ) -> Option<(Part, Outcome)> {
        let state = &mut self.numbers[number];
        match (*state, reply) {
            (NumberState::Sent { part, .. }, Reply::ShardSplit) => {
                *state = NumberState::Refused(part);
                self.is_stopped = true;
                None
            }
            (NumberState::Sent { part, .. }, Reply::Done) => {
                *state = NumberState::Answered;
                Some((part, Outcome::Acknowledged))
            }
            (NumberState::Sent { part, .. }, Reply::WrongShard) => {
                *state = NumberState::Answered;
                Some((part, Outcome::Misrouted))
            }
            // Draining does not wait for expired commands. A `ShardSplit` for one of them may
            // therefore refer to a split whose map the gateway already uses.
            (NumberState::Void, _) => {
                *state = NumberState::Answered;
                self.is_stopped |=
                    reply == Reply::ShardSplit && setup.has(Defect::StopForExpiredCommand);
                None
            }
            (NumberState::Refused(_) | NumberState::Answered, _) => None,
        }
    }

    /// Lets the deadline of a command pass. Unsent commands are counted after the numbered ones.
    pub(super) fn expire(&mut self, setup: &Setup, at: usize) -> Option<(Part, Outcome)> {
        let Some(state) = self.numbers.get_mut(at) else {
            return Some((self.unsent.remove(at - self.numbers.len()), Outcome::NotExecuted));
        };
        match *state {
            NumberState::Sent { part, is_uncertain } => {
                *state = NumberState::Void;
                let is_unknown = is_uncertain && !setup.has(Defect::ExpireAsNotExecuted);
                Some((part, if is_unknown { Outcome::Unknown } else { Outcome::NotExecuted }))
            }
            NumberState::Refused(part) => {
                *state = NumberState::Answered;
                Some((part, Outcome::NotExecuted))
            }
            NumberState::Void | NumberState::Answered => None,
        }
    }

    /// Switches to the new map, and returns the refused and the unsent commands in their order.
    /// Returns `None` while a client waits for a command that the shard has not answered.
    pub(super) fn drain(&mut self, setup: &Setup, splits: usize) -> Option<Vec<Part>> {
        let is_waiting = self.numbers.iter().any(|state| matches!(state, NumberState::Sent { .. }));
        if is_waiting && !setup.has(Defect::RerouteUnanswered) {
            return None;
        }
        let mut parts = Vec::new();
        for state in &mut self.numbers {
            let (part, emptied) = match *state {
                NumberState::Refused(part) => (part, NumberState::Answered),
                NumberState::Sent { part, .. } => (part, NumberState::Void),
                NumberState::Void | NumberState::Answered => continue,
            };
            parts.push(part);
            *state = emptied;
        }
        parts.append(&mut self.unsent);
        (self.splits, self.new_map, self.is_stopped) = (splits, None, false);
        Some(parts)
    }
}
