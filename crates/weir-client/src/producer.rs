//! `Producer`: appends that are stored once and in order, through any failure. `docs/internals/design/producers.md` has
//! the design, which the libraries for other languages share.

mod attempt;
mod flush;
mod handle;
mod queue;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::connect::Leader;
use crate::{Client, Error};
use attempt::{Attempted, CallKind, attempt};
use flush::Rounds;
pub use handle::Producer;
use queue::{BATCH_APPENDS, Queue, Waiting};

/// The most batches under way. Each has a call of its own.
const BATCHES_MAX: usize = 32;

/// For how long after a success the next batch uses a call that stays open.
const LINGER: Duration = Duration::from_millis(100);

impl Client {
    /// Starts a [`Producer`]. Its task ends once all clones are dropped and all appends are answered.
    ///
    /// # Errors
    ///
    /// No node answers, or with the reason `FORMAT_TOO_OLD`: the cluster is too old for this client.
    pub async fn producer(&self) -> Result<Producer, Error> {
        self.check_cluster().await?;
        Ok(self.start_producer())
    }

    /// The producer behind [`Client::append`].
    pub(crate) fn own_producer(&self) -> &Producer {
        self.1.get_or_init(|| self.start_producer())
    }

    fn start_producer(&self) -> Producer {
        let (sender, appends) = mpsc::unbounded_channel();
        // With a clone of the client, the task would hold the client's own producer, and so keep itself alive.
        self.0.runtime.spawn(run(Self(self.0.clone(), Arc::default()), appends));
        Producer { appends: sender, rounds: Rounds::default(), tracing: self.tracing() }
    }
}

/// Waits for the first appends, and checks the cluster. If the check fails, those
/// appends get its error, and the next ones repeat it.
async fn first_appends(
    client: &Client,
    appends: &mut mpsc::UnboundedReceiver<Waiting>,
) -> Vec<Waiting> {
    let mut arrived = Vec::new();
    while appends.recv_many(&mut arrived, usize::MAX).await > 0
        && let Err(error) = client.check_cluster().await
    {
        arrived.drain(..).for_each(|it| it.answer(Err(error.clone())));
    }
    arrived
}

async fn run(client: Client, mut appends: mpsc::UnboundedReceiver<Waiting>) {
    let router = client.clone();
    let mut queue = Queue::new(client.0.timeout, Box::new(move |stream| router.leader_of(stream)));
    let mut attempts = FuturesUnordered::new();
    // How the next batch of a leader is sent, and until when.
    let mut lingering: BTreeMap<Leader, (CallKind, Instant)> = BTreeMap::new();
    let mut arrived = first_appends(&client, &mut appends).await;
    loop {
        arrived.drain(..).for_each(|it| queue.push(it));
        queue.unblock_streams();
        while attempts.len() < BATCHES_MAX
            && let Some(batch) = queue.next_batch()
        {
            let kind = lingering.remove(&batch.leader).map_or(CallKind::WithDeadline, |it| it.0);
            attempts.push(attempt(&client, batch, kind));
        }
        let idle_at = lingering.values().map(|(_, until)| *until).min();
        tokio::select! {
            biased;
            1.. = appends.recv_many(&mut arrived, BATCH_APPENDS) => {}
            Some(Attempted { batch, results, next_kind }) = attempts.next() => {
                if batch.failures_count == 0 {
                    lingering.insert(batch.leader, (next_kind, Instant::now() + LINGER));
                }
                let rest = queue.take_results(batch, results);
                attempts.extend(rest.map(|rest| attempt(&client, rest, CallKind::WithDeadline)));
            }
            Some(()) = OptionFuture::from(idle_at.map(sleep_until)) => {
                lingering.retain(|_, (_, until)| Instant::now() < *until);
            }
            else => return,
        }
    }
}
