//! Dead letters: entries that a group gave up move to another stream of the same shard, with their
//! story in fields whose names begin with `weir-`. XGROUP REDRIVE makes them pending again.

use base::EntryId;
use base::planted::{Bug, is_planted};
use bytes::Bytes;

use crate::api::command::Add;
use crate::api::error::{Fault, Stop};
use crate::api::event::Event;
use crate::api::limits::{DELIVERIES_MAX, REDRIVE_ENTRIES_MAX};
use crate::api::policy::{RedriveRange, Redriven};
use crate::api::reply::{Deleted, Reply};
use crate::api::texts::Texts;
use crate::data::block::Blocks;
use crate::data::budget::ReadBudget;
use crate::data::range::RangeRead;
use crate::data::stream::Stream;

use super::context::{ApplyContext, Outcome};

/// The names of the fields that follow the entry's own, in this order.
const STORY: [&str; 6] =
    ["weir-stream", "weir-id", "weir-group", "weir-consumer", "weir-deliveries", "weir-reason"];

/// Why a group gave up an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// It was delivered as often as the policy allows.
    Deliveries,
    /// Its consumer rejected it, with an explanation that may be empty.
    Rejected(Bytes),
}

impl Reason {
    /// The reason that a delivery count shows.
    pub(super) fn of(deliveries: u64) -> Self {
        if deliveries == DELIVERIES_MAX { Self::Rejected(Bytes::new()) } else { Self::Deliveries }
    }

    fn text(&self) -> Bytes {
        match self {
            Self::Deliveries => "max-deliveries".into(),
            Self::Rejected(why) if why.is_empty() => "rejected".into(),
            Self::Rejected(why) => [b"rejected: ", &why[..]].concat().into(),
        }
    }
}

/// A pending entry that a group gives up.
#[derive(Clone, Debug)]
pub(super) struct GivenUp {
    pub(super) id: EntryId,
    pub(super) deliveries: u64,
    pub(super) reason: Reason,
}

/// Where a dead letter came from.
struct Origin {
    stream: Bytes,
    id: EntryId,
    group: Bytes,
    /// The entry's own fields.
    fields: Texts,
}

