//! Appends that travel as one command, in one buffer. Each has an automatic id. An append is *plain* if
//! it has no option; from format 14 on, it may also have a trim and a request id. The appends are not
//! atomic: each has the effect and the reply that it would have alone.
//!
//! ```text
//! each append: place of its key | count of its texts | their bytes, counted | the texts, as in a block
//! ```

use bytes::Bytes;
use smallvec::SmallVec;

use super::command::{Add, AddId, Producer, Trim};
use super::number::{read_number, write_number};
use super::texts::{Texts, encoded_bytes, write_texts};

/// The most appends in one batch. A larger batch is no more efficient, and delays the replies to its first
/// appends.
const COUNT_MAX: usize = 64;
const BYTES_MAX: usize = 128 << 10;

/// A list with one item for each key of a batch of appends. Most pipelines write to few streams, so the
/// list usually needs no allocation.
pub(crate) type PerKey<T> = SmallVec<[T; 4]>;

/// Appends to any streams of one shard, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Appends {
    /// The distinct keys of the appends, in the order of their first use.
    keys: PerKey<Bytes>,
    count: usize,
    encoded: Bytes,
    /// The options of each append. Empty if all appends have the default options.
    options: Vec<AddOptions>,
}

/// The options of an append that is joined with others. The default is that of a plain append.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddOptions {
    pub trim: Option<Trim>,
    pub producer: Option<Producer>,
    /// The leader has found that the trim needs a lost block. The append is then refused.
    pub is_damaged: bool,
}

impl AddOptions {
    /// The options with which an append can be joined with others; `None` if it has to stay alone.
    pub fn for_joining(
        id: AddId,
        must_exist: bool,
        trim: Option<Trim>,
        producer: Option<Producer>,
    ) -> Option<Self> {
        (id == AddId::Auto && !must_exist).then_some(Self { trim, producer, is_damaged: false })
    }

    pub fn is_plain(&self) -> bool {
        matches!(self, Self { trim: None, producer: None, is_damaged: false })
    }
}

impl Add {
    /// See [`AddOptions::for_joining`].
    pub fn options_for_joining(&self) -> Option<AddOptions> {
        let Self { key: _, fields: _, id, must_exist, last_id, trim, producer } = self;
        AddOptions::for_joining(*id, *must_exist, *trim, producer.clone())
            .filter(|_| last_id.is_none())
    }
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
        /// The bytes reserved for an append's header: the index of its key, the number of its field names and
        /// values, and their encoded size.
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
        Self { keys, count, encoded: encoded.into(), options: Vec::new() }
    }

    /// Gives the first appends these options. The others are plain.
    #[must_use]
    pub fn with_options(self, mut options: Vec<AddOptions>) -> Self {
        let is_plain = options.iter().all(AddOptions::is_plain);
        options.resize_with(if is_plain { 0 } else { self.count }, AddOptions::default);
        Self { options, ..self }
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
        Some(Self { keys, count, encoded, options: Vec::new() })
    }

    pub(crate) fn encoded(&self) -> &[u8] {
        &self.encoded
    }

    pub(crate) fn keys(&self) -> &[Bytes] {
        &self.keys
    }

    /// The options of each append. Empty if all appends have the default options.
    pub(crate) fn options(&self) -> &[AddOptions] {
        &self.options
    }

    pub(crate) fn producers_mut(&mut self) -> impl Iterator<Item = &mut Producer> {
        self.options.iter_mut().flat_map(|it| &mut it.producer)
    }

    /// The options of the append at index `at`.
    pub(crate) fn options_at(&self, at: usize) -> &AddOptions {
        static PLAIN: AddOptions = AddOptions { trim: None, producer: None, is_damaged: false };
        self.options.get(at).unwrap_or(&PLAIN)
    }

    /// The index, the key and the trim of each append that trims its stream.
    pub fn trims(&self) -> impl Iterator<Item = (usize, &Bytes, Trim)> {
        let all = self.options.iter().zip(self.iter()).enumerate();
        all.filter_map(|(at, (options, (key, _)))| Some((at, key, options.trim?)))
    }

    /// Marks the append at index `at` as one whose trim needs a lost block. Every replica then refuses it.
    pub fn mark_damaged(&mut self, at: usize) {
        self.options[at].is_damaged = true;
    }

    /// The fields of one of these appends, as a slice of their shared buffer.
    pub(crate) fn share(&self, fields: &Texts<&[u8]>) -> Texts {
        Texts::of_encoded(fields.count(), self.encoded.slice_ref(fields.encoded()))
    }

    pub fn count(&self) -> usize {
        self.count
    }

    /// The key and the fields of each append.
    pub fn iter(&self) -> impl Iterator<Item = (&Bytes, Texts<&[u8]>)> + Clone {
        self.by_place().map(|(place, fields)| (&self.keys[place], fields))
    }

    /// Iterates over the appends in order. Yields the index of each append's key in `keys`, and the append's
    /// fields.
    pub(crate) fn by_place(&self) -> impl Iterator<Item = (usize, Texts<&[u8]>)> + Clone {
        let mut rest = &self.encoded[..];
        std::iter::from_fn(move || take_append(&mut rest))
    }

    /// A new batch with only the appends whose keys satisfy `is_kept`.
    #[must_use]
    pub fn only(&self, is_kept: impl Fn(&Bytes) -> bool) -> Self {
        let all = self.iter().enumerate();
        let kept = Vec::from_iter(all.filter(|(_, (key, _))| is_kept(key)));
        let options = kept.iter().map(|(at, _)| self.options_at(*at).clone()).collect();
        Self::of(kept.iter().map(|(_, (key, fields))| (*key, fields.iter()))).with_options(options)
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
