//! Decides when waiting commands leave as a batch: a log entry at the leader, a run at a gateway.
//! No timer and no I/O.
//!
//! A batch costs about as much as twenty commands, so batches should be large. But clients wait for
//! their replies: with a single batch in flight, processors and disks would take turns. The rule
//! makes such clients form two equal groups, one in flight while the other is answered and returns:
//!
//! * With nothing in flight, a batch leaves at once. A single client never waits.
//! * Otherwise it leaves when it has half as many commands as the last two batches together.

use crate::limits::MESSAGE_BYTES;

/// Decides when the next batch of commands is sent, from the sizes of the last two batches.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    last_two: [usize; 2],
}

/// Commands that wait for the next batch.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Waiting {
    pub commands: usize,
    pub bytes: usize,
}

impl Waiting {
    /// Sums pairs of a command count and a size in bytes. Stops once the bytes fill a message.
    pub(crate) fn of(parts: impl Iterator<Item = (usize, usize)>) -> Self {
        let mut sum = Self::default();
        for (commands, bytes) in parts {
            sum = Self { commands: sum.commands + commands, bytes: sum.bytes + bytes };
            if sum.bytes >= MESSAGE_BYTES {
                break;
            }
        }
        sum
    }
}

impl Pace {
    /// Whether the waiting commands should be sent as a batch now, while `in_flight` earlier batches are
    /// unanswered.
    pub(crate) fn is_due(&self, waiting: Waiting, in_flight: usize) -> bool {
        let [before, last] = self.last_two;
        waiting.commands > 0
            && (in_flight == 0
                || 2 * waiting.commands >= before + last
                || waiting.bytes >= MESSAGE_BYTES)
    }

    /// Notes that a batch of this many commands has left.
    pub(crate) fn sent(&mut self, commands: usize) {
        self.last_two = [self.last_two[1], commands];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(sizes: [usize; 2]) -> Pace {
        let mut pace = Pace::default();
        sizes.into_iter().for_each(|size| pace.sent(size));
        pace
    }

    fn small(commands: usize) -> Waiting {
        Waiting { commands, bytes: 100 * commands }
    }

    #[test]
    fn the_last_client_that_stays_waits_for_nobody() {
        assert!(after([500, 500]).is_due(small(1), 0));
        assert!(!after([500, 500]).is_due(small(0), 0));
    }

    #[test]
    fn behind_another_batch_one_leaves_at_the_mean_size_of_the_last_two() {
        assert!(!after([40, 10]).is_due(small(24), 1));
        assert!(after([40, 10]).is_due(small(25), 1));
    }

    #[test]
    fn two_single_clients_do_not_wait_for_each_other() {
        assert!(after([1, 1]).is_due(small(1), 1));
    }

    #[test]
    fn a_full_message_waits_for_no_more_commands() {
        assert!(after([500, 500]).is_due(Waiting { commands: 1, bytes: MESSAGE_BYTES }, 1));
    }
}
