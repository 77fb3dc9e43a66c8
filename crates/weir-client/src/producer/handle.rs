//! `Producer`: the handle by which a program queues appends for the producer's task.

use tokio::sync::{mpsc, oneshot};

use super::flush::Rounds;
use super::queue::Waiting;
use crate::spans::Tracing;
use crate::{Append, Detail, EntryId, Error};

/// Appends entries once, and those of one stream in the order of the calls, whichever nodes fail. Concurrent
/// appends share their messages. Clones share the order.
#[derive(Clone, Debug)]
pub struct Producer {
    pub(super) appends: mpsc::UnboundedSender<Waiting>,
    pub(super) rounds: Rounds,
    pub(super) tracing: Tracing,
}

impl Producer {
    /// Queues an entry at once, and returns the future of its id. Dropping the future withdraws nothing. The
    /// queue has no limit, so bound the appends that you have not awaited, as `StreamExt::buffered` does.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: its stream has made no progress for the client's timeout, and the entry may have been
    /// appended. Its metadata has the `producer` and the `request_id` with which [`Client::append_once`](crate::Client::append_once) repeats it.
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
