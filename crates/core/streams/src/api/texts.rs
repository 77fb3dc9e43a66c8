//! The names and values of an entry, in a command or a reply. They stay encoded as blocks and
//! messages have them, so that neither a replica nor a reply needs an allocation for each entry.

use std::fmt;

use bytes::Bytes;

use super::number::{number_len, read_number, write_number};

/// A list of byte strings: name, value, name, value. `B` owns or borrows their bytes.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Texts<B = Bytes> {
    count: usize,
    /// The length and the bytes of each text.
    encoded: B,
}

impl Texts {
    /// A copy of these texts.
    pub fn of(texts: impl IntoIterator<Item: AsRef<[u8]>, IntoIter: Clone>) -> Self {
        let texts = texts.into_iter();
        let mut encoded = Vec::with_capacity(encoded_bytes(texts.clone()));
        let count = write_texts(&mut encoded, texts);
        Self { count, encoded: encoded.into() }
    }

    /// Each name and value, as a slice that shares the memory of the list.
    pub fn slices(&self) -> impl Iterator<Item = Bytes> {
        self.iter().map(|text| self.encoded.slice_ref(text))
    }
}

impl<B: AsRef<[u8]>> Texts<B> {
    /// Wraps texts that are already encoded. `encoded` must contain exactly `count` texts.
    pub(crate) fn of_encoded(count: usize, encoded: B) -> Self {
        Self { count, encoded }
    }

    pub(crate) fn encoded(&self) -> &[u8] {
        self.encoded.as_ref()
    }

    /// Whether `encoded` contains exactly `count` texts and no other bytes.
    pub(super) fn is_whole(&self) -> bool {
        self.iter().count() == self.count && encoded_bytes(self.iter()) == self.encoded_bytes()
    }

    /// The number of names and values together.
    pub fn count(&self) -> usize {
        self.count
    }

    /// The bytes of all names and values, without their lengths.
    pub fn text_bytes(&self) -> usize {
        self.iter().map(<[u8]>::len).sum()
    }

    /// The bytes of all names and values, with their lengths.
    pub fn encoded_bytes(&self) -> usize {
        self.encoded().len()
    }

    /// The value of the first field with this name.
    pub(crate) fn value(&self, name: &[u8]) -> Option<&[u8]> {
        value_of(self.encoded(), name)
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &[u8]> {
        self.iter().step_by(2)
    }

    /// Each name and value.
    pub fn iter(&self) -> impl Iterator<Item = &[u8]> + Clone {
        each_text(self.encoded())
    }

    /// The names and values of an entry.
    pub fn pairs(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut texts = self.iter();
        std::iter::from_fn(move || texts.next().zip(texts.next()))
    }
}

/// The number of bytes that [`write_texts`] writes for these texts.
pub(super) fn encoded_bytes(texts: impl Iterator<Item: AsRef<[u8]>>) -> usize {
    texts.map(|text| text.as_ref().len()).map(|length| number_len(length as u64) + length).sum()
}

/// Appends the length and the bytes of each text. Returns their number.
pub(super) fn write_texts(to: &mut Vec<u8>, texts: impl Iterator<Item: AsRef<[u8]>>) -> usize {
    let mut count = 0;
    for text in texts {
        write_number(text.as_ref().len() as u64, |byte| to.push(byte));
        to.extend_from_slice(text.as_ref());
        count += 1;
    }
    count
}

/// The value of the first field with this name, among encoded names and values.
pub(crate) fn value_of<'a>(encoded: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let mut texts = each_text(encoded);
    let mut fields = std::iter::from_fn(|| texts.next().zip(texts.next()));
    fields.find(|(own, _)| *own == name).map(|(_, value)| value)
}

/// The texts of an encoded list. Ends early if the list is damaged.
#[inline]
pub(crate) fn each_text(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> + Clone {
    std::iter::from_fn(move || {
        let (length, used) = read_number(rest)?;
        let (text, after) = rest.get(used..)?.split_at_checked(usize::try_from(length).ok()?)?;
        rest = after;
        Some(text)
    })
}

impl fmt::Debug for Texts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.slices()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_any_length_come_back_as_they_were() {
        let given = [0, 1, 127, 128, 20_000, 0].map(|length| vec![b'x'; length]);
        let texts = Texts::of(&given);
        assert_eq!((texts.count(), texts.text_bytes()), (given.len(), 20_256));
        assert!(texts.iter().eq(&given) && texts.slices().eq(given));
    }
}
