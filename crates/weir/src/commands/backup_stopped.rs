//! `weir backup --data-dir`: an ordinary backup from the directories of stopped nodes, with a report
//! on what may be missing. It never changes those directories.

use std::fmt;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use backup_format::{Manifest, ShardWriter};
use base::{Clock, Entropy, OsEntropy, ShardId, SystemClock};
use bytes::Bytes;

use shards::{Finding, StoppedNodes};

use super::backup_dir::{BackupDir, check_room};
use super::backup_files::{MANIFEST_FILE, Source, Tally, is_pipe, shard_file};
use super::stopped::{describe, environment, scratch};
use crate::cli::backup::Backup;
use crate::command_error::CommandError;
use crate::files::cannot_write;
use crate::out;

/// Free disk space is checked again after this many bytes.
const CHECK_EVERY_BYTES: usize = 1 << 20;

pub(super) fn run(args: &Backup) -> Result<(), CommandError> {
    refuse_used(&args.to)?;
    with_nodes(args, |nodes, manifest, verdict| {
        let mut copier =
            Copier { args, nodes, manifest, tally: Tally::new("copied", &args.stream) };
        if is_pipe(&args.to) {
            copier.write_to_pipe()?;
            out::note(format!("backed up {}; {verdict}", copier.tally.finish()?));
        } else {
            let totals = copier.write_to_directory()?;
            out::print(format!("backed up {totals} to {}; {verdict}", args.to.display()));
        }
        Ok(())
    })
}

/// Reads the data directories of stopped nodes and prints the findings. Then calls `copy` with the nodes, the
/// manifest, and the verdict for the report's last line.
pub(super) fn with_nodes(
    args: &Backup,
    copy: impl FnOnce(&StoppedNodes, Manifest, Verdict) -> Result<(), CommandError>,
) -> Result<(), CommandError> {
    let scratch = scratch(args.scratch.as_deref())?;
    let nodes = StoppedNodes::read(&environment(), &args.data_dir, scratch.path())?;
    let mut findings = nodes.findings().to_vec();
    findings.retain(|finding| concerns(finding, &args.stream));
    findings.iter().map(describe).for_each(out::note);
    let is_partial = findings.iter().any(Finding::is_loss);
    if is_partial && !args.partial {
        return Err(CommandError::data(
            "data is missing, as the lines above say: add the directories of other nodes with \
             --data-dir, or back up the rest with --partial",
        ));
    }
    copy(&nodes, manifest(args, &nodes), verdict(&findings))
}

/// Whether a finding matters to a backup of these streams, or of all if none is named.
fn concerns(finding: &Finding, streams: &[String]) -> bool {
    let Finding::EntriesLost { entries, .. } = finding else { return true };
    streams.is_empty() || streams.iter().any(|stream| *stream == entries.key)
}

/// Fails if `to` already has a backup, or part of one. A backup of stopped nodes is never resumed, because the
/// next run may be given different data directories.
fn refuse_used(to: &Path) -> Result<(), CommandError> {
    if !is_pipe(to) && (to.join(MANIFEST_FILE).exists() || shard_file(to, 0).exists()) {
        Err(CommandError::request(format!(
            "{} has a backup, or the rest of one: name a new directory",
            to.display()
        )))
    } else {
        Ok(())
    }
}

fn manifest(args: &Backup, nodes: &StoppedNodes) -> Manifest {
    let is_whole = args.stream.is_empty();
    Manifest {
        id: OsEntropy.next_u64(),
        // A restore prints this time as that of the data.
        began_ms: match nodes.last_write_ms() {
            0 => SystemClock.wall_ms(),
            written_ms => written_ms,
        },
        cluster: nodes.cluster().to_string().into(),
        format: nodes.format().number(),
        shards: nodes.shards_count().into(),
        streams: args.stream.iter().cloned().map(Bytes::from).collect(),
        settings: if is_whole { nodes.settings() } else { Vec::new() },
        users: if is_whole { nodes.users() } else { Vec::new() },
        defaults: if is_whole { nodes.defaults() } else { Vec::new() },
    }
}

struct Copier<'a> {
    args: &'a Backup,
    nodes: &'a StoppedNodes,
    manifest: Manifest,
    tally: Tally,
}

impl Copier<'_> {
    fn write_to_pipe(&mut self) -> Result<(), CommandError> {
        backup_format::write_manifest(io::stdout(), &self.manifest)
            .map_err(|error| cannot_write(Path::new("the output"), &error))?;
        (0..self.nodes.shards_count()).try_for_each(|shard| self.copy(shard, io::stdout()))
    }

    /// Returns the totals. After a failure nothing is kept.
    fn write_to_directory(&mut self) -> Result<String, CommandError> {
        let to = &self.args.to;
        let dir = BackupDir::lock(to)?;
        refuse_used(to)?;
        dir.note_other_files()?;
        let shards = 0..self.nodes.shards_count();
        let mut write = || {
            for shard in shards.clone() {
                self.copy(shard, dir.create().map_err(|error| cannot_write(to, &error))?)?;
                dir.keep(&shard_file(to, shard.into()))?;
            }
            // Last, so that no backup of a running cluster continues this one.
            dir.write_manifest(&self.manifest)?;
            Source::open(to)?.verify(&self.args.stream)
        };
        write().map_err(|failed| {
            dir.discard();
            let files = shards.map(|shard| shard_file(to, shard.into()));
            for file in files.chain([to.join(MANIFEST_FILE)]) {
                drop(std::fs::remove_file(file));
            }
            failed.with_hint("nothing was kept")
        })
    }

    fn copy(&mut self, shard: u16, output: impl Write) -> Result<(), CommandError> {
        let to = &*self.args.to;
        let cannot =
            |error| cannot_write(if is_pipe(to) { Path::new("the output") } else { to }, &error);
        let mut writer = ShardWriter::begin(BufWriter::new(output), &self.manifest, shard.into())
            .map_err(cannot)?;
        let only = self.manifest.streams.iter().cloned().collect();
        let mut unchecked_bytes = 0;
        self.nodes.export(ShardId(shard), only, |piece| {
            unchecked_bytes += piece.bytes();
            if unchecked_bytes >= CHECK_EVERY_BYTES && !is_pipe(to) {
                unchecked_bytes = 0;
                check_room(to).map_err(cannot)?;
            }
            self.tally.add(&piece);
            writer.add(piece).map_err(cannot)
        })?;
        writer.finish().map_err(cannot)
    }
}

/// Whether a backup from stopped nodes is whole, doubtful or partial. The report's last line says it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Whole,
    Doubtful,
    Partial,
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Whole => "no acknowledged write is missing",
            Self::Doubtful => "the last acknowledged writes may be missing",
            Self::Partial => "data is missing",
        })
    }
}

fn verdict(findings: &[Finding]) -> Verdict {
    let is_doubt =
        |it: &Finding| matches!(it, Finding::NoMajority { .. } | Finding::BeforeSplit { .. });
    if findings.iter().any(Finding::is_loss) {
        Verdict::Partial
    } else if findings.iter().any(is_doubt) {
        Verdict::Doubtful
    } else {
        Verdict::Whole
    }
}
