//! Which stored parts a query or a reader that moves through a stream will need, so that the node
//! can fetch them beforehand. A forecast is a hint: it may name too much or too little, and no
//! reply depends on it. [`super::command_reads`] has the forecasts for commands.

use base::EntryId;
use bytes::Bytes;

use crate::api::id::{BlockKey, PageKey, StreamNumber};
use crate::api::limits::{JOB_STATES_BYTES, READ_BYTES_MAX, SEARCHED_LETTERS_MAX};
use crate::api::query::reads::QueryReads;
use crate::api::query::{After, Query};
use crate::api::read::ReadLimits;
use crate::api::rules::Behaviour;
use crate::api::schedule::TimetableKey;
use crate::commands::job_finder::JobFinder;
use crate::data::blocks::block::Blocks;
use crate::data::blocks::section::Section;
use crate::data::groups::group::Group;
use crate::data::links::index::keys_of;
use crate::data::reading::range::RangeRead;
use crate::data::reading::walk::Walk;
use crate::data::stream::Stream;
use crate::data::timetable::Timetable;
use crate::data::timetable::parts::PartRef;
use crate::queries::holds;
use crate::queries::info::NODES_BLOCKS_PAGED_MAX;
use crate::shard::checkpoint::write::Released;
use crate::shard::listed::Listed;
use crate::shard::state::State;

use super::scheduled::listed_parts;

/// The approximate memory of an index page. `STREAM_BYTES` is the estimate for loading an evicted stream.
const PAGE_BYTES: u64 = 12 << 10;
const STREAM_BYTES: u64 = 16 << 10;

/// A stored part that the state fetches through [`Blocks`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    Block(BlockKey),
    Page(PageKey),
    Timetable(TimetableKey),
    Stream(StreamNumber),
}

/// A list of the stored parts that will be needed, each with its approximate size. The blocks of an
/// index page are listed only if `blocks` has the page, so a forecast grows once its pages are
/// fetched.
pub struct FetchForecast<'a> {
    pub(super) blocks: &'a dyn Blocks,
    pub needs: Vec<(Need, u64)>,
    /// The size of all `needs`.
    pub bytes: u64,
    /// The most bytes of blocks that one query reads.
    read_bytes_max: u64,
}

/// The stretch of a stream that a forecast for a moving reader covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stretch {
    /// The first id in the second half of the stretch.
    pub middle: EntryId,
    pub last: EntryId,
    /// Whether the stretch ends early, at entries that the store doesn't have yet.
    pub is_short: bool,
}

/// The entries and bytes of a stream that a forecast has walked past so far.
#[derive(Clone, Copy, Default)]
pub(super) struct Passed {
    entries: u64,
    bytes: u64,
}

impl<'a> FetchForecast<'a> {
    /// An empty forecast. `blocks` is asked only for pages and dead letters, and may lack any.
    pub fn new(blocks: &'a dyn Blocks) -> Self {
        Self { blocks, needs: Vec::new(), bytes: 0, read_bytes_max: u64::MAX }
    }

    /// For queries that are answered by [`State::answer_within`].
    #[must_use]
    pub fn within(self, read_bytes_max: Option<u64>) -> Self {
        Self { read_bytes_max: read_bytes_max.unwrap_or(u64::MAX), ..self }
    }

