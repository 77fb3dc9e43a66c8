//! The calls from which `weir backup` and `weir restore` are made.

use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use tonic::Streaming;
use weir_proto::v1;
pub use weir_proto::v1::{
    BackupIncrementRequest, BackupItem, BackupSpan, ClusterData, Part, Piece, RestoreRecord,
    RestoreRequest, Setting, backup_item,
};

use crate::call::method;
use crate::cluster::next_message;
use crate::error::Effect;
use crate::{Client, Detail, Error};

/// The size limit for a backup response. It fits a block with the largest entry that a node can be configured
/// to accept.
const MESSAGE_BYTES_MAX: usize = 256 << 20;

/// The most fingerprints in a [`BackupIncrementRequest`].
pub const KNOWN_SPANS_MAX: usize = 1_000_000;

impl Client {
    /// The cluster's users and settings.
    ///
    /// # Errors
    /// The call fails.
    pub async fn back_up_cluster(&self) -> Result<ClusterData, Error> {
        self.unary(Effect::Read, v1::BackupClusterRequest {}, method!(cluster, backup_cluster))
            .await
    }

    /// Says that a backup of all keys is safely stored. Metrics and console show the time.
    ///
    /// # Errors
    /// The call fails.
    pub async fn report_backup(&self) -> Result<(), Error> {
        let request = v1::ReportBackupRequest {};
        self.unary(Effect::Read, request, method!(cluster, report_backup)).await.map(drop)
    }

    /// The keys of a shard as of one moment: those in `streams`, or all if it is empty. The node
    /// must have a replica of the shard. The stream ends without an error only if the shard is
    /// complete. A cluster that has split a shard refuses this call: use [`Client::back_up_one_of`].
    ///
    /// # Errors
    /// The call fails.
    pub async fn back_up(
        &self,
        shard: u32,
        streams: Vec<Bytes>,
    ) -> Result<BoxStream<'static, Result<Vec<Piece>, Error>>, Error> {
        self.back_up_one_of(0, shard, streams).await
    }

    /// [`Client::back_up`] for one shard of a backup that began when the cluster had `shards_count`
    /// shards. The stream ends with [`Error::Refused`] if a split is under way or has changed that
    /// number, because the backup would lack keys.
    ///
    /// # Errors
    /// The call fails.
    pub async fn back_up_one_of(
        &self,
        shards_count: u32,
        shard: u32,
        streams: Vec<Bytes>,
    ) -> Result<BoxStream<'static, Result<Vec<Piece>, Error>>, Error> {
        let responses = self.unary(
            Effect::Read,
            v1::BackupRequest { shard, streams, shards_count, ..Default::default() },
            |node, request| async move {
                node.cluster().max_decoding_message_size(MESSAGE_BYTES_MAX).backup(request).await
            },
        );
        Ok(until_complete(responses.await?, |it| (it.pieces, it.complete)))
    }

    /// [`Client::back_up_one_of`] without the history that the caller has from an earlier backup.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn back_up_increment(
        &self,
        request: BackupIncrementRequest,
    ) -> Result<BoxStream<'static, Result<Vec<BackupItem>, Error>>, Error> {
        let responses = self.unary(Effect::Read, request, |node, request| async move {
            let mut cluster = node.cluster().max_decoding_message_size(MESSAGE_BYTES_MAX);
            cluster.backup_increment(request).await
        });
        Ok(until_complete(responses.await?, |it| (it.items, it.complete)))
    }

    /// Restores pieces, users and settings. Returns the keys that were left out because they exist.
    ///
    /// # Errors
    /// The call fails. Some of the pieces may have been restored.
    pub async fn restore(&self, request: RestoreRequest) -> Result<Vec<Bytes>, Error> {
        Ok(self.unary(Effect::Write, request, method!(cluster, restore)).await?.existing)
    }

    /// Sets what the cluster knows of its last restore, unless `record` is `None`, and returns it.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn record_restore(
        &self,
        record: Option<RestoreRecord>,
    ) -> Result<Option<RestoreRecord>, Error> {
        let request = v1::RecordRestoreRequest { record };
        Ok(self.idempotent(request, method!(cluster, record_restore)).await?.record)
    }
}

/// Streams the contents of `responses`. `split` returns a response's content, and whether that response is the
/// last. The stream fails if the call ends before the last response.
fn until_complete<R: Send + 'static, T: Send + 'static>(
    responses: Streaming<R>,
    split: fn(R) -> (T, bool),
) -> BoxStream<'static, Result<T, Error>> {
    let contents = futures::stream::try_unfold(Some(responses), move |responses| async move {
        let Some(responses) = responses else { return Ok(None) };
        let (response, rest) = next_message(responses, Effect::Read)
            .await?
            .ok_or_else(|| Error::Unavailable(Detail::new("the node ended the call early")))?;
        let (content, is_complete) = split(response);
        Ok(Some((content, (!is_complete).then_some(rest))))
    });
    contents.boxed()
}
