//! The methods that read a backup.

use std::sync::Arc;
use std::time::Duration;

use acl::{Object, Permission};
use base::ShardId;
use base::{Clock, SystemClock};
use bytes::Bytes;
use port_common::access::audit;
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code};
use port_common::metrics;
use port_common::rights::Operation;
use shard_api::settings::LAST_BACKUP;
use shard_api::{BackupError, ShardBackup};
use streams::IncrementExporter;
use streams::restore::{Fingerprint, Item, Piece};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;
use topology::Meta;
use weir_proto::v1;
use weir_proto::v1::backup_item::Content;

use super::framing::Responses;
use super::limits::{BACKUP_STALL, BACKUPS_MAX, KNOWN_SPANS_MAX};

/// How often a backup whose client is slow checks whether it may go on.
const CHECK_EVERY: Duration = Duration::from_millis(250);

/// Produces the responses of a backup from a pinned shard.
trait Source: Send + 'static {
    type Response: Send + 'static;

    /// Whether the backup may go on.
    fn may_go_on(&self) -> Result<(), BackupError>;

    /// Reads the next response; `None` at the end of the backup. Blocks the thread on disk I/O.
    fn next_response(&mut self) -> Result<Option<Self::Response>, BackupError>;

    /// The final response.
    fn complete() -> Self::Response;
}

impl Source for Box<dyn ShardBackup> {
    type Response = v1::BackupResponse;

    fn may_go_on(&self) -> Result<(), BackupError> {
        self.check()
    }

    fn next_response(&mut self) -> Result<Option<Self::Response>, BackupError> {
        Ok(self.read()?.map(|pieces| v1::BackupResponse {
            pieces: pieces.into_iter().map(piece_message).collect(),
            complete: false,
        }))
    }

    fn complete() -> Self::Response {
        v1::BackupResponse { pieces: Vec::new(), complete: true }
    }
}

/// The source of an incremental backup of a shard. It omits the spans that the client already has.
struct Increment {
    backup: Box<dyn ShardBackup>,
    exporter: IncrementExporter,
}

impl Source for Increment {
    type Response = v1::BackupIncrementResponse;

    fn may_go_on(&self) -> Result<(), BackupError> {
        self.backup.check()
    }

    fn next_response(&mut self) -> Result<Option<Self::Response>, BackupError> {
        Ok(self.backup.read_increment(&mut self.exporter)?.map(|items| {
            v1::BackupIncrementResponse {
                items: items.into_iter().map(item_message).collect(),
                complete: false,
            }
        }))
    }

    fn complete() -> Self::Response {
        v1::BackupIncrementResponse { items: Vec::new(), complete: true }
    }
}

pub(super) struct Backups {
    node: Option<Arc<dyn shard_api::Management>>,
    places: Arc<Semaphore>,
}

impl Backups {
    pub(super) fn new(node: Option<Arc<dyn shard_api::Management>>) -> Self {
        Self { node, places: Arc::new(Semaphore::new(BACKUPS_MAX)) }
    }

    fn node(&self) -> Result<&Arc<dyn shard_api::Management>, CallFailure> {
        self.node.as_ref().ok_or_else(|| given_up("this node has no replicas"))
    }

    pub(super) async fn cluster(&self) -> Result<v1::ClusterData, CallFailure> {
        let meta = self.node()?.current_meta().await.map_err(given_up)?;
        let setting = |(name, value): (&str, u64)| v1::Setting { name: name.to_owned(), value };
        let users = meta.users().by_name.iter().map(|(name, it)| v1::Part {
            name: name.clone().into(),
            value: it.rules.clone().into(),
        });
        let defaults = shard_api::defaults::backed_up(meta.defaults()).into_iter();
        Ok(v1::ClusterData {
            settings: shard_api::settings::backed_up(meta.settings()).map(setting).collect(),
            users: users.collect(),
            defaults: defaults.map(|(name, value)| v1::Part { name, value }).collect(),
        })
    }

    pub(super) fn shard(
        &self,
        backend: Backend,
        request: v1::BackupRequest,
    ) -> Result<Responses<v1::BackupResponse>, CallFailure> {
        self.serve(backend, request, |backup| backup)
    }

    pub(super) fn increment(
        &self,
        backend: Backend,
        request: v1::BackupIncrementRequest,
    ) -> Result<Responses<v1::BackupIncrementResponse>, CallFailure> {
        let v1::BackupIncrementRequest { shard, mut streams, streams_text, shards_count, known } =
            request;
        streams.extend(streams_text.into_iter().map(Bytes::from));
        let (fingerprints, rest) = known.as_chunks::<16>();
        if !rest.is_empty() || fingerprints.len() > KNOWN_SPANS_MAX {
            let why = format!("`known` has at most {KNOWN_SPANS_MAX} fingerprints of 16 bytes");
            return Err(CallFailure::invalid("MALFORMED", why));
        }
        let known = fingerprints.iter().copied().map(Fingerprint).collect();
        let only = streams.iter().cloned().collect();
        let request = v1::BackupRequest { shard, streams, shards_count, ..Default::default() };
        self.serve(backend, request, |backup| Increment {
            backup,
            exporter: IncrementExporter::new(only, known),
        })
    }

