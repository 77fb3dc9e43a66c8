//! What the compiler cannot know about a new tag: that it has golden bytes, and that it waits for a
//! new format. `tests/shard/encodings.rs` writes the golden files from its samples.

use std::collections::BTreeSet;
use std::fmt::Debug;

use base::Format;
use bytes::Bytes;

use super::{ChangeTag, CommandTag, QueryTag, ReadingTag, RefusalTag, ReplyTag, StringRefusalTag};
use crate::api::command::Command;
use crate::api::query::Query;

const COMMANDS: &str = include_str!("../../../tests/golden/commands.txt");
const QUERIES: &str = include_str!("../../../tests/golden/queries.txt");
const REPLIES: &str = include_str!("../../../tests/golden/replies_named.txt");

/// The newest released format, and the numbers of tags that its programs can decode. They change
/// only when a further format is released.
const RELEASED_FORMAT: u32 = 11;
const RELEASED_COMMAND_TAGS: usize = 56;
const RELEASED_QUERY_TAGS: usize = 32;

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
    assert_sampled(ReadingTag::ALL, &[QueryTag::Collection.into(), 1, b'c', 0], QUERIES);
}

/// A released program ends at a command that it cannot decode.
#[test]
fn a_new_command_or_query_needs_a_feature_of_a_new_format() {
    let released = Format::of(RELEASED_FORMAT);
    let tags_count = |samples: Vec<Bytes>| {
        samples.iter().map(|sample| sample[TAG_AT]).collect::<BTreeSet<u8>>().len()
    };
    let advice = "`feature` lets a new tag reach released programs, or keeps an old one from them";

    let mut commands = samples(COMMANDS);
    commands.retain(|bytes| released.has(Command::decode(bytes).unwrap().feature()));
    assert_eq!(tags_count(commands), RELEASED_COMMAND_TAGS, "Command: {advice}");

    let mut queries = samples(QUERIES);
    queries.retain(|bytes| released.has(Query::decode(bytes).unwrap().feature()));
    assert_eq!(tags_count(queries), RELEASED_QUERY_TAGS, "Query: {advice}");
}
