//! `weir backup`: copies one shard after another, each from a node that has a replica of it.

use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;

use backup_format::{Manifest, ShardWriter};
use clap::Subcommand;
use futures::TryStreamExt;
use weir_client::{Client, Error};

use super::backup_dir::{BackupDir, check_room};
use super::backup_files::{MANIFEST_FILE, Source, Tally, began, is_pipe, shard_file};
use super::backup_replicas::{Stop, connect, from_any_replica, piece_of, report};
use super::{backup_repository, backup_stopped, backups, cluster};
use crate::cli::backup::{Backup, Command};
use crate::command_error::CommandError;
use crate::files::cannot_write;
use crate::out;
use crate::runtime::block_on_with_io;

pub(super) fn run(args: &Backup) -> Result<(), CommandError> {
    check_destination(args)?;
    if let Some(location) = backups::location_of(&args.to)? {
        return backup_repository::run(args, &location);
    }
    if args.keep.keep_last.is_some() || args.keep.keep_within.is_some() {
        return Err(CommandError::request(
            "only a repository is pruned: name s3://BUCKET/PATH or file:///DIRECTORY",
        ));
    }
    if is_pipe(&args.to) && io::stdout().is_terminal() {
        return Err(CommandError::request(
            "a backup is not text: redirect it, or name a directory",
        ));
    }
    if !args.data_dir.is_empty() {
        return backup_stopped::run(args);
    }
    block_on_with_io(async {
        let (client, manifest) = connect(args).await?;
        let tally = Tally::new("copied", &args.stream);
        let copier = Copier { args, client, manifest, tally, is_outdated: false };
        if is_pipe(&args.to) { copier.into_pipe().await } else { copier.into_directory().await }
    })
}

/// Catches the slip `weir backup list`, meant as `weir backups list`. Without a further argument it
/// only prints a hint, because `list` is a valid name for a directory.
fn check_destination(args: &Backup) -> Result<(), CommandError> {
    let command = args.to.to_str().filter(|word| Command::has_subcommand(word));
    let hint = command.map(|word| format!("did you mean `weir backups {word} URL`?"));
    if let Some(surplus) = args.surplus.first() {
        let hint = hint.as_deref().unwrap_or("name keys with --stream");
        return Err(CommandError::request(format!(
            "unexpected argument '{surplus}' found; {hint}"
        )));
    }
    if let Some(hint) = hint {
        out::note(format!("backing up to the directory {}; {hint}", args.to.display()));
    }
    Ok(())
}

struct Copier<'a> {
    args: &'a Backup,
    client: Client,
    manifest: Manifest,
    tally: Tally,
    /// A node has refused a shard because of a split, so this backup cannot be continued.
    is_outdated: bool,
}

impl Copier<'_> {
    async fn into_pipe(mut self) -> Result<(), CommandError> {
        backup_format::write_manifest(io::stdout(), &self.manifest)
            .map_err(|error| self.cannot_write(&error))?;
        for shard in 0..self.manifest.shards {
            self.copy(shard, || Ok(io::stdout())).await?;
        }
        out::note(format!("backed up {}", self.tally.finish()?));
        report(&self.client, &self.manifest).await;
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
                if self.is_outdated {
                    failed.with_hint(&format!("{} is incomplete", dir.display()))
                } else {
                    failed.with_hint("the same command continues this backup")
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
        report(&self.client, &self.manifest).await;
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

    async fn copy<W: Write>(
        &mut self,
        shard: u32,
        open: impl Fn() -> io::Result<W>,
    ) -> Result<(), CommandError> {
        let client = self.client.clone();
        let args = self.args;
        let attempt = async |replica: &Client| {
            let copied = self.copy_from(replica, shard, &open).await;
            self.is_outdated = matches!(copied, Err(Stop::Node(Error::Refused(_))));
            copied
        };
        from_any_replica(&client, &args.cluster, shard, attempt).await?;
        self.tally.note(format!("{} of {} shards", shard + 1, self.manifest.shards));
        Ok(())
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
        for piece in pieces.into_iter().map(piece_of) {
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