    /// Adds the stored parts that a query needs. For an evicted stream it adds only the stream itself,
    /// not its blocks.
    #[deny(clippy::wildcard_enum_match_arm)]
    pub fn add_query(&mut self, state: &State, query: &Query) {
        if state.answers_from_stubs(query) {
            return;
        }
        for stub in query.keys().filter_map(|key| state.stub(key)) {
            self.add(Need::Stream(stub.number()), STREAM_BYTES);
        }
        let reads = query.reads();
        if let QueryReads::Streams { count, limits, streams } = reads {
            return self.add_read(state, count, limits, streams);
        }
        let Some(stream) = query.keys().next().and_then(|key| state.loaded(key)) else { return };
        match reads {
            QueryReads::Range { start, end, count, reverse, .. } => {
                self.add_range(stream, RangeRead::range(start, end, reverse, count));
            }
            QueryReads::RestOfRange(rest) => {
                self.add_range(stream, RangeRead::of_rest(rest));
            }
            QueryReads::Ends(_) => {
                self.add_first_pages(stream, NODES_BLOCKS_PAGED_MAX);
                self.add_range(stream, RangeRead::oldest(1));
                self.add_range(stream, RangeRead::newest());
            }
            QueryReads::EntriesAndGroups { count, .. } => {
                self.add_first_pages(stream, NODES_BLOCKS_PAGED_MAX);
                self.add_range(stream, RangeRead::oldest(count));
                self.add_unknown_lags(stream, stream.groups.values());
            }
            QueryReads::Groups { page: None, .. } => {
                self.add_unknown_lags(stream, stream.groups.values());
            }
            QueryReads::Groups { page: Some((from, count)), .. } => {
                self.add_unknown_lags(stream, stream.groups_from(from, count));
            }
            QueryReads::Scheduled { after, count } => self.add_scheduled(stream, after, count),
            QueryReads::Jobs { group, ids } => self.add_jobs(state, stream, group, ids),
            QueryReads::Holds { group, keys_max } => {
                let group = stream.groups.get(group).into_iter();
                for id in group.flat_map(|group| holds::read_ids(group, keys_max)) {
                    self.add_range(stream, RangeRead::range(id, id, false, 1));
                }
            }
            QueryReads::Nothing
            | QueryReads::Little
            | QueryReads::Descriptions
            | QueryReads::Streams { .. }
            | QueryReads::Pending { .. }
            | QueryReads::Strings(_)
            | QueryReads::Elements(..)
            | QueryReads::Sets(_)
            | QueryReads::KeyNames => {}
        }
    }

    /// Adds a stream's blocks from the id `from` on, until their total size reaches `bytes`, and their
    /// index pages. Returns the stretch that they cover; `None` if the stream is not in memory.
    pub fn add_blocks_from(
        &mut self,
        state: &State,
        stream: StreamNumber,
        from: EntryId,
        bytes: u64,
    ) -> Option<Stretch> {
        let stream = state.loaded_as(stream)?;
        let mut walk = stream.walk_from(from);
        let mut stretch = Stretch { middle: EntryId::MAX, last: from, is_short: true };
        let mut passed = 0;
        while let Some(section) = walk.next().filter(|section| stream.may_fetch(section)) {
            if section.last() < from || self.enter(stream, &mut walk, &section) {
                continue;
            }
            stretch.pass(&section, passed >= bytes / 2);
            passed += section.bytes();
            if passed >= bytes {
                return Some(stretch.complete());
            }
        }
        Some(stretch)
    }

    /// Adds the pages of the first blocks of a stream. `None` if the stream is not in memory.
    pub fn add_head_pages(
        &mut self,
        state: &State,
        stream: StreamNumber,
        blocks_count: usize,
    ) -> Option<Stretch> {
        Some(self.add_first_pages(state.loaded_as(stream)?, blocks_count))
    }

    fn add_first_pages(&mut self, stream: &Stream, blocks_count: usize) -> Stretch {
        let mut stretch = Stretch { middle: EntryId::MAX, last: EntryId::MIN, is_short: true };
        let mut passed = 0;
        for section in stream.walk_from(EntryId::MIN) {
            self.add_page(stream, &section);
            stretch.pass(&section, passed >= blocks_count / 2);
            passed += section.blocks_count();
            if passed >= blocks_count {
                return stretch.complete();
            }
        }
        stretch
    }

