//! Reads that wait for the store of this node. Each caller's have a task of their own, so the
//! gateway's next call doesn't wait for them. They have passed the leader's barrier, so a change of
//! leaders doesn't concern them.

use std::collections::BTreeMap;

use streams::error::Refusal;
use streams::reply::{Entry, Reply};
use tokio::sync::watch;
use tokio::time::sleep_until;

use super::own_replica::Confirmed;
use super::reads::PendingRead;
use super::{CallResult, Gateway};
use crate::requests::queued::{Caller, RequestError};

/// The end of the task for one caller's cold reads.
pub(super) struct Fetched {
    caller: Caller,
    /// The reads that must be sent again, in their order.
    unanswered: Vec<PendingRead>,
    failure: Option<RequestError>,
}

impl Gateway {
    /// Handles the replies to the first reads of a call, among which some are missing because they
    /// are cold.
    pub(super) fn handle_cold(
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
        let mut cold: BTreeMap<Caller, Vec<PendingRead>> = BTreeMap::new();
        for (mut read, reply) in self.reads.sent.drain(..replies.len()).zip(replies) {
            match reply {
                Some(reply) => read.answer(Ok(reply)),
                None if read.is_open() => cold.entry(read.caller).or_default().push(read),
                None => {}
            }
        }
        for (caller, reads) in cold {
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

    /// Lets the later reads of a caller go on, behind those that are still unanswered.
    pub(super) fn handle_fetched(&mut self, fetched: Fetched) {
        let Fetched { caller, mut unanswered, failure } = fetched;
        unanswered.extend(self.reads.held_back.remove(&caller).unwrap_or_default());
        self.reads.put_back(unanswered);
        if failure.is_some() {
            self.setup.route.pause();
        }
    }
}

/// Answers the first of a caller's reads, until the earliest deadline at most, until the gateway recalls
/// them, or until nobody waits for the first. There must be one.
async fn answer(
    caller: Caller,
    mut reads: Vec<PendingRead>,
    confirmed: &Confirmed,
    mut recall: watch::Receiver<()>,
) -> Fetched {
    let queries: Vec<_> = reads.iter().map(|read| read.query.clone()).collect();
    let mut replies = Vec::new();
    let deadline = reads[0].deadline;
    let failure = tokio::select! {
        biased;
        () = reads[0].abandoned() => None,
        answered = confirmed.answerer().some_fetching(&queries, &mut replies) => answered.err(),
        // The gateway answers what has expired.
        () = sleep_until(deadline) => None,
        _ = recall.changed() => None,
    };
    // The gateway learns of a split from its next call.
    let answered = replies.iter().take_while(|reply| !is_split(reply)).count();
    reads.drain(..answered).zip(replies).for_each(|(mut read, reply)| read.answer(Ok(reply)));
    Fetched { caller, unanswered: reads, failure }
}

fn is_split(reply: &Reply<Entry>) -> bool {
    matches!(reply, Reply::Refused(Refusal::ShardSplit))
}
