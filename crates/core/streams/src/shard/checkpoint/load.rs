//! Loading the state from the parts of a checkpoint.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::api::command::Stamp;
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::rules::Behaviour;
use crate::data::blocks::index::Index;
use crate::data::groups::group::{Group, GroupNumber};
use crate::data::idempotence::window::Tier;
use crate::data::key::Key;
use crate::data::part_key::{PartKey, TimetablePart};
use crate::data::stream::Stream;
use crate::data::tracked::Tracked;
use crate::data::values::collection::Collection;
use crate::shard::evictable::is_evictable;
use crate::shard::evicted::Evicted;
use crate::shard::scan_index::ScanIndex;
use crate::shard::slots::Departed;
use crate::shard::state::State;
use crate::shard::stub::Stub;
use crate::shard::stubs::Stubs;

use super::group_values;
use super::header::{Header, Inherited, read_header};
use super::index_values;
use super::order_values;
use super::pending_values;
use super::quota_values::{read_number_chunk, read_reason_chunk};
use super::request_ids;
use super::restore_values;
use super::timetable::TimetableLoader;
use super::values;

impl State {
    /// Loads a checkpoint: its header, and its parts in any order. Ignores sealed blocks and pages;
    /// a caller can leave them out ([`last_fetched_key`](crate::last_fetched_key)). Fails if the
    /// checkpoint is damaged or incomplete.
    pub fn load(
        header: &[u8],
        parts: impl IntoIterator<Item = (Bytes, Bytes)>,
    ) -> Result<Self, Fault> {
        let mut loader = Loader::new(header)?;
        let sorted: BTreeMap<Bytes, Bytes> = parts.into_iter().collect();
        for (key, value) in &sorted {
            loader.part(key, value)?;
        }
        loader.finish()
    }

    fn with_counters(mut self, counters: Inherited) -> Self {
        let Inherited { clock_ms, lowering, stream_next, settings, rules, defaults } = counters;
        let clock = Stamp { now_ms: clock_ms };
        self.set_rules(rules);
        Self { clock, lowering, stream_next, settings, defaults, ..self }
    }
}

/// Loads a checkpoint part by part, in the order of the keys.
#[derive(Debug)]
pub struct Loader {
    state: State,
    /// The key to which the next parts belong.
    open: Option<Key>,
    /// The number and name of its last group, to which the next parts of a group belong.
    open_group: Option<(GroupNumber, Bytes)>,
    /// The scheduled entries of the `open` stream that are loaded so far.
    open_timetable: Option<TimetableLoader>,
    /// The streams evicted so far; `None` if all streams stay in memory.
    stubs: Option<Stubs>,
    /// The shard's counters at the cut of a split. Set only if the checkpoint still has keys that departed in
    /// that split.
    at_cut: Option<Inherited>,
    /// The keys that are being restored under rules V11. Their indexes follow as parts.
    restored_keys: BTreeMap<StreamNumber, Bytes>,
}

impl Loader {
    /// Starts with the header of a checkpoint. Fails if it is damaged.
    pub fn new(header: &[u8]) -> Result<Self, Fault> {
        let Header { counters, slots, at_cut } = read_header(&Bytes::copy_from_slice(header))?;
        let state = State { slots, ..State::default() }.with_counters(counters);
        Ok(Self { state, at_cut, ..Self::of_key() })
    }

    /// Evicts each stream that can be evicted as soon as its last part was added.
    pub fn evicting(self) -> Self {
        Self { stubs: Some(Stubs::default()), ..self }
    }

    /// Starts without a header, for the parts of one stream.
    pub(super) fn of_key() -> Self {
        Self {
            state: State::default(),
            open: None,
            open_group: None,
            open_timetable: None,
            stubs: None,
            at_cut: None,
            restored_keys: BTreeMap::new(),
        }
    }

