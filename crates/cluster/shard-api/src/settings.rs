//! Settings that clients change for the whole cluster, under Redis's names. The configuration of
//! one node is in `options.rs`.

use std::collections::BTreeMap;

use streams::ValueLimits;

/// Stream entries per block; 0 means no limit.
pub const BLOCK_ENTRIES: &str = "stream-node-max-entries";
/// Bytes per block; 0 means no limit.
pub const BLOCK_BYTES: &str = "stream-node-max-bytes";
/// Seconds for which a stream remembers its producers' ids, to detect duplicates.
pub const IDEMPOTENCE_SECONDS: &str = "stream-idmp-duration";
/// Number of ids that a stream remembers for each producer.
pub const IDEMPOTENCE_IDS: &str = "stream-idmp-maxsize";
/// Bytes that the strings of each shard may be charged.
pub const STRINGS_BYTES: &str = "shard-strings-max-bytes";
/// Bytes that the collections of each shard may be charged.
pub const COLLECTIONS_BYTES: &str = "shard-collections-max-bytes";
/// Redis version whose reply format is used; 0 means the newest.
pub const COMPATIBILITY: &str = "compat-version";

/// When the cluster was last backed up whole, in seconds since 1970. It is kept like a setting, but no
/// client sets it, and no backup has it.
pub const LAST_BACKUP: &str = "last-backup";

/// The names of the settings that store a [`RestoreRecord`], in the order of its fields. [`LAST_BACKUP`] is
/// stored as a setting, too.
const RESTORE: [&str; 4] =
    ["restore-backup", "restore-cluster", "restore-users", "restore-finished"];

/// The [number](cluster_number) of the cluster from which this one was promoted, and the time of that in
/// milliseconds since 1970. They are kept like settings. Backups have them, so that a
/// restore can tell that two clusters are rivals, but they are never restored.
pub const PROMOTION: [&str; 2] = ["promoted-from", "promoted-at"];

/// The number by which a record names the cluster with this id, as text.
pub fn cluster_number(cluster: &[u8]) -> u64 {
    base::sum::crc32c(cluster).into()
}

/// What a client has recorded of the last restore. The cluster only keeps it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreRecord {
    pub backup_id: u64,
    pub cluster: u64,
    pub adds_users: bool,
    pub finished: bool,
}

impl RestoreRecord {
    /// Encodes this record as named values, which the cluster stores like settings.
    pub fn values(self) -> BTreeMap<String, u64> {
        let numbers = [self.backup_id, self.cluster, self.adds_users.into(), self.finished.into()];
        RESTORE.map(str::to_owned).into_iter().zip(numbers).collect()
    }

    fn of(values: &BTreeMap<String, u64>) -> Option<Self> {
        let [backup_id, cluster, adds_users, finished] = RESTORE.map(|it| values.get(it).copied());
        Some(Self {
            backup_id: backup_id?,
            cluster: cluster?,
            adds_users: adds_users? != 0,
            finished: finished? != 0,
        })
    }
}

/// The value of the `COMPATIBILITY` setting that selects [`Compatibility::V7_2`].
const V7_2: u64 = 702;

/// Redis version whose reply format is used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compatibility {
    #[default]
    Newest,
    V7_2,
}

impl Compatibility {
    /// The value of the setting.
    pub fn number(self) -> u64 {
        match self {
            Self::Newest => 0,
            Self::V7_2 => V7_2,
        }
    }
}

/// The values of all settings, or their defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// Settings that shards apply.
    pub shards: streams::ShardSettings,
    /// Format of replies to clients.
    pub compatibility: Compatibility,
    pub restore: Option<RestoreRecord>,
}

impl Settings {
    /// Reads the settings from the meta group's values, by name.
    pub fn of(wanted: &topology::ClusterSettings) -> Self {
        let default = streams::ShardSettings::default();
        let number = |name, default| wanted.values.get(name).copied().unwrap_or(default);
        let seconds = number(IDEMPOTENCE_SECONDS, default.idempotence_ms / 1000);
        let limits = ValueLimits::default();
        let value_limits = [STRINGS_BYTES, COLLECTIONS_BYTES]
            .iter()
            .any(|name| wanted.values.contains_key(*name))
            .then(|| ValueLimits {
                strings_bytes: number(STRINGS_BYTES, limits.strings_bytes),
                collections_bytes: number(COLLECTIONS_BYTES, limits.collections_bytes),
            });
        Self {
            shards: streams::ShardSettings {
                revision: wanted.revision,
                block_entries_max: number(BLOCK_ENTRIES, default.block_entries_max),
                block_bytes_max: number(BLOCK_BYTES, default.block_bytes_max),
                idempotence_ms: seconds.saturating_mul(1000),
                idempotence_ids_max: number(IDEMPOTENCE_IDS, default.idempotence_ids_max),
                value_limits,
            },
            restore: RestoreRecord::of(&wanted.values),
            compatibility: match number(COMPATIBILITY, 0) {
                V7_2 => Compatibility::V7_2,
                _ => Compatibility::Newest,
            },
        }
    }
}

/// The names of all settings.
pub const ALL: [&str; 7] = [
    BLOCK_ENTRIES,
    BLOCK_BYTES,
    IDEMPOTENCE_SECONDS,
    IDEMPOTENCE_IDS,
    COMPATIBILITY,
    STRINGS_BYTES,
    COLLECTIONS_BYTES,
];

/// The values that a backup has, by name.
pub fn backed_up(
    settings: &topology::ClusterSettings,
) -> impl Iterator<Item = (&'static str, u64)> {
    ALL.into_iter().chain(PROMOTION).filter_map(|name| Some((name, *settings.values.get(name)?)))
}
