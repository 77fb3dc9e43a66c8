//! `weir backup URL`: adds a backup to a repository. The nodes are told which spans of the streams'
//! history the repository already has, and neither read nor send those.

use std::sync::Arc;

use backup_format::{Manifest, Piece};
use backup_repository::{
    Fingerprint, Item, Location, Repository, Reuse, ShardWriter, Source, Writer,
};
use base::{ShardId, SystemClock};
use bytesize::ByteSize;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use shards::StoppedNodes;
use weir_client::backup::backup_item::Content;
use weir_client::backup::{BackupIncrementRequest, BackupItem, KNOWN_SPANS_MAX};
use weir_client::{Client, Detail, Error};

use super::backup_dir::check_room;
use super::backup_files::{MANIFEST_FILE, Tally, totals};
use super::backup_replicas::{Stop, connect, from_any_replica, parts_of, report};
use super::backup_stopped::{self, Verdict};
use super::backups::Opened;
use crate::cli::backup::Backup;
use crate::command_error::CommandError;
use crate::files::cannot_write;
use crate::out;
use crate::runtime::{StopSignals, block_on_with_io};

pub(super) fn run(args: &Backup, location: &Location) -> Result<(), CommandError> {
    if let Some(dir) = location.directory().filter(|dir| !dir.join(MANIFEST_FILE).exists()) {
        Repository::prepare_directory(dir).map_err(|error| cannot_write(dir, &error))?;
    }
    let opened = Opened::open(location)?;
    let tally = Tally::new("read", &args.stream);
    let sink = Sink { opened: &opened, tally, is_unreachable: false };
    if args.data_dir.is_empty() {
        return block_on_with_io(async {
            let (client, manifest) = connect(args).await?;
            back_up(args, sink, manifest, Origin::Running(client)).await
        });
    }
    backup_stopped::with_nodes(args, |nodes, manifest, verdict| {
        block_on_with_io(back_up(args, sink, manifest, Origin::Stopped { nodes, verdict }))
    })
}

/// Where the shards come from.
enum Origin<'a> {
    Running(Client),
    Stopped { nodes: &'a StoppedNodes, verdict: Verdict },
}

impl Origin<'_> {
    fn source(&self) -> Source {
        match self {
            Self::Running(_) => Source::Running,
            // Without a write, nothing says how old the directories are.
            Self::Stopped { verdict: Verdict::Whole, nodes } if nodes.last_write_ms() > 0 => {
                Source::Stopped
            }
            Self::Stopped { .. } => Source::Partial,
        }
    }
}

async fn back_up(
    args: &Backup,
    mut sink: Sink<'_>,
    manifest: Manifest,
    origin: Origin<'_>,
) -> Result<(), CommandError> {
    let opened = sink.opened;
    let reuse = if args.full { Reuse::Nothing } else { Reuse::Chunks };
    // The export of stopped nodes blocks this thread, so there a signal must end the process itself.
    let is_live = matches!(origin, Origin::Running(_));
    let clock = Arc::new(SystemClock);
    let begun = opened.repository.begin(manifest.clone(), origin.source(), reuse, clock).await;
    let mut writer = begun.map_err(|error| opened.failed(error))?;
    let mut signals = is_live.then(StopSignals::listen).transpose()?;
    let copying = copy_all(args, &mut sink, &mut writer, &manifest, &origin);
    let copied = unless_stopped(&mut signals, copying).await;
    let read = ByteSize(sink.tally.bytes());
    if let Err(failed) = copied.and_then(|()| sink.tally.finish()) {
        writer.abandon(sink.is_unreachable).await;
        return Err(failed.with_hint("no backup was added"));
    }
    let finishing = async { writer.finish().await.map_err(|error| opened.failed(error)) };
    let backup = unless_stopped(&mut signals, finishing).await?;
    let verdict = match origin {
        Origin::Running(client) => {
            report(&client, &manifest).await;
            String::new()
        }
        Origin::Stopped { verdict, .. } => format!("; {verdict}"),
    };
    out::print(format!(
        "backed up {} as {}; read {read}, uploaded {}{verdict}",
        totals(backup.totals.keys, backup.totals.bytes),
        backup.name,
        ByteSize(backup.totals.uploaded_bytes)
    ));
    if args.keep.keep_last.is_none() && args.keep.keep_within.is_none() {
        return Ok(());
    }
    let pruned = unless_stopped(&mut signals, opened.prune(&args.keep, Some(&backup))).await;
    pruned.map_err(|failed| failed.with_context("the backup is complete, but the prune has failed"))
}