    fn add_read(&mut self, state: &State, count: u64, limits: ReadLimits, of: &[(Bytes, After)]) {
        let mut entries_left = limits.entries.unwrap_or(u64::MAX);
        let mut bytes_left =
            limits.bytes.unwrap_or(u64::MAX).min(self.read_bytes_max).clamp(1, READ_BYTES_MAX);
        for (key, after) in of {
            let range = RangeRead::at(*after, count, of.len());
            let Some((stream, mut range)) = state.loaded(key).zip(range) else { continue };
            range.entries_max = range.entries_max.min(entries_left);
            range.bytes_max = range.bytes_max.min(bytes_left);
            let passed = self.add_range(stream, range);
            entries_left = entries_left.saturating_sub(passed.entries.min(range.entries_max));
            bytes_left = bytes_left.saturating_sub(passed.bytes);
        }
    }

    fn add_scheduled(&mut self, stream: &Stream, after: Option<EntryId>, count: u64) {
        let Some(timetable) = &stream.timetable else { return };
        for part in listed_parts(timetable, self.blocks, after, count) {
            self.add_timetable_part(timetable, part);
        }
    }

    fn add_timetable_part(&mut self, timetable: &Timetable, part: PartRef) {
        if timetable.parts.resident(part).is_none() {
            self.add(Need::Timetable(timetable.parts.key(part)), part.bytes as u64);
        }
    }

    /// Adds the blocks of the jobs that lie ahead of the group, and the outcomes or saved values of the others.
    pub(super) fn add_jobs(
        &mut self,
        state: &State,
        stream: &Stream,
        name: &Bytes,
        ids: &[EntryId],
    ) {
        let Some(group) = stream.groups.get(name) else { return };
        let view = state.at(state.clock.now_ms);
        let finder =
            JobFinder::among(view, self.blocks, (stream, name, group), |key| state.loaded(key));
        finder.letter_streams.iter().for_each(|dead| self.add_unindexed(dead));
        let mut texts_bytes = 0;
        for &id in ids {
            self.add_letters(&finder, id);
            if id > group.meta.last_id {
                self.add_range(stream, RangeRead::range(id, id, false, 1));
            } else if texts_bytes < JOB_STATES_BYTES {
                texts_bytes += self.add_outcome(stream, group, id);
            }
        }
    }

    /// Adds the pages with the references to a job's dead letters, and once those are at hand, the letters.
    fn add_letters(&mut self, finder: &JobFinder<'_>, id: EntryId) {
        for dead in &finder.letter_streams {
            let Some((index, timetable)) = dead.letter_index().zip(dead.timetable.as_ref()) else {
                continue;
            };
            let keys = keys_of(&finder.stream.key, finder.name, id);
            index
                .list
                .page_of(dead, *keys.start())
                .into_iter()
                .for_each(|page| self.add_timetable_part(timetable, page));
            if self.bytes < READ_BYTES_MAX {
                self.add_entries(dead, finder.referenced(dead, id).into_iter().flatten());
            }
        }
    }

    pub(super) fn add_renamed(&mut self, state: &State, stream: &Stream) {
        if state.rules.has(Behaviour::LinkedLetters) {
            self.add_entries(stream, [stream.last_live_id()].into_iter());
            if stream.is_dead_letter_stream(self.blocks) == Ok(true) {
                self.add_unindexed(stream);
            }
        }
    }

    /// Adds the first entries of a dead-letter stream that its index lacks.
    pub(super) fn add_unindexed(&mut self, dead: &Stream) {
        if let Some(first) = dead.first_unindexed() {
            self.add_range(
                dead,
                RangeRead::range(first, EntryId::MAX, false, SEARCHED_LETTERS_MAX),
            );
        }
    }

