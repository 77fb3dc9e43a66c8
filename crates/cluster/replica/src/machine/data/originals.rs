//! What a replica needs to repeat the *original* of a kept reply: the reply as it was at its command's place in the
//! log. A kept reply only names its entries, and later commands may remove them.
//!
//! All of this is outside the state. Replicas may differ in it, so it affects nothing but answers. An original is
//! forgotten when its gateway has the reply, or when newer ones need its memory.
//!
//! | a block that an original names | is |
//! |---|---|
//! | not yet in the store | shared with the state, or copied if it is open |
//! | in the store | only named |
//! | about to be removed from the store by a checkpoint | fetched before that, and held |

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use base::Incarnation;
use streams::id::BlockKey;
use streams::reply::{Entry, EntryRef, Reply};
use streams::{Block, BlockOfReply, CheckpointParts, Origin, Places, Released};

use super::memory::OriginalsMemory;

/// Names a command: its gateway, and its sequence number.
pub(super) type CommandId = (Origin, u64);

/// The memory of an original or a named block in its map.
const RECORD_BYTES: usize = 160;

pub(super) struct Originals {
    /// Sorted by sequence number, and never empty. Nearly all come at the back, and leave at the front.
    by_origin: BTreeMap<Origin, VecDeque<Original>>,
    age_next: u64,
    blocks: BTreeMap<BlockKey, NamedBlock>,
    memory: OriginalsMemory,
}

struct Original {
    sequence: u64,
    /// The originals with the lowest numbers are the oldest.
    age: u64,
    places: Places,
    /// A copy of the kept reply, if the state is about to change or forget its own.
    reply: Option<Reply<EntryRef>>,
    /// The memory of the original without its blocks.
    bytes: usize,
}

#[derive(Default)]
struct NamedBlock {
    originals_count: usize,
    /// `None` while the store has the block.
    held: Option<Arc<Block>>,
}

impl NamedBlock {
    fn hold(&mut self, block: Option<Arc<Block>>, memory: &mut OriginalsMemory) {
        let bytes = |block: &Option<Arc<Block>>| block.as_ref().map_or(0, |it| it.bytes().len());
        memory.add(bytes(&block));
        memory.subtract(bytes(&std::mem::replace(&mut self.held, block)));
    }
}

impl Originals {
    pub(super) fn new(memory: OriginalsMemory) -> Self {
        Self { by_origin: BTreeMap::new(), age_next: 0, blocks: BTreeMap::new(), memory }
    }

    pub(super) fn contains(&self, command: CommandId) -> bool {
        self.get(command).is_some()
    }

    fn get(&self, (origin, sequence): CommandId) -> Option<&Original> {
        let originals = self.by_origin.get(&origin)?;
        originals.get(position_of(originals, sequence)?)
    }

    fn get_mut(&mut self, (origin, sequence): CommandId) -> Option<&mut Original> {
        let originals = self.by_origin.get_mut(&origin)?;
        originals.get_mut(position_of(originals, sequence)?)
    }

    /// Notes where the entries of a command's reply are. The command must have no original yet.
    pub(super) fn add(&mut self, command: CommandId, places: Places, blocks: Vec<BlockOfReply>) {
        for BlockOfReply { key, unsaved } in blocks {
            let named = self.blocks.entry(key).or_default();
            named.originals_count += 1;
            named.hold(unsaved, &mut self.memory);
        }
        let bytes = RECORD_BYTES * (1 + places.blocks().count()) + places.memory_bytes();
        self.memory.add(bytes);
        let (origin, sequence) = command;
        let originals = self.by_origin.entry(origin).or_default();
        let at = originals.partition_point(|it| it.sequence < sequence);
        originals.insert(at, Original { sequence, age: self.age_next, places, reply: None, bytes });
        self.age_next += 1;
        self.shrink();
    }

    /// The copy that [`Originals::copy_reply`] has made.
    pub(super) fn copy_of(&self, command: CommandId) -> Option<&Reply<EntryRef>> {
        self.get(command)?.reply.as_ref()
    }

    /// Gives an original a copy of its kept reply, unless it has one.
    pub(super) fn copy_reply(&mut self, command: CommandId, reply: Reply<EntryRef>) {
        if let Some(original) = self.get_mut(command).filter(|it| it.reply.is_none()) {
            let bytes = reply.kept_bytes();
            original.reply = Some(reply);
            original.bytes += bytes;
            self.memory.add(bytes);
            self.shrink();
        }
    }

    /// Builds the original of a kept reply; `None` if it is not known, or one of its blocks can't be read.
    pub(super) fn build(
        &self,
        command: CommandId,
        reply: Reply<EntryRef>,
        fetch: impl Fn(BlockKey) -> Option<Arc<Block>>,
    ) -> Option<Reply<Entry>> {
        let block = |key| self.blocks.get(&key)?.held.clone().or_else(|| fetch(key));
        self.get(command)?.places.resolve(&block, reply).ok()
    }

