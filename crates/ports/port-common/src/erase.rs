//! Erases entries with all copies that a shard keeps of their data, in steps that can be repeated.
//!
//! *Invariant:* the selection stays on this node. Shards, peers and the audit log get ids alone.

mod position;
mod wanted;

use std::collections::BTreeSet;
use std::time::Duration;

use base::EntryId;
use bytes::Bytes;
use streams::DeadLetterMetadata;
use streams::KeyType;
use streams::command::{Command, StreamCommand};
use streams::erasure::{Erasable, Erased, Erasure, ResultsPosition};
use streams::error::Refusal;
use streams::letters::Whereabouts;
use streams::limits::ERASED_IDS_MAX;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::Instant;

pub use position::Position;
use position::Stage;
pub use wanted::Wanted;

use crate::backend::Backend;
use crate::deadline::Deadline;
use crate::failure::{CallFailure, if_found, refusal_failure};
use crate::group::declare::usual_dead_letter_stream;
use crate::limits::ITEMS_MAX;
use crate::range::Cursor;
use crate::rights::Operation;
use crate::search::Examined;

/// A call begins no further step after this time.
const CALL_TIME: Duration = Duration::from_millis(200);

/// What one call has erased, or a dry run has found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    pub entries: u64,
    pub dead_letters: u64,
    pub scheduled: u64,
    pub results: u64,
    /// The results that stay, because their entries are gone and so can't be matched.
    pub unmatched_results: u64,
}

/// One call of an erasure.
pub struct EraseCall<'a> {
    pub backend: &'a Backend,
    pub key: Bytes,
    pub wanted: Wanted,
    /// Whether all results go whose entries are gone.
    pub removes_unmatched: bool,
    pub is_dry_run: bool,
    pub deadline: Option<Deadline>,
}

type Next = Result<Option<Position>, CallFailure>;

