//! The backup that `weir restore` reads: from files, a pipe or a repository.

use std::collections::BTreeMap;

use backup::{Manifest, Piece};
use bytes::Bytes;
use repository::{Backup, Reader};

use super::backup_files::{Source, Tally, is_pipe, totals};
use super::backups::{self, Opened};
use crate::cli::backup::Restore;
use crate::command_error::CommandError;
use crate::out;

pub(super) enum Input {
    Files(Box<Source>),
    Repository(Opened, Box<Reader>),
}

impl Input {
    pub(super) async fn open(args: &Restore) -> Result<Self, CommandError> {
        let Some(location) = backups::location_of(&args.from)? else {
            if args.name.is_some() {
                return Err(CommandError::request(
                    "only the backups in a repository have names: name s3://BUCKET/PATH or \
                     file:///DIRECTORY",
                ));
            }
            return Ok(Self::Files(Source::open(&args.from)?.into()));
        };
        let opened = Opened::open(&location)?;
        let backup = match &args.name {
            Some(name) => opened.repository.backup(name).await.map_err(|it| opened.failed(it))?,
            None => newest(&opened, &args.stream).await?,
        };
        out::note(format!("reading the backup {}", backup.name));
        if backup.source == repository::Source::Partial {
            out::note("it is from stopped nodes, and may lack data");
        }
        Self::of_backup(opened, backup, args).await
    }

    async fn of_backup(
        opened: Opened,
        backup: Backup,
        args: &Restore,
    ) -> Result<Self, CommandError> {
        let only = args.stream.iter().cloned().map(Bytes::from).collect();
        let reader = opened.repository.read(backup, only).await.map_err(|it| opened.failed(it))?;
        Ok(Self::Repository(opened, reader.into()))
    }

    /// Finds damage and missing keys before anything is changed, where the input can be read twice. A
    /// whole backup in a repository is not downloaded twice: all of it that is intact is restored.
    pub(super) async fn verified(mut self, args: &Restore) -> Result<Self, CommandError> {
        let is_read_twice = match self {
            Self::Files(_) => !is_pipe(&args.from) && (args.from.is_dir() || args.from.is_file()),
            Self::Repository(..) => !args.stream.is_empty(),
        };
        if !is_read_twice {
            return Ok(self);
        }
        self.verify(&args.stream).await?;
        match self {
            Self::Files(_) => Ok(Self::Files(Source::open(&args.from)?.into())),
            Self::Repository(opened, reader) => {
                Self::of_backup(opened, reader.backup().clone(), args).await
            }
        }
    }

    /// Reads to the end, and checks that these keys are there.
    pub(super) async fn verify(&mut self, wanted: &[String]) -> Result<String, CommandError> {
        let mut tally = self.tally("verified", wanted);
        while let Some((_, piece)) = self.next_piece().await? {
            tally.add(&piece);
        }
        self.check_losses(&tally, wanted)?;
        self.totals(tally, wanted)
    }

    pub(super) fn tally(&self, verb: &'static str, wanted: &[String]) -> Tally {
        let tally = Tally::new(verb, wanted);
        if let (Self::Repository(_, reader), []) = (self, wanted) {
            tally.meter.expect(reader.backup().totals.bytes);
        }
        tally
    }

    /// After the last piece: names the damaged chunks and fails, if they have cost a wanted key.
    pub(super) fn check_losses(
        &self,
        tally: &Tally,
        wanted: &[String],
    ) -> Result<(), CommandError> {
        let Self::Repository(opened, reader) = self else { return Ok(()) };
        let mut losses = reader.losses();
        if !wanted.is_empty() && tally.has_all() {
            losses.retain(|loss| !loss.keys.is_empty());
        }
        if losses.is_empty() {
            return Ok(());
        }
        losses.iter().for_each(|loss| tally.note(backups::text_of(loss)));
        let Backup { name, totals, .. } = reader.backup();
        let all_count = if wanted.is_empty() { totals.keys } else { wanted.len() as u64 };
        Err(CommandError::data(format!(
            "{}: {name} has lost {} of {all_count} keys: take those from another backup, with its \
             name and --stream",
            opened.location,
            all_count.saturating_sub(tally.keys()),
        )))
    }

    /// The totals of what was read, for people. For a whole backup in a repository, the size comes
    /// from its manifest. The tally counts headers differently, and a mismatch would look like a loss.
    pub(super) fn totals(&self, tally: Tally, wanted: &[String]) -> Result<String, CommandError> {
        match self {
            Self::Repository(_, reader) if wanted.is_empty() && reader.losses().is_empty() => {
                Ok(totals(tally.keys(), reader.backup().totals.bytes))
            }
            Self::Repository(..) | Self::Files(_) => tally.finish(),
        }
    }

    pub(super) fn manifest(&self) -> &Manifest {
        match self {
            Self::Files(source) => source.manifest(),
            Self::Repository(_, reader) => &reader.backup().manifest,
        }
    }

    pub(super) async fn next_piece(&mut self) -> Result<Option<(u32, Piece)>, CommandError> {
        match self {
            Self::Files(source) => source.next_piece(),
            Self::Repository(opened, reader) => {
                reader.next_piece().await.map_err(|it| opened.failed(it))
            }
        }
    }
}

/// The newest backup of all keys, or one of some keys if it has all that are `wanted`.
async fn newest(opened: &Opened, wanted: &[String]) -> Result<Backup, CommandError> {
    let listing = opened.list_some().await?;
    if let Some((name, damage)) = listing.unreadable.last() {
        return Err(CommandError::data(format!(
            "{}: the manifest of {name} {damage}, so the newest backup is not known; name a backup \
             after the URL",
            opened.location
        )));
    }
    let fits = |backup: &&Backup| {
        let keys = &backup.manifest.streams;
        let has = |name: &String| keys.iter().any(|key| key == name);
        keys.is_empty() || (!wanted.is_empty() && wanted.iter().all(has))
    };
    let fitting = || listing.backups.iter().filter(fits);
    let chosen = fitting().next_back().ok_or_else(|| {
        CommandError::request(format!(
            "{} has only backups of single keys: name one after the URL, or its keys with --stream",
            opened.location
        ))
    })?;
    let has_more = |it: &&Backup| {
        it.manifest.cluster == chosen.manifest.cluster
            && it.name != chosen.name
            && chosen.may_lack_data_of(it)
    };
    if let Some(other) = fitting().rfind(has_more) {
        return Err(CommandError::request(format!(
            "the newest backup, {}, is from stopped nodes, and may lack data that {} has: name the \
             one to restore after the URL",
            chosen.name, other.name
        )));
    }
    let mut others: BTreeMap<_, _> = fitting().map(|it| (&it.manifest.cluster, it)).collect();
    others.remove(&chosen.manifest.cluster);
    // After a disaster, the schedule may have backed up the new and empty cluster already.
    if let Some(other) = others.values().find(|it| chosen.totals.keys == 0 && it.totals.keys > 0) {
        return Err(CommandError::request(format!(
            "the newest backup has no keys, and {} is the newest of another cluster: name the one \
             to restore after the URL",
            other.name
        )));
    }
    for (cluster, other) in others {
        out::note(format!(
            "another cluster, {}, has backups here, up to {}",
            out::word(cluster),
            other.name
        ));
    }
    Ok(chosen.clone())
}
