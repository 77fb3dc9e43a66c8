//! `Producer`: appends that are stored once and in order, through any failure. `docs/internals/design/producers.md` has
//! the design, which the libraries for other languages share.

mod attempt;
mod flush;
mod queue;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use crate::cluster::FORMAT_CONDITIONS;
use crate::connect::Leader;
use crate::spans::Tracing;
use crate::{Append, Client, Detail, EntryId, Error};
use attempt::{Attempted, CallKind, attempt};
use flush::Rounds;
use queue::{BATCH_APPENDS, Queue, Waiting};

/// The most batches under way. Each has a call of its own.
const BATCHES_MAX: usize = 32;

/// From this format on, an append can name an unanswered one that it follows.
const FORMAT_FOLLOWING: u32 = 16;

/// For how long after a success the next batch uses a call that stays open.
const LINGER: Duration = Duration::from_millis(100);

/// Appends entries once, and those of one stream in the order of the calls, whichever nodes fail. Concurrent
/// appends share their messages. Clones share the order.
#[derive(Clone, Debug)]
pub struct Producer {
    appends: mpsc::UnboundedSender<Waiting>,
    rounds: Rounds,
    tracing: Tracing,
}

impl Client {
    /// Starts a [`Producer`]. Its task ends once all clones are dropped and all appends are answered.
    ///
    /// # Errors
    ///
    /// No node answers, or with the reason `FORMAT_TOO_OLD`: the cluster would ignore request ids.
    pub async fn producer(&self) -> Result<Producer, Error> {
        self.require_format(FORMAT_CONDITIONS).await?;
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

impl Producer {
    /// Queues an entry at once, and returns the future of its id. Dropping the future withdraws nothing. The
    /// queue has no limit, so bound the appends that you have not awaited, as `StreamExt::buffered` does.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: its stream has made no progress for the client's timeout, and the entry may have been
    /// appended. Its metadata has the `producer` and the `request_id` with which [`Client::append_once`] repeats it.
    /// After any other error it was not appended. An append with an id of its own is invalid.
    pub fn append(
        &self,
        append: Append,
    ) -> impl Future<Output = Result<EntryId, Error>> + Send + use<> {
        self.queue(append, None)
    }

    /// As [`Producer::append`], but only if this is the stream's last id, which is 0-0 for a missing stream.
    ///
    /// # Errors
    ///
    /// Also [`Error::Refused`] with the reason `LAST_ID_DIFFERS`, which has the actual `last_id` in its metadata.
    pub fn append_after(
        &self,
        last_id: EntryId,
        append: Append,
    ) -> impl Future<Output = Result<EntryId, Error>> + Send + use<> {
        self.queue(append, Some(last_id))
    }

    /// Waits until all appends that were queued before are answered. Call it before the program ends.
    ///
    /// # Errors
    ///
    /// The first error since the last flush of an append whose future was dropped.
    pub async fn flush(&self) -> Result<(), Error> {
        self.rounds.flush().await
    }

    pub(crate) fn queue(
        &self,
        mut append: Append,
        last_id: Option<EntryId>,
    ) -> impl Future<Output = Result<EntryId, Error>> + Send + use<> {
        let span = self.tracing.sending(&append.stream, [&mut append.fields]);
        let (answer, answered) = oneshot::channel();
        let mut waiting = Waiting::new(append, answer, self.rounds.ticket());
        waiting.request.last_id = last_id.map(Into::into);
        drop(self.appends.send(waiting));
        async {
            let ended = |_| Err(Error::Unknown(Detail::new("the producer's runtime has ended")));
            span.end(answered.await.unwrap_or_else(ended))
        }
    }
}

/// Returns the first appends for which the cluster is known to have request ids. Earlier ones fail.
async fn first_appends(
    client: &Client,
    appends: &mut mpsc::UnboundedReceiver<Waiting>,
) -> Vec<Waiting> {
    let mut arrived = Vec::new();
    while appends.recv_many(&mut arrived, usize::MAX).await > 0
        && let Err(error) = client.require_format(FORMAT_CONDITIONS).await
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
        if client.0.format.load(Ordering::Relaxed) >= FORMAT_FOLLOWING {
            queue.unblock_streams();
        }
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
