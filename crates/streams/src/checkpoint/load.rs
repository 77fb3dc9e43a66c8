//! Loading the state from the parts of a checkpoint.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;

use crate::api::command::Stamp;
use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::data::deletions::Deletions;
use crate::data::group::{Group, GroupNumber};
use crate::data::part_key::PartKey;
use crate::data::stream::Stream;
use crate::shard::evictable::evictable_bytes;
use crate::shard::evicted::Evicted;
use crate::shard::scan_index::ScanIndex;
use crate::shard::slots::Departed;
use crate::shard::state::State;
use crate::shard::stub::Stub;
use crate::shard::stubs::Stubs;

use super::hash::hash_input;
use super::values::{self, Counters, Header};

impl State {
    /// Loads a checkpoint: its header, and its parts in any order. Ignores sealed blocks; a caller
    /// can leave them out ([`is_block_part`](crate::is_block_part)). Fails if the checkpoint is
    /// damaged or incomplete.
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

    fn with_counters(self, counters: Counters) -> Self {
        let Counters { clock_ms, stream_next, settings, rules } = counters;
        Self { clock: Stamp { now_ms: clock_ms }, stream_next, settings, rules, ..self }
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
    /// The streams evicted so far; `None` if all streams stay in memory.
    stubs: Option<Stubs>,
    /// Set if some of the keys have departed in a split.
    at_cut: Option<Counters>,
}

impl Loader {
    /// Starts with the header of a checkpoint. Fails if it is damaged.
    pub fn new(header: &[u8]) -> Result<Self, Fault> {
        let Header { counters, slots, at_cut } =
            values::read_header(&Bytes::copy_from_slice(header))?;
        let state = State { slots, ..State::default() }.with_counters(counters);
        Ok(Self { state, at_cut, ..Self::of_stream() })
    }

    /// Evicts each stream that can be evicted as soon as its last part was added.
    pub fn evicting(self) -> Self {
        Self { stubs: Some(Stubs::default()), ..self }
    }

    /// Starts without a header, for the parts of one stream.
    pub(super) fn of_stream() -> Self {
        Self { state: State::default(), open: None, open_group: None, stubs: None, at_cut: None }
    }

    /// Adds a part, whose key must be above the previous one. Ignores sealed blocks. Fails if the
    /// part is damaged or out of order.
    pub fn part(&mut self, key: &Bytes, value: &Bytes) -> Result<(), Fault> {
        let part = PartKey::decode(key).ok_or_else(|| damaged("unknown key"))?;
        match part {
            PartKey::Block(_) | PartKey::IndexPage(..) => {}
            PartKey::Piece(number, _) => {
                let (touched_ms, attempt, piece) = values::read_restored(value)?;
                let restoring =
                    self.state.restoring.entry(Bytes::copy_from_slice(&piece.key)).or_default();
                restoring.pieces.push(value.clone());
                restoring.attempt = attempt;
                restoring.touched_ms = touched_ms;
                restoring.stored = restoring.pieces.len();
                restoring.blocks.number = number;
                restoring.blocks.changed.stored = true;
            }
            PartKey::Session(node) => {
                let session = values::read_session(value)?;
                self.state.sessions.by_node.insert(node, session);
            }
            PartKey::Stream(number) => {
                self.close()?;
                self.open = Some(values::read_stream(number, value)?);
            }
            PartKey::IndexChunk(number, chunk) => self.stream(number)?.load_index(chunk, value)?,
            PartKey::ProducerChunk(number, chunk) => {
                let items = values::read_producer_chunk(value)?;
                if !self.stream(number)?.idempotence.load(chunk, items) {
                    return Err(damaged("producer chunk out of order"));
                }
            }
            PartKey::Tail(number) => {
                let stream = self.stream(number)?;
                stream.tail = Some(values::read_tail(value)?);
                stream.changed.tail_stored = true;
            }
            PartKey::Expiry(number) => {
                let expires_ms = values::read_lone_number(value, "expiry")?;
                let stream = self.stream(number)?;
                stream.expires_ms = Some(expires_ms);
                stream.changed.expiry_stored = true;
            }
            PartKey::Watch(number) => {
                let stream = self.stream(number)?;
                stream.watched = Some(values::read_lone_number(value, "watch")?);
                stream.changed.watch_stored = true;
            }
            PartKey::Group(number, group) => {
                let (name, group) = values::read_group(group, value)?;
                self.open_group = Some((group.number, name.clone()));
                if self.stream(number)?.groups.insert(name, group).is_some() {
                    return Err(damaged("group twice"));
                }
            }
            PartKey::PendingChunk(number, group, chunk) => {
                let items = values::read_pending_chunk(value)?;
                if !self.group(number, group)?.pending.load(chunk, items) {
                    return Err(damaged("pending chunk out of order"));
                }
            }
            PartKey::ConsumerChunk(number, group, chunk) => {
                let items = values::read_consumer_chunk(value)?;
                if !self.group(number, group)?.load_consumers(chunk, items) {
                    return Err(damaged("consumer chunk out of order"));
                }
            }
        }
        Ok(())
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

    /// The stream to which the last parts belong. Fails if they contradict each other.
    pub(super) fn finish_stream(&mut self) -> Result<Option<Stream>, Fault> {
        let Some(mut stream) = self.open.take() else { return Ok(None) };
        if !stream.groups.values_mut().all(Group::link) {
            return Err(damaged("pending entries without their consumer"));
        }
        let live: u64 = stream.spans_from(EntryId::MIN).map(|s| u64::from(s.live)).sum();
        if live != stream.length {
            return Err(damaged("length of a stream"));
        }
        stream.sealed_bytes = stream.index.iter().map(|(_, meta)| u64::from(meta.bytes)).sum();
        Ok(Some(stream))
    }

    fn stream(&mut self, number: StreamNumber) -> Result<&mut Stream, Fault> {
        let open = self.open.as_mut().filter(|stream| stream.number == number);
        open.ok_or_else(|| damaged("part without its stream"))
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
        if let Some(stubs) = &mut self.stubs
            && evictable_bytes(&stream).is_some()
        {
            let is_new = stubs.insert(Stub(&Stub::encode(&stream, &hash_input(&stream))));
            return if is_new { Ok(()) } else { Err(damaged("stream twice")) };
        }
        state.strings_bytes += stream.string_charge();
        if stream.needs_upkeep() {
            state.upkeep.insert(number);
        }
        state.evictable.add(&stream);
        let key_is_new = state.names.insert(stream.key.clone(), number).is_none();
        let number_is_new = state.streams.insert(number, Box::new(stream)).is_none();
        if key_is_new && number_is_new { Ok(()) } else { Err(damaged("stream twice")) }
    }
}

impl Stream {
    fn load_index(&mut self, chunk: u64, value: &Bytes) -> Result<(), Fault> {
        let items = values::read_index_chunk(value)?;
        let deletions =
            items.iter().filter_map(|(_, meta, deletions)| Some((meta.number, (*deletions)?)));
        self.deletions.extend(deletions.collect::<Vec<(_, Deletions)>>());
        let items = items.into_iter().map(|(base, meta, _)| (base, meta)).collect();
        if self.index.load(chunk, items) { Ok(()) } else { Err(damaged("index out of order")) }
    }
}

fn damaged(detail: &str) -> Fault {
    Fault::Damaged { what: "checkpoint", detail: detail.to_owned() }
}