    /// Forgets the originals that a gateway no longer needs: those below `lowest_unanswered` that are not `awaited`,
    /// and those of its earlier incarnations.
    pub(super) fn forget_below(&mut self, origin: Origin, lowest_unanswered: u64, awaited: &[u64]) {
        let first = Origin { incarnation: Incarnation::default(), ..origin };
        let earlier =
            self.by_origin.range(first..origin).flat_map(|(of, all)| commands_of(*of, all));
        let own = self.by_origin.get(&origin).into_iter().flat_map(|all| commands_of(origin, all));
        let answered = own
            .take_while(|(_, sequence)| *sequence < lowest_unanswered)
            .filter(|(_, sequence)| awaited.binary_search(sequence).is_err());
        for command in Vec::from_iter(earlier.chain(answered)) {
            self.forget(command);
        }
    }

    pub(super) fn forget_all(&mut self) {
        for original in std::mem::take(&mut self.by_origin).into_values().flatten() {
            self.free(&original);
        }
    }

    /// Fetches the named blocks that a checkpoint will remove from the store.
    pub(super) fn hold_removed(
        &mut self,
        checkpoint: &CheckpointParts,
        fetch: impl Fn(BlockKey) -> Option<Arc<Block>>,
    ) {
        // The newest blocks of a stream come first, since the oldest originals are the first to be forgotten.
        for key in self.stored_blocks_removed_by(checkpoint).into_iter().rev() {
            if let Some(named) = self.blocks.get_mut(&key) {
                named.hold(fetch(key), &mut self.memory);
                self.shrink();
            }
        }
    }

    fn stored_blocks_removed_by(&self, checkpoint: &CheckpointParts) -> Vec<BlockKey> {
        let stored = self.blocks.iter().filter(|(_, named)| named.held.is_none());
        let mut by_part =
            BTreeMap::from_iter(stored.map(|(key, _)| (streams::block_part_key(*key), *key)));
        let mut removed =
            Vec::from_iter(checkpoint.removed.iter().filter_map(|it| by_part.remove(it)));
        for prefix in &checkpoint.dropped_prefixes {
            let below =
                by_part.range(prefix.clone()..).take_while(|(it, _)| it.starts_with(prefix));
            removed.extend(below.map(|(_, key)| *key));
        }
        removed.sort_unstable();
        removed.dedup();
        removed
    }

    /// Lets go of the blocks that the store has by now.
    pub(super) fn release(&mut self, released: &Released) {
        for (key, _) in &released.blocks {
            if let Some(named) = self.blocks.get_mut(key) {
                named.hold(None, &mut self.memory);
            }
        }
    }

    /// Forgets the oldest originals while the node's budget is exceeded.
    fn shrink(&mut self) {
        while self.memory.exceeds_budget()
            && let Some(command) = self.next_to_forget()
        {
            self.forget(command);
        }
    }

    /// The newest original stays, however large it is. A client waits for each copy of a reply, whereas most other
    /// originals are never asked for, so copies stay up to twice the budget.
    fn next_to_forget(&self) -> Option<CommandId> {
        let spares_copies = !self.memory.exceeds_twice_the_budget();
        let is_spared =
            |it: &Original| it.age + 1 == self.age_next || spares_copies && it.reply.is_some();
        let firsts = self.by_origin.iter().filter_map(|(origin, originals)| {
            Some((*origin, originals.iter().find(|it| !is_spared(it))?))
        });
        firsts.min_by_key(|(_, it)| it.age).map(|(origin, it)| (origin, it.sequence))
    }

    fn forget(&mut self, (origin, sequence): CommandId) {
        let Some(originals) = self.by_origin.get_mut(&origin) else { return };
        let removed = position_of(originals, sequence).and_then(|at| originals.remove(at));
        if originals.is_empty() {
            self.by_origin.remove(&origin);
        }
        if let Some(original) = removed {
            self.free(&original);
        }
    }

    /// Frees the memory and the blocks of an original that was removed.
    fn free(&mut self, original: &Original) {
        self.memory.subtract(original.bytes);
        for key in original.places.blocks() {
            let named = self.blocks.get_mut(&key).expect("`add` has counted it");
            named.originals_count -= 1;
            if named.originals_count == 0 {
                named.hold(None, &mut self.memory);
                self.blocks.remove(&key);
            }
        }
    }
}

fn position_of(originals: &VecDeque<Original>, sequence: u64) -> Option<usize> {
    originals.binary_search_by_key(&sequence, |it| it.sequence).ok()
}

fn commands_of(origin: Origin, originals: &VecDeque<Original>) -> impl Iterator<Item = CommandId> {
    originals.iter().map(move |it| (origin, it.sequence))
}