/// Runs `work`, and cancels it with an error on Ctrl-C or SIGTERM. The backup can then remove its marker from
/// the repository.
async fn unless_stopped<T>(
    signals: &mut Option<StopSignals>,
    work: impl Future<Output = Result<T, CommandError>>,
) -> Result<T, CommandError> {
    let Some(signals) = signals else { return work.await };
    tokio::select! {
        result = work => result,
        () = signals.requested() => Err(CommandError::machine("stopped by a signal")),
    }
}

async fn copy_all(
    args: &Backup,
    sink: &mut Sink<'_>,
    writer: &mut Writer,
    manifest: &Manifest,
    origin: &Origin<'_>,
) -> Result<(), CommandError> {
    for shard in 0..manifest.shards {
        match origin {
            Origin::Running(client) => {
                let attempt =
                    async |replica: &Client| sink.copy(writer, replica, manifest, shard).await;
                from_any_replica(client, &args.cluster, shard, attempt).await?;
            }
            Origin::Stopped { nodes, .. } => {
                sink.copy_stopped(writer, nodes, manifest, shard).await?
            }
        }
        sink.tally.note(format!("{} of {} shards", shard + 1, manifest.shards));
    }
    writer.flush().await.map_err(|error| sink.failed(error))
}

/// Passes items to the repository, and counts them.
struct Sink<'a> {
    opened: &'a Opened,
    tally: Tally,
    /// The repository has not answered a request, however often it was repeated.
    is_unreachable: bool,
}

impl Sink<'_> {
    async fn copy(
        &mut self,
        writer: &mut Writer,
        replica: &Client,
        manifest: &Manifest,
        shard: u32,
    ) -> Result<(), Stop> {
        let known = writer.known(KNOWN_SPANS_MAX);
        let mut call = self.call(replica, manifest, shard, &known).await.map_err(Stop::Node)?;
        let mut shard = writer.next_shard();
        while let Some(items) = call.try_next().await.map_err(Stop::Node)? {
            self.add(&mut shard, items).await.map_err(Stop::Final)?;
        }
        shard.finish().await.map_err(|error| Stop::Final(self.failed(error)))
    }

    async fn call(
        &self,
        replica: &Client,
        Manifest { shards, streams, .. }: &Manifest,
        shard: u32,
        known: &[Fingerprint],
    ) -> Result<BoxStream<'static, Result<Vec<Item>, Error>>, Error> {
        let request = BackupIncrementRequest {
            shard,
            streams: streams.clone(),
            streams_text: Vec::new(),
            shards_count: *shards,
            known: known.iter().flat_map(|span| span.0).collect(),
        };
        let call = replica.back_up_increment(request).await?;
        Ok(call.map(|items| items?.into_iter().map(item_of).collect()).boxed())
    }

    /// The export blocks, so it runs on a thread of its own.
    async fn copy_stopped(
        &mut self,
        writer: &mut Writer,
        nodes: &StoppedNodes,
        manifest: &Manifest,
        shard: u32,
    ) -> Result<(), CommandError> {
        let id = ShardId(u16::try_from(shard).expect("stopped nodes count shards in a u16"));
        let only = manifest.streams.iter().cloned().collect();
        let mut output = writer.next_shard();
        let runtime = tokio::runtime::Handle::current();
        let add =
            |piece: Piece| runtime.block_on(self.add(&mut output, piece.into_items().collect()));
        let exported =
            std::thread::scope(|scope| scope.spawn(|| nodes.export(id, only, add)).join());
        exported.expect("the export does not panic")?;
        output.finish().await.map_err(|error| self.failed(error))
    }

    async fn add(
        &mut self,
        shard: &mut ShardWriter<'_>,
        items: Vec<Item>,
    ) -> Result<(), CommandError> {
        if let Some(dir) = self.opened.location.directory() {
            check_room(dir).map_err(|error| cannot_write(dir, &error))?;
        }
        items.iter().for_each(|item| self.tally.add_item(item));
        shard.add(items).await.map_err(|error| self.failed(error))
    }

    fn failed(&mut self, error: backup_repository::Error) -> CommandError {
        self.is_unreachable = error.is_unreachable();
        self.opened.failed(error)
    }
}

fn item_of(message: BackupItem) -> Result<Item, Error> {
    let unknown = || {
        let message = "the node has sent an item that this program does not know".to_owned();
        Error::Unavailable(Detail { message, ..Detail::default() })
    };
    Ok(match message.content.ok_or_else(unknown)? {
        Content::Key(key) => Item::Key(key),
        Content::Part(part) => Item::Part(part.name, part.value),
        Content::Span(span) => {
            let fingerprint = span.fingerprint[..].try_into().map_err(|_| unknown())?;
            Item::Span(Fingerprint(fingerprint), parts_of(span.parts))
        }
    })
}
