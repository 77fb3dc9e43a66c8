//! `weir backups`: lists, checks and prunes a repository. It needs no cluster.

use std::path::Path;

use backup_format::Manifest;
use backup_repository::{
    Backup, Damage, Error, Listing, Location, Loss, Repository, Retention, Source, Swept,
};
use base::OsEntropy;
use bytesize::ByteSize;
use serde_json::json;

use super::backup_files::{MANIFEST_FILE, began};
use super::backup_meter::{Meter, while_doing};
use crate::cli::backup::{Command, Keep};
use crate::command_error::CommandError;
use crate::out;
use crate::runtime::block_on;

pub(super) fn run(command: &Command) -> Result<(), CommandError> {
    let (Command::List { repository, .. }
    | Command::Check { repository, .. }
    | Command::Prune { repository, .. }
    | Command::Rm { repository, .. }) = command;
    let opened = Opened::open(&repository.location)?;
    block_on(async {
        match command {
            Command::List { json, .. } => opened.print_list(*json).await,
            Command::Check { name, .. } => opened.check(name.as_deref()).await,
            Command::Prune { keep, dry_run: false, .. } => opened.prune(keep, None).await,
            Command::Prune { keep, dry_run: true, .. } => opened.print_expired(keep).await,
            Command::Rm { name, .. } => opened.remove(name).await,
        }
    })
}

/// The repository that an argument names; `None` if it names a file or a pipe.
pub(super) fn location_of(argument: &Path) -> Result<Option<Location>, CommandError> {
    let url = argument.to_str().filter(|text| Location::is_meant_by(text));
    let parsed = url.map(str::parse).transpose();
    parsed.map_err(|error| CommandError::request(format!("{}: {error}", argument.display())))
}

/// A repository, with its URL for messages.
pub(super) struct Opened {
    pub(super) repository: Repository,
    pub(super) location: Location,
}

impl Opened {
    pub(super) fn open(location: &Location) -> Result<Self, CommandError> {
        if let Some(dir) = location.directory().filter(|dir| dir.join(MANIFEST_FILE).exists()) {
            return Err(CommandError::request(format!(
                "{} has a single backup, and is no repository: name it without file://",
                dir.display()
            )));
        }
        let variables = std::env::vars_os()
            .filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let opened = Repository::open(location, variables, |line| out::note(line));
        let repository = opened.map_err(|error| failed(location, error))?;
        Ok(Self { repository, location: location.clone() })
    }

    pub(super) fn failed(&self, error: Error) -> CommandError {
        failed(&self.location, error)
    }

    /// Lists the repository's backups. Fails if there are none, as with a mistyped URL.
    pub(super) async fn list_some(&self) -> Result<Listing, CommandError> {
        let listing =
            self.repository.list_with_damage().await.map_err(|error| self.failed(error))?;
        if listing.backups.is_empty() && listing.unreadable.is_empty() {
            return Err(CommandError::request(format!("{} has no backups", self.location)));
        }
        Ok(listing)
    }

    async fn print_list(&self, as_json: bool) -> Result<(), CommandError> {
        let listing =
            self.repository.list_with_damage().await.map_err(|error| self.failed(error))?;
        if as_json {
            listing.backups.iter().map(json_of).for_each(out::print);
        } else if listing.backups.is_empty() {
            out::note(format!("{} has no backups", self.location));
        } else {
            let rows: Vec<_> = listing.backups.iter().map(row_of).collect();
            out::print(out::table(
                &["name", "cluster", "nodes", "keys", "size", "uploaded", "only"],
                &rows,
            ));
            for backup in listing.backups.iter().filter(|it| it.is_damaged) {
                out::note(format!("{} is damaged: see `weir backups check`", backup.name));
            }
        }
        match listing.unreadable.iter().map(unreadable).inspect(|line| out::note(line)).count() {
            0 => Ok(()),
            count => Err(CommandError::data(format!("{} cannot be read", counted(count)))),
        }
    }

    async fn check(&self, name: Option<&str>) -> Result<(), CommandError> {
        let listing = match name {
            Some(name) => {
                let backup = self.repository.backup(name).await.map_err(|it| self.failed(it))?;
                Listing { backups: vec![backup], unreadable: Vec::new() }
            }
            None => self.list_some().await?,
        };
        let meter = Meter::new("verified");
        let checked = self.repository.check(&listing.backups, |bytes| meter.add(bytes)).await;
        let checked = checked.map_err(|error| self.failed(error))?;
        let read = ByteSize(meter.bytes());
        drop(meter);
        for (name, losses) in &checked.damaged {
            losses.iter().for_each(|loss| out::print(format!("{name}: {}", text_of(loss))));
        }
        listing.unreadable.iter().map(unreadable).for_each(out::print);
        out::print(format!("{} intact; read {read}", counted(checked.intact_count)));
        match checked.damaged.len() + listing.unreadable.len() {
            0 => Ok(()),
            count => Err(CommandError::data(format!(
                "{} damaged: run `weir backup`, then `weir backups rm` for each",
                counted(count)
            ))),
        }
    }

