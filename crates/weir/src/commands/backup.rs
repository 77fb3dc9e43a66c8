//! `weir backup`: copies one shard after another, each from a node that has a replica of it.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;
use std::time::Duration;

use backup::{Manifest, Piece, ShardWriter};
use base::{Clock, Entropy, OsEntropy, SystemClock};
use futures::TryStreamExt;
use weir_client::{Client, Error, NodeStatus};

use super::backup_dir::{BackupDir, check_room};
use super::backup_files::{MANIFEST_FILE, Source, Tally, began, is_pipe, shard_file};
use super::{backup_stopped, cluster};
use crate::cli::backup::Backup;
use crate::command_error::CommandError;
use crate::files::cannot_write;
use crate::out;
use crate::runtime::block_on_with_io;

/// How often the replicas of a shard are tried in turn, and the pause in between: a failover fits
/// in.
const ROUNDS: u32 = 3;
const ROUND_PAUSE: Duration = Duration::from_secs(2);

pub(super) fn run(args: &Backup) -> Result<(), CommandError> {
    if is_pipe(&args.to) && io::stdout().is_terminal() {
        return Err(CommandError::request(
            "a backup is not text: redirect it, or name a directory",
        ));
    }
    if !args.data_dir.is_empty() {
        return backup_stopped::run(args);
    }
    block_on_with_io(async {
        let client = cluster::connect(&args.cluster).await?;
        let manifest = cluster::report_delay(manifest(args, &client), cluster::obstacle(&client))
            .await
            .map_err(|error| cluster::failed(&args.cluster, &error))?;
        let tally = Tally::new("copied", &args.stream);
        let copier = Copier { args, client, manifest, tally, is_outdated: false };
        if is_pipe(&args.to) { copier.into_pipe().await } else { copier.into_directory().await }
    })
}

async fn manifest(args: &Backup, client: &Client) -> Result<Manifest, Error> {
    let began_ms = SystemClock.wall_ms();
    let data =
        if args.stream.is_empty() { client.back_up_cluster().await? } else { Default::default() };
    let status = client.status().await?;
    // Without placements, only a ready node is sure to list every shard.
    if status.placements.is_empty() && !status.ready {
        return Err(Error::Unavailable(weir_client::Detail {
            message: format!("node {} is not ready", status.node_id),
            ..Default::default()
        }));
    }
    if let Some(split) = &status.split {
        return Err(Error::Refused(weir_client::Detail {
            message: format!("shard {} is being split; back up when that has ended", split.shard),
            ..Default::default()
        }));
    }
    // The groups are the shards and the meta group.
    let groups = status.placements.len().max(status.shards.len());
    Ok(Manifest {
        id: OsEntropy.next_u64(),
        began_ms,
        cluster: status.cluster_id.into(),
        format: status.format,
        shards: u32::try_from(groups - 1).unwrap_or(u32::MAX),
        streams: args.stream.iter().cloned().map(Into::into).collect(),
        settings: data.settings.into_iter().map(|it| (it.name.into(), it.value)).collect(),
        users: data.users.into_iter().map(|it| (it.name, it.value)).collect(),
        defaults: data.defaults.into_iter().map(|it| (it.name, it.value)).collect(),
    })
}

struct Copier<'a> {
    args: &'a Backup,
    client: Client,
    manifest: Manifest,
    tally: Tally,
    /// A node has refused a shard because of a split, so this backup cannot be continued.
    is_outdated: bool,
}

/// Why a shard was not copied.
enum Stop {
    /// Another replica may do better.
    Node(Error),
    Final(CommandError),
}

