//! The size of entries in a RESP2 reply, protocol included, which MAXSIZE limits. It is calculated
//! the same way for every client and on every node.

use base::EntryId;

use crate::api::reply::Entry;

/// The size of the header line of a RESP array. The RESP integer `items` has the same size.
const fn array(items: u64) -> u64 {
    3 + digits(items)
}

const fn bulk(bytes: u64) -> u64 {
    5 + digits(bytes) + bytes
}

const fn digits(mut value: u64) -> u64 {
    let mut digits = 1;
    while value >= 10 {
        value /= 10;
        digits += 1;
    }
    digits
}

fn id(id: EntryId) -> u64 {
    bulk(digits(id.ms) + 1 + digits(id.seq))
}

/// The size of an entry whose names and values have these lengths.
pub(crate) fn entry(of: EntryId, texts_count: u64, lengths: impl Iterator<Item = u64>) -> u64 {
    array(2) + id(of) + array(texts_count) + lengths.map(bulk).sum::<u64>()
}

/// The size of an entry that was deleted.
pub(crate) fn deleted(of: EntryId) -> u64 {
    const NULL_ARRAY: u64 = 5;
    array(2) + id(of) + NULL_ARRAY
}

/// The size of the idle time and the delivery count that describe an entry's previous delivery.
pub(crate) fn previous(idle_ms: u64, deliveries: u64) -> u64 {
    array(idle_ms) + array(deliveries)
}

/// The size of everything before the entries of a stream.
pub(crate) fn stream(key: &[u8]) -> u64 {
    array(2) + bulk(key.len() as u64) + array(1)
}

impl Entry {
    /// The size of the entry in a RESP2 reply.
    pub(crate) fn resp_bytes(&self) -> u64 {
        let length = |text: &[u8]| text.len() as u64;
        match &self.fields {
            Some(fields) => entry(self.id, fields.count() as u64, fields.iter().map(length)),
            None => deleted(self.id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_the_lengths_of_the_replies() {
        let check = |entry: &Entry, text: &str| assert_eq!(entry.resp_bytes(), text.len() as u64);
        let fields = |texts: &[&str]| Some(crate::Texts::of(texts));
        let of = EntryId::new(12, 3);
        let two_fields = Entry { id: of, fields: fields(&["item", "0123456789"]) };
        check(&two_fields, "*2\r\n$4\r\n12-3\r\n*2\r\n$4\r\nitem\r\n$10\r\n0123456789\r\n");
        check(&Entry { id: of, fields: None }, "*2\r\n$4\r\n12-3\r\n*-1\r\n");
        let smallest = Entry { id: EntryId::MIN, fields: fields(&["", ""]) };
        check(&smallest, "*2\r\n$3\r\n0-0\r\n*2\r\n$0\r\n\r\n$0\r\n\r\n");
        assert_eq!(previous(100, 2), ":100\r\n:2\r\n".len() as u64);
        assert_eq!(stream(b"key"), "*2\r\n$3\r\nkey\r\n*1\r\n".len() as u64);
    }
}
