//! What the compiler cannot know about a new tag: that it has golden bytes, and that it waits for a
//! new format. `tests/shard/encodings.rs` writes the golden files from its samples.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::RangeInclusive;

use base::{Feature, Format};
use bytes::Bytes;

use super::{
    ChangeTag, CommandTag, ListChangeTag, QueryTag, ReadingTag, RefusalTag, ReplyTag,
    StringRefusalTag,
};
use crate::api::command::Command;
use crate::api::error::Fault;
use crate::api::query::Query;
use crate::api::reply::{EntryRef, Reply};

const COMMANDS: &str = include_str!("../../../tests/golden/commands.txt");
const QUERIES: &str = include_str!("../../../tests/golden/queries.txt");
const REPLIES: &str = include_str!("../../../tests/golden/replies_named.txt");

/// The tags that the previous release can decode. They change only when `Format::OLDEST` does.
const RELEASED_TAGS: &str = include_str!("../../../tests/golden/released_tags.txt");

/// A reply has no row with its feature. These are the tags that only the rules of a feature bring.
const NEW_IN_REPLIES: [(&str, RangeInclusive<u8>, Feature); 2] =
    [("reply", 247..=248, Feature::RulesV19), ("refusal", 250..=253, Feature::RulesV19)];

/// The position of the tag in a sample: behind the version.
const TAG_AT: usize = 1;

/// The samples of a golden file, which has one in each line, in hexadecimal digits.
fn samples(golden: &str) -> Vec<Bytes> {
    let decode = |line: &str| {
        let byte = |at| u8::from_str_radix(&line[at..at + 2], 16).unwrap();
        (0..line.len()).step_by(2).map(byte).collect()
    };
    golden.lines().map(decode).collect()
}

/// Fails unless each tag follows the tags `outer` in some sample.
#[track_caller]
fn assert_sampled<T: Copy + Debug + Into<u8>>(tags: &[T], outer: &[u8], golden: &str) {
    let samples = samples(golden);
    for &tag in tags {
        let start = [outer, &[tag.into()]].concat();
        assert!(
            samples.iter().any(|sample| sample[TAG_AT..].starts_with(&start)),
            "{tag:?} has no golden bytes: add a sample to tests/shard/samples.rs, and run the tests \
             once with WEIR_TEST_UPDATE=1"
        );
    }
}

#[test]
fn every_tag_has_golden_bytes() {
    assert_sampled(CommandTag::ALL, &[], COMMANDS);
    assert_sampled(QueryTag::ALL, &[], QUERIES);
    assert_sampled(ReplyTag::ALL, &[], REPLIES);
    let refused = u8::from(ReplyTag::Refused);
    assert_sampled(RefusalTag::ALL, &[refused], REPLIES);
    assert_sampled(StringRefusalTag::ALL, &[refused, RefusalTag::String.into()], REPLIES);
    // The key is `c`, and the readings are of a hash.
    assert_sampled(ChangeTag::ALL, &[CommandTag::Collection.into(), 1, b'c'], COMMANDS);
    let of_list = [CommandTag::Collection.into(), 1, b'c', ChangeTag::List.into()];
    assert_sampled(ListChangeTag::ALL, &of_list, COMMANDS);
    assert_sampled(ReadingTag::ALL, &[QueryTag::Collection.into(), 1, b'c', 0], QUERIES);
}

/// The kind of a tag, as in the fault "unknown KIND", and its number.
type Tag = (String, u8);

/// The tags at any depth of the samples. They are found by asking the decoders, so no list can lack one.
#[derive(Default)]
struct Tags {
    decodable: BTreeSet<Tag>,
    /// The lowest format in which each may be sent.
    since: BTreeMap<Tag, Format>,
}

impl Tags {
    /// `decode` returns the feature of a request.
    fn probe(&mut self, golden: &str, decode: impl Fn(&Bytes) -> Result<Option<Feature>, Fault>) {
        for sample in samples(golden) {
            let feature = decode(&sample).unwrap();
            for at in 0..sample.len() {
                let unknown_kind = |number| {
                    let changed = [&sample[..at], &[number], &sample[at + 1..]].concat();
                    let Err(Fault::Damaged { detail, .. }) = decode(&changed.into()) else {
                        return None;
                    };
                    let detail = detail.strip_suffix(&format!(" at byte {}", at + 1))?;
                    detail.strip_prefix("unknown ").map(str::to_owned)
                };
                let Some(kind) = unknown_kind(u8::MAX) else { continue };
                let known = (0..u8::MAX).filter(|number| unknown_kind(*number).is_none());
                self.decodable.extend(known.map(|number| (kind.clone(), number)));
                if let Some(feature) = feature {
                    self.note_sent((kind, sample[at]), feature);
                }
            }
        }
    }

    fn note_sent(&mut self, tag: Tag, feature: Feature) {
        let since = self.since.entry(tag).or_insert(feature.since());
        *since = feature.since().min(*since);
    }
}

fn released_tags() -> BTreeSet<Tag> {
    let of_line = |line: &'static str| {
        let (kind, numbers) = line.split_once(": ").unwrap();
        numbers.split(' ').map(|number| (kind.to_owned(), number.parse().unwrap()))
    };
    RELEASED_TAGS.lines().flat_map(of_line).collect()
}

/// A released program ends at a tag that it cannot decode.
#[test]
fn a_new_tag_at_any_depth_needs_a_feature_of_a_new_format() {
    let mut tags = Tags::default();
    tags.probe(COMMANDS, |bytes| Command::decode(bytes).map(|it| Some(it.feature())));
    tags.probe(QUERIES, |bytes| Query::decode(bytes).map(|it| Some(it.feature())));
    tags.probe(REPLIES, |bytes| Reply::<EntryRef>::decode(bytes).map(|_| None));
    for (kind, numbers, feature) in NEW_IN_REPLIES {
        numbers.for_each(|number| tags.note_sent((kind.to_owned(), number), feature));
    }
    let released = released_tags();
    let waits = |tag: &Tag| tags.since.get(tag).is_some_and(|it| *it > Format::OLDEST);

    let ungated = Vec::from_iter(tags.decodable.difference(&released).filter(|tag| !waits(tag)));
    assert!(ungated.is_empty(), "each needs a sample whose feature is not released: {ungated:?}");
    let lost =
        Vec::from_iter(released.iter().filter(|tag| !tags.decodable.contains(tag) || waits(tag)));
    assert!(lost.is_empty(), "released programs send these: {lost:?}");
}
