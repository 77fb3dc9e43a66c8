//! Collects a gateway's [withheld replies](super::withheld) from its own replica or from the leader.

use replica::runtime::types::RunReply;
use shard_api::{ProposeError, ReplySender};
use tokio::time::{Instant, timeout_at};

use super::reply_memory::CONFIRMED_BYTES_MIN;
use super::withheld::{Collected, Collection};
use super::{CallResult, Gateway, calls};
use crate::requests::peer_replies::withheld_reply;
use crate::requests::queued::CollectRequest;

/// A reply waits for memory for this many request timeouts. That is long, since its client would otherwise lose what
/// the command has popped or delivered.
const TIMEOUTS_MAX: u32 = 6;

impl Gateway {
    pub(super) fn begin_collection(&mut self, number: u64, bytes: u64, waiter: ReplySender) {
        let now = Instant::now();
        self.withheld.begin(number, bytes as usize);
        self.continue_collection(Collected::NotYet(Box::new(Collection {
            request: CollectRequest { origin: self.setup.origin, sequence: number, bytes },
            // The leader may have withheld the reply only because it had no memory itself.
            has_memory: waiter.room.tolerated_bytes() >= bytes as usize,
            waiter,
            deadline: now + TIMEOUTS_MAX * self.setup.timeout,
            timeout_counts_from: now,
        })));
    }

    pub(super) fn continue_collection(&mut self, collected: Collected) {
        let now = Instant::now();
        let collection = match collected {
            Collected::Ended(number) => return self.end_collection(number),
            Collected::NotYet(collection) => collection,
        };
        let deadline = collection.deadline.min(collection.timeout_counts_from + self.setup.timeout);
        if now >= deadline || collection.waiter.is_closed() {
            collection.waiter.send(Err(ProposeError::Unknown));
            return self.end_collection(collection.request.sequence);
        }
        let results = self.result_sender.clone();
        let asking = collection.has_memory.then(|| self.ask_replicas(collection.request));
        shard_api::tasks::spawn(async move {
            let collected = match asking {
                None => collection.reserve().await,
                Some(asking) => {
                    collection.take(timeout_at(deadline, asking).await.ok().flatten()).await
                }
            };
            drop(results.send(CallResult::Collected(collected)));
        });
    }

    fn end_collection(&mut self, number: u64) {
        let open_bytes = self.withheld.end(number);
        self.drop_answered();
        if open_bytes.is_none_or(|bytes| bytes >= CONFIRMED_BYTES_MIN) {
            self.confirm_replies();
        }
    }

    /// Asks this node's replica, which needs no copy of the reply, and otherwise the leader. `None` if neither can tell.
    fn ask_replicas(
        &self,
        request: CollectRequest,
    ) -> impl Future<Output = Option<RunReply>> + use<> {
        let route = &self.setup.route;
        let replica = route.replica().map(|shard| shard.group.clone());
        let leads = route.here().is_some();
        let leader = route.target();
        let router = self.setup.router.clone();
        let shard = self.setup.shard;
        let mut leader_changed = self.withheld.leader_changes();
        async move {
            let own = replica.and_then(|group| withheld_reply(&group, request));
            if leads || matches!(own, Some(RunReply::Given(_))) {
                return own;
            }
            tokio::select! {
                biased;
                reply = calls::collect(&router, leader?, shard, request) => reply,
                _ = leader_changed.changed() => None,
            }
        }
    }
}
