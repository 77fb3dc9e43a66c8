//! What PUBSUB asks about the subscribers of a node, and the answer. Both also travel between nodes:
//!
//! ```text
//! question   each selection: kind u8 | length u32 | name or pattern | 0 name, 1 pattern, 2 all u32
//! answer     each name:      kind u8 | length u32 | name | subscribers u32
//! ```

use std::collections::BTreeMap;

use base::Fields;
use bytes::{BufMut, Bytes};
use streams::glob::{self, Case};

use super::subscriptions::ChannelKind;

/// In the order of their numbers.
const KINDS: [ChannelKind; 3] = [ChannelKind::Channel, ChannelKind::Pattern, ChannelKind::Sharded];

/// The number of subscribers of each name that has any.
pub(crate) type Counts = BTreeMap<(ChannelKind, Bytes), u32>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Names {
    One(Bytes),
    Matching(Bytes),
    All,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Question(pub(crate) Vec<(ChannelKind, Names)>);

impl Question {
    /// The question of a PUBSUB request.
    pub(crate) fn of(args: &[Bytes]) -> Self {
        let subcommand = String::from_utf8_lossy(&args[1]).to_ascii_uppercase();
        let kind = if subcommand.starts_with("SHARD") {
            ChannelKind::Sharded
        } else {
            ChannelKind::Channel
        };
        let mut arguments = args.iter().skip(2).cloned();
        Self(match subcommand.as_str() {
            "CHANNELS" | "SHARDCHANNELS" => {
                vec![(kind, arguments.next().map_or(Names::All, Names::Matching))]
            }
            "NUMSUB" | "SHARDNUMSUB" => arguments.map(|name| (kind, Names::One(name))).collect(),
            "NUMPAT" => vec![(ChannelKind::Pattern, Names::All)],
            _ => Vec::new(),
        })
    }

    /// The counts of those items that the question asks for.
    pub(crate) fn select<T>(
        &self,
        items: &BTreeMap<(ChannelKind, Bytes), T>,
        count: fn(&T) -> u32,
    ) -> Counts {
        let mut counts = Counts::new();
        let counted = |(key, item): (&(ChannelKind, Bytes), &T)| (key.clone(), count(item));
        for (kind, names) in &self.0 {
            let of_kind =
                items.range((*kind, Bytes::new())..).take_while(|((it, _), _)| it == kind);
            match names {
                Names::One(name) => {
                    counts.extend(items.get_key_value(&(*kind, name.clone())).map(counted))
                }
                Names::Matching(pattern) => {
                    counts.extend(
                        of_kind
                            .filter(|((_, name), _)| glob::matches(pattern, name, Case::Sensitive))
                            .map(counted),
                    );
                }
                Names::All => counts.extend(of_kind.map(counted)),
            }
        }
        counts
    }

    pub(crate) fn encode(&self) -> Bytes {
        encode(self.0.iter().map(|(kind, names)| match names {
            Names::One(name) => (*kind, &name[..], 0),
            Names::Matching(pattern) => (*kind, &pattern[..], 1),
            Names::All => (*kind, &[][..], 2),
        }))
    }

    pub(crate) fn decode(bytes: &Bytes) -> Self {
        let selection = |((kind, text), form)| match form {
            0 => (kind, Names::One(text)),
            1 => (kind, Names::Matching(text)),
            _ => (kind, Names::All),
        };
        Self(decode(bytes).map(selection).collect())
    }
}

pub(crate) fn encode_counts(counts: &Counts) -> Bytes {
    encode(counts.iter().map(|((kind, name), count)| (*kind, &name[..], *count)))
}

/// Adds up the answers of several nodes.
pub(crate) fn sum_of(answers: &[Bytes]) -> Counts {
    let mut counts = Counts::new();
    add(&mut counts, answers.iter().flat_map(decode));
    counts
}

pub(crate) fn add(
    counts: &mut Counts,
    more: impl IntoIterator<Item = ((ChannelKind, Bytes), u32)>,
) {
    for (key, count) in more {
        let sum = counts.entry(key).or_default();
        *sum = sum.saturating_add(count);
    }
}

fn encode<'a>(rows: impl Iterator<Item = (ChannelKind, &'a [u8], u32)>) -> Bytes {
    let mut bytes = Vec::new();
    for (kind, text, number) in rows {
        bytes.put_u8(kind as u8);
        bytes.put_u32_le(u32::try_from(text.len()).expect("an argument is far below 4 GiB"));
        bytes.put_slice(text);
        bytes.put_u32_le(number);
    }
    bytes.into()
}

/// The rows up to the first malformed one.
fn decode(bytes: &Bytes) -> impl Iterator<Item = ((ChannelKind, Bytes), u32)> {
    let mut fields = Fields::new(bytes, ());
    std::iter::from_fn(move || {
        let kind = *KINDS.get(usize::from(fields.u8().ok()?))?;
        Some(((kind, bytes.slice_ref(fields.bytes().ok()?)), fields.u32().ok()?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden() {
        let question = Question(vec![
            (ChannelKind::Channel, Names::One("a".into())),
            (ChannelKind::Sharded, Names::Matching("*".into())),
            (ChannelKind::Pattern, Names::All),
        ]);
        let bytes =
            Bytes::from("\0\x01\0\0\0a\0\0\0\0\x02\x01\0\0\0*\x01\0\0\0\x01\0\0\0\0\x02\0\0\0");
        assert_eq!(question.encode(), bytes);
        assert_eq!(Question::decode(&bytes), question);
    }
}
