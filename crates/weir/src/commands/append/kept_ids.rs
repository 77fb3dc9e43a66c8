//! `weir append --keep-ids`. An entry with an id of its own can have no request id, but a stream refuses its
//! second copy. If the stream has the same entry, it counts as appended. So the command goes on after a node
//! has failed, and a second run goes on where the first has stopped.

use std::time::Duration;

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use tokio::time::{Instant, sleep};
use weir_client::limits::{BATCH_APPENDS, PAUSE_FIRST};
use weir_client::{Append, Client, EntryId, Error, IdChoice, Range};

use crate::out;

type Outcome = Result<EntryId, Error>;

struct Loader {
    client: Client,
    timeout: Duration,
    /// Whether the last entry was new. If it was not, the next attempt sends only one entry, so that nothing
    /// is appended after stored entries that differ from the input.
    is_appending: bool,
    has_skipped: bool,
}

/// One result for each append, in order. They end soon after the first error.
pub(super) fn results(
    client: Client,
    timeout: Duration,
    appends: BoxStream<'static, Append>,
) -> BoxStream<'static, Outcome> {
    let loader = Loader { client, timeout, is_appending: false, has_skipped: false };
    let steps =
        stream::unfold(Some((loader, appends.ready_chunks(2 * BATCH_APPENDS))), async |state| {
            let (mut loader, mut chunks) = state?;
            let results = loader.load(&chunks.next().await?).await;
            let goes_on = results.iter().all(Result::is_ok);
            Some((stream::iter(results), goes_on.then_some((loader, chunks))))
        });
    steps.flatten().boxed()
}

impl Loader {
    async fn load(&mut self, appends: &[Append]) -> Vec<Outcome> {
        let mut results = Vec::new();
        let mut progress_at = Instant::now();
        // The errors for the next appends, if an attempt may have stored them.
        let mut doubts = Vec::new();
        while results.len() < appends.len() {
            let rest = &appends[results.len()..];
            let mut tried = self.attempt(rest).await;
            let done_count = tried.iter().take_while(|it| it.is_ok()).count();
            if done_count > 0 {
                progress_at = Instant::now();
            }
            results.extend(tried.drain(..done_count));
            doubts.drain(..done_count.min(doubts.len()));
            let Some(Err(error)) = tried.first() else { continue };
            let may_repeat = error.is_temporary() && rest.iter().all(|it| exact_id(it).is_some());
            if !may_repeat || progress_at.elapsed() >= self.timeout {
                results.extend(if doubts.is_empty() { tried } else { doubts });
                break;
            }
            if matches!(error, Error::Unknown(_)) && tried.len() > doubts.len() {
                doubts = tried;
            }
            sleep(PAUSE_FIRST).await;
        }
        results
    }

    /// Sends a prefix of `appends` and returns its results, at least one. Entries that the stream already has
    /// count as appended.
    async fn attempt(&mut self, appends: &[Append]) -> Vec<Outcome> {
        let sent = if self.is_appending { appends } else { &appends[..1] };
        let mut results: Vec<Outcome> =
            self.client.append_many(stream::iter(sent.to_vec())).collect().await;
        let new_count = results.iter().take_while(|it| it.is_ok()).count();
        self.is_appending = new_count == sent.len();
        if matches!(results.get(new_count), Some(Err(Error::Refused(it))) if it.reason == "ID_NOT_ABOVE")
            && let Ok(stored) = self.stored(&appends[new_count..]).await
            && let Some(first) = stored.first()
        {
            if !std::mem::replace(&mut self.has_skipped, true) {
                out::note(format!(
                    "the stream already has the entries from {first} on; they count as appended"
                ));
            }
            results.splice(new_count.., stored.into_iter().map(Ok));
        }
        results
    }

    /// The ids of the longest prefix of `appends` that the stream already has as consecutive entries, with the
    /// same ids and fields.
    async fn stored(&self, appends: &[Append]) -> Result<Vec<EntryId>, Error> {
        let range = Range { start: exact_id(&appends[0]), ..Range::of(appends[0].stream.clone()) };
        let pages = self.client.range_pages(range.limit(appends.len() as u64), "");
        let entries = pages.map_ok(|page| page.entries).try_concat().await?;
        let pairs = entries.iter().zip(appends);
        let equal = pairs
            .take_while(|(entry, it)| exact_id(it) == Some(entry.id) && it.fields == entry.fields);
        Ok(equal.map(|(entry, _)| entry.id).collect())
    }
}

fn exact_id(append: &Append) -> Option<EntryId> {
    match append.id {
        IdChoice::Exact(id) => Some(id),
        IdChoice::Auto | IdChoice::Ms(_) => None,
    }
}
