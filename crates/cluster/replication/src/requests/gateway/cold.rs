//! Answers *cold* reads: those that must wait for data from this node's store. Each caller's cold reads
//! run in a separate task, so the gateway's next call doesn't wait for them. They have already passed
//! the leader's read barrier, so a change of leaders doesn't affect them.

use std::collections::VecDeque;

use streams::error::Refusal;
use streams::reply::{Entry, Reply};
use tokio::sync::watch;
use tokio::time::sleep_until;

use super::own_replica::Confirmed;
use super::reads::PendingRead;
use super::{CallResult, Gateway};
use crate::requests::answer::Replied;
use crate::requests::queued::{Caller, RequestError};

/// The result of a task in which one caller's reads have waited for the store or for memory.
pub(super) struct Fetched {
    pub(super) caller: Caller,
    /// The reads that must be sent again, in their order.
    pub(super) unanswered: Vec<PendingRead>,
    pub(super) failure: Option<RequestError>,
}

impl Gateway {
    /// Delivers the replies to the first reads of a call. A `None` reply marks a cold read, which needs
    /// data from the store and is answered later.
    pub(super) fn handle_own_reads(
        &mut self,
        call: u64,
        replies: Vec<Option<Reply<Entry>>>,
        confirmed: &Confirmed,
    ) {
        if call != self.reads.call {
            return;
        }
        if replies.iter().flatten().any(is_split) {
            self.is_map_outdated = true;
            return self.reads.send_again();
        }
        self.note_reply_sizes(replies.iter().flatten());
        if self.reads.may_be_continued {
            confirmed.shard.group.continuation.note_answered_here(confirmed.stamp);
        }
        for (caller, reads) in self.reads.deliver(replies.into_iter()) {
            if self.next_map.is_some() {
                self.reads.put_back(reads);
                continue;
            }
            let recall = self.recall_cold.subscribe();
            self.reads.held_back.insert(caller, Vec::new());
            let confirmed = confirmed.clone();
            let results = self.result_sender.clone();
            shard_api::tasks::spawn(async move {
                let fetched = answer(caller, reads, &confirmed, recall).await;
                drop(results.send(CallResult::Fetched(fetched)));
            });
        }
        self.reads.send_again();
    }

    /// Handles the end of a caller's cold reads: queues those that are still unanswered again, followed
    /// by the caller's later reads that were held back.
    pub(super) fn handle_fetched(&mut self, fetched: Fetched) {
        let Fetched { caller, mut unanswered, failure } = fetched;
        unanswered.extend(self.reads.held_back.remove(&caller).unwrap_or_default());
        self.reads.put_back(unanswered);
        if failure.is_some() {
            self.setup.route.pause();
        }
    }
}

/// Answers a caller's reads in order. Stops early at the earliest deadline, when the gateway recalls the
/// reads, or when there is no memory for a large reply. `reads` must not be empty.
async fn answer(
    caller: Caller,
    reads: Vec<PendingRead>,
    confirmed: &Confirmed,
    mut recall: watch::Receiver<()>,
) -> Fetched {
    let queries: Vec<_> = reads.iter().map(|read| read.query.clone()).collect();
    let deadline = reads[0].deadline;
    let rooms: Vec<_> = reads.iter().map(PendingRead::room).collect();
    let mut reads = VecDeque::from(reads);
    let mut must_repeat = false;
    let pass_on = |reply| {
        // The gateway learns of a split from its next call.
        must_repeat = must_repeat
            || is_split(&reply)
            || reads.pop_front_if(|it| it.try_answer(reply)).is_none();
    };
    let failure = tokio::select! {
        biased;
        answered = confirmed.answerer().some_fetching(&queries, &rooms, Replied::default(), pass_on) => answered.err(),
        // The gateway answers what has expired.
        () = sleep_until(deadline) => None,
        _ = recall.changed() => None,
    };
    Fetched { caller, unanswered: reads.into(), failure }
}

fn is_split(reply: &Reply<Entry>) -> bool {
    matches!(reply, Reply::Refused(Refusal::ShardSplit))
}