    async fn print_expired(&self, keep: &Keep) -> Result<(), CommandError> {
        let listing = self.list_some().await?;
        let expired = expired(&listing, keep);
        expired.iter().for_each(|backup| out::print(format!("would delete {}", backup.name)));
        out::print(format!("would keep {}", counted(listing.backups.len() - expired.len())));
        Ok(())
    }

    /// Deletes the backups that the rules in `keep` don't retain. If `after` names a backup that was
    /// just made, only backups of its series are deleted, and never that backup itself.
    pub(super) async fn prune(
        &self,
        keep: &Keep,
        after: Option<&Backup>,
    ) -> Result<(), CommandError> {
        let listing = self.list_some().await?;
        let mut expired = expired(&listing, keep);
        expired.retain(|it| {
            after.is_none_or(|own| it.is_in_series_of(&own.manifest) && it.name != own.name)
        });
        let forget = self.repository.forget(&listing, &expired);
        while_doing("checking the backups that stay", forget)
            .await
            .map_err(|error| self.failed(error))?;
        expired.iter().for_each(|backup| out::print(format!("deleted {}", backup.name)));
        self.sweep(&format!("kept {}", counted(listing.backups.len() - expired.len()))).await
    }

    async fn remove(&self, name: &str) -> Result<(), CommandError> {
        self.repository.remove(name).await.map_err(|error| self.failed(error))?;
        let done = format!("deleted {name}");
        self.sweep(&done).await.map_err(|failed| failed.with_context(&done))
    }

    async fn sweep(&self, done: &str) -> Result<(), CommandError> {
        let sweep = self.repository.sweep(&OsEntropy);
        match while_doing("freeing unused chunks", sweep)
            .await
            .map_err(|error| self.failed(error))?
        {
            Swept::Freed { bytes } => out::print(format!("{done}; freed {}", ByteSize(bytes))),
            Swept::Deferred => out::print(format!(
                "{done}; a later prune frees the space, because a backup is running or was within \
                 the last hour"
            )),
        }
        Ok(())
    }
}

fn expired<'a>(listing: &'a Listing, keep: &Keep) -> Vec<&'a Backup> {
    let last = keep.keep_last.unwrap_or(0) as usize;
    Retention { last, within: keep.keep_within }.expired(&listing.backups)
}

fn failed(location: &Location, error: Error) -> CommandError {
    let text = format!("{location}: {error}");
    match error {
        Error::Setup(_) | Error::Refused { .. } | Error::OnlyBackup(_) => {
            CommandError::request(text)
        }
        Error::NoSuchBackup(_) => CommandError::request(text).with_hint("see `weir backups list`"),
        Error::Failed { .. } | Error::Abandoned | Error::UnknownSpan => CommandError::machine(text),
        Error::Damaged { .. } => CommandError::data(text),
        Error::InTheWay { .. } => CommandError::data(text).with_hint("see `weir backups check`"),
    }
}

/// Describes a damaged chunk of a repository, and names the keys that the damage affects.
pub(super) fn text_of(loss: &Loss) -> String {
    let Loss { object, damage, keys, unnamed_in, .. } = loss;
    let names: Vec<String> = keys.iter().map(|key| out::word(key)).collect();
    let named = (!names.is_empty()).then(|| names.join(" "));
    let unnamed = unnamed_in.map(|shard| format!("keys of shard {shard} whose names it had"));
    let affected: Vec<String> = named.into_iter().chain(unnamed).collect();
    if affected.is_empty() {
        format!("{object} {damage}")
    } else {
        format!("{object} {damage}, and affects {}", affected.join(", and "))
    }
}

/// Where a backup came from, for people and in JSON.
fn name_of(source: Source) -> &'static str {
    match source {
        Source::Running => "running",
        Source::Stopped => "stopped",
        Source::Partial => "partial",
    }
}

fn counted(count: usize) -> String {
    format!("{count} {}", if count == 1 { "backup" } else { "backups" })
}

fn unreadable((name, damage): &(String, Damage)) -> String {
    format!("{name}: its manifest {damage}")
}

fn keys_of(manifest: &Manifest) -> Vec<String> {
    manifest.streams.iter().map(|key| out::word(key)).collect()
}

fn row_of(Backup { name, manifest, source, totals, .. }: &Backup) -> Vec<String> {
    vec![
        name.clone(),
        out::word(&manifest.cluster),
        name_of(*source).to_owned(),
        totals.keys.to_string(),
        ByteSize(totals.bytes).to_string(),
        ByteSize(totals.uploaded_bytes).to_string(),
        keys_of(manifest).join(" "),
    ]
}

fn json_of(
    Backup { name, manifest, source, totals, is_damaged, .. }: &Backup,
) -> serde_json::Value {
    let only: Vec<_> = manifest.streams.iter().map(|key| String::from_utf8_lossy(key)).collect();
    json!({
        "name": name,
        "began": began(manifest).to_string(),
        "cluster": String::from_utf8_lossy(&manifest.cluster),
        "nodes": name_of(*source),
        "keys": totals.keys,
        "bytes": totals.bytes,
        "uploaded_bytes": totals.uploaded_bytes,
        "only": only,
        "damaged": is_damaged,
    })
}
