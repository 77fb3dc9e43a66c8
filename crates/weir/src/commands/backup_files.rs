//! Reads a backup from a directory, a file or standard input, and counts what it has. A directory
//! has a file for each section; one after another they are what `weir backup -` writes.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use backup_format::{Manifest, Piece, SectionReader};
use backup_repository::{Item, Repository};
use bytes::Bytes;
use bytesize::ByteSize;

use super::backup_meter::Meter;
use crate::command_error::CommandError;
use crate::out;

pub(super) const MANIFEST_FILE: &str = "cluster.weir";

pub(super) fn shard_file(dir: &Path, shard: u32) -> PathBuf {
    dir.join(format!("shard-{shard:04}.weir"))
}

pub(super) fn is_pipe(path: &Path) -> bool {
    path == Path::new("-")
}

/// Formats the time at which a backup began, for display.
pub(super) fn began(manifest: &Manifest) -> impl fmt::Display {
    time(manifest.began_ms)
}

/// Formats milliseconds since 1970 as a time for display.
pub(super) fn time(ms: u64) -> impl fmt::Display {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms))
}

/// A backup that is being read.
pub(super) struct Source {
    path: PathBuf,
    reader: SectionReader<BufReader<Box<dyn Read>>>,
}

/// The error for a repository that the user gave as a plain path instead of a `file://` URL.
pub(super) fn repository_without_url(path: &Path) -> CommandError {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    CommandError::request(format!("this is a repository: name it as file://{}", path.display()))
}

impl Source {
    pub(super) fn open(path: &Path) -> Result<Self, CommandError> {
        let open = |path: &Path| {
            File::open(path)
                .map_err(|error| CommandError::request(format!("{}: {error}", path.display())))
        };
        let input: Box<dyn Read> = match path {
            _ if is_pipe(path) => Box::new(io::stdin()),
            _ if Repository::is_in(path) && !path.join(MANIFEST_FILE).exists() => {
                return Err(repository_without_url(path));
            }
            _ if path.is_dir() => Box::new(Files {
                dir: path.to_owned(),
                open: open(&path.join(MANIFEST_FILE))?,
                shard_next: 0,
            }),
            _ => Box::new(open(path)?),
        };
        Ok(Self {
            path: path.to_owned(),
            reader: SectionReader::open(BufReader::new(input))
                .map_err(|error| failed(path, &error))?,
        })
    }

    pub(super) fn manifest(&self) -> &Manifest {
        self.reader.manifest()
    }

    pub(super) fn next_piece(&mut self) -> Result<Option<(u32, Piece)>, CommandError> {
        self.reader.next_piece().map_err(|error| failed(&self.path, &error))
    }

    /// Reads to the end, and checks that these keys are there.
    pub(super) fn verify(&mut self, wanted: &[String]) -> Result<String, CommandError> {
        let mut tally = Tally::new("verified", wanted);
        while let Some((_, piece)) = self.next_piece()? {
            tally.add(&piece);
        }
        tally.finish()
    }
}

fn failed(path: &Path, error: &backup_format::Error) -> CommandError {
    let text = format!(
        "{}: {error}",
        if is_pipe(path) { Path::new("standard input") } else { path }.display()
    );
    match error {
        backup_format::Error::Io(_) => CommandError::machine(text),
        backup_format::Error::Foreign => CommandError::request(text),
        _ => CommandError::data(text),
    }
}

/// The files of a directory as one input.
struct Files {
    dir: PathBuf,
    open: File,
    shard_next: u32,
}

impl Read for Files {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.open.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            self.open = match File::open(shard_file(&self.dir, self.shard_next)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
                opened => opened?,
            };
            self.shard_next += 1;
        }
    }
}

/// Counts keys and bytes, and shows the progress.
pub(super) struct Tally {
    keys: u64,
    missing: BTreeSet<Bytes>,
    pub(super) meter: Meter,
}

impl Tally {
    /// Starts counting at zero. `wanted` are the keys that the backup must contain.
    pub(super) fn new(verb: &'static str, wanted: &[String]) -> Self {
        let missing = wanted.iter().cloned().map(Bytes::from).collect();
        Self { keys: 0, missing, meter: Meter::new(verb) }
    }

    pub(super) fn add_item(&mut self, item: &Item) {
        if let Item::Key(key) = item {
            self.keys += 1;
            self.missing.remove(key);
        }
        self.meter.add(item.bytes());
    }

    /// Whether every wanted key has turned up.
    pub(super) fn has_all(&self) -> bool {
        self.missing.is_empty()
    }

    pub(super) fn keys(&self) -> u64 {
        self.keys
    }

    pub(super) fn bytes(&self) -> u64 {
        self.meter.bytes()
    }

    pub(super) fn add(&mut self, piece: &Piece) {
        if piece.is_last {
            self.keys += 1;
        }
        self.missing.remove(&piece.key);
        self.meter.add(piece.bytes());
    }

    /// Prints a line without disturbing the progress.
    pub(super) fn note(&self, line: String) {
        self.meter.note(line);
    }

    /// Returns the totals as text for display. Fails if a wanted key was not in the backup.
    pub(super) fn finish(self) -> Result<String, CommandError> {
        match self.missing.first() {
            Some(key) => {
                Err(CommandError::request(format!("the backup has no key {}", out::word(key))))
            }
            None => Ok(totals(self.keys, self.bytes())),
        }
    }
}

/// The size of a backup, for people.
pub(super) fn totals(keys: u64, bytes: u64) -> String {
    format!("{keys} {}, {}", if keys == 1 { "key" } else { "keys" }, ByteSize(bytes))
}