impl Copier<'_> {
    async fn into_pipe(mut self) -> Result<(), CommandError> {
        backup::write_manifest(io::stdout(), &self.manifest)
            .map_err(|error| self.cannot_write(&error))?;
        for shard in 0..self.manifest.shards {
            self.copy(shard, || Ok(io::stdout())).await?;
        }
        out::note(format!("backed up {}", self.tally.finish()?));
        Ok(())
    }

    async fn into_directory(mut self) -> Result<(), CommandError> {
        let dir = &self.args.to;
        let output = BackupDir::lock(dir)?;
        if !self.resume()? {
            output.note_other_files()?;
            output.write_manifest(&self.manifest)?;
        }
        for shard in (0..self.manifest.shards).filter(|shard| !shard_file(dir, *shard).exists()) {
            self.copy(shard, || output.create()).await.map_err(|failed| {
                output.discard();
                match self.is_outdated {
                    true => failed.with_hint(&format!("{} is incomplete", dir.display())),
                    false => failed.with_hint("the same command continues this backup"),
                }
            })?;
            output.keep(&shard_file(dir, shard))?;
        }
        drop(self.tally);
        let totals = Source::open(dir)?.verify(&self.args.stream).map_err(|failed| {
            if self.args.stream.is_empty() {
                return failed;
            }
            // A named key is missing: this must not look like a complete backup.
            let files = (0..self.manifest.shards).map(|shard| shard_file(dir, shard));
            for file in files.chain([dir.join(MANIFEST_FILE)]) {
                drop(std::fs::remove_file(file));
            }
            failed.with_hint("nothing was kept")
        })?;
        out::print(format!("backed up {totals} to {}", dir.display()));
        Ok(())
    }

    /// Adopts the manifest of an interrupted backup. Returns false if the directory has none.
    fn resume(&mut self) -> Result<bool, CommandError> {
        let dir = &self.args.to;
        let refused = |what: String| {
            Err(CommandError::request(format!(
                "{} has {what}: name a new directory",
                dir.display()
            )))
        };
        let present =
            (0..self.manifest.shards).filter(|shard| shard_file(dir, *shard).exists()).count();
        if !dir.join(MANIFEST_FILE).exists() {
            return if present == 0 {
                Ok(false)
            } else {
                refused("the rest of another backup".to_owned())
            };
        }
        let found = Source::open(dir)?.manifest().clone();
        if found.cluster != self.manifest.cluster || found.streams != self.manifest.streams {
            return refused("a backup of another cluster or of other streams".to_owned());
        }
        if present == found.shards as usize {
            return refused(format!("a complete backup from {}", began(&found)));
        }
        if found.shards != self.manifest.shards {
            return refused("an incomplete backup from before a shard was split".to_owned());
        }
        out::note(format!(
            "continuing the backup from {}, which has {present} of {} shards",
            began(&found),
            found.shards
        ));
        self.manifest = found;
        Ok(true)
    }

    /// Copies a shard from the first replica that delivers all of it.
    async fn copy<W: Write>(
        &mut self,
        shard: u32,
        open: impl Fn() -> io::Result<W>,
    ) -> Result<(), CommandError> {
        let mut last = CommandError::machine("no node with a replica answers");
        for round in 0..ROUNDS {
            if round > 0 {
                tokio::time::sleep(ROUND_PAUSE).await;
            }
            let status = self.client.status().await.map_err(|error| self.failed(&error))?;
            for replica in self.replicas(&status, shard) {
                match self.copy_from(&replica, shard, &open).await {
                    Ok(()) => {
                        self.tally.note(format!(
                            "{} of {} shards",
                            shard + 1,
                            self.manifest.shards
                        ));
                        return Ok(());
                    }
                    Err(Stop::Final(failed)) => return Err(failed),
                    Err(Stop::Node(error @ (Error::Denied(_) | Error::Refused(_)))) => {
                        self.is_outdated = matches!(error, Error::Refused(_));
                        return Err(self.failed(&error));
                    }
                    Err(Stop::Node(error)) => last = self.failed(&error),
                }
            }
        }
        Err(last.with_context(&format!("shard {shard}")))
    }

    /// Clients for the nodes with a replica. The answering node comes first: it is known to be
    /// reachable.
    fn replicas(&self, status: &NodeStatus, shard: u32) -> Vec<Client> {
        let placed = status.placements.iter().find(|it| it.shard == shard);
        let has_it = |node| placed.is_none_or(|it| it.voters.contains(&node));
        let mut replicas = Vec::new();
        if has_it(status.node_id) {
            replicas.push(self.client.clone());
        }
        for node in &status.nodes {
            if node.connected
                && node.id != status.node_id
                && has_it(node.id)
                && let Ok(client) = self.client.only(&node.grpc)
            {
                replicas.push(client);
            }
        }
        replicas
    }

    async fn copy_from<W: Write>(
        &mut self,
        replica: &Client,
        shard: u32,
        open: impl Fn() -> io::Result<W>,
    ) -> Result<(), Stop> {
        let Manifest { shards, streams, .. } = &self.manifest;
        let mut call =
            replica.back_up_one_of(*shards, shard, streams.clone()).await.map_err(Stop::Node)?;
        let mut next = call.try_next().await.map_err(Stop::Node)?;
        let writer =
            open().and_then(|out| ShardWriter::begin(BufWriter::new(out), &self.manifest, shard));
        let mut writer = writer.map_err(|error| Stop::Final(self.cannot_write(&error)))?;
        while let Some(pieces) = next {
            self.write(&mut writer, pieces)
                .map_err(|error| Stop::Final(self.cannot_write(&error)))?;
            // What is in a pipe cannot be taken back.
            next = call.try_next().await.map_err(|error| {
                if is_pipe(&self.args.to) {
                    Stop::Final(self.failed(&error).with_hint("the output is incomplete"))
                } else {
                    Stop::Node(error)
                }
            })?;
        }
        writer.finish().map_err(|error| Stop::Final(self.cannot_write(&error)))
    }

    fn write(
        &mut self,
        writer: &mut ShardWriter<impl Write>,
        pieces: Vec<weir_client::backup::Piece>,
    ) -> io::Result<()> {
        if !is_pipe(&self.args.to) {
            check_room(&self.args.to)?;
        }
        for it in pieces {
            let piece = Piece {
                key: it.key,
                number: it.number,
                is_last: it.last,
                parts: it.parts.into_iter().map(|it| (it.name, it.value)).collect(),
            };
            self.tally.add(&piece);
            writer.add(piece)?;
        }
        Ok(())
    }

    fn failed(&self, error: &Error) -> CommandError {
        cluster::failed(&self.args.cluster, error)
    }

    fn cannot_write(&self, error: &io::Error) -> CommandError {
        cannot_write(
            if is_pipe(&self.args.to) { Path::new("the output") } else { &self.args.to },
            error,
        )
    }
}
