//! The table of query properties, with one row for each query. The match has no default, so a new query
//! doesn't compile without a row.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use base::Feature::{self, Released};
use bytes::Bytes;

use crate::api::named_keys::Keys::{self, Many, One};
use crate::api::request_size::{List, OVERHEAD};
use crate::api::string::StringAttribute;

use super::Query;
use super::reads::QueryReads::{self, Descriptions, Little};

impl Query {
    #[expect(clippy::too_many_lines, reason = "a table with one row for each query")]
    fn properties(&self) -> Properties<'_> {
        match self {
            // Entries
            Self::Length { key } => {
                reads(Released, One(key), Little).on_followers().in_stub().short()
            }
            &Self::Range { ref key, start, end, count, reverse, .. } => reads(
                Released,
                One(key),
                match count {
                    Some(0) => QueryReads::Nothing,
                    _ => QueryReads::Range { key, start, end, count: count.unwrap_or(0), reverse },
                },
            )
            .on_followers(),
            Self::RangeRest(rest) => {
                reads(Released, One(&rest.key), QueryReads::RestOfRange(rest)).on_followers()
            }
            &Self::Read { count, limits, ref streams } => reads(
                Released,
                Keys::OfRead(streams),
                QueryReads::Streams { count, limits, streams },
            )
            .on_followers(),
            Self::LastIds { keys } => {
                reads(Released, Many(keys), Little).on_any_type().on_followers().in_stub()
            }
            &Self::Scheduled { ref key, after, count } => {
                reads(Released, One(key), QueryReads::Scheduled { after, count })
            }
            Self::Stream { key } => reads(Released, One(key), QueryReads::Ends(key)).on_followers(),
            Self::StreamFull { key, count } => {
                reads(Released, One(key), QueryReads::EntriesAndGroups { key, count: *count })
            }

            // Groups
            Self::Groups { key } => {
                reads(Released, One(key), QueryReads::Groups { page: None }).on_followers()
            }
            Self::GroupPage { key, from, count } => {
                reads(Released, One(key), QueryReads::Groups { page: Some((from, *count)) })
                    .with(from)
            }
            Self::Consumers { key, group } => reads(Released, One(key), Descriptions).with(group),
            Self::Policy { key, group } => reads(Released, One(key), Descriptions).with(group),
            &Self::Holds { ref key, ref group, keys_max, .. } => {
                reads(Released, One(key), QueryReads::Holds { group, keys_max }).with(group)
            }
            Self::Blocker { key, group, .. } => reads(Released, One(key), Little).with(group),
            Self::Erasure(erasure) => reads(Released, One(&erasure.key), Descriptions)
                .with(&erasure.from_group)
                .with_list(&erasure.ids),
            Self::Forecast { key, assumption } => {
                reads(Released, One(key), Descriptions).with(assumption.name())
            }
            Self::OrphanedResults { key, from } => {
                reads(Released, One(key), Descriptions).with(&from.group)
            }
            Self::Reasons { key, group, .. } => reads(Released, One(key), Descriptions).with(group),
            Self::Jobs { key, group, ids } => {
                reads(Released, One(key), QueryReads::Jobs { group, ids })
                    .on_followers()
                    .with(group)
                    .with_list(ids)
            }
            Self::Job { key, group, job, .. } => {
                let ids = self.named_jobs().map_or(&[][..], |(.., ids)| ids);
                reads(Released, One(key), QueryReads::Jobs { group, ids })
                    .on_followers()
                    .with(group)
                    .with_list(job)
            }
            Self::Whereabouts { key, group, ids } => {
                let of_jobs = group.as_ref().map(|group| QueryReads::Jobs { group, ids });
                reads(Feature::RulesV19, One(key), of_jobs.unwrap_or(Descriptions))
                    .with(group)
                    .with_list(ids)
            }
            Self::Tokens { key, group, tokens } => {
                reads(Released, One(key), Little).on_followers().with(group).with_list(tokens)
            }
            Self::OldestUnacknowledged { key, group } => {
                reads(Released, One(key), Little).with(group)
            }
            Self::PendingSummary { key, group } => {
                reads(Released, One(key), Descriptions).on_followers().with(group)
            }
            Self::PendingRange { key, group, consumer, count, .. } => {
                reads(Released, One(key), QueryReads::Pending { key, group, count: *count })
                    .on_followers()
                    .with(group)
                    .with(consumer.as_ref())
            }
            Self::PendingPage { key, group, .. } => {
                reads(Released, One(key), Descriptions).with(group)
            }
            Self::WouldDeliver(read) => reads(Released, Keys::OfGroupRead(&read.streams), Little)
                .with(&read.group)
                .with(&read.consumer),

            // Keys of any type
            Self::String { key, attribute } => {
                reads(Released, One(key), QueryReads::Strings(*attribute))
                    .on_any_type()
                    .on_followers()
            }
            Self::Strings { keys } => {
                reads(Released, Many(keys), QueryReads::Strings(StringAttribute::Value))
                    .on_any_type()
                    .on_followers()
            }
            Self::Collection { key, reading, .. } => {
                reads(Released, One(key), QueryReads::Elements(key, reading))
                    .on_any_type()
                    .on_followers()
                    .with_list(reading)
            }
            Self::CombinedSets { keys, .. } => {
                reads(Released, Many(keys), QueryReads::Sets(keys)).on_any_type().on_followers()
            }
            Self::Exists { keys } => {
                reads(Released, Many(keys), Little).on_any_type().on_followers().in_stub().short()
            }
            Self::Type { key } => reads(Released, One(key), Little).on_any_type().in_stub().short(),
            Self::Lifetime { key, .. } => {
                reads(Released, One(key), Little).on_any_type().in_stub().short()
            }
            Self::Object { key, .. } => reads(Released, One(key), Little).on_any_type(),

            // All keys of a shard
            Self::KeysCount => reads(Released, Keys::None, Little),
            Self::KeysAhead { .. } => reads(Released, Keys::None, Descriptions),
            Self::KeyAt { .. } => reads(Released, Keys::None, Descriptions),
            Self::Keys { pattern } => {
                reads(Released, Keys::None, QueryReads::KeyNames).with(pattern)
            }
            Self::Scan { pattern, .. } => {
                reads(Released, Keys::None, Descriptions).with(pattern.as_ref())
            }
            Self::StreamPage { prefix, from, .. } => {
                reads(Released, Keys::None, Descriptions).with(prefix).with(from)
            }
        }
    }

    pub(crate) fn reads(&self) -> QueryReads<'_> {
        self.properties().reads
    }

    /// Every key that the query names, in its order.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.properties().keys.iter()
    }

    /// The feature that the cluster's format must have before the query may be sent to a peer or be
    /// part of a transaction.
    pub fn feature(&self) -> Feature {
        self.properties().feature
    }

    /// Whether a follower may answer, because every replica gives the same reply. Only the leader
    /// knows when a consumer last found nothing.
    pub fn is_for_followers(&self) -> bool {
        self.properties().is_for_followers
    }

    /// The approximate size of the query in a message. It includes all names, because clients may
    /// send megabytes of them in each query.
    pub fn approximate_bytes(&self) -> usize {
        let Properties { keys, names_bytes, list, .. } = self.properties();
        let keys_bytes: usize = keys.iter().map(|key| key.len() + OVERHEAD).sum();
        OVERHEAD + keys_bytes + names_bytes + list.map_or(0, List::list_bytes)
    }

    /// Whether the query is refused if one of its keys is not a stream.
    pub(crate) fn needs_streams(&self) -> bool {
        self.properties().needs_streams
    }

    /// Whether the query can always be answered from the stub of an evicted stream, without loading it.
    pub(crate) fn is_in_stub(&self) -> bool {
        self.properties().is_in_stub
    }

    /// Whether the reply may be long. This decides when a transaction has read too much, so the result
    /// of this method must not change for an existing query.
    pub(crate) fn returns_data(&self) -> bool {
        self.properties().returns_data
    }
}

