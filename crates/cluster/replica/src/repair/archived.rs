//! Damage notes about the archive. A node writes such a note if applying its log needs a part that the
//! archive has lost. Unlike other notes, it doesn't mark the whole shard as damaged: it counts only
//! while that part is unreadable.

use base::ShardId;
use bytes::Bytes;
use journal::guard::DamagedPart;
use store::Store;

/// The prefix of the key of a damage note about an archived part. The part's key follows, in hexadecimal
/// digits.
const PREFIX: &str = "archived part ";

/// The key of the damage note for a part.
pub(super) fn note_key(key: &[u8]) -> String {
    key.iter().fold(PREFIX.to_owned(), |text, byte| format!("{text}{byte:02x}"))
}

/// The key of the archived part that a damage note names; `None` for other damage.
pub fn archived_key_of(note: &DamagedPart) -> Option<Bytes> {
    let digits = note.key.strip_prefix(PREFIX.as_bytes())?;
    let byte = |pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok();
    digits.chunks(2).map(byte).collect()
}

/// The archived parts of a shard that the notes name.
pub fn needed_parts(shard: ShardId, notes: &[DamagedPart]) -> Vec<Bytes> {
    notes.iter().filter(|note| note.shard == shard).filter_map(archived_key_of).collect()
}

/// The error of the first of these parts that the archive still can't read.
pub fn first_unreadable(
    store: &dyn Store,
    shard: ShardId,
    keys: &[Bytes],
) -> Result<Option<store::Error>, store::Error> {
    for key in keys {
        match store.get(shard, key) {
            Ok(_) => {}
            Err(error @ store::Error::ArchiveDamaged { .. }) => return Ok(Some(error)),
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_names_its_part_and_other_notes_name_none() {
        let note = |key: String| DamagedPart { shard: ShardId(1), key: key.into() };
        assert_eq!(archived_key_of(&note(note_key(b"s\0\xff"))).unwrap(), &b"s\0\xff"[..]);
        assert_eq!(archived_key_of(&note("the whole store".to_owned())), None);
    }
}
