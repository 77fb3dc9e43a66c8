//! What a gateway does about replies for which the node has no memory. A read waits in a task of its own, so that
//! the reads of other callers go on. A command has its sequence number by now, and can only be refused.

use std::time::Duration;

use shard_api::{NO_REPLY_MEMORY, ReplyKind};
use tokio::time::{Instant, sleep, timeout_at};

use super::cold::Fetched;
use super::reads::PendingRead;
use super::{CallResult, Gateway, PendingWrite};

/// The pause before a read is sent again, if it was the leader that had no memory for the reply.
const LEADER_PAUSE: Duration = Duration::from_millis(20);

impl Gateway {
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
    /// Refuses a command whose reply may be large and has no reservation, unless it may have been applied.
    pub(super) fn refuse_if_unreserved(&mut self) {
        let room = self.waiter.as_ref().map(|waiter| &waiter.room);
        if self.uncertain_sends == 0
            && room.is_some_and(|it| it.kind().is_some() && it.reserved_bytes() == 0)
        {
            self.fail(NO_REPLY_MEMORY);
        }
    }
}
