//! The limit on the size of new entries, for the requests of clients and the calls of scripts.

use streams::command::Command;

use super::error::SyntaxError;

/// Refuses a command that brings an entry of more than `bytes_max`.
pub fn check_entry_size(command: &Command, bytes_max: usize) -> Result<(), SyntaxError> {
    if command
        .with_parts()
        .flat_map(Command::new_entries)
        .any(|fields| fields.text_bytes() > bytes_max)
    {
        Err(SyntaxError::EntryTooBig { bytes_max })
    } else {
        Ok(())
    }
}