    /// Adds a part, whose key must be above the previous one. Ignores sealed blocks and pages. Fails
    /// if the part is damaged or out of order.
    pub fn part(&mut self, key: &Bytes, value: &Bytes) -> Result<(), Fault> {
        let part = PartKey::decode(key).ok_or_else(|| damaged("unknown key"))?;
        match part {
            PartKey::Block(_)
            | PartKey::IndexPage(..)
            | PartKey::Timetable(_, TimetablePart::Fetched(_)) => {}
            PartKey::Timetable(number, part) => self.timetable(number, part, value)?,
            PartKey::Piece(number, _) => self.piece(number, value)?,
            PartKey::Progress(number) => self.progress(number, value)?,
            PartKey::Session(id) => {
                let session = values::read_session(value)?;
                self.state.sessions.by_id.insert(id, session);
            }
            PartKey::Stream(number) => {
                self.close()?;
                self.open = Some(values::read_key(number, value)?);
            }
            PartKey::IndexChunk(number, chunk) => self.index_chunk(number, chunk, value)?,
            PartKey::SummaryChunk(number, chunk) => self.summary_chunk(number, chunk, value)?,
            PartKey::ProducerChunk(number, chunk) => {
                load_id_texts(self.stream(number)?, chunk, value)?
            }
            PartKey::FingerprintChunk(number, tier, chunk) => {
                load_fingerprints(self.stream(number)?, tier, chunk, value)?
            }
            PartKey::Tail(number) => {
                let stream = self.stream(number)?;
                stream.tail = Tracked::saved(Some(values::read_tail(value)?));
                stream.has_stored_tail = true;
            }
            PartKey::Elements(number, part) => self.collection(number)?.load_part(part, value)?,
            PartKey::Touched(number) => self.touched(number, value)?,
            PartKey::Expiry(number) => {
                self.key(number)?.expires_ms = values::read_lone_number(value, "expiry")?
            }
            PartKey::Watch(number) => {
                self.key(number)?.watched = values::read_lone_number(value, "watch")?
            }
            PartKey::Group(number, group) => self.load_group(number, group, value)?,
            PartKey::PendingChunk(number, group, chunk) => {
                load_pending(self.group(number, group)?, chunk, value)?
            }
            PartKey::ConsumerChunk(number, group, chunk) => {
                load_consumers(self.group(number, group)?, chunk, value)?
            }
            PartKey::KeyChunk(number, group, chunk) => {
                load_keys(self.group(number, group)?, chunk, value)?
            }
            PartKey::TurnChunk(number, group, chunk) => {
                load_turns(self.group(number, group)?, chunk, value)?
            }
            PartKey::RateChunk(number, group, chunk) => {
                load_delivery_times(self.group(number, group)?, chunk, value)?
            }
            PartKey::ReasonChunk(number, group, chunk) => {
                load_reasons(self.group(number, group)?, chunk, value)?
            }
            PartKey::CancelledChunk(number, group, chunk) => {
                load_cancelled(self.group(number, group)?, chunk, value)?
            }
            PartKey::MarkChunk(number, group, chunk) => {
                load_marks(self.group(number, group)?, chunk, value)?
            }
            PartKey::CancelledRunChunk(number, group, chunk) => {
                load_cancelled_runs(self.group(number, group)?, chunk, value)?
            }
        }
        Ok(())
    }

    fn index_chunk(
        &mut self,
        number: StreamNumber,
        chunk: u64,
        value: &Bytes,
    ) -> Result<(), Fault> {
        let entries = index_values::read_index_chunk(value)?;
        let is_in_order = self.index(number)?.load_entries(chunk, &entries);
        if is_in_order { Ok(()) } else { Err(damaged("index out of order")) }
    }

    fn summary_chunk(
        &mut self,
        number: StreamNumber,
        chunk: u64,
        value: &Bytes,
    ) -> Result<(), Fault> {
        let pages = index_values::read_summary_chunk(value)?;
        let is_in_order = self.index(number)?.load_summaries(chunk, &pages);
        if is_in_order { Ok(()) } else { Err(damaged("summaries out of order")) }
    }

    fn load_group(
        &mut self,
        stream: StreamNumber,
        number: GroupNumber,
        value: &Bytes,
    ) -> Result<(), Fault> {
        let (name, group) = group_values::read_group(number, value)?;
        self.open_group = Some((number, name.clone()));
        let stream = self.stream(stream)?;
        if group.backlog_max().is_some() {
            stream.note_bound(&name);
        }
        if stream.groups.insert(name, group).is_none() {
            Ok(())
        } else {
            Err(damaged("group twice"))
        }
    }

    /// The state, after the last part. Fails if the parts contradict each other.
    pub fn finish(mut self) -> Result<State, Fault> {
        self.close()?;
        let mut state = self.state;
        let evicted = Evicted::of(self.stubs.unwrap_or_default());
        let is_apart = |evicted: &Evicted| {
            let is_evicted = |(key, number): (&Bytes, &StreamNumber)| {
                evicted.get(key).or(evicted.numbered(*number)).is_some()
            };
            !state.keys.names.iter().any(is_evicted)
        };
        state.keys.evicted = evicted.filter(is_apart).ok_or_else(|| damaged("stream twice"))?;
        let keys = state.listed_by_number().map(|listed| (listed.key(), listed.number()));
        state.indexes.scan = ScanIndex::of(keys);
        state.departed = self.at_cut.map(|at_cut| {
            let state = state.take_departing().with_counters(at_cut);
            Box::new(Departed { state, is_frozen: true, is_stored: true })
        });
        Ok(state)
    }

