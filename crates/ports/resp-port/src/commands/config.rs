//! CONFIG: the settings of Redis that have a meaning in Weir. Passwords are not among them.
//!
//! A changed setting of a node applies until the node restarts; one of the whole cluster is
//! permanent.

use std::collections::BTreeMap;

use bytes::Bytes;
use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::error::{Echo, SyntaxError};
use dialect::protocol::setting_error::SettingError;
use port_common::number::Number;
use shard_api::settings::{self, Compatibility, Settings as Shared};
use streams::ValueLimits;
use streams::glob::{self, Case};
use streams::limits::{
    BLOCK_BYTES_MAX, BLOCK_ENTRIES_MAX, IDEMPOTENCE_IDS_MAX, IDEMPOTENCE_MS_MAX,
};

use crate::commands::help::write_help;
use crate::session::HandlerContext;
use crate::shared::keyspace::Classes;
use crate::shared::port::PortState;

static HELP: &[&str] = &[
    "GET <pattern> [<pattern> ...]",
    "    Return the settings that match a pattern.",
    "RESETSTAT",
    "    Set the counters of INFO to zero.",
    "REWRITE",
    "    Returns an error: Weir never writes its configuration file.",
    "SET <name> <value> [<name> <value> ...]",
    "    Change settings: those of streams for the whole cluster, others until this node restarts.",
];

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "CONFIG", HELP);
    Ok(())
}

/// One setting, under Redis's name.
struct Setting {
    name: &'static str,
    show: fn(&PortState) -> String,
    change: Change,
}

/// How CONFIG SET may change a setting.
enum Change {
    /// The setting cannot be changed, as in Redis.
    Never,
    /// The setting cannot be changed, although Redis allows it. Setting it to its current value succeeds.
    Fixed,
    /// The value selects the classes of keyspace notifications.
    Events,
    /// The value is a number in this range, and applies to this node.
    Number(u64, u64, fn(&PortState) -> &Number),
    /// The value is a number in this range, and applies to the whole cluster.
    Shared(u64, u64),
    /// A size for the whole cluster, which may have a unit.
    SharedSize,
    /// The value is a Redis version, and applies to the whole cluster.
    Version,
}

const fn fixed(name: &'static str, show: fn(&PortState) -> String) -> Setting {
    Setting { name, show, change: Change::Fixed }
}

const fn never(name: &'static str, show: fn(&PortState) -> String) -> Setting {
    Setting { name, show, change: Change::Never }
}

/// A setting of this node with a number in a range.
macro_rules! number {
    ($name:literal, $field:ident, $min:expr, $max:expr) => {
        Setting {
            name: $name,
            show: |port| port.settings.$field.get().to_string(),
            change: Change::Number($min, $max, |port| &port.settings.$field),
        }
    };
}

/// A setting of the whole cluster with a number in a range.
macro_rules! shared {
    ($name:expr, $min:expr, $max:expr, $show:expr) => {
        Setting {
            name: $name,
            show: |port| {
                let show: fn(&Shared) -> u64 = $show;
                show(&port.shards.settings()).to_string()
            },
            change: Change::Shared($min, $max),
        }
    };
}

