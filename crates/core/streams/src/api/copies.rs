//! The *mark* of a copy: two last fields by which an entry says that a redrive has appended it in place of a removed one.
//!
//! The mark has the copy's own id, too. A program that appends a copy's fields elsewhere thus makes an ordinary entry.

use base::EntryId;

use super::id::parse_id;
use super::texts::Texts;

const ORIGINAL_NAME: &[u8] = b"weir-original-id";
const OWN_NAME: &[u8] = b"weir-copy-id";

/// The most bytes of the encoded last field of a mark.
const LAST_FIELD_BYTES_MAX: usize = 56;

const MARK_TEXTS: usize = 4;

/// The id of the job's first entry, if the entry with this id and these fields is a copy.
pub fn original_of(id: EntryId, fields: &Texts) -> Option<EntryId> {
    // Readers ask this of every entry, so an ordinary one is told without decoding its fields.
    let encoded = fields.encoded();
    let end = &encoded[encoded.len().saturating_sub(LAST_FIELD_BYTES_MAX)..];
    if !end.last()?.is_ascii_digit() || !end.windows(OWN_NAME.len()).any(|it| it == OWN_NAME) {
        return None;
    }
    let mark = Vec::from_iter(fields.iter().skip(fields.count().checked_sub(MARK_TEXTS)?));
    match mark[..] {
        [ORIGINAL_NAME, original, OWN_NAME, own] if parse_id(own) == Some(id) => parse_id(original),
        _ => None,
    }
}

/// The fields that the job's producer has appended.
pub fn unmarked(id: EntryId, fields: Texts) -> Texts {
    match original_of(id, &fields) {
        Some(_) => Texts::of(fields.iter().take(fields.count() - MARK_TEXTS)),
        None => fields,
    }
}

/// The fields of the copy with the id `id`.
pub(crate) fn marked(fields: &Texts, original: EntryId, id: EntryId) -> Texts {
    let [original, id] = [original, id].map(|it| it.to_string());
    Texts::of(fields.iter().chain([ORIGINAL_NAME, original.as_bytes(), OWN_NAME, id.as_bytes()]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_counts_only_in_the_entry_that_has_got_it() {
        let own = Texts::of(["f", "v"]);
        let original = EntryId::new(1, 2);
        let copy = marked(&own, original, EntryId::MAX);
        assert_eq!(original_of(EntryId::MAX, &copy), Some(original));
        assert_eq!(unmarked(EntryId::MAX, copy.clone()), own);
        assert_eq!(unmarked(EntryId::new(9, 0), copy.clone()), copy);
    }
}