    /// Completes and returns the key that is being loaded, if any. `index` is that of a stream whose parts lack it. Fails
    /// if the parts contradict each other.
    pub(super) fn finish_key(&mut self, index: Option<Index>) -> Result<Option<Key>, Fault> {
        let Some(mut key) = self.open.take() else { return Ok(None) };
        if let Some(stream) = key.stream_mut() {
            stream.timetable =
                self.open_timetable.take().map(TimetableLoader::finish).transpose()?;
            match index {
                Some(index) => stream.index = index,
                None => {
                    stream.index.is_irregular |=
                        !(stream.index.is_in_order() && stream.ends_in_order())
                }
            }
            link(stream)?;
        } else if index.is_some_and(|index| index.totals().blocks > 0) {
            return Err(damaged("blocks without their stream"));
        }
        if key.collection().is_some_and(|collection| collection.len() == 0) {
            return Err(damaged("collection without elements"));
        }
        key.count_anew();
        Ok(Some(key))
    }

    fn touched(&mut self, number: StreamNumber, value: &Bytes) -> Result<(), Fault> {
        let touched_ms = values::read_lone_number(value, "touched")?;
        if let Some(stream) = self.key(number)?.stream_mut() {
            stream.touched_ms = touched_ms;
        }
        Ok(())
    }

    fn piece(&mut self, number: StreamNumber, value: &Bytes) -> Result<(), Fault> {
        let (touched_ms, attempt, piece) = restore_values::read_restored(value)?;
        let restoring = self.state.restoring.entry(Bytes::copy_from_slice(&piece.key)).or_default();
        restoring.pieces.push(value.clone());
        restoring.attempt = attempt;
        restoring.touched_ms = touched_ms;
        restoring.stored = restoring.pieces.len();
        restoring.blocks.number = number;
        restoring.is_stored = true;
        Ok(())
    }

    fn progress(&mut self, number: StreamNumber, value: &Bytes) -> Result<(), Fault> {
        let (key, mut restoring) = restore_values::read_progress(value)?;
        restoring.pieces = self.state.restoring.remove(&key).unwrap_or_default().pieces;
        restoring.stored = restoring.pieces.len();
        restoring.blocks.number = number;
        restoring.is_stored = true;
        self.state.restoring.insert(key.clone(), restoring);
        self.restored_keys.insert(number, key);
        Ok(())
    }

    fn timetable(
        &mut self,
        number: StreamNumber,
        part: TimetablePart,
        value: &Bytes,
    ) -> Result<(), Fault> {
        self.stream(number)?;
        TimetableLoader::add(&mut self.open_timetable, number, part, value)
    }

    /// The index of the open stream, or of one that is being restored.
    fn index(&mut self, number: StreamNumber) -> Result<&mut Index, Fault> {
        let Some(key) = self.restored_keys.get(&number) else {
            return Ok(&mut self.stream(number)?.index);
        };
        let restoring = self.state.restoring.get_mut(key).ok_or_else(|| damaged("restore"))?;
        Ok(&mut restoring.blocks.index)
    }

    fn stream(&mut self, number: StreamNumber) -> Result<&mut Stream, Fault> {
        self.key(number)?.stream_mut().ok_or_else(|| damaged("part without its stream"))
    }

    fn key(&mut self, number: StreamNumber) -> Result<&mut Key, Fault> {
        self.open
            .as_mut()
            .filter(|key| key.number == number)
            .ok_or_else(|| damaged("part without its key"))
    }

    fn collection(&mut self, number: StreamNumber) -> Result<&mut Collection, Fault> {
        let collection = self.key(number)?.collection_mut();
        collection.ok_or_else(|| damaged("elements without their collection"))
    }

    fn group(&mut self, stream: StreamNumber, number: GroupNumber) -> Result<&mut Group, Fault> {
        let missing = || damaged("part without its group");
        let (open, name) = self.open_group.clone().ok_or_else(missing)?;
        let group = self.stream(stream)?.groups.get_mut(&name);
        group.filter(|group| open == number && group.number == number).ok_or_else(missing)
    }

