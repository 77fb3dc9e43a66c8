//! The backup that `weir restore` reads: from files, a pipe or a repository.

use std::collections::BTreeSet;

use backup_format::{Manifest, Piece};
use backup_repository::{Backup, BackupReader, Spans};
use bytes::Bytes;

use super::choice::{Criteria, choose, may_have};
use super::target::{Past, Target};
use crate::cli::backup::Restore;
use crate::command_error::CommandError;
use crate::commands::backup_files::{Source, Tally, is_pipe, totals};
use crate::commands::backups::{self, Opened};
use crate::out;

/// The files or repository that the arguments name. They are opened before any call to the cluster.
pub(super) enum Origin {
    Files(Box<Source>),
    Named(Opened, Box<Backup>),
    /// The backups of a repository, the oldest first.
    Listed(Opened, Vec<Backup>),
}

/// Reads the pieces of the keys to restore from a backup.
pub(super) struct Input {
    reader: Pieces,
    /// The keys to restore; empty for all keys.
    wanted: Vec<String>,
    is_partial: bool,
}

enum Pieces {
    Files { source: Box<Source>, is_read_once: bool },
    Repository(Opened, Box<BackupReader>),
}

impl Origin {
    pub(super) async fn open(args: &Restore) -> Result<Self, CommandError> {
        let Some(location) = backups::location_of(&args.from)? else {
            let only_there = |what| {
                let text = format!("{what}: name s3://BUCKET/PATH or file:///DIRECTORY");
                Err(CommandError::request(text))
            };
            return match args.name {
                Some(_) => only_there("only the backups in a repository have names"),
                None if args.partial => {
                    only_there("only a backup in a repository is restored in part")
                }
                None => Ok(Self::Files(Source::open(&args.from)?.into())),
            };
        };
        let opened = Opened::open(&location)?;
        if let Some(name) = &args.name {
            let backup = opened.repository.backup(name).await.map_err(|it| opened.failed(it))?;
            return Ok(Self::Named(opened, backup.into()));
        }
        let listing = opened.list_some().await?;
        if let Some((name, damage)) = listing.unreadable.last() {
            return Err(CommandError::data(format!(
                "{location}: the manifest of {name} {damage}, so the newest backup is not known; name \
                 a backup after the URL"
            )));
        }
        Ok(Self::Listed(opened, listing.backups))
    }

    pub(super) async fn choose(
        self,
        args: &Restore,
        target: Option<&Target<'_>>,
    ) -> Result<Input, CommandError> {
        let (opened, backup) = match self {
            Self::Files(source) => return Ok(Input::of_files(source, args)),
            Self::Named(opened, backup) => (opened, *backup),
            Self::Listed(opened, all) => {
                let criteria = Criteria {
                    keys: &args.stream,
                    resumes: args.resume,
                    cluster: target.map_or(&[], |it| it.id.as_bytes()),
                    past: target.map_or(Past::NeverRestored, |it| it.past),
                };
                let choice = choose(&all, criteria).map_err(|doubt| {
                    CommandError::request(format!("{doubt}: name the one to restore after the URL"))
                })?;
                choice.notes.iter().for_each(out::note);
                (opened, choice.backup.clone())
            }
        };
        out::note(format!("reading the backup {}", backup.name));
        if backup.source == backup_repository::Source::Partial {
            out::note("it is from stopped nodes, and may lack data");
        }
        if target.is_some_and(|it| !it.is_related_to(&backup.manifest)) && !args.stream.is_empty() {
            out::note(format!("it is of another cluster, {}", out::word(&backup.manifest.cluster)));
        }
        Input::of_backup(opened, backup, args).await
    }
}

impl Input {
    fn of(reader: Pieces, args: &Restore) -> Self {
        Self { reader, wanted: args.stream.clone(), is_partial: args.partial }
    }

    fn of_files(source: Box<Source>, args: &Restore) -> Self {
        let is_read_once = is_pipe(&args.from) || !(args.from.is_dir() || args.from.is_file());
        Self::of(Pieces::Files { source, is_read_once }, args)
    }

    async fn of_backup(
        opened: Opened,
        backup: Backup,
        args: &Restore,
    ) -> Result<Self, CommandError> {
        let mut reader = read(&opened, backup, &args.stream).await?;
        reader.spans = if args.partial { Spans::Intact } else { Spans::All };
        Ok(Self::of(Pieces::Repository(opened, reader.into()), args))
    }

    /// Whether this is a pipe.
    pub(super) fn is_read_once(&self) -> bool {
        matches!(self.reader, Pieces::Files { is_read_once: true, .. })
    }

    pub(super) fn is_in_repository(&self) -> bool {
        matches!(self.reader, Pieces::Repository(..))
    }

    /// Skips the history of streams if the backup is in a repository, which saves its download.
    pub(super) fn skip_history(&mut self) {
        if let Pieces::Repository(_, reader) = &mut self.reader {
            reader.spans = Spans::None;
        }
    }

