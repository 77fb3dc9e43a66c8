//! How a node follows the cluster's [`Format`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use base::{Feature, Format, NodeId};
use topology::meta::FORMAT_SETTING;
use topology::{Meta, MetaCommand};

/// The cluster's format is newer than this program. The operator must start another version.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the cluster uses format {used}, but this program supports only up to {known}: start the \
     version that the other nodes run",
    known = Format::NEWEST
)]
pub struct UnsupportedFormat {
    used: Format,
}

/// The format in use, as far as this node knows. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct InUse {
    /// The number in the meta group's settings, as this node has applied them.
    number: Arc<AtomicU32>,
}

impl InUse {
    /// For a tool that writes to the store of a stopped node.
    pub fn confirmed_as(format: Format) -> Self {
        Self { number: Arc::new(format.number().into()) }
    }

    /// The format under which this node acts, which is never below [`Format::OLDEST`].
    pub fn get(&self) -> Format {
        self.confirmed().unwrap_or(Format::OLDEST)
    }

    /// The cluster's format, once this node knows that it has reached [`Format::OLDEST`]. Until then, an older program
    /// may be started on the node's data again, so the node must store nothing in a newer layout.
    pub fn confirmed(&self) -> Option<Format> {
        Some(Format::of(self.number.load(Ordering::Relaxed))).filter(|it| *it >= Format::OLDEST)
    }

    pub fn has(&self, feature: Feature) -> bool {
        self.get().has(feature)
    }

    /// Adopts the format that the meta group's settings name.
    ///
    /// # Errors
    /// This program doesn't support that format, and may be unable to read later log entries.
    pub fn follow(&self, meta: &Meta) -> Result<(), UnsupportedFormat> {
        let used = meta.format();
        if used > Format::NEWEST {
            return Err(UnsupportedFormat { used });
        }
        self.number.store(used.number(), Ordering::Relaxed);
        Ok(())
    }
}

/// The format that this command sets, if it sets one.
pub fn raised_by(command: &MetaCommand) -> Option<Format> {
    let MetaCommand::Configure { values: numbers } = command else { return None };
    numbers.get(FORMAT_SETTING).copied().map(Format::of)
}

/// The nodes that must support a new format: every member that is not lost.
pub fn members(meta: &Meta) -> impl Iterator<Item = NodeId> + '_ {
    meta.nodes().iter().filter(|(_, node)| !node.state.is_lost()).map(|(id, _)| *id)
}

/// The command that sets the cluster's format.
pub fn command(format: Format) -> MetaCommand {
    let number = u64::from(format.number());
    MetaCommand::Configure { values: BTreeMap::from([(FORMAT_SETTING.to_owned(), number)]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn following(used: &InUse, format: u32) -> Result<(), UnsupportedFormat> {
        let mut meta = Meta::default();
        meta.apply(command(Format::of(format)));
        used.follow(&meta)
    }

    #[test]
    fn a_node_never_acts_below_the_oldest_format() {
        let used = InUse::default();
        for number in 1..=Format::NEWEST.number() {
            let format = Format::of(number);
            following(&used, number).unwrap();
            assert_eq!(used.get(), format.max(Format::OLDEST));
            assert_eq!(used.confirmed(), (format >= Format::OLDEST).then_some(format));
        }
    }

    #[test]
    fn a_program_stops_before_a_format_that_it_does_not_know() {
        let used = InUse::confirmed_as(Format::NEWEST);
        let newer = following(&used, Format::NEWEST.number() + 1);
        assert!(newer.unwrap_err().to_string().contains("start the version"));
        assert_eq!(used.get(), Format::NEWEST);
    }
}
