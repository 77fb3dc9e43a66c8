//! The problems that a node sees, and the copies of shards that it is receiving.

use weir_proto::v1;
pub use weir_proto::v1::{
    ArchiveStatus, Diagnosis, NodeResources, NodeZone, PeerDiagnosis, Problem, ShardCopy,
};

use crate::call::method;
use crate::{Client, Error};

impl Client {
    /// Returns the problems that one node sees, and the copies of shards that it is receiving. For the
    /// whole cluster, ask each node through [`Client::only`].
    ///
    /// # Errors
    /// If the call fails.
    pub async fn diagnose(&self) -> Result<Diagnosis, Error> {
        self.read_in_any_format(v1::DiagnoseRequest {}, method!(cluster, diagnose)).await
    }

    /// Returns what the other nodes say of themselves, for a client that can reach only one node.
    ///
    /// # Errors
    /// If the call fails.
    pub async fn diagnose_peers(&self) -> Result<Vec<PeerDiagnosis>, Error> {
        let request = v1::DiagnosePeersRequest {};
        Ok(self.read_in_any_format(request, method!(cluster, diagnose_peers)).await?.peers)
    }
}