    /// The same backup from its beginning.
    pub(super) async fn rewound(self, args: &Restore) -> Result<Self, CommandError> {
        match self.reader {
            Pieces::Files { .. } => Ok(Self::of_files(Source::open(&args.from)?.into(), args)),
            Pieces::Repository(opened, reader) => {
                Self::of_backup(opened, reader.backup().clone(), args).await
            }
        }
    }

    /// Reads to the end, and checks that the wanted keys are there.
    pub(super) async fn verify(&mut self) -> Result<String, CommandError> {
        let mut tally = self.tally("verified");
        while let Some((_, piece)) = self.next_piece().await? {
            tally.add(&piece);
        }
        self.check_losses(&tally)?;
        self.totals(tally).await
    }

    pub(super) fn tally(&self, verb: &'static str) -> Tally {
        let tally = Tally::new(verb, &self.wanted);
        if let (Pieces::Repository(_, reader), []) = (&self.reader, &self.wanted[..])
            && reader.spans != Spans::None
        {
            tally.meter.expect(reader.backup().totals.bytes);
        }
        tally
    }

    /// Reports the damaged chunks and fails, if the damage affects data that is to be restored. Call it after
    /// the last piece is read.
    pub(super) fn check_losses(&self, tally: &Tally) -> Result<(), CommandError> {
        let Pieces::Repository(opened, reader) = &self.reader else { return Ok(()) };
        let mut losses = reader.losses();
        if !self.wanted.is_empty() && tally.has_all() {
            losses.retain(|loss| !loss.keys.is_empty());
        }
        if losses.is_empty() {
            return Ok(());
        }
        losses.iter().for_each(|loss| tally.note(backups::text_of(loss)));
        let Backup { name, totals, .. } = reader.backup();
        let all_count = if self.wanted.is_empty() { totals.keys } else { self.wanted.len() as u64 };
        let lost = match all_count.saturating_sub(tally.keys()) {
            0 => "some entries".to_owned(),
            count => format!("{count} of {all_count} keys"),
        };
        let partial = if self.is_partial { "" } else { ", or their intact entries with --partial" };
        Err(CommandError::data(format!(
            "{}: {name} has lost {lost}: take those from another backup, with its name and \
             --stream{partial}",
            opened.location,
        )))
    }

    /// The totals of what was read, for people. For a whole backup in a repository, the size comes
    /// from its manifest. The tally counts headers differently, and a mismatch would look like a loss.
    pub(super) async fn totals(&self, tally: Tally) -> Result<String, CommandError> {
        let Pieces::Repository(opened, reader) = &self.reader else { return tally.finish() };
        if self.wanted.is_empty() && reader.losses().is_empty() {
            return Ok(totals(tally.keys(), reader.backup().totals.bytes));
        }
        let missing = match tally.finish() {
            Ok(totals) => return Ok(totals),
            Err(missing) => missing,
        };
        Err(match newest_with(opened, reader.backup(), &self.wanted).await? {
            Some(name) => missing.with_hint(&format!("name {name} after the URL, which has it")),
            None => missing,
        })
    }

    pub(super) fn manifest(&self) -> &Manifest {
        match &self.reader {
            Pieces::Files { source, .. } => source.manifest(),
            Pieces::Repository(_, reader) => &reader.backup().manifest,
        }
    }

    pub(super) async fn next_piece(&mut self) -> Result<Option<(u32, Piece)>, CommandError> {
        let is_wanted = |key| self.wanted.is_empty() || self.wanted.iter().any(|it| *it == key);
        match &mut self.reader {
            Pieces::Files { source, .. } => loop {
                let next = source.next_piece()?;
                if next.as_ref().is_none_or(|(_, piece)| is_wanted(piece.key.clone())) {
                    return Ok(next);
                }
            },
            Pieces::Repository(opened, reader) => {
                reader.next_piece().await.map_err(|it| opened.failed(it))
            }
        }
    }
}

async fn read(
    opened: &Opened,
    backup: Backup,
    wanted: &[String],
) -> Result<BackupReader, CommandError> {
    let only: BTreeSet<Bytes> = wanted.iter().cloned().map(Bytes::from).collect();
    opened.repository.read(backup, only).await.map_err(|it| opened.failed(it))
}

/// The name of the newest backup of the same cluster that has all wanted keys.
async fn newest_with(
    opened: &Opened,
    lacking: &Backup,
    wanted: &[String],
) -> Result<Option<String>, CommandError> {
    let mut others = opened.list_some().await?.backups;
    others.retain(|it| it.manifest.cluster == lacking.manifest.cluster && it.name != lacking.name);
    for backup in others.into_iter().rev().filter(|it| may_have(it, wanted)) {
        let mut reader = read(opened, backup, wanted).await?;
        reader.spans = Spans::None;
        let mut tally = Tally::new("searched", wanted);
        while let Some((_, piece)) = reader.next_piece().await.map_err(|it| opened.failed(it))? {
            tally.add(&piece);
        }
        if tally.has_all() {
            return Ok(Some(reader.backup().name.clone()));
        }
    }
    Ok(None)
}