/// Sorted by name.
static SETTINGS: &[Setting] = &[
    Setting {
        name: "acllog-max-len",
        show: |port| port.options.access.denials.count_max.get().to_string(),
        change: Change::Number(0, SLOW_COUNT_MAX, |port| &port.options.access.denials.count_max),
    },
    // Every acknowledged write is synced: in Redis's terms, an append-only file with `always`.
    fixed("appendfsync", |_| "always".to_owned()),
    fixed("appendonly", |_| "yes".to_owned()),
    fixed("bind", |port| port.address.ip().to_string()),
    fixed("client-output-buffer-limit", |port| {
        format!("normal {} 0 0", port.settings.output_bytes_max.get())
    }),
    never("cluster-enabled", |_| "no".to_owned()),
    Setting {
        name: settings::COMPATIBILITY,
        show: |port| version_name(port.shards.settings().compatibility).to_owned(),
        change: Change::Version,
    },
    never("databases", |_| "1".to_owned()),
    fixed("hz", |_| "10".to_owned()),
    number!("latency-monitor-threshold", latency_ms, 0, MILLISECONDS_MAX),
    number!("maxclients", connections_max, 1, CONNECTIONS_MAX),
    fixed("maxmemory", |port| port.options.memory_bytes.to_string()),
    fixed("maxmemory-policy", |_| "noeviction".to_owned()),
    Setting {
        name: "notify-keyspace-events",
        show: |port| Classes::from_bits(port.channels.events.get()).text(),
        change: Change::Events,
    },
    fixed("port", |port| port.address.port().to_string()),
    fixed("proto-max-bulk-len", |port| port.request_limits(true).bulk_bytes_max.to_string()),
    fixed("save", |_| String::new()),
    Setting {
        name: settings::COLLECTIONS_BYTES,
        show: |port| value_limits(port).collections_bytes.to_string(),
        change: Change::SharedSize,
    },
    Setting {
        name: settings::STRINGS_BYTES,
        show: |port| value_limits(port).strings_bytes.to_string(),
        change: Change::SharedSize,
    },
    number!("slowlog-log-slower-than", slow_us, 0, MICROSECONDS_MAX),
    number!("slowlog-max-len", slow_count_max, 0, SLOW_COUNT_MAX),
    shared!(settings::IDEMPOTENCE_SECONDS, 1, IDEMPOTENCE_MS_MAX / 1000, |settings| {
        settings.shards.idempotence_ms / 1000
    }),
    shared!(settings::IDEMPOTENCE_IDS, 1, IDEMPOTENCE_IDS_MAX, |settings| {
        settings.shards.idempotence_ids_max
    }),
    shared!(settings::BLOCK_BYTES, 0, BLOCK_BYTES_MAX, |it| it.shards.block_bytes_max),
    shared!(settings::BLOCK_ENTRIES, 0, BLOCK_ENTRIES_MAX as u64, |it| it.shards.block_entries_max),
    fixed("tcp-keepalive", |_| "300".to_owned()),
    fixed("timeout", |_| "0".to_owned()),
];

const MILLISECONDS_MAX: u64 = 24 * 60 * 60 * 1000;
const MICROSECONDS_MAX: u64 = MILLISECONDS_MAX * 1000;
const CONNECTIONS_MAX: u64 = 1_000_000;
/// The highest `slowlog-max-len` and `acllog-max-len`. Each logged request may take some kilobytes.
const SLOW_COUNT_MAX: u64 = 10_000;

/// A smaller limit could not hold one value of the largest size.
const SIZE_MIN: u64 = 1 << 20;
const SIZE_MAX: u64 = 1 << 40;

fn value_limits(port: &PortState) -> ValueLimits {
    port.shards.settings().shards.value_limits.unwrap_or_default()
}