    /// Reads a shard on a task of its own, which can release the checkpoint while the client is
    /// stuck. `prepare` may compute for a while.
    fn serve<S: Source>(
        &self,
        backend: Backend,
        request: v1::BackupRequest,
        prepare: impl FnOnce(Box<dyn ShardBackup>) -> S + Send + 'static,
    ) -> Result<Responses<S::Response>, CallFailure> {
        let v1::BackupRequest { shard, mut streams, streams_text, shards_count } = request;
        streams.extend(streams_text.into_iter().map(Bytes::from));
        check_permission(&backend, &streams)?;
        let shard = u16::try_from(shard)
            .map(ShardId)
            .map_err(|_| CallFailure::invalid("NO_SHARD", "there is no such shard"))?;
        let place = Arc::clone(&self.places)
            .try_acquire_owned()
            .map_err(|_| given_up(format!("this node serves {BACKUPS_MAX} backups already")))?;
        let node = Arc::clone(self.node()?);
        let (sender, receiver) = mpsc::channel(2);
        tokio::spawn(async move {
            let work = async {
                let pinned = node.back_up(shard, streams.iter().cloned().collect()).await;
                // A split is recorded before its cut. If the meta group knows of none after the
                // checkpoint was pinned, no key had left the checkpoint.
                check_shards(&*node.current_meta().await.map_err(given_up)?, shards_count)?;
                let backup = pinned.map_err(given_up)?;
                let source = spawn_blocking(|| prepare(backup)).await.map_err(given_up)?;
                send(source, &sender, || check_permission(&backend, &streams)).await
            };
            let work = async {
                backend
                    .stopping
                    .run_until_cancelled(work)
                    .await
                    .ok_or_else(CallFailure::stopping)?
            };
            let action = format!("backup shard {shard} {}", audit::words(&streams, |_, _| false));
            let ended = backend.permit.audited(action.trim_end(), work).await;
            drop(place);
            if ended.is_ok() && streams.is_empty() {
                metrics::observe_backup(shard);
            }
            let last = ended.map_err(Status::from).map(|()| S::complete());
            drop(sender.send(last).await);
        });
        Ok(Box::pin(ReceiverStream::new(receiver)))
    }
}

/// Records a client's report that a backup has succeeded. Only a caller who may back up all keys can
/// report one.
pub(super) async fn report(backend: &Backend) -> Result<v1::ReportBackupResponse, CallFailure> {
    check_permission(backend, &[])?;
    let now_s = SystemClock.wall_ms() / 1000;
    super::restore::record_in_meta_group(backend, [(LAST_BACKUP.to_owned(), now_s)].into()).await?;
    Ok(v1::ReportBackupResponse {})
}

fn check_permission(backend: &Backend, streams: &[Bytes]) -> Result<(), CallFailure> {
    match streams {
        [] => backend.permit.check(Operation::Backup, [Object::AllKeys(Permission::READ)]),
        _ => backend.permit.check_keys(streams.iter()),
    }
}

/// Refuses a backup that could lack keys because of a split. `listed` is the number of shards that
/// the client will read; 0 from programs that do not know splits.
fn check_shards(meta: &Meta, listed: u32) -> Result<(), CallFailure> {
    let refused =
        |reason, why: String| Err(CallFailure::refused(Code::FailedPrecondition, reason, why));
    if let Some(split) = meta.split() {
        let shard = split.shard;
        let why = format!("shard {shard} is being split; begin a new backup when that has ended");
        return refused("SPLIT_UNDER_WAY", why);
    }
    let map = meta.map().ok_or_else(|| given_up("the cluster has not formed yet"))?;
    match listed {
        0 if map.len() == map.formed_with() => Ok(()),
        0 => refused(
            "SHARDS_CHANGED",
            "this cluster has split a shard, and this client would not notice another split \
             during its backup; use a newer `weir` program, or set `shards_count`"
                .to_owned(),
        ),
        _ if listed == u32::from(map.len()) => Ok(()),
        _ => refused(
            "SHARDS_CHANGED",
            format!(
                "a split has changed the number of shards from {listed} to {}; begin a new backup",
                map.len()
            ),
        ),
    }
}

async fn send<S: Source>(
    mut source: S,
    sender: &mpsc::Sender<Result<S::Response, Status>>,
    is_permitted: impl Fn() -> Result<(), CallFailure>,
) -> Result<(), CallFailure> {
    let mut sent_at = Instant::now();
    while sent_at.elapsed() < BACKUP_STALL {
        is_permitted()?;
        source.may_go_on().map_err(given_up)?;
        let Ok(room) = timeout(CHECK_EVERY, sender.reserve()).await else { continue };
        let room = room.map_err(|_| given_up("the client has disconnected"))?;
        let reading = spawn_blocking(move || (source.next_response(), source));
        let read;
        (read, source) = reading.await.map_err(given_up)?;
        let Some(response) = read.map_err(given_up)? else { return Ok(()) };
        room.send(Ok(response));
        sent_at = Instant::now();
    }
    Err(given_up("the client has stopped reading"))
}

fn piece_message(Piece { key, number, is_last, parts }: Piece) -> v1::Piece {
    v1::Piece { key, number, last: is_last, parts: part_messages(parts) }
}

fn item_message(item: Item) -> v1::BackupItem {
    let content = match item {
        Item::Key(key) => Content::Key(key),
        Item::Part(name, value) => Content::Part(v1::Part { name, value }),
        Item::Span(fingerprint, parts) => Content::Span(v1::BackupSpan {
            fingerprint: Bytes::copy_from_slice(&fingerprint.0),
            parts: part_messages(parts),
        }),
    };
    v1::BackupItem { content: Some(content) }
}

fn part_messages(parts: Vec<(Bytes, Bytes)>) -> Vec<v1::Part> {
    parts.into_iter().map(|(name, value)| v1::Part { name, value }).collect()
}

fn given_up(why: impl ToString) -> CallFailure {
    CallFailure::refused(Code::Unavailable, "BACKUP_GIVEN_UP", why.to_string())
}
