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
use crate::data::part_key::{PartKey, TimetablePart};
use crate::data::stream::Stream;
use crate::data::values::collection::Collection;
use crate::shard::evictable::is_evictable;
use crate::shard::evicted::Evicted;
use crate::shard::scan_index::ScanIndex;
use crate::shard::slots::Departed;
use crate::shard::state::State;
use crate::shard::stub::Stub;
use crate::shard::stubs::Stubs;

use super::group_values;
use super::header::{Counters, Header, read_header};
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

    fn with_counters(mut self, counters: Counters) -> Self {
        let Counters { clock_ms, lowering, stream_next, settings, rules, defaults } = counters;
        let clock = Stamp { now_ms: clock_ms };
        self.set_rules(rules);
        Self { clock, lowering, stream_next, settings, defaults, ..self }
    }
}

/// Loads a checkpoint part by part, in the order of the keys.
#[derive(Debug)]
pub struct Loader {
    state: State,
    /// The stream to which the next parts belong.
    open: Option<Stream>,
    /// The number and name of its last group, to which the next parts of a group belong.
    open_group: Option<(GroupNumber, Bytes)>,
    /// The scheduled entries of the `open` stream that are loaded so far.
    open_timetable: Option<TimetableLoader>,
    /// The streams evicted so far; `None` if all streams stay in memory.
    stubs: Option<Stubs>,
    /// The shard's counters at the cut of a split. Set only if the checkpoint still has keys that departed in
    /// that split.
    at_cut: Option<Counters>,
    /// The keys that are being restored under rules V11. Their indexes follow as parts.
    restored_keys: BTreeMap<StreamNumber, Bytes>,
}

impl Loader {
    /// Starts with the header of a checkpoint. Fails if it is damaged.
    pub fn new(header: &[u8]) -> Result<Self, Fault> {
        let Header { counters, slots, at_cut } = read_header(&Bytes::copy_from_slice(header))?;
        let state = State { slots, ..State::default() }.with_counters(counters);
        Ok(Self { state, at_cut, ..Self::of_stream() })
    }

    /// Evicts each stream that can be evicted as soon as its last part was added.
    pub fn evicting(self) -> Self {
        Self { stubs: Some(Stubs::default()), ..self }
    }

