//! Writes the values that replies consist of: ids, lists, and texts and numbers that may be missing.

use base::EntryId;
use bytes::Bytes;
use resp::Writer;

pub(super) fn bulk_or_null(out: &mut Writer<'_>, text: Option<&Bytes>) {
    match text {
        Some(text) => out.bulk(text),
        None => out.null(),
    }
}

pub(super) fn number_or_null(out: &mut Writer<'_>, name: &str, value: Option<u64>) {
    out.bulk(name);
    match value {
        Some(value) => out.unsigned(value),
        None => out.null(),
    }
}

pub(super) fn each<T>(out: &mut Writer<'_>, items: &[T], write: impl Fn(&mut Writer<'_>, &T)) {
    out.array(items.len());
    items.iter().for_each(|item| write(out, item));
}

pub(super) fn id(out: &mut Writer<'_>, id: EntryId) {
    let mut ms = itoa::Buffer::new();
    let mut seq = itoa::Buffer::new();
    let ms = ms.format(id.ms).as_bytes();
    let seq = seq.format(id.seq).as_bytes();
    let mut text = [0u8; 41];
    text[..ms.len()].copy_from_slice(ms);
    text[ms.len()] = b'-';
    let end = ms.len() + 1 + seq.len();
    text[ms.len() + 1..end].copy_from_slice(seq);
    out.bulk(&text[..end]);
}
