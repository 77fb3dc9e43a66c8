//! The memory for the replies of a gateway. A read for which there is none waits in a task of its own, so that the reads
//! of other callers go on. A run of commands tells the leader what is reserved, and a larger reply is
//! [withheld](super::withheld).

use std::ops::Range;
use std::time::Duration;

use shard_api::client_memory::{Purpose, Reservation, SMALL_BYTES};
use shard_api::{ClientMemory, NO_REPLY_MEMORY, ReplyKind};
use streams::ReplyMemory;
use streams::command::Command;
use streams::error::Refusal;
use streams::reply::{Entry, Reply};
use tokio::time::{Instant, sleep, timeout_at};

use super::cold::Fetched;
use super::handle::Request;
use super::reads::PendingRead;
use super::{CallResult, Gateway, PendingWrite, to_index};

/// The memory that the replies to one run share while plenty is free. A larger reply costs a second call.
const SPARE_BYTES: usize = 256 << 10;

/// The gateway confirms a reply at once if replicas keep this many bytes for it.
pub(super) const CONFIRMED_BYTES_MIN: usize = 1 << 20;

/// The pause before a read is sent again, if it was the leader that had no memory for the reply.
const LEADER_PAUSE: Duration = Duration::from_millis(20);

impl Gateway {
    /// What the run with these numbers says about the memory for its replies, and the reservation of its spare bytes.
    pub(super) fn reply_memory(&self, numbers: Range<u64>) -> Option<(ReplyMemory, Reservation)> {
        let memory = &self.setup.memory;
        let writes = self.writes.range(to_index(numbers.start - self.lowest)..);
        let mut rooms = numbers
            .zip(writes)
            .filter_map(|(number, write)| Some((number, &write.waiter.as_ref()?.room)))
            .filter(|(_, room)| room.kind().is_some())
            .peekable();
        let expects_data = rooms.peek().is_some();
        let awaited = self.withheld.awaited_below(self.lowest);
        if !expects_data && awaited.is_empty() {
            return None;
        }
        let mut spare = memory.charge(0);
        if expects_data {
            spare.try_grow_to(SPARE_BYTES, Purpose::Precaution);
        }
        let reserved = rooms.map(|(number, room)| (number, room.tolerated_bytes() as u64));
        let stated = ReplyMemory {
            reserved: reserved.filter(|(_, bytes)| *bytes > SMALL_BYTES as u64).collect(),
            spare_bytes: spare.bytes() as u64,
            reply_bytes_max: memory.unreserved_bytes_max(),
            awaited,
        };
        Some((stated, spare))
    }

    /// Prepares the reply to a command for its client.
    pub(super) fn accept_reply(&self, reply: Reply<Entry>) -> Reply<Entry> {
        match reply {
            // No retry would help.
            Reply::Refused(Refusal::ReplyNeedsMemory(bytes))
                if bytes > self.setup.memory.reply_bytes_max() as u64 =>
            {
                Reply::Refused(Refusal::ReadTooLarge)
            }
            reply => {
                if reply.bytes_beside_entries() >= CONFIRMED_BYTES_MIN {
                    self.confirm_replies();
                }
                reply
            }
        }
    }

    /// Sends a command that does nothing, so that replicas forget the replies that the gateway has. They would otherwise
    /// hold a large one, and write it into their checkpoints, until the next command.
    pub(super) fn confirm_replies(&self) {
        self.setup.routing.table().send(self.setup.shard, Request::own(Command::Void).0);
    }

    /// Starts a task for each read that has begun to wait for memory.
    pub(super) fn wait_for_memory(&mut self) {
        for mut read in std::mem::take(&mut self.reads.short_of_memory) {
            let mut recall = self.recall_cold.subscribe();
            let results = self.result_sender.clone();
            let timeout = self.setup.timeout;
            shard_api::tasks::spawn(async move {
                tokio::select! {
                    biased;
                    () = read.reserve(timeout) => {}
                    _ = recall.changed() => {}
                }
                if matches!(read.room().kind(), Some(ReplyKind::Page(_))) {
                    read.deadline = Instant::now() + timeout;
                }
                let waited = Fetched { caller: read.caller, unanswered: vec![read], failure: None };
                drop(results.send(CallResult::Fetched(waited)));
            });
        }
    }
}

impl PendingRead {
    /// Reserves the missing memory, or refuses the read.
    async fn reserve(&mut self, timeout: Duration) {
        let Some((waiter, bytes)) = self.waiter.as_mut().zip(self.missing_bytes.take()) else {
            return;
        };
        if waiter.room.reserved_bytes() >= bytes {
            sleep(LEADER_PAUSE).await;
        }
        // The other half of the timeout is left for the read itself.
        let until = self.deadline - timeout / 2;
        let is_reserved = match waiter.room.kind() {
            Some(ReplyKind::Page(_)) => return waiter.reserve(bytes).await,
            _ if Instant::now() >= until => false,
            Some(ReplyKind::Whole) => timeout_at(until, waiter.reserve(bytes)).await.is_ok(),
            Some(ReplyKind::Part(_) | ReplyKind::Forwarded(_)) | None => waiter.room.admit(bytes),
        };
        if !is_reserved {
            self.answer(Err(NO_REPLY_MEMORY));
        }
    }
}

impl PendingWrite {
    /// Keeps the reply of a command that is about to be sent from being large, if its size is unknown and the node has
    /// no room.
    pub(super) fn fit_reply(&mut self, memory: &ClientMemory) {
        if self.waiter.as_ref().is_some_and(|waiter| waiter.has_unknown_size) && memory.is_full() {
            self.command.limit_delivery(SMALL_BYTES as u64);
        }
    }
}
