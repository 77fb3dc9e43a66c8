//! The cluster that a backup is restored into, and its state before the restore.

use shard_api::settings::cluster_number;
use weir_client::backup::{ClusterData, RestoreRecord, RestoreRequest};
use weir_client::{Client, Defaults, Error};

use crate::cli::Cluster;
use crate::command_error::CommandError;
use crate::commands::cluster;
use crate::out;

/// The running cluster that a backup is restored into.
pub(super) struct Target<'a> {
    pub(super) args: &'a Cluster,
    pub(super) client: Client,
    pub(super) id: String,
    pub(super) format: u32,
    pub(super) defaults: Vec<Defaults>,
    pub(super) past: Past,
}

/// What a cluster knows of its last restore of a whole backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Past {
    NeverRestored,
    Restored(RestoreRecord),
}

impl Past {
    /// The id of the backup whose restore was interrupted.
    pub(super) fn unfinished(self) -> Option<u64> {
        match self {
            Self::Restored(record) if !record.finished => Some(record.backup_id),
            Self::Restored(_) | Self::NeverRestored => None,
        }
    }

    /// Whether the last restore, finished or not, used a backup of `cluster`.
    pub(super) fn is_from(self, cluster: &[u8]) -> bool {
        matches!(self, Self::Restored(record) if record.cluster == cluster_number(cluster))
    }
}

impl<'a> Target<'a> {
    /// Connects to the cluster to restore into. Fails if the user may not restore.
    pub(super) async fn connect(args: &'a Cluster) -> Result<Self, CommandError> {
        let client = cluster::connect(args).await?;
        let read = async {
            client.restore(RestoreRequest::default()).await?;
            let past =
                client.record_restore(None).await?.map_or(Past::NeverRestored, Past::Restored);
            Ok((client.brief_status().await?, defaults_of(&client).await?, past))
        };
        let (status, defaults, past) = read.await.map_err(|error| cluster::failed(args, &error))?;
        Ok(Self { args, client, id: status.cluster_id, format: status.format, defaults, past })
    }

    /// Whether a backup is of this cluster, or of the one from which it was restored.
    pub(super) fn is_related_to(&self, manifest: &backup_format::Manifest) -> bool {
        self.id.as_bytes() == manifest.cluster || self.past.is_from(&manifest.cluster)
    }

    pub(super) fn failed(&self, error: &Error) -> CommandError {
        cluster::failed(self.args, error)
    }

    pub(super) async fn is_empty(&self) -> Result<bool, CommandError> {
        let request = RestoreRequest { only_if_empty: true, ..Default::default() };
        match self.client.restore(request).await {
            Ok(_) => Ok(true),
            Err(Error::Exists(_)) => Ok(false),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// Whether the cluster has this key. A key that the user may not read counts as missing; even so, a
    /// restore never replaces it.
    pub(super) async fn has(&self, key: &bytes::Bytes) -> Result<bool, CommandError> {
        match self.client.describe(key.clone()).await {
            Ok(_) => Ok(true),
            Err(Error::Refused(detail)) if detail.reason == "WRONG_TYPE" => Ok(true),
            Err(Error::NotFound(_) | Error::Denied(_)) => Ok(false),
            Err(error) => Err(self.failed(&error)),
        }
    }

    pub(super) async fn users_and_settings(&self) -> Result<ClusterData, CommandError> {
        self.client.back_up_cluster().await.map_err(|error| self.failed(&error))
    }

    /// Adds users, settings or defaults.
    pub(super) async fn add(&self, data: ClusterData) -> Result<(), CommandError> {
        if data == ClusterData::default() {
            return Ok(());
        }
        let request = RestoreRequest { cluster: Some(data), ..Default::default() };
        self.client.restore(request).await.map(drop).map_err(|error| self.failed(&error))
    }

    /// Stores the record of a restore in the cluster. Does nothing if `record` is `None`.
    pub(super) async fn record(&self, record: Option<RestoreRecord>) -> Result<(), CommandError> {
        if record.is_none() {
            return Ok(());
        }
        self.client.record_restore(record).await.map(drop).map_err(|error| self.failed(&error))
    }
}

/// The cluster's defaults by key prefix. Empty if the user may not read them.
async fn defaults_of(client: &Client) -> Result<Vec<Defaults>, Error> {
    match client.defaults().await {
        Err(error @ Error::Denied(_)) => {
            out::note(format!("defaults may remove restored entries, and cannot be read: {error}"));
            Ok(Vec::new())
        }
        read => read,
    }
}