impl EraseCall<'_> {
    /// Takes some steps. Returns where the next call goes on; `None` at the end.
    pub async fn run(&self, from: Position) -> Result<(Counts, Option<Position>), CallFailure> {
        // The counts tell which fields the entries have.
        self.backend.permit.check(Operation::Range, [Operation::Range.key(&self.key)])?;
        if from == Position::default() {
            // A missing permission or format must not leave half of an erasure.
            self.erase(&self.key, Erasable::Entries, Vec::new(), Bytes::new()).await?;
            let dead_streams = self.dead_streams().await?;
            self.backend.permit.check_keys(dead_streams.iter())?;
            if let Wanted::Matching(matching) = &self.wanted {
                matching.check_plausible(self.backend.last_id(&self.key).await?)?;
            }
            // A slip in the name must not look like an erasure that has found nothing.
            if dead_streams.is_empty() && !self.backend.exists(&self.key).await? {
                return Err(refusal_failure(&Refusal::NoKey));
            }
        }
        let began = Instant::now();
        let mut counts = Counts::default();
        let mut next = self.step(from, &mut counts).await?;
        while let Some(at) = next.take_if(|_| began.elapsed() < CALL_TIME) {
            next = self.step(at, &mut counts).await?;
        }
        Ok((counts, next))
    }

    async fn step(&self, at: Position, counts: &mut Counts) -> Next {
        let rest = match at.stage {
            Stage::Scheduled => self.erase_scheduled(&at, counts).await?,
            Stage::Entries | Stage::Letters | Stage::LaterEntries => {
                self.erase_entries(&at, counts).await?
            }
            Stage::Orphans => return self.examine_orphans(at, counts).await,
        };
        match rest {
            Some(rest) => Ok(Some(rest)),
            None => self.following(at).await,
        }
    }

    /// The beginning of the stage, or of the dead-letter stream, that follows.
    async fn following(&self, at: Position) -> Next {
        let (start, end) = self.wanted.range().into_inner();
        let Position { entries_end, .. } = at;
        let beginning =
            |stage, next, end| Position { stage, next, end, entries_end, ..Position::default() };
        Ok(match at.stage {
            Stage::Scheduled => {
                let entries_end = self.backend.last_id(&self.key).await?.min(end);
                Some(Position { entries_end, ..beginning(Stage::Entries, start, entries_end) })
            }
            Stage::Entries | Stage::Letters => {
                let mut later = self.dead_streams().await?.into_iter();
                Some(match later.find(|key| at.stage == Stage::Entries || *key > at.dead_stream) {
                    Some(dead_stream) => {
                        let last_id = self.backend.last_id(&dead_stream).await?;
                        Position { dead_stream, ..beginning(Stage::Letters, EntryId::MIN, last_id) }
                    }
                    None => {
                        let last_id = self.backend.last_id(&self.key).await?;
                        if self.seeks_copies().await? {
                            beginning(Stage::LaterEntries, start, last_id)
                        } else {
                            let next = entries_end.next().unwrap_or(EntryId::MAX).max(start);
                            beginning(Stage::LaterEntries, next, last_id.min(end))
                        }
                    }
                })
            }
            Stage::LaterEntries
                if self.removes_unmatched || !matches!(self.wanted, Wanted::Ids(_)) =>
            {
                Some(Position { stage: Stage::Orphans, ..Position::default() })
            }
            Stage::LaterEntries | Stage::Orphans => None,
        })
    }

    /// The streams that may have dead letters of the stream: those that its groups name or have used, and the usual one.
    async fn dead_streams(&self) -> Result<BTreeSet<Bytes>, CallFailure> {
        let usual = Some(usual_dead_letter_stream(&self.key))
            .filter(|key| self.backend.permit.may_use(key));
        let mut named = BTreeSet::from_iter(usual);
        let mut next = self.backend.exists(&self.key).await?.then(Bytes::new);
        named.extend(self.whereabouts().await?.letter_streams.into_iter().map(|it| it.key));
        while let Some(from) = next {
            let page = self.backend.groups(&self.key, from, ITEMS_MAX.into()).await?;
            named.extend(
                page.items.into_iter().filter_map(|group| group.policy?.dead_letter_stream),
            );
            next = page.next;
        }
        let mut streams = BTreeSet::new();
        for key in named {
            let key_type = self.backend.read(Query::Type { key: key.clone() }).await?;
            streams.extend(matches!(key_type, Reply::Type(Some(KeyType::Stream))).then_some(key));
        }
        Ok(streams)
    }

    async fn whereabouts(&self) -> Result<Whereabouts, CallFailure> {
        let found = if_found(self.backend.whereabouts(&self.key, None, Vec::new()).await)?;
        Ok(found.flatten().unwrap_or_default())
    }

    /// Whether a wanted job may have a copy under an id that is not wanted.
    async fn seeks_copies(&self) -> Result<bool, CallFailure> {
        let ends_early = *self.wanted.range().end() < EntryId::MAX;
        Ok(ends_early && self.whereabouts().await?.has_copies)
    }

    async fn erase_scheduled(&self, at: &Position, counts: &mut Counts) -> Next {
        let Some(conditions) = self.wanted.for_scheduled() else { return Ok(None) };
        let page =
            self.backend.scheduled(&self.key, at.next.previous(), ERASED_IDS_MAX as u64).await?;
        let matching = page.entries.iter().filter(|entry| conditions.are_met_by(&entry.fields));
        let positions = Vec::from_iter(matching.map(|entry| entry.position));
        let named_count = positions.len();
        if named_count > 0 {
            let erased =
                self.erase(&self.key, Erasable::Scheduled, positions, Bytes::new()).await?;
            counts.scheduled += erased.ids.len() as u64;
            // A repeating entry that has just fallen due has a new position, perhaps in the same page.
            if erased.ids.len() < named_count && !self.is_dry_run {
                return Ok(Some(at.clone()));
            }
        }
        Ok(page.next.and_then(EntryId::next).map(|next| Position { next, ..at.clone() }))
    }

    /// Erases one batch of entries or dead letters, in as many groups as one command visits.
    async fn erase_entries(&self, at: &Position, counts: &mut Counts) -> Next {
        let (key, count) = match at.stage {
            Stage::Letters => (&at.dead_stream, &mut counts.dead_letters),
            _ => (&self.key, &mut counts.entries),
        };
        let (ids, batch_end) = self.batch(at, key).await?;
        if !ids.is_empty() {
            let erased = self.erase(key, Erasable::Entries, ids, at.group.clone()).await?;
            *count += erased.ids.len() as u64;
            counts.results += erased.results_count;
            if let Some(ResultsPosition { group, .. }) = erased.next {
                return Ok(Some(Position { group, batch_end, ..at.clone() }));
            }
        }
        let next = batch_end.next().filter(|next| *next <= at.end);
        Ok(next.map(|next| Position { next, group: Bytes::new(), ..at.clone() }))
    }

    /// The next wanted ids of the stream `key`, and the id up to which they are all.
    async fn batch(
        &self,
        at: &Position,
        key: &Bytes,
    ) -> Result<(Vec<EntryId>, EntryId), CallFailure> {
        let end = if at.group.is_empty() { at.end } else { at.batch_end };
        let seeks_copies = at.stage == Stage::LaterEntries && self.seeks_copies().await?;
        if let Wanted::Ids(ids) = &self.wanted
            && at.stage != Stage::Letters
            && !seeks_copies
        {
            let left = ids.range(at.next..).copied().take_while(|id| *id <= end);
            let ids = Vec::from_iter(left.take(ERASED_IDS_MAX));
            let batch_end = ids.get(ERASED_IDS_MAX - 1).copied().unwrap_or(end);
            return Ok((ids, batch_end));
        }
        let streams = if at.stage == Stage::Letters {
            self.whereabouts().await?.letter_streams
        } else {
            Vec::new()
        };
        let renamings =
            streams.into_iter().find(|it| it.key == key).map(|it| it.renamings).unwrap_or_default();
        let is_wanted = |entry: &Entry| {
            entry.fields.as_ref().is_some_and(|fields| match at.stage {
                Stage::Letters => DeadLetterMetadata::of(fields).is_some_and(|it| {
                    renamings.present_name(entry.id, it.stream) == self.key
                        && (self.wanted.has_entry(it.id, &it.fields)
                            || self.wanted.has_copy(it.id, &it.fields))
                }),
                Stage::LaterEntries
                    if entry.id <= at.entries_end || !self.wanted.covers(entry.id) =>
                {
                    self.wanted.has_copy(entry.id, fields)
                }
                _ => self.wanted.has_entry(entry.id, fields),
            })
        };
        let mut cursor = Cursor::new(key.clone(), Some(at.next), end);
        let mut examined = Examined::default();
        let mut ids = Vec::new();
        while let entries @ [_, ..] = &cursor.read(self.backend).await?[..] {
            for entry in entries {
                examined.add(entry);
                ids.extend(is_wanted(entry).then_some(entry.id));
                if ids.len() == ERASED_IDS_MAX || examined.fills_request() {
                    return Ok((ids, entry.id));
                }
            }
        }
        Ok((ids, end))
    }

    /// Removes the next results whose entries are gone, if their ids decide or the client wants all removed. Otherwise counts them.
    async fn examine_orphans(&self, at: Position, counts: &mut Counts) -> Next {
        let from = ResultsPosition { group: at.group.clone(), id: at.next };
        let found =
            self.backend.read(Query::OrphanedResults { key: self.key.clone(), from }).await?;
        let Erased { mut ids, next, .. } = erased(found)?;
        ids.retain(|id| match self.wanted {
            // An earlier stage has counted the results of these ids.
            Wanted::Ids(_) => !self.wanted.covers(*id),
            Wanted::Matching(_) => self.removes_unmatched || self.wanted.covers(*id),
        });
        if self.wanted.conditions().is_some() && !self.removes_unmatched {
            counts.unmatched_results += ids.len() as u64;
        } else if self.is_dry_run {
            counts.results += ids.len() as u64;
        } else {
            let mut left = (!ids.is_empty()).then_some(at.group);
            while let Some(group) =
                left.take_if(|group| next.as_ref().is_none_or(|next| *group <= next.group))
            {
                let erased = self.erase(&self.key, Erasable::Results, ids.clone(), group).await?;
                counts.results += erased.results_count;
                left = erased.next.map(|it| it.group);
            }
        }
        Ok(next.map(|it| Position {
            stage: Stage::Orphans,
            group: it.group,
            next: it.id,
            ..Position::default()
        }))
    }

    /// One command, or the query that tells what it would do.
    async fn erase(
        &self,
        key: &Bytes,
        of: Erasable,
        ids: Vec<EntryId>,
        from_group: Bytes,
    ) -> Result<Erased, CallFailure> {
        let erasure = Erasure { key: key.clone(), of, ids, from_group };
        erased(if self.is_dry_run || erasure.ids.is_empty() {
            self.backend.read(Query::Erasure(erasure)).await?
        } else {
            self.backend
                .write(Command::Stream(StreamCommand::Erase(erasure)), self.deadline)
                .await?
        })
    }
}

fn erased(reply: Reply<Entry>) -> Result<Erased, CallFailure> {
    match reply {
        Reply::Erased(erased) => Ok(*erased),
        _ => Err(CallFailure::unexpected_reply("an erasure")),
    }
}