    /// Adds the page with the outcome or the saved value of a job, and once that is at hand, its long text. Returns the size of that text.
    pub(super) fn add_outcome(&mut self, stream: &Stream, group: &Group, id: EntryId) -> usize {
        let list = group.last_save(id).and(group.meta.saved_values).or(group.meta.outcomes);
        let Some((timetable, list)) = stream.timetable.as_ref().zip(list) else {
            return 0;
        };
        let page = timetable.outcomes.page_of(list, id);
        let text = timetable.outcomes.text_of(&timetable.parts, self.blocks, list, id);
        page.into_iter().chain(text).for_each(|part| self.add_timetable_part(timetable, part));
        text.map_or(0, |it| it.bytes)
    }

    /// Adds the block with the last delivered id of each group whose lag is unknown and has to be counted.
    fn add_unknown_lags<'g>(&mut self, stream: &Stream, groups: impl Iterator<Item = &'g Group>) {
        for group in groups.filter(|group| stream.lag(group).is_none()) {
            if self.bytes >= READ_BYTES_MAX {
                break;
            }
            self.add_range(
                stream,
                RangeRead::range(group.meta.last_id, group.meta.last_id, false, 1),
            );
        }
    }

    pub(super) fn add_range(&mut self, stream: &Stream, range: RangeRead) -> Passed {
        if range.start > range.end {
            Passed::default()
        } else if range.reverse {
            self.follow(stream, stream.walk_back_from(range.end), range)
        } else {
            self.follow(stream, stream.walk_from(range.start), range)
        }
    }

    /// Adds the blocks and index pages of `range`, for [`FetchForecast::add_range`]. `walk` must go in the
    /// direction of the read.
    fn follow(
        &mut self,
        stream: &Stream,
        mut walk: Walk<'_, impl Iterator<Item = Section>>,
        range: RangeRead,
    ) -> Passed {
        let mut passed = Passed::default();
        while passed.entries < range.entries_max
            && passed.bytes < range.bytes_max.min(self.read_bytes_max)
            && let Some(section) = walk.next()
        {
            let is_below = section.last() < range.start;
            let is_above = section.first() > range.end;
            let is_behind = if range.reverse { is_below } else { is_above };
            if is_behind {
                break;
            }
            if is_below || is_above || self.enter(stream, &mut walk, &section) {
                continue;
            }
            // A block in which the range begins may have a single entry for it. A page counts in
            // full: most ranges end in their first.
            let is_cut = section.first() < range.start || section.last() > range.end;
            match section {
                Section::Block(_) if is_cut => passed.entries += 1,
                Section::Block(_) | Section::Page(_) => {
                    passed.entries += section.live();
                    passed.bytes += section.bytes();
                }
            }
        }
        passed
    }

    /// Adds the stored block or index page that `walk` has just returned to the forecast. Returns
    /// whether it is a page that could be opened, so that the walk continues with its blocks.
    pub(super) fn enter(
        &mut self,
        stream: &Stream,
        walk: &mut Walk<'_, impl Iterator<Item = Section>>,
        section: &Section,
    ) -> bool {
        match section {
            Section::Block(span) => {
                if let Some(number) = span.sealed.filter(|_| stream.may_fetch(section)) {
                    self.add(Need::Block(stream.block_key(number)), span.bytes);
                }
                false
            }
            Section::Page(folded) => {
                self.add_page(stream, section);
                walk.open(self.blocks, folded).is_ok()
            }
        }
    }

    fn add_page(&mut self, stream: &Stream, section: &Section) {
        if let Section::Page(folded) = section
            && !stream.index.resident.contains_key(&folded.summary.number)
        {
            self.add(Need::Page(stream.page_key(folded)), PAGE_BYTES);
        }
    }

    fn add(&mut self, need: Need, bytes: u64) {
        self.needs.push((need, bytes));
        self.bytes += bytes;
    }
}

impl Stretch {
    fn pass(&mut self, section: &Section, is_in_second_half: bool) {
        if is_in_second_half {
            self.middle = self.middle.min(section.first());
        }
        self.last = section.last();
    }

    /// Marks the stretch as having reached the requested length, and limits `middle` to `last`.
    fn complete(self) -> Self {
        Self { middle: self.middle.min(self.last), is_short: false, ..self }
    }
}

