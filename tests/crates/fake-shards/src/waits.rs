//! The blocked reads of one shard. Each gets a hint when it would return something.

use std::collections::BTreeMap;

use shard_api::{Subscriber, SubscriptionChange, Wake};
use streams::State;
use streams::query::Query;
use tokio::sync::{mpsc, oneshot};

pub(crate) struct Waits {
    pub(crate) subscriber: Subscriber,
    work: mpsc::UnboundedReceiver<SubscriptionChange>,
    pub(crate) open: BTreeMap<u64, (Query, Option<oneshot::Sender<Wake>>)>,
}

impl Waits {
    pub(crate) fn new() -> Self {
        let (subscriber, work) = Subscriber::new();
        Self { subscriber, work, open: BTreeMap::new() }
    }

    pub(crate) fn wake(&mut self, state: &State) {
        while let Ok(work) = self.work.try_recv() {
            match work {
                SubscriptionChange::Add { id, wait, woken } => {
                    drop(self.open.insert(id, (wait.query, Some(woken))))
                }
                SubscriptionChange::Resume { id, woken } => {
                    self.open.get_mut(&id).expect("it was added").1 = Some(woken)
                }
                SubscriptionChange::Withdraw { .. } => unreachable!("no read stands here"),
                SubscriptionChange::Remove { id } => drop(self.open.remove(&id)),
            }
        }
        for (query, woken) in self.open.values_mut().filter(|(query, _)| state.is_ready(query)) {
            if let Some(woken) = woken.take() {
                let is_for_job = query.named_jobs().is_some();
                // The read may have ended.
                let _ = woken.send(if is_for_job { Wake::Applied } else { Wake::Hint });
            }
        }
    }
}
