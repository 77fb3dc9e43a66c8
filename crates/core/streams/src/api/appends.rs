//! Plain appends that travel as one command, in one buffer. An append is *plain* if it has an automatic
//! id and no option. They are not atomic: each has the effect and the reply that it would have alone.
//!
//! ```text
//! each append: place of its key | count of its texts | their bytes, counted | the texts, as in a block
//! ```

use bytes::Bytes;
use smallvec::SmallVec;

use super::number::{read_number, write_number};
use super::texts::{Texts, encoded_bytes, write_texts};

/// Larger commands gain nothing more, and their first replies come later.
const COUNT_MAX: usize = 64;
const BYTES_MAX: usize = 128 << 10;

/// A list with one item for each key of a batch of appends. Most pipelines write to few streams, so the
/// list usually needs no allocation.
pub(crate) type PerKey<T> = SmallVec<[T; 4]>;

/// Plain appends to any streams of one shard, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Appends {
    /// The distinct keys of the appends, in the order of their first use.
    keys: PerKey<Bytes>,
    count: usize,
    encoded: Bytes,
}

impl Appends {
    /// Whether a batch that already has `count` appends and `bytes` bytes has room for another append.
    pub fn have_room(count: usize, bytes: usize) -> bool {
        count < COUNT_MAX && bytes < BYTES_MAX
    }

    /// Copies appends into a batch. Each append is a key with its field names and values, alternating.
    pub fn of<'a, T>(appends: impl Iterator<Item = (&'a Bytes, T)> + Clone) -> Self
    where
        T: Iterator<Item: AsRef<[u8]>> + Clone,
    {
        /// Room for the three numbers before an append's texts.
        const HEAD_BYTES: usize = 6;
        let bytes = appends.clone().map(|(_, texts)| HEAD_BYTES + encoded_bytes(texts)).sum();
        let mut encoded = Vec::with_capacity(bytes);
        let mut keys: PerKey<Bytes> = PerKey::new();
        let mut count = 0;
        for (key, texts) in appends {
            let place = keys.iter().position(|known| known == key).unwrap_or(keys.len());
            if place == keys.len() {
                keys.push(key.clone());
            }
            for number in [place, texts.clone().count(), encoded_bytes(texts.clone())] {
                write_number(number as u64, |byte| encoded.push(byte));
            }
            write_texts(&mut encoded, texts);
            count += 1;
        }
        Self { keys, count, encoded: encoded.into() }
    }

    /// Builds a batch from its encoded form. `None` unless `encoded` consists of complete appends to
    /// `keys`, each with pairs of field names and values.
    pub(crate) fn of_encoded(keys: PerKey<Bytes>, encoded: Bytes) -> Option<Self> {
        let mut rest = &encoded[..];
        let mut count = 0;
        while !rest.is_empty() {
            let (place, fields) = take_append(&mut rest)?;
            let has_pairs = fields.count() > 0 && fields.count().is_multiple_of(2);
            if place >= keys.len() || !has_pairs || !fields.is_whole() {
                return None;
            }
            count += 1;
        }
        Some(Self { keys, count, encoded })
    }

    pub(crate) fn encoded(&self) -> &[u8] {
        &self.encoded
    }

    pub(crate) fn keys(&self) -> &[Bytes] {
        &self.keys
    }

    pub fn count(&self) -> usize {
        self.count
    }

    /// The key and the fields of each append.
    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, Texts<&[u8]>)> + Clone {
        self.by_place().map(|(place, fields)| (&self.keys[place], fields))
    }

    /// As [`Appends::iter`], but yields the index of each key in `keys` instead of the key.
    pub(crate) fn by_place(&self) -> impl Iterator<Item = (usize, Texts<&[u8]>)> + Clone {
        let mut rest = &self.encoded[..];
        std::iter::from_fn(move || take_append(&mut rest))
    }

    /// A new batch with only the appends whose keys satisfy `is_kept`.
    #[must_use]
    pub fn only(&self, is_kept: impl Fn(&Bytes) -> bool) -> Self {
        let kept = Vec::from_iter(self.iter().filter(|(key, _)| is_kept(key)));
        Self::of(kept.iter().map(|(key, fields)| (*key, fields.iter())))
    }
}

fn take_append<'a>(rest: &mut &'a [u8]) -> Option<(usize, Texts<&'a [u8]>)> {
    let place = take_size(rest)?;
    let count = take_size(rest)?;
    let bytes = take_size(rest)?;
    Some((place, Texts::of_encoded(count, rest.split_off(..bytes)?)))
}

fn take_size(rest: &mut &[u8]) -> Option<usize> {
    let (number, used) = read_number(rest)?;
    *rest = rest.get(used..)?;
    usize::try_from(number).ok()
}