    fn close(&mut self) -> Result<(), Fault> {
        let Some(key) = self.finish_key(None)? else { return Ok(()) };
        let state = &mut self.state;
        if key.number.0 >= state.stream_next {
            return Err(damaged("number of a stream"));
        }
        state.indexes.add_times(&key);
        // A departed stream keeps the rules that the shard had at the cut.
        let at_cut = self.at_cut.as_ref().filter(|_| state.slots.departs(key.name()));
        let rules = at_cut.map_or(state.rules, |at_cut| at_cut.rules);
        if !rules.has(Behaviour::PagedIndex)
            && key.stream().is_some_and(|it| it.index.folded.len() > 0)
        {
            return Err(damaged("folded index before rules V11"));
        }
        let must_fold = state.keys.folding.note(&key, rules);
        state.keys.folding.is_behind |= must_fold;
        if let Some(stubs) = &mut self.stubs
            && !must_fold
            && is_evictable(&key, rules)
        {
            let is_new = stubs.insert(Stub(&Stub::bytes_of(&key, rules)));
            return if is_new { Ok(()) } else { Err(damaged("stream twice")) };
        }
        if state.keys.names.contains_key(key.name()) || state.keys.loaded.contains_key(&key.number)
        {
            return Err(damaged("stream twice"));
        }
        state.charges = state.charges + key.charges(state.rules);
        if !must_fold {
            state.keys.evictable.add(&key, rules);
        }
        state.keys.insert(Box::new(key));
        Ok(())
    }
}

fn load_id_texts(stream: &mut Stream, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let ids = stream.idempotence.for_checkpoint().texts.get_or_insert_default();
    let is_in_order = ids.load(chunk, request_ids::legacy::read_producer_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("producer chunk out of order")) }
}

fn load_fingerprints(
    stream: &mut Stream,
    tier: Tier,
    chunk: u64,
    value: &Bytes,
) -> Result<(), Fault> {
    let ids = stream.idempotence.for_checkpoint().fingerprints.get_or_insert_default();
    let (records, entries) = ids.for_checkpoint(tier);
    let is_in_order = records.load(chunk, request_ids::read_fingerprint_chunk(value, entries)?);
    if is_in_order { Ok(()) } else { Err(damaged("fingerprint chunk out of order")) }
}

fn load_pending(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let is_in_order = group.pending.load(chunk, pending_values::read_pending_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("pending chunk out of order")) }
}

fn load_consumers(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let is_in_order = group.load_consumers(chunk, group_values::read_consumer_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("consumer chunk out of order")) }
}

fn load_turns(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let is_in_order = group.order_mut().turns.line.load(chunk, read_number_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("turn chunk out of order")) }
}

fn load_delivery_times(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let is_in_order =
        group.delivery_times.get_or_insert_default().load(chunk, read_number_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("rate chunk out of order")) }
}

fn load_reasons(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let is_in_order =
        group.reasons.get_or_insert_default().texts.load(chunk, read_reason_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("reason chunk out of order")) }
}

fn load_cancelled(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let ids = order_values::read_cancelled_chunk(value)?;
    let is_in_order = group.cancelled.get_or_insert_default().ahead.load(chunk, ids);
    if is_in_order { Ok(()) } else { Err(damaged("cancelled chunk out of order")) }
}

fn load_cancelled_runs(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let runs = pending_values::read_pending_chunk(value)?;
    let is_in_order = group.cancelled.get_or_insert_default().runs.load(chunk, runs);
    if is_in_order { Ok(()) } else { Err(damaged("chunk of cancelled runs out of order")) }
}

fn load_marks(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let marks = order_values::read_mark_chunk(value)?;
    let is_in_order = group.marks.get_or_insert_default().load(chunk, marks);
    if is_in_order { Ok(()) } else { Err(damaged("chunk of marks out of order")) }
}

fn load_keys(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let is_in_order = group.order_mut().keys.load(chunk, order_values::read_key_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("key chunk out of order")) }
}

/// Derives the indexes of a stream's groups and request ids. Fails if its parts contradict each other.
fn link(stream: &mut Stream) -> Result<(), Fault> {
    if !stream.groups.values_mut().all(Group::link) {
        return Err(damaged("pending entries without their consumer, or keys without their order"));
    }
    if !stream.link_outcomes() {
        return Err(damaged("number of outcomes"));
    }
    if !stream.idempotence.for_checkpoint().link() {
        return Err(damaged("numbers of request ids"));
    }
    let tail_live = stream.tail.as_ref().map_or(0, |tail| tail.live);
    if stream.index.totals().live + u64::from(tail_live) != stream.meta.length {
        return Err(damaged("length of a stream"));
    }
    Ok(())
}

fn damaged(detail: &str) -> Fault {
    Fault::Damaged { what: "checkpoint", detail: detail.to_owned() }
}
