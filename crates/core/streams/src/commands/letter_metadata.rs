//! The metadata of a dead letter: six fields behind the entry's own, which say where it came from and
//! why its group gave it up. A seventh follows if its job had a saved value.

use base::EntryId;
use bytes::Bytes;

use crate::api::id::parse_id;
use crate::api::limits::{DELIVERIES_MAX, SAVED_BYTES_MAX};
use crate::api::rules::{Behaviour, Rules};
use crate::api::texts::Texts;

/// The names of the fields that are added to a dead letter, in the order in which they are stored.
const NAMES: [&str; 6] =
    ["weir-stream", "weir-id", "weir-group", "weir-consumer", "weir-deliveries", "weir-reason"];

const SAVED_NAME: &[u8] = b"weir-saved";

/// The fields that a dead letter gets in addition to the entry's own: where the entry came from, and why
/// its group gave it up.
pub(super) struct NewMetadata<'a> {
    pub(super) stream: &'a [u8],
    pub(super) id: EntryId,
    pub(super) group: &'a [u8],
    /// The name of the entry's consumer; empty if it isn't known.
    pub(super) consumer: &'a [u8],
    pub(super) deliveries: u64,
    pub(super) reason: &'a [u8],
    pub(super) saved: Option<&'a [u8]>,
}

impl NewMetadata<'_> {
    /// The fields of the dead letter for an entry with these fields. Under rules V10 this
    /// metadata replaces any that the entry has: it may be a dead letter itself, or a copy of one.
    pub(super) fn behind(&self, fields: &Texts, rules: Rules) -> Texts {
        let id = self.id.to_string();
        // A rejection that had to wait for the dead-letter stream has overwritten the count.
        let is_unknown =
            rules.has(Behaviour::ReplacedMetadata) && self.deliveries == DELIVERIES_MAX;
        let deliveries = if is_unknown { String::new() } else { self.deliveries.to_string() };
        let values = [
            self.stream,
            id.as_bytes(),
            self.group,
            self.consumer,
            deliveries.as_bytes(),
            self.reason,
        ];
        let metadata = NAMES.iter().zip(values).flat_map(|(name, value)| [name.as_bytes(), value]);
        let metadata = metadata.chain(self.saved.into_iter().flat_map(|value| [SAVED_NAME, value]));
        if rules.has(Behaviour::ReplacedMetadata) {
            Texts::of(content(fields, rules).chain(metadata))
        } else {
            Texts::of(fields.iter().chain(metadata))
        }
    }
}

/// The names and values of an entry, without those of any metadata.
fn content(fields: &Texts, rules: Rules) -> impl Iterator<Item = &[u8]> + Clone {
    let pairs = fields.iter().step_by(2).zip(fields.iter().skip(1).step_by(2));
    let own = pairs.filter(move |(name, _)| {
        !NAMES.iter().any(|metadata| metadata.as_bytes() == *name) && !is_saved_name(name, rules)
    });
    own.flat_map(|(name, value)| [name, value])
}

fn is_saved_name(name: &[u8], rules: Rules) -> bool {
    name == SAVED_NAME && rules.has(Behaviour::MarkedJobs)
}

/// The metadata read from a dead letter's fields: where the entry came from, and why its group gave it
/// up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeadLetterMetadata {
    pub stream: Bytes,
    pub id: EntryId,
    pub group: Bytes,
    /// The name of the consumer; empty if it isn't known.
    pub consumer: Bytes,
    pub deliveries: Option<u64>,
    pub reason: Bytes,
    pub saved: Option<Bytes>,
    /// The fields before the metadata. There are none if the entry consisted only of earlier metadata.
    pub fields: Texts,
}

impl DeadLetterMetadata {
    /// Parses the metadata from an entry's fields; `None` if the entry is not a dead letter.
    pub fn of(all: &Texts) -> Option<Self> {
        Self::read(all, Rules::NEWEST)
    }

    /// Parses the metadata from an entry's fields; `None` if the entry is no dead
    /// letter.
    pub(super) fn read(all: &Texts, rules: Rules) -> Option<Self> {
        let has_saved = is_saved_name(all.iter().nth(all.count().checked_sub(2)?)?, rules);
        let own = all.count().checked_sub(2 * (NAMES.len() + usize::from(has_saved)))?;
        let metadata = all.iter().skip(own);
        let has_metadata =
            metadata.clone().step_by(2).take(NAMES.len()).eq(NAMES.map(str::as_bytes));
        if !has_metadata || (own == 0 && !rules.has(Behaviour::ReplacedMetadata)) {
            return None;
        }
        // Copies: an event keeps them, and a slice would keep the whole block.
        let mut values = metadata.skip(1).step_by(2).map(Bytes::copy_from_slice);
        let stream = values.next()?;
        let id = parse_id(&values.next()?)?;
        let group = values.next()?;
        let consumer = values.next()?;
        let deliveries = str::from_utf8(&values.next()?).ok().and_then(|it| it.parse().ok());
        let reason = values.next()?;
        // Any client can append a letter, so the value may be longer than a job's can be.
        let saved = values.next().filter(|value| value.len() <= SAVED_BYTES_MAX);
        let fields = Texts::of(all.iter().take(own));
        Some(Self { stream, id, group, consumer, deliveries, reason, saved, fields })
    }

    /// Whether an entry with these fields is the one that became this dead letter.
    pub(super) fn has_content_of(&self, fields: &Texts, rules: Rules) -> bool {
        content(&self.fields, rules).eq(content(fields, rules))
    }
}
