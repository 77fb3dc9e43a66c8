//! Converts sled's errors and panics to the store's errors.

use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};

use base::ShardId;

use crate::api::Error;
use crate::layout::entry;

/// Calls sled and turns a panic into an error: sled panics on data that it doesn't expect.
pub(super) fn catching_panic<T>(act: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(act)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no message");
        Err(Error::Unreadable(format!("sled panicked: {text}")))
    })
}

/// Converts sled's error from a read. Sled reports wrong bytes as one of two error kinds. Anything
/// else comes from the operating system, perhaps from an earlier write: sled keeps such an error
/// and answers later calls with copies of it.
pub(super) fn read_error(error: sled::Error) -> Error {
    let is_made = |kind| matches!(kind, ErrorKind::Other | ErrorKind::UnexpectedEof);
    match error {
        sled::Error::Io(error) if error.raw_os_error().is_some() || !is_made(error.kind()) => {
            io_error(&error)
        }
        other => Error::Unreadable(other.to_string()),
    }
}

/// Converts sled's error from a write. An unexpected end of file counts as damage: a write also reads pages, to
/// change or move them, and may be the first to find the file truncated.
pub(super) fn write_error(error: sled::Error) -> Error {
    match error {
        sled::Error::Io(error) if error.kind() != ErrorKind::UnexpectedEof => io_error(&error),
        other => Error::Unreadable(other.to_string()),
    }
}

/// Why a write has failed, after which the store refuses all writes. Only the error's text is kept, because the
/// error itself went to that write's caller.
#[derive(Debug)]
pub(super) enum FailedWrite {
    Damage(String),
    Machine(String),
}

impl FailedWrite {
    /// Classifies an error as damage or as a fault of the machine; `None` if it has left the store as it
    /// was.
    pub(super) fn of(error: &Error) -> Option<Self> {
        match error {
            Error::Misuse(_) => None,
            Error::Unreadable(why) => Some(Self::Damage(why.clone())),
            Error::Damaged { .. } | Error::ArchiveDamaged { .. } => {
                Some(Self::Damage(error.to_string()))
            }
            Error::Io(_) | Error::Newer { .. } => Some(Self::Machine(error.to_string())),
        }
    }

    /// The error with which later writes are refused. Damage is still reported as damage: a later caller may be
    /// the first to stop the node, and a repair follows only if the node stops because of damage.
    pub(super) fn refusal(&self) -> Error {
        let text = |why| format!("an earlier write failed: {why}");
        match self {
            Self::Damage(why) => Error::Unreadable(text(why)),
            Self::Machine(why) => Error::Io(std::io::Error::other(text(why))),
        }
    }
}

/// An error of the operating system. Sled doesn't say which call failed, and any call may sync.
fn io_error(error: &std::io::Error) -> Error {
    let said = format!("reading, writing or syncing it: {}", words_of(error));
    Error::Io(std::io::Error::new(error.kind(), said))
}

/// A readable message for an I/O error from sled. Sled's copy of an error has the original's debug form as its
/// text (`Os { code: 28, ..`), so the message is rebuilt from that code.
fn words_of(error: &std::io::Error) -> String {
    let text = error.to_string();
    let code = text.split_once("Os { code: ").and_then(|(_, rest)| rest.split_once(','));
    match code.and_then(|(code, _)| code.parse().ok()) {
        Some(code) => std::io::Error::from_raw_os_error(code).to_string(),
        None => text,
    }
}

/// A damage error with a readable key.
pub(super) fn damaged(shard: ShardId, name: &[u8], detail: impl ToString) -> Error {
    let key = match entry::part_key(name) {
        Some(key) => key.escape_ascii().to_string(),
        None => format!("({})", name.escape_ascii()),
    };
    Error::Damaged { shard, key, detail: detail.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_named_in_words_after_sled_has_copied_its_error() {
        let original = sled::Error::Io(std::io::Error::from_raw_os_error(28));
        let copy = original.clone();
        for error in [copy.clone(), copy, original] {
            let text = write_error(error).to_string();
            assert!(text.ends_with("syncing it: No space left on device (os error 28)"), "{text}");
        }
    }
}
