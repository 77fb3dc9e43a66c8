//! XADDMULTI: one append to several streams, all or none.

use base::slot_of;
use bytes::Bytes;

use super::{AddAll, Command};
use crate::api::limits::{ITEMS_MAX, MULTI_STREAMS_MAX};

/// One [`AddAll`] for each of a few streams, which share a slot so that no split can part them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddMulti {
    keys: Vec<Bytes>,
    /// Kept as commands, so that limits are checked for them as for the steps of a transaction.
    pub(super) commands: Vec<Command>,
}

/// Why appends can't form an [`AddMulti`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MultiError {
    #[error("an append goes to between 1 and {MULTI_STREAMS_MAX} streams")]
    StreamsCount,
    #[error("each stream needs an entry, and all together may have at most {ITEMS_MAX}")]
    EntriesCount,
    #[error("a stream is named twice; give it all its entries at once")]
    StreamTwice,
    #[error(
        "the streams must share a slot; give their names the same part in braces, as in {{bank}}:ada and {{bank}}:feed"
    )]
    SlotsDiffer,
}

impl AddMulti {
    /// Each append must have the same producer and request id.
    pub fn new(appends: Vec<AddAll>) -> Result<Self, MultiError> {
        let keys = Vec::from_iter(appends.iter().map(|it| it.key.clone()));
        let mut counts = appends.iter().map(|it| it.entries.len());
        if !(1..=MULTI_STREAMS_MAX).contains(&keys.len()) {
            Err(MultiError::StreamsCount)
        } else if counts.clone().sum::<usize>() > ITEMS_MAX as usize
            || counts.any(|count| count == 0)
        {
            Err(MultiError::EntriesCount)
        } else if (1..keys.len()).any(|at| keys[..at].contains(&keys[at])) {
            Err(MultiError::StreamTwice)
        } else if keys.iter().any(|key| slot_of(key) != slot_of(&keys[0])) {
            Err(MultiError::SlotsDiffer)
        } else {
            Ok(Self { keys, commands: appends.into_iter().map(Command::AddAll).collect() })
        }
    }

    pub(crate) fn keys(&self) -> &[Bytes] {
        &self.keys
    }

    pub(crate) fn appends(&self) -> impl Iterator<Item = &AddAll> {
        self.commands.iter().filter_map(|command| match command {
            Command::AddAll(all) => Some(all),
            _ => None,
        })
    }
}

impl Command {
    /// The command, followed by its append to each stream if it is an [`AddMulti`].
    pub fn with_parts(&self) -> impl Iterator<Item = &Command> {
        std::iter::once(self).chain(self.parts())
    }

    /// The append to each stream of an [`AddMulti`]. Other commands have no parts.
    pub(super) fn parts(&self) -> &[Command] {
        if let Self::AddMulti(multi) = self { &multi.commands } else { &[] }
    }
}