    /// Starts without a header, for the parts of one stream.
    pub(super) fn of_stream() -> Self {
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
                self.open = Some(values::read_stream(number, value)?);
            }
            PartKey::IndexChunk(number, chunk) => {
                let entries = index_values::read_index_chunk(value)?;
                if !self.index(number)?.load_entries(chunk, &entries) {
                    return Err(damaged("index out of order"));
                }
            }
            PartKey::SummaryChunk(number, chunk) => {
                let pages = index_values::read_summary_chunk(value)?;
                if !self.index(number)?.load_summaries(chunk, &pages) {
                    return Err(damaged("summaries out of order"));
                }
            }
            PartKey::ProducerChunk(number, chunk) => {
                load_id_texts(self.stream(number)?, chunk, value)?
            }
            PartKey::FingerprintChunk(number, tier, chunk) => {
                load_fingerprints(self.stream(number)?, tier, chunk, value)?
            }
            PartKey::Tail(number) => {
                let stream = self.stream(number)?;
                stream.tail = Some(values::read_tail(value)?);
                stream.changed.tail_stored = true;
            }
            PartKey::Elements(number, part) => self.collection(number)?.load_part(part, value)?,
            PartKey::Touched(number) => self.stream(number)?.load_touched(value)?,
            PartKey::Expiry(number) => self.stream(number)?.load_expiry(value)?,
            PartKey::Watch(number) => self.stream(number)?.load_watch(value)?,
            PartKey::Group(number, group) => self.load_group(number, group, value)?,
            PartKey::PendingChunk(number, group, chunk) => {
                load_pending(self.group(number, group)?, chunk, value)?;
            }
            PartKey::ConsumerChunk(number, group, chunk) => {
                load_consumers(self.group(number, group)?, chunk, value)?;
            }
            PartKey::KeyChunk(number, group, chunk) => {
                load_keys(self.group(number, group)?, chunk, value)?;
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
        }
        Ok(())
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
            !state.names.iter().any(is_evicted)
        };
        state.evicted = evicted.filter(is_apart).ok_or_else(|| damaged("stream twice"))?;
        let keys = state.listed_by_number().map(|listed| (listed.key(), listed.number()));
        state.scan_index = ScanIndex::of(keys);
        state.departed = self.at_cut.map(|at_cut| {
            let state = state.take_departing().with_counters(at_cut);
            Box::new(Departed { state, is_frozen: true, is_stored: true })
        });
        Ok(state)
    }

    /// Completes and returns the stream that is being loaded, if any. Fails if its parts contradict each other.
    pub(super) fn finish_stream(&mut self) -> Result<Option<Stream>, Fault> {
        let Some(mut stream) = self.open.take() else { return Ok(None) };
        if let Some(timetable) = self.open_timetable.take() {
            stream.timetable = Some(timetable.finish()?);
        }
        if !(stream.index.is_in_order() && stream.ends_in_order()) {
            stream.index.is_irregular = true;
        }
        checked(stream).map(Some)
    }

    /// Completes and returns the stream that is being loaded, using `index` because its parts lacked the block
    /// index. Fails if the parts contradict each other.
    pub(super) fn finish_stream_with(&mut self, index: Index) -> Result<Option<Stream>, Fault> {
        self.open.take().map(|stream| checked(stream.with_index(index))).transpose()
    }

    fn piece(&mut self, number: StreamNumber, value: &Bytes) -> Result<(), Fault> {
        let (touched_ms, attempt, piece) = restore_values::read_restored(value)?;
        let restoring = self.state.restoring.entry(Bytes::copy_from_slice(&piece.key)).or_default();
        restoring.pieces.push(value.clone());
        restoring.attempt = attempt;
        restoring.touched_ms = touched_ms;
        restoring.stored = restoring.pieces.len();
        restoring.blocks.number = number;
        restoring.blocks.changed.stored = true;
        Ok(())
    }

    fn progress(&mut self, number: StreamNumber, value: &Bytes) -> Result<(), Fault> {
        let (key, mut restoring) = restore_values::read_progress(value)?;
        restoring.pieces = self.state.restoring.remove(&key).unwrap_or_default().pieces;
        restoring.stored = restoring.pieces.len();
        restoring.blocks.number = number;
        restoring.blocks.changed.stored = true;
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
        let open = self.open.as_mut().filter(|stream| stream.number == number);
        open.ok_or_else(|| damaged("part without its stream"))
    }

    fn collection(&mut self, number: StreamNumber) -> Result<&mut Collection, Fault> {
        let collection = self.stream(number)?.collection_mut();
        collection.ok_or_else(|| damaged("elements without their collection"))
    }

    fn group(&mut self, stream: StreamNumber, number: GroupNumber) -> Result<&mut Group, Fault> {
        let missing = || damaged("part without its group");
        let (open, name) = self.open_group.clone().ok_or_else(missing)?;
        let group = self.stream(stream)?.groups.get_mut(&name);
        group.filter(|group| open == number && group.number == number).ok_or_else(missing)
    }

    fn close(&mut self) -> Result<(), Fault> {
        let Some(stream) = self.finish_stream()? else { return Ok(()) };
        let state = &mut self.state;
        let number = stream.number;
        if number.0 >= state.stream_next {
            return Err(damaged("number of a stream"));
        }
        if let Some(expires_ms) = stream.expires_ms {
            state.expiring.insert((expires_ms, number));
        }
        state.timers.update(&stream);
        state.id_timers.insert(number, stream.idempotence.timer());
        // A departed stream keeps the rules that the shard had at the cut.
        let at_cut = self.at_cut.as_ref().filter(|_| state.slots.departs(&stream.key));
        let rules = at_cut.map_or(state.rules, |at_cut| at_cut.rules);
        if !rules.has(Behaviour::PagedIndex) && stream.index.folded.len() > 0 {
            return Err(damaged("folded index before rules V11"));
        }
        let must_fold = state.folding.note(&stream, rules);
        state.folding.is_behind |= must_fold;
        if let Some(stubs) = &mut self.stubs
            && !must_fold
            && is_evictable(&stream, rules)
        {
            let is_new = stubs.insert(Stub(&Stub::bytes_of(&stream, rules)));
            return if is_new { Ok(()) } else { Err(damaged("stream twice")) };
        }
        state.account.add(&stream);
        state.charges = state.charges + stream.charges(state.rules);
        if stream.needs_upkeep() {
            state.upkeep.insert(number);
        }
        if !must_fold {
            state.evictable.add(&stream, rules);
        }
        let key_is_new = state.names.insert(stream.key.clone(), number).is_none();
        let number_is_new = state.streams.insert(number, Box::new(stream)).is_none();
        if key_is_new && number_is_new { Ok(()) } else { Err(damaged("stream twice")) }
    }
}

