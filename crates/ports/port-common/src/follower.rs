//! Follows a stream, and says what happens to it: no follower waits in silence for what can never come.

use base::EntryId;
use bytes::Bytes;

use crate::backend::Backend;
use crate::failure::CallFailure;
use crate::range::{Cursor, Page};
use crate::search::{Search, Selection};

/// Where a follower begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Start {
    /// After the stream's last id.
    Now,
    /// After an id that the stream has had, or after 0-0.
    AfterEntry(EntryId),
    /// After an id that stands for a time, which the stream need not have reached.
    AfterTime(EntryId),
}

impl Start {
    /// The id just before a time has the greatest sequence number, which no automatic id reaches.
    pub fn after(id: EntryId) -> Self {
        if id.seq == u64::MAX { Self::AfterTime(id) } else { Self::AfterEntry(id) }
    }
}

#[derive(Debug)]
pub enum News {
    Entries(Page),
    /// The follower has all entries that the stream had at its start. This comes once.
    CaughtUp,
    /// The stream's last id is below one that it has had: it was deleted, has expired, or was restored. It is 0-0 if
    /// the stream is gone. The follower stays at its position.
    PositionLost {
        last_id: EntryId,
    },
    /// No entry can follow.
    End,
}

#[derive(Clone, Debug)]
pub struct Follower {
    pub search: Search,
    /// The id after which it has begun.
    pub after: EntryId,
    /// The stream's last id at the start, until the follower has caught up.
    present: Option<EntryId>,
    /// An id that the stream has had, unless its loss has been reported.
    known_id: EntryId,
}

impl Follower {
    /// Also shows that this node can read at all, before a call is accepted.
    pub async fn start(
        backend: &Backend,
        key: Bytes,
        start: Start,
        selection: Selection<'_>,
    ) -> Result<Self, CallFailure> {
        let last_id = backend.last_id(&key).await?;
        let (after, known_id) = match start {
            Start::Now => (last_id, last_id),
            Start::AfterEntry(id) => (id, id.max(last_id)),
            Start::AfterTime(id) => (id, last_id),
        };
        let mut search =
            Search::new(Cursor::after(key.clone(), after).behind_barrier(), selection, None);
        if !selection.until.is_empty() {
            let mut before = Cursor::back_from(key, Some(after)).at_most(1).behind_barrier();
            let previous = before.read(backend).await?.pop().filter(|_| known_id == last_id);
            search.end_if_last(previous.and_then(|it| it.fields).as_ref());
        }
        Ok(Self { search, after, present: Some(last_id), known_id })
    }

    /// Whether the stream has yet to reach the id after which this new follower begins.
    pub fn begins_beyond_end(&self) -> bool {
        self.present.is_some_and(|last_id| last_id < self.after)
    }

    /// Whether only [`News::End`] is left.
    pub fn has_ended(&self) -> bool {
        self.search.is_at_limit()
    }

    /// Waits for news. The first call never waits for an append.
    pub async fn next(&mut self, backend: &Backend) -> Result<News, CallFailure> {
        if let Some(present) = self.present {
            if self.search.examined.last_id >= Some(present) {
                self.present = None;
                return Ok(News::CaughtUp);
            }
            if let Some(lost) = self.note_last_id(present) {
                return Ok(lost);
            }
        }
        while !self.has_ended() {
            if let Some(page) = self.search.read(backend).await? {
                self.known_id =
                    self.known_id.max(self.search.examined.last_id.unwrap_or(EntryId::MIN));
                return Ok(News::Entries(page));
            }
            if self.present.take().is_some() {
                return Ok(News::CaughtUp);
            }
            let Some(subscription) = self.search.cursor.subscribe(backend) else { break };
            let last_id = self.search.cursor.last_id(backend).await?;
            if let Some(lost) = self.note_last_id(last_id) {
                return Ok(lost);
            }
            self.search.cursor.wait(backend, subscription).await?;
        }
        Ok(News::End)
    }

    fn note_last_id(&mut self, last_id: EntryId) -> Option<News> {
        (last_id < std::mem::replace(&mut self.known_id, last_id))
            .then_some(News::PositionLost { last_id })
    }
}

#[cfg(test)]
mod tests {
    use fake_shards::FakeShards;
    use futures::FutureExt;
    use streams::Texts;
    use streams::command::{Add, AddId, Command};

    use super::*;

    /// What a follower learns without waiting, of a stream with four entries.
    async fn news_of(start: Start, selection: Selection<'_>) -> String {
        let shards = FakeShards::new(1, base::ManualClock::at(0).into());
        for (ms, fields) in
            (1..).zip([["user", "7"], ["url", "/x?user=71"], ["done", "yes"], ["user", "7"]])
        {
            shards
                .apply(&Command::Add(Add {
                    key: "s".into(),
                    id: AddId::Ms(ms),
                    fields: Texts::of(fields),
                    ..Add::default()
                }))
                .unwrap();
        }
        let backend = Backend::of_fake(std::sync::Arc::new(shards));
        let mut follower = Follower::start(&backend, "s".into(), start, selection).await.unwrap();
        let mut said = Vec::new();
        while let Ok(news) = tokio::time::timeout(
            2 * crate::limits::RECHECK_INTERVAL,
            follower.next(&backend).map(Result::unwrap),
        )
        .await
        {
            match news {
                News::Entries(page) => {
                    said.extend(page.entries.iter().map(|it| it.id.ms.to_string()))
                }
                News::CaughtUp => said.push("present".into()),
                News::PositionLost { last_id } => said.push(format!("lost:{last_id}")),
                News::End => return said.join(" ") + ".",
            }
        }
        said.join(" ")
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_learns_once_of_the_present_the_end_and_a_lost_position() {
        let after = |ms| Start::after(EntryId::new(ms, 0));
        let all = Selection::default();
        for (start, selection, expected) in [
            (after(0), Selection { containing: "user=7", ..all }, "1 2 4 present"),
            (after(0), Selection { having: "user=7", ..all }, "1 4 present"),
            (after(0), Selection { until: "done", ..all }, "1 2 3."),
            (after(0), Selection { until: "done", having: "user", ..all }, "1."),
            (after(2), Selection { until: "done=no", ..all }, "3 4 present"),
            (after(3), Selection { until: "done", ..all }, "."),
            (after(9), all, "lost:4-0 present"),
            (Start::after(EntryId::new(9, u64::MAX)), all, "present"),
            (Start::Now, all, "present"),
        ] {
            assert_eq!(news_of(start, selection).await, expected, "{start:?} {selection:?}");
        }
    }
}
