//! Copies streams, groups and pending entries from a live Redis into Weir, and compares both sides at the end. Entries keep
//! their ids, so an interrupted copy continues after the last entry that arrived. The source is never changed.

mod copy;
mod equal;
mod side;
mod strings;

use std::fmt;

use side::Side;
pub use strings::strings;

/// Totals of the streams that were compared and are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    pub streams: usize,
    pub entries: usize,
    pub groups: usize,
    pub pending: usize,
    /// Pending entries whose content the source has deleted: they are not copied, since there is nothing to deliver.
    pub pending_gone: usize,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { streams, entries, groups, pending, pending_gone } = self;
        write!(f, "{streams} streams, {entries} entries, {groups} groups, {pending} pending")?;
        match pending_gone {
            0 => Ok(()),
            gone => write!(f, " ({gone} more are pending at the source, whose entries are gone)"),
        }
    }
}

/// Address and password of a server.
#[derive(Clone, Copy, Debug)]
pub struct Login<'a> {
    pub address: &'a str,
    pub password: Option<&'a str>,
}

impl<'a> From<&'a String> for Login<'a> {
    fn from(address: &'a String) -> Self {
        Self { address, password: None }
    }
}

/// Copies every stream. `progress` gets a line for each step, and may stop the copy with an error.
///
/// # Errors
/// A server doesn't reply or refuses a request, `progress` failed, or the sides differ at the end.
pub fn run<'a>(
    source: impl Into<Login<'a>>,
    target: impl Into<Login<'a>>,
    progress: &mut dyn FnMut(&str) -> anyhow::Result<()>,
) -> anyhow::Result<Summary> {
    let mut source = Side::open("source", source.into())?;
    let mut target = Side::open("target", target.into())?;
    let keys = source.keys("stream", "*")?;
    for (at, key) in keys.iter().enumerate() {
        let name = format!("stream {} of {}, {}", at + 1, keys.len(), key.escape_ascii());
        copy::stream(&mut source, &mut target, key, &mut |what| {
            progress(&format!("{name}: {what}"))
        })?;
    }
    let mut summary = Summary { streams: keys.len(), ..Summary::default() };
    for (at, key) in keys.iter().enumerate() {
        progress(&format!("comparing stream {} of {}", at + 1, keys.len()))?;
        equal::stream(&mut source, &mut target, key, &mut summary)?;
    }
    Ok(summary)
}