/// The properties of one query: its row in the query table. The methods of [`Query`] document the fields.
struct Properties<'a> {
    feature: Feature,
    keys: Keys<'a>,
    needs_streams: bool,
    is_for_followers: bool,
    is_in_stub: bool,
    returns_data: bool,
    reads: QueryReads<'a>,
    /// The size of the arguments other than `keys` and `list`.
    names_bytes: usize,
    list: Option<&'a dyn List>,
}

/// The default properties of a query: its keys must be streams, the streams must be loaded, and only the leader
/// answers it. What it reads has no default.
fn reads<'a>(feature: Feature, keys: Keys<'a>, reads: QueryReads<'a>) -> Properties<'a> {
    Properties {
        feature,
        keys,
        needs_streams: true,
        is_for_followers: false,
        is_in_stub: false,
        returns_data: true,
        reads,
        names_bytes: 0,
        list: None,
    }
}

impl<'a> Properties<'a> {
    fn on_any_type(self) -> Self {
        Self { needs_streams: false, ..self }
    }

    fn on_followers(self) -> Self {
        Self { is_for_followers: true, ..self }
    }

    fn in_stub(self) -> Self {
        Self { is_in_stub: true, ..self }
    }

    fn short(self) -> Self {
        Self { returns_data: false, ..self }
    }

    fn with_list(self, list: &'a dyn List) -> Self {
        Self { list: Some(list), ..self }
    }

    /// Adds the length of a further argument to the query's size.
    fn with<'n>(self, name: impl Into<Option<&'n Bytes>>) -> Self {
        Self { names_bytes: self.names_bytes + name.into().map_or(0, Bytes::len), ..self }
    }
}