impl ApplyContext<'_> {
    /// Moves pending entries of a group to its dead-letter stream. An entry that can't be added
    /// there stays pending. Returns the number of entries moved.
    pub(super) fn give_up(
        &mut self,
        key: &Bytes,
        name: &Bytes,
        given_up: &[GivenUp],
    ) -> Result<usize, Fault> {
        let mut moved = 0;
        for entry in given_up {
            let Some(stream) = self.state.stream(key) else { break };
            let Some(group) = stream.groups.get(name) else { break };
            let Some(pending) = group.pending.get(&entry.id) else { continue };
            let policy = group.policy.as_deref();
            let Some(dead) = policy.and_then(|policy| policy.dead_letter.as_ref()) else { break };
            if self.state.at(self.now_ms).is_dead_letter_blocked(group) {
                break;
            }
            let Some(own) = stream.fields(self.blocks, entry.id)? else { continue };
            let story = [
                key.clone(),
                text(&entry.id),
                name.clone(),
                group.last_consumer_name(pending),
                text(&entry.deliveries),
                entry.reason.text(),
            ];
            let story = STORY.iter().zip(&story).flat_map(|(name, value)| [name.as_bytes(), value]);
            let fields = Texts::of(own.iter().chain(story));
            let add = Add { key: dead.key.clone(), fields, ..Add::default() };
            self.expire_key(&add.key);
            let added = match is_planted(Bug::GivenUpLost) {
                true => Ok(Reply::Nil),
                false => self.add(&add),
            };
            match added {
                Ok(_) if is_planted(Bug::GivenUpTwice) => continue,
                Ok(_) => {}
                Err(Stop::Refused(_)) => break,
                Err(Stop::Fault(fault)) => return Err(fault),
            }
            let stream = self.state.stream_mut(key);
            if let Some(group) = stream.and_then(|stream| stream.group_mut(name)) {
                moved += usize::from(group.drop_pending(entry.id));
            }
        }
        Ok(moved)
    }

    /// Makes dead letters pending again, with delivery count 0, for the groups that gave them up,
    /// and deletes them from the dead-letter stream `key`. An entry that its stream no longer has
    /// is added anew if `add_missing` says so; it stays a dead letter otherwise.
    pub(super) fn redrive(&mut self, key: &Bytes, ids: &[EntryId], add_missing: bool) -> Outcome {
        let mut done = Vec::with_capacity(ids.len());
        for id in ids {
            done.push(self.redrive_one(key, *id, None, add_missing)?);
        }
        Ok(Reply::Deleted(done))
    }

    pub(super) fn redrive_range(&mut self, range: &RedriveRange) -> Outcome {
        let mut redriven = Redriven::default();
        let Some(dead) = self.state.stream(&range.key) else {
            return Ok(Reply::Redriven(redriven));
        };
        let end = range.end.min(dead.last_live_id());
        let read = RangeRead::range(range.start, end, false, REDRIVE_ENTRIES_MAX);
        for id in read.ids(dead, self.blocks, &mut ReadBudget::unbounded())? {
            match self.redrive_one(&range.key, id, range.origin.as_ref(), range.add_missing) {
                Ok(Deleted::Done) => redriven.done += 1,
                Ok(Deleted::Missing) => {}
                Ok(Deleted::Kept) | Err(Stop::Refused(_)) => redriven.kept += 1,
                Err(fault) => return Err(fault),
            }
            redriven.rest = id.next().filter(|next| *next <= end).map(|next| (next, end));
        }
        Ok(Reply::Redriven(redriven))
    }

    /// A dead letter of another stream or group than `only` counts as missing.
    fn redrive_one(
        &mut self,
        key: &Bytes,
        id: EntryId,
        only: Option<&(Bytes, Bytes)>,
        add_missing: bool,
    ) -> Result<Deleted, Stop> {
        let blocks = self.blocks;
        let Some(dead) = self.state.stream(key) else { return Ok(Deleted::Missing) };
        let Some(fields) = dead.fields(blocks, id)? else { return Ok(Deleted::Missing) };
        let Some(origin) = Origin::read(&fields) else { return Ok(Deleted::Kept) };
        if only.is_some_and(|(stream, group)| *stream != origin.stream || *group != origin.group) {
            return Ok(Deleted::Missing);
        }
        self.expire_key(&origin.stream);
        self.state.load_key(blocks, &origin.stream)?;
        let stream = self.state.stream(&origin.stream);
        let Some(stream) = stream.filter(|stream| stream.groups.contains_key(&origin.group)) else {
            return Ok(Deleted::Kept);
        };
        if stream.contains(blocks, origin.id)? {
            let now_ms = self.now_ms;
            let stream = self.state.stream_mut(&origin.stream);
            if let Some(group) = stream.and_then(|stream| stream.group_mut(&origin.group)) {
                group.release_until(now_ms, origin.id, 0);
            }
            self.state.dirty.bytes += 48;
            self.events.push(Event::Released { key: origin.stream, group: origin.group });
        } else if add_missing {
            let fields = origin.fields;
            self.add(&Add { key: origin.stream, fields, must_exist: true, ..Add::default() })?;
        } else {
            return Ok(Deleted::Kept);
        }
        self.delete(key, &[id])?;
        Ok(Deleted::Done)
    }
}

impl Origin {
    /// Reads the fields of a dead letter; `None` if it is none.
    fn read(all: &Texts) -> Option<Self> {
        let own = all.count().checked_sub(2 * STORY.len())?;
        let story = all.iter().skip(own);
        if own == 0 || !story.clone().step_by(2).eq(STORY.map(str::as_bytes)) {
            return None;
        }
        // Copies: an event keeps them, and a slice would keep the whole block.
        let mut values = story.skip(1).step_by(2).map(Bytes::copy_from_slice);
        let (stream, id, group) = (values.next()?, id_of(&values.next()?)?, values.next()?);
        Some(Self { stream, id, group, fields: Texts::of(all.iter().take(own)) })
    }
}

impl Stream {
    /// The names and values of an entry; `None` if it doesn't exist.
    fn fields(&self, blocks: &dyn Blocks, id: EntryId) -> Result<Option<Texts>, Fault> {
        self.find(blocks, id, |entry| entry.texts())
    }
}

fn text(value: &impl ToString) -> Bytes {
    Bytes::from(value.to_string())
}

/// Reads what [`text`] writes of an id.
fn id_of(text: &[u8]) -> Option<EntryId> {
    let (ms, seq) = std::str::from_utf8(text).ok()?.split_once('-')?;
    Some(EntryId::new(ms.parse().ok()?, seq.parse().ok()?))
}
