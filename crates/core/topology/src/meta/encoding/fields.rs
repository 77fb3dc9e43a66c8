//! Writes and reads the numbers, texts and lists of which the meta group's encodings consist. It
//! knows none of those encodings.

use base::{Fields, NodeId};

use crate::meta::Malformed;

/// The encoding version of the meta group's commands and replies, which is also the first encoding
/// version of its state.
pub(super) const VERSION: u8 = 1;

/// Appends fields to a buffer that begins with the version.
pub(super) struct Writer(pub(super) Vec<u8>);

impl Default for Writer {
    fn default() -> Self {
        Self(vec![VERSION])
    }
}

impl Writer {
    pub(super) fn u8(&mut self, value: u8) {
        self.0.push(value);
    }

    pub(super) fn u16(&mut self, value: u16) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn u64(&mut self, value: u64) {
        self.0.extend_from_slice(&value.to_le_bytes());
    }

    pub(super) fn count(&mut self, count: usize) {
        let count = u32::try_from(count).expect("nodes and texts are far fewer");
        self.0.extend_from_slice(&count.to_le_bytes());
    }

    pub(super) fn text(&mut self, text: impl AsRef<[u8]>) {
        self.count(text.as_ref().len());
        self.0.extend_from_slice(text.as_ref());
    }

    pub(super) fn tagged(&mut self, tag: u8, number: u64) {
        self.u8(tag);
        self.u64(number);
    }
}

pub(super) type MetaFields<'a> = Fields<'a, Malformed>;

/// Checks the version at the start of an encoded command or reply, and returns a reader for the rest.
/// `what` names the data in the error.
pub(super) fn open<'a>(bytes: &'a [u8], what: &'static str) -> Result<MetaFields<'a>, Malformed> {
    let mut reader = Fields::new(bytes, Malformed(what));
    if reader.u8()? == VERSION { Ok(reader) } else { Err(Malformed(what)) }
}

/// Ends decoding: fails if the reader has unread bytes left.
pub(super) fn finish(from: &MetaFields<'_>) -> Result<(), Malformed> {
    if from.rest().is_empty() { Ok(()) } else { Err(from.end_error()) }
}

/// Reads a list: first the number of items, then that many items.
pub(super) fn read_all<T, C: FromIterator<T>>(
    from: &mut MetaFields<'_>,
    item: impl Fn(&mut MetaFields<'_>) -> Result<T, Malformed>,
) -> Result<C, Malformed> {
    (0..from.u32()?).map(|_| item(from)).collect()
}

pub(super) fn read_flag(from: &mut MetaFields<'_>) -> Result<bool, Malformed> {
    match from.u8()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(from.end_error()),
    }
}

pub(super) fn read_optional<T>(
    from: &mut MetaFields<'_>,
    item: impl Fn(&mut MetaFields<'_>) -> Result<T, Malformed>,
) -> Result<Option<T>, Malformed> {
    read_flag(from)?.then(|| item(from)).transpose()
}

pub(super) fn read_bytes(from: &mut MetaFields<'_>) -> Result<Vec<u8>, Malformed> {
    from.bytes().map(<[u8]>::to_vec)
}

pub(super) fn read_text(from: &mut MetaFields<'_>) -> Result<String, Malformed> {
    String::from_utf8(from.bytes()?.to_vec()).map_err(|_| from.end_error())
}

pub(super) fn read_node(from: &mut MetaFields<'_>) -> Result<NodeId, Malformed> {
    from.u64().map(NodeId)
}
