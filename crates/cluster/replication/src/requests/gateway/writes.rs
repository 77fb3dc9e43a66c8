//! The commands that a gateway keeps until they are answered, and how they fail. The gateway decides when to send them.

use std::collections::VecDeque;

use shard_api::{ProposeError, ReplySender, SendState, Turn};
use streams::command::Command;
use tokio::time::Instant;

/// A command whose sequence number is in use. The number follows from the position in
/// the gateway's queue.
pub(super) struct PendingWrite {
    pub(super) command: Command,
    pub(super) bytes: usize,
    /// Bytes charged to the budget.
    pub(super) charged_bytes: usize,
    /// The original command's [`Command::requests_count`]. It does not change when the command is replaced.
    pub(super) requests_count: usize,
    pub(super) waiter: Option<ReplySender>,
    pub(super) send_state: SendState,
    pub(super) turn: Turn,
    pub(super) deadline: Instant,
    /// Sends whose outcome is unknown. At zero the command was certainly never applied, so it
    /// expires with [`ProposeError::Expired`] instead of [`ProposeError::Unknown`].
    pub(super) uncertain_sends: u32,
    pub(super) answered: bool,
    /// The shard has refused the command because of a split. It waits for the next map.
    pub(super) awaits_next_map: bool,
    /// The attempt in which the command was last sent.
    pub(super) attempt: u64,
}

impl PendingWrite {
    /// Notes that the shard has answered. Returns where the reply goes, unless the write has expired.
    pub(super) fn note_answered(&mut self) -> Option<ReplySender> {
        self.answered = true;
        // This number is sent again if a lower one is still unanswered. It must do nothing then:
        // the command may have been answered without a log entry.
        self.command = Command::Void;
        self.waiter.take()
    }

    pub(super) fn expire(&mut self) {
        self.fail(if self.uncertain_sends > 0 {
            ProposeError::Unknown
        } else {
            ProposeError::Expired
        });
    }

    /// Fails a write that has no answer yet. Replaces its command with `Command::Void`, because its sequence
    /// number must still be sent.
    pub(super) fn fail(&mut self, error: ProposeError) {
        let Some(waiter) = self.waiter.take() else { return };
        self.turn.note_failed(&error);
        waiter.send(Err(error));
        self.command = Command::Void;
    }
}

/// Answers writes whose deadline has passed and returns the bytes freed, so that a shard without a
/// leader doesn't use up the memory of other shards. A leader may know the first `numbered` writes:
/// they keep their numbers, with [`Command::Void`] in place of the command, so that a command
/// already sent has been applied by now or never will be. Later writes are removed, and their
/// numbers become free. The appends that follow an expired write in its pipeline expire with it.
pub(super) fn expire_writes(
    writes: &mut VecDeque<PendingWrite>,
    numbered: usize,
    now: Instant,
) -> usize {
    let void_bytes = Command::Void.approximate_bytes();
    let mut freed = 0;
    let mut is_pipeline_hit = false;
    // Writes are in the order of their deadlines.
    for (at, write) in writes.iter_mut().enumerate() {
        if write.deadline > now && !is_pipeline_hit {
            break;
        }
        if write.deadline > now && write.turn.refusal().is_none() {
            continue;
        }
        if write.waiter.is_none() {
            continue;
        }
        write.expire();
        is_pipeline_hit |= write.turn.is_in_pipeline();
        let kept = if at < numbered { void_bytes } else { 0 };
        freed += write.charged_bytes - kept;
        write.bytes = kept;
        write.charged_bytes = kept;
    }
    if freed > 0 {
        let mut positions = 0..;
        writes.retain(|write| positions.next() < Some(numbered) || write.waiter.is_some());
    }
    freed
}
