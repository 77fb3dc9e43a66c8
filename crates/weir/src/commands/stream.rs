//! `weir stream`: lists streams, sets their retention, trims, erases from and deletes them.

pub(super) mod defaults;
mod erase;
mod retention;
mod scheduled;
mod trim;

use bytesize::ByteSize;
use futures::TryStreamExt;
use serde_json::{Value, json};
use weir_client::{Retention, StreamStatus};

use super::cluster::with_client;
use super::confirm;
use super::listing::{self, Row, duration, or_dash};
use crate::cli::stream::{Command, Get, Remove};
use crate::cli::values::ms;
use crate::command_error::CommandError;
use crate::out::{self, word};
use port_common::entry_json::{self, Text};

pub(crate) fn run(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::Ls(args) => with_client(&args.common.cluster, async |client| {
            let prefix = args.prefix.clone().unwrap_or_default();
            let streams = client.streams(prefix);
            if args.shards {
                listing::print(streams.map_ok(WithShard), args.common.json).await
            } else {
                listing::print(streams, args.common.json).await
            }
        }),
        Command::Get(args) => get(args),
        Command::Set(args) => crate::runtime::block_on(retention::set(args)),
        Command::Trim(args) => trim::run(args),
        Command::Erase(args) => erase::run(args),
        Command::Scheduled(args) => {
            with_client(&args.common.cluster, async |client| scheduled::list(client, args).await)
        }
        Command::Rm(args) => remove(args),
        Command::Unschedule(args) => scheduled::cancel(args),
        Command::Defaults(command) => defaults::run(command),
    }
}

fn get(Get { stream, id, common }: &Get) -> Result<(), CommandError> {
    let found = with_client(&common.cluster, async |client| client.get(stream.clone(), *id).await)?;
    let entry =
        found.ok_or_else(|| CommandError::request(format!("{stream} has no entry {id}")))?;
    out::print(if common.json {
        entry_json::line(id, &entry.fields).trim_end().to_owned()
    } else {
        format!("{id} {}", out::fields(&entry.fields))
    });
    Ok(())
}

fn remove(args: &Remove) -> Result<(), CommandError> {
    let Remove { stream, yes, common } = args;
    let found = with_client(&common.cluster, async |client| client.describe(stream.clone()).await)?;
    let danger = format!(
        "this deletes {stream} for good: its entries ({}), groups and scheduled entries",
        found.length
    );
    if *yes {
        out::note(danger)
    } else {
        confirm::ask(&danger)?
    }
    let existed =
        with_client(&common.cluster, async |client| client.delete_stream(stream.clone()).await)?;
    listing::print_counts(&[("deleted", existed.into())], common.json);
    Ok(())
}

fn retention_json(Retention { age, bytes, entries }: Retention) -> Value {
    json!({ "age_ms": age.map(ms), "bytes": bytes, "entries": entries })
}

impl Row for StreamStatus {
    const HEAD: &[&str] = &[
        "stream",
        "entries",
        "size",
        "last id",
        "groups",
        "keep for",
        "keep bytes",
        "keep newest",
    ];
    const EMPTY: &str = "no streams";

    fn cells(&self) -> Vec<String> {
        vec![
            word(&self.stream),
            self.length.to_string(),
            ByteSize(self.bytes).to_string(),
            self.last_id.to_string(),
            self.groups_count.to_string(),
            or_dash(self.retention.age.map(duration)),
            or_dash(self.retention.bytes.map(ByteSize)),
            or_dash(self.retention.entries),
        ]
    }

    fn json(&self) -> Value {
        json!({
            "stream": Text(&self.stream),
            "length": self.length,
            "bytes": self.bytes,
            "last_id": self.last_id.to_string(),
            "groups_count": self.groups_count,
            "retention": retention_json(self.retention),
            "shard": self.shard,
        })
    }
}

struct WithShard(StreamStatus);

impl Row for WithShard {
    const HEAD: &[&str] = &["stream", "entries", "size", "shard"];
    const EMPTY: &str = StreamStatus::EMPTY;

    fn cells(&self) -> Vec<String> {
        let shared = self.0.cells().into_iter().take(Self::HEAD.len() - 1);
        shared.chain([or_dash(self.0.shard)]).collect()
    }

    fn json(&self) -> Value {
        self.0.json()
    }
}