impl Stream {
    /// Whether reading a section may need the store.
    fn may_fetch(&self, section: &Section) -> bool {
        match section {
            Section::Block(span) => span.sealed.is_some_and(|it| self.resident.get(it).is_none()),
            Section::Page(_) => true,
        }
    }

    /// The section with the first entry at or after `from`, if reading that section may need a fetch from the
    /// store.
    pub(super) fn stored_section(&self, from: EntryId) -> Option<Section> {
        if from > self.meta.last_id {
            return None;
        }
        let section = self.walk_from(from).find(|section| section.last() >= from);
        section.filter(|section| self.may_fetch(section))
    }

    /// The section that a group reads next, if that may need the store.
    fn stored_section_of(&self, group: &Group) -> Option<Section> {
        self.stored_section(group.meta.last_id.next()?)
    }
}

impl State {
    /// Whether reading the stream's first entry at or after `from` may need a fetch from the store.
    pub fn is_stored_from(&self, stream: StreamNumber, from: EntryId) -> bool {
        self.loaded_as(stream).is_some_and(|stream| stream.stored_section(from).is_some())
    }

    /// The lowest id that a group has yet to read, if reading it may need the store.
    pub fn stored_position(&self, stream: StreamNumber, group: &[u8]) -> Option<EntryId> {
        let stream = self.loaded_as(stream)?;
        let group = stream.groups.get(group)?;
        stream.stored_section_of(group).and(group.meta.last_id.next())
    }

    /// The first id of a stream, if reading it may need the store.
    pub fn stored_head(&self, stream: StreamNumber) -> Option<EntryId> {
        Some(self.loaded_as(stream)?.stored_section(EntryId::MIN)?.first())
    }

    /// Whether the index of a stream has folded pages.
    pub fn has_folded_pages(&self, stream: StreamNumber) -> bool {
        self.loaded_as(stream).is_some_and(|stream| stream.index.folded.len() > 0)
    }

    /// The groups of the streams in memory whose next read may need the store.
    pub fn lagging_groups(&self) -> impl Iterator<Item = (StreamNumber, &Bytes)> {
        self.loaded_streams()
            .flat_map(|it| self.lagging_groups_of(it.number).map(|name| (it.number, name)))
    }

    /// The groups of one stream in memory whose next read may need the store.
    pub fn lagging_groups_of(&self, stream: StreamNumber) -> impl Iterator<Item = &Bytes> {
        self.loaded_as(stream).into_iter().flat_map(|stream| {
            let groups = stream.groups.iter();
            groups.filter_map(|(name, group)| stream.stored_section_of(group).and(Some(name)))
        })
    }

    /// The keys of the evicted streams that have groups, and whose blocks total at least `bytes_min`.
    pub fn evicted_with_groups(&self, bytes_min: u64) -> impl Iterator<Item = Bytes> {
        let is_wanted = move |listed: &Listed<'_>| {
            let Listed::Evicted(stub) = listed else { return false };
            let outline = stub.outline();
            outline.groups_count > 0 && outline.bytes >= bytes_min
        };
        self.listed_by_number().filter(is_wanted).map(Listed::to_key)
    }

    /// The groups whose next read needs blocks that have just left memory.
    pub fn groups_within(&self, released: &Released) -> Vec<(StreamNumber, Bytes)> {
        let mut found = Vec::new();
        for blocks in released.blocks.chunk_by(|(one, _), (next, _)| one.stream == next.stream) {
            let (key, block) = &blocks[0];
            let Some(stream) = self.loaded_as(key.stream) else { continue };
            let (base, _) = block.ids();
            for (name, group) in stream.groups.iter() {
                if stream.stored_section_of(group).is_some_and(|section| section.last() >= base) {
                    found.push((stream.number, name.clone()));
                }
            }
        }
        found
    }
}
