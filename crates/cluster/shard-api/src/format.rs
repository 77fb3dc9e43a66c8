//! How a node follows the cluster's [`Format`].

pub mod legacy;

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
    number: Arc<AtomicU32>,
}

impl InUse {
    pub fn get(&self) -> Format {
        Format::of(self.number.load(Ordering::Relaxed))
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

    fn meta(numbers: &[(&str, u64)]) -> Meta {
        let mut meta = Meta::default();
        let numbers = numbers.iter().map(|(name, number)| ((*name).to_owned(), *number)).collect();
        meta.apply(MetaCommand::Configure { values: numbers });
        meta
    }

    #[test]
    fn a_program_stops_before_a_format_that_it_does_not_know() {
        let used = InUse::default();
        assert_eq!(used.follow(&meta(&[("stream-node-max-entries", 9)])), Ok(()));
        assert_eq!(used.get(), Format::FIRST);
        assert_eq!(used.follow(&meta(&[(FORMAT_SETTING, 2)])), Ok(()));
        assert_eq!(used.get().number(), 2);
        let newer = used.follow(&meta(&[(FORMAT_SETTING, u64::from(Format::NEWEST.number()) + 1)]));
        assert!(newer.unwrap_err().to_string().contains("start the version"));
        assert_eq!(used.get().number(), 2);
    }
}
