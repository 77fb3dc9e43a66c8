//! What a query reads, as its row describes it without a state. The folder `machine` turns the description into the size
//! of the reply, and into the stored parts that the query needs. `apply` uses one of these sizes, so a released query's
//! description must keep giving the same figure there.

use base::EntryId;
use bytes::Bytes;

use super::After;
use crate::api::collection::Reading;
use crate::api::long_range::RangeRest;
use crate::api::read::ReadLimits;
use crate::api::string::StringAttribute;

#[derive(Clone, Copy)]
pub(crate) enum QueryReads<'a> {
    Nothing,
    /// A few numbers for each key.
    Little,
    /// Names and descriptions that are in memory. Only the answer tells their size.
    Descriptions,
    /// A `count` of 0 is no limit, here and below.
    Range {
        key: &'a Bytes,
        start: EntryId,
        end: EntryId,
        count: u64,
        reverse: bool,
    },
    RestOfRange(&'a RangeRest),
    Streams {
        count: u64,
        limits: ReadLimits,
        streams: &'a [(Bytes, After)],
    },
    /// The first and the last entry.
    Ends(&'a Bytes),
    /// The first entries, and the descriptions of all groups.
    EntriesAndGroups {
        key: &'a Bytes,
        count: u64,
    },
    /// The descriptions of groups, with their lags: all, or so many from a name on.
    Groups {
        page: Option<(&'a Bytes, u64)>,
    },
    /// Up to `count` pending entries, without their fields.
    Pending {
        key: &'a Bytes,
        group: &'a Bytes,
        count: u64,
    },
    /// The entries that block up to `keys_max` values.
    Holds {
        group: &'a Bytes,
        keys_max: u64,
    },
    /// The entries and the outcomes of these jobs.
    Jobs {
        group: &'a Bytes,
        ids: &'a [EntryId],
    },
    Scheduled {
        after: Option<EntryId>,
        count: u64,
    },
    /// The strings under all keys of the query.
    Strings(StringAttribute),
    Elements(&'a Bytes, &'a Reading),
    /// All members of these sets.
    Sets(&'a [Bytes]),
    /// The names of all keys.
    KeyNames,
}