fn load_id_texts(stream: &mut Stream, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let ids = stream.idempotence.texts.get_or_insert_default();
    let is_in_order = ids.load(chunk, request_ids::legacy::read_producer_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("producer chunk out of order")) }
}

fn load_fingerprints(
    stream: &mut Stream,
    tier: Tier,
    chunk: u64,
    value: &Bytes,
) -> Result<(), Fault> {
    let ids = stream.idempotence.fingerprints.get_or_insert_default();
    let is_in_order = ids.tier_mut(tier).load(chunk, request_ids::read_fingerprint_chunk(value)?);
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

fn load_keys(group: &mut Group, chunk: u64, value: &Bytes) -> Result<(), Fault> {
    let is_in_order = group.order_mut().keys.load(chunk, order_values::read_key_chunk(value)?);
    if is_in_order { Ok(()) } else { Err(damaged("key chunk out of order")) }
}

/// Loaders for the checkpoint parts that hold a single number.
impl Stream {
    fn load_touched(&mut self, value: &Bytes) -> Result<(), Fault> {
        self.touched_ms = Some(values::read_lone_number(value, "touched")?);
        self.changed.touched_stored = true;
        Ok(())
    }

    pub(super) fn load_expiry(&mut self, value: &Bytes) -> Result<(), Fault> {
        self.expires_ms = Some(values::read_lone_number(value, "expiry")?);
        self.changed.expiry_stored = true;
        Ok(())
    }

    fn load_watch(&mut self, value: &Bytes) -> Result<(), Fault> {
        self.watched = Some(values::read_lone_number(value, "watch")?);
        self.changed.watch_stored = true;
        Ok(())
    }
}

/// Fails if the parts of a stream contradict each other.
fn checked(mut stream: Stream) -> Result<Stream, Fault> {
    if !stream.body.iter_mut().flat_map(|body| body.groups.values_mut()).all(Group::link) {
        return Err(damaged("pending entries without their consumer, or keys without their order"));
    }
    if !stream.body.iter_mut().all(|body| body.idempotence.link()) {
        return Err(damaged("numbers of request ids"));
    }
    let tail_live = stream.tail.as_ref().map_or(0, |tail| tail.live);
    if stream.index.totals().live + u64::from(tail_live) != stream.length {
        return Err(damaged("length of a stream"));
    }
    if stream.collection().is_some_and(|collection| collection.len() == 0) {
        return Err(damaged("collection without elements"));
    }
    stream.count_anew();
    Ok(stream)
}

fn damaged(detail: &str) -> Fault {
    Fault::Damaged { what: "checkpoint", detail: detail.to_owned() }
}
