//! How far an erasure has come. A client passes it from one call to the next, so no node keeps anything. No I/O.
//!
//! ```text
//! token   stage u8 | its four ids: ms u64, seq u64 | its two names: length u32, bytes
//! ```

use base::{EntryId, Fields};
use bytes::{BufMut, Bytes};

/// The stages, in their order. Whatever moves during an erasure moves to a later one: a scheduled entry falls due, a job
/// becomes a dead letter, and a redrive appends it again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Stage {
    #[default]
    Scheduled,
    Entries,
    Letters,
    /// The entries that were appended during the two stages before.
    LaterEntries,
    /// The results whose entries are gone.
    Orphans,
}

const STAGES: [Stage; 5] =
    [Stage::Scheduled, Stage::Entries, Stage::Letters, Stage::LaterEntries, Stage::Orphans];

/// The default is the beginning.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub(super) stage: Stage,
    /// The ids that the stage has yet to examine, both included.
    pub(super) next: EntryId,
    pub(super) end: EntryId,
    /// The last id that `Stage::Entries` examines.
    pub(super) entries_end: EntryId,
    /// The stream of `Stage::Letters`.
    pub(super) dead_stream: Bytes,
    /// Unless this is empty, the ids up to `batch_end` are erased in the groups before it.
    pub(super) group: Bytes,
    pub(super) batch_end: EntryId,
}

impl Position {
    pub fn encode(&self) -> Bytes {
        let mut token = vec![self.stage as u8];
        for id in [self.next, self.end, self.entries_end, self.batch_end] {
            token.put_u64_le(id.ms);
            token.put_u64_le(id.seq);
        }
        for text in [&self.dead_stream, &self.group] {
            token.put_u32_le(u32::try_from(text.len()).expect("names are far below 4 GiB"));
            token.put_slice(text);
        }
        token.into()
    }

    /// `None` unless the token is empty, or one of [`Position::encode`].
    pub fn decode(token: &[u8]) -> Option<Self> {
        if token.is_empty() {
            return Some(Self::default());
        }
        let mut from = Fields::new(token, ());
        let stage = *STAGES.get(usize::from(from.u8().ok()?))?;
        let mut id = || Some(EntryId::new(from.u64().ok()?, from.u64().ok()?));
        let [next, end, entries_end, batch_end] = [id()?, id()?, id()?, id()?];
        let dead_stream = Bytes::copy_from_slice(from.bytes().ok()?);
        let group = Bytes::copy_from_slice(from.bytes().ok()?);
        from.rest().is_empty().then_some(Self {
            stage,
            next,
            end,
            entries_end,
            dead_stream,
            group,
            batch_end,
        })
    }
}
