//! `weir stream defaults`: lists, sets and removes the defaults of key prefixes.

use bytesize::ByteSize;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use weir_client::{Client, Defaults, Error, Retention};

use super::retention_json;
use crate::cli::Cluster;
use crate::cli::defaults::{self as cli, Command};
use crate::cli::values::ms;
use crate::command_error::CommandError;
use crate::commands::listing::{self, Row, duration, or_dash};
use crate::commands::{cluster, confirm};
use crate::out::word;
use crate::runtime::block_on;
use port_common::entry_json::Text;

/// The most streams that are counted for a confirmation prompt: one page of their list.
const COUNTED_MAX: usize = 1000;

pub(super) fn run(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::Ls(args) => cluster::with_client(&args.cluster, async |client| {
            let all = client.defaults().await?;
            listing::print(stream::iter(all).map(Ok), args.json).await
        }),
        Command::Set(args) => block_on(set(args)),
        Command::Rm(args) => block_on(remove(args)),
    }
}

async fn set(args: &cli::Set) -> Result<(), CommandError> {
    let failed = |error| cluster::failed(&args.common.cluster, &error);
    let client = cluster::connect(&args.common.cluster).await?;
    let all = client.defaults().await.map_err(failed)?;
    let prefix = &args.target.prefix;
    let present = in_force(&all, prefix.as_bytes());
    let own = present.filter(|it| it.prefix == prefix).cloned();
    let new = changed(own.unwrap_or_else(|| Defaults::of(prefix.clone())), &args.limits);
    if is_tighter(&new, present) {
        confirm_for(&client, &args.common.cluster, &args.target, &new).await?;
    }
    client.set_defaults(new.clone()).await.map_err(failed)?;
    listing::print_rows(&[new], args.common.json);
    Ok(())
}

async fn remove(args: &cli::Remove) -> Result<(), CommandError> {
    let failed = |error| cluster::failed(&args.common.cluster, &error);
    let client = cluster::connect(&args.common.cluster).await?;
    let mut all = client.defaults().await.map_err(failed)?;
    let prefix = &args.target.prefix;
    let Some(at) = all.iter().position(|it| it.prefix == prefix) else {
        let text = format!("the prefix {} has no defaults", word(prefix.as_bytes()));
        return Err(CommandError::request(text).with_hint("see `weir stream defaults ls`"));
    };
    let present = all.remove(at);
    if let Some(shorter) = in_force(&all, prefix.as_bytes())
        && is_tighter(shorter, Some(&present))
    {
        confirm_for(&client, &args.common.cluster, &args.target, shorter).await?;
    }
    let existed = client.delete_defaults(prefix.clone()).await.map_err(failed)?;
    listing::print_counts(&[("removed", existed.into())], args.common.json);
    Ok(())
}

/// Asks the user to confirm the defaults `new`, if any streams exist under the prefix.
async fn confirm_for(
    client: &Client,
    args: &Cluster,
    target: &cli::Target,
    new: &Defaults,
) -> Result<(), CommandError> {
    if target.yes {
        return Ok(());
    }
    let counted = count_streams(client, &target.prefix).await;
    let streams = match counted.map_err(|error| cluster::failed(args, &error))? {
        0 => return Ok(()),
        1 => "1 stream".to_owned(),
        COUNTED_MAX => format!("{COUNTED_MAX} or more streams"),
        count => format!("{count} streams"),
    };
    let prefix = word(target.prefix.as_bytes());
    let loss = match new.idle {
        Some(idle) => format!("entries, and each stream that is idle for {},", duration(idle)),
        None => "entries".to_owned(),
    };
    confirm::ask(&format!("{streams} under {prefix}: the new limits can remove {loss} for good"))
}

async fn count_streams(client: &Client, prefix: &str) -> Result<usize, Error> {
    let streams = client.streams(prefix.to_owned()).take(COUNTED_MAX);
    streams.try_fold(0, async |count, _| Ok(count + 1)).await
}

/// The defaults that apply to a key: those of its longest prefix.
pub(crate) fn in_force<'a>(all: &'a [Defaults], key: &[u8]) -> Option<&'a Defaults> {
    all.iter().filter(|it| key.starts_with(&it.prefix)).max_by_key(|it| it.prefix.len())
}

/// Whether these defaults can remove anything.
pub(crate) fn has_limits(defaults: &Defaults) -> bool {
    is_tighter(defaults, None)
}

fn changed(mut defaults: Defaults, changes: &cli::Limits) -> Defaults {
    let Retention { age, bytes, entries } = defaults.retention;
    defaults.retention = Retention {
        age: changes.keep_for.or(age).filter(|age| !age.is_zero()),
        bytes: changes.keep_bytes.or(bytes).filter(|bytes| *bytes > 0),
        entries: changes.keep_newest.or(entries).filter(|entries| *entries > 0),
    };
    defaults.idle = changes.idle.or(defaults.idle).filter(|idle| !idle.is_zero());
    defaults
}

/// Whether `new` can remove something that `old` keeps.
pub(crate) fn is_tighter(new: &Defaults, old: Option<&Defaults>) -> bool {
    let old = old.map_or([u64::MAX; 4], limits);
    limits(new).into_iter().zip(old).any(|(new, old)| new < old)
}

/// All limits as numbers, with `u64::MAX` for a limit that is not set.
fn limits(defaults: &Defaults) -> [u64; 4] {
    let Retention { age, bytes, entries } = defaults.retention;
    [age.map(ms), bytes, entries, defaults.idle.map(ms)].map(|limit| limit.unwrap_or(u64::MAX))
}

impl Row for Defaults {
    const HEAD: &[&str] = &["prefix", "keep for", "keep bytes", "keep newest", "idle"];
    const EMPTY: &str = "no defaults";

    fn cells(&self) -> Vec<String> {
        vec![
            word(&self.prefix),
            or_dash(self.retention.age.map(duration)),
            or_dash(self.retention.bytes.map(ByteSize)),
            or_dash(self.retention.entries),
            or_dash(self.idle.map(duration)),
        ]
    }

    fn json(&self) -> Value {
        json!({
            "prefix": Text(&self.prefix),
            "retention": retention_json(self.retention),
            "idle_ms": self.idle.map(ms),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn only_a_lower_or_a_new_limit_is_tighter() {
        let newest = |entries| Retention { entries: Some(entries), ..Retention::default() };
        let none = Defaults::of("a");
        let ten = none.clone().retention(newest(10));
        let twenty = none.clone().retention(newest(20));
        let idle = twenty.clone().idle(Duration::from_secs(1));
        assert!(is_tighter(&ten, None) && is_tighter(&ten, Some(&twenty)));
        assert!(is_tighter(&idle, Some(&ten)));
        assert!(!is_tighter(&twenty, Some(&ten)) && !is_tighter(&ten, Some(&ten)));
        assert!(!is_tighter(&none, None) && !is_tighter(&none, Some(&idle)));
    }
}