/// Reads a size as Redis does, where `1k` is 1,000 and `1kb` is 1,024, or with the units of Weir's files.
fn size_in_bytes(value: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(value).ok()?.to_ascii_lowercase();
    let (digits, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let factor = match unit.trim_start() {
        "" | "b" => 1,
        "k" => 1_000,
        "m" => 1_000_000,
        "g" => 1_000_000_000,
        "kb" | "kib" => 1 << 10,
        "mb" | "mib" => 1 << 20,
        "gb" | "gib" => 1 << 30,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(factor)
}

pub(crate) fn get(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let patterns = &args[2..];
    let is_wanted =
        |name: &str| patterns.iter().any(|p| glob::matches(p, name.as_bytes(), Case::Insensitive));
    let found: Vec<_> = SETTINGS.iter().filter(|setting| is_wanted(setting.name)).collect();
    context.out.map(found.len());
    for setting in found {
        context.out.bulk(setting.name);
        context.out.bulk((setting.show)(context.port));
    }
    Ok(())
}

/// Valid new values of one or more settings.
pub(crate) struct SettingsChange(Vec<(&'static Setting, u64)>);

impl SettingsChange {
    /// Whether any of the changed settings concerns the whole cluster.
    pub(crate) fn is_shared(&self) -> bool {
        self.0.iter().any(|(setting, _)| setting.is_shared())
    }

    /// Applies the changes to this node's settings. Returns the changes to cluster-wide settings, if any,
    /// without applying them.
    pub(crate) fn apply(self, port: &PortState) -> Option<BTreeMap<String, u64>> {
        let mut shared = BTreeMap::new();
        for (setting, value) in self.0 {
            match setting.change {
                Change::Never | Change::Fixed => {}
                Change::Number(_, _, number) => number(port).set(value),
                Change::Events => port.set_events(Classes::from_bits(value)),
                Change::Shared(..) | Change::SharedSize | Change::Version => {
                    shared.insert(setting.name.to_owned(), value);
                }
            }
        }
        (!shared.is_empty()).then_some(shared)
    }
}

pub(crate) fn set(port: &PortState, args: Args<'_>) -> Result<SettingsChange, SyntaxError> {
    let (pairs, rest) = args[2..].as_chunks::<2>();
    if !rest.is_empty() {
        return Err(SyntaxError::Syntax);
    }
    let mut wanted: Vec<(&'static Setting, u64)> = Vec::with_capacity(pairs.len());
    for [name, value] in pairs {
        let found = SETTINGS.iter().find(|setting| is_word(name, setting.name));
        let setting = found.ok_or_else(|| SyntaxError::SettingUnknown(Echo::new(name)))?;
        let refused = |why| SyntaxError::SettingRefused { name: setting.name, why };
        if wanted.iter().any(|(other, _)| other.name == setting.name) {
            return Err(refused(SettingError::Duplicate));
        }
        let number = setting.check(port, value).map_err(refused)?;
        wanted.push((setting, number));
    }
    Ok(SettingsChange(wanted))
}

/// The values of `compat-version`.
static VERSIONS: &[Compatibility] = &[Compatibility::Newest, Compatibility::V7_2];

fn version_name(version: Compatibility) -> &'static str {
    match version {
        Compatibility::Newest => "newest",
        Compatibility::V7_2 => "7.2",
    }
}

impl Setting {
    fn is_shared(&self) -> bool {
        matches!(self.change, Change::Shared(..) | Change::SharedSize | Change::Version)
    }

    /// Parses a new value into the number that represents it, or returns why the setting can't have
    /// it.
    fn check(&self, port: &PortState, value: &Bytes) -> Result<u64, SettingError> {
        match self.change {
            Change::Never => Err(SettingError::Immutable),
            Change::Fixed => match (self.show)(port) {
                shown if is_word(value, &shown) => Ok(0),
                shown => Err(SettingError::Fixed { value: shown }),
            },
            Change::Events => {
                Classes::parse(value).map(Classes::bits).ok_or(SettingError::EventClass)
            }
            Change::Version => {
                let found = VERSIONS.iter().find(|it| is_word(value, version_name(**it)));
                let choices = VERSIONS.iter().map(|it| version_name(*it)).collect();
                found.map(|version| version.number()).ok_or(SettingError::NotAmong { choices })
            }
            Change::SharedSize => {
                let bytes = size_in_bytes(value).ok_or(SettingError::NotInteger)?;
                let fitting = (SIZE_MIN..=SIZE_MAX).contains(&bytes).then_some(bytes);
                fitting.ok_or(SettingError::NotBetween { min: SIZE_MIN, max: SIZE_MAX })
            }
            Change::Number(min, max, _) | Change::Shared(min, max) => {
                let number = resp::signed(value).ok_or(SettingError::NotInteger)?;
                let fitting = u64::try_from(number).ok().filter(|it| (min..=max).contains(it));
                fitting.ok_or(SettingError::NotBetween { min, max })
            }
        }
    }
}

pub(crate) fn reset_statistics(
    context: &mut HandlerContext<'_>,
    _: Args<'_>,
) -> Result<(), SyntaxError> {
    context.port.reset_statistics();
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn rewrite(_: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    Err(SyntaxError::NoRewrite)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_sorted_and_unique() {
        assert!(SETTINGS.windows(2).all(|pair| pair[0].name < pair[1].name));
    }
}
