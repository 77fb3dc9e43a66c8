//! The problems that a node sees, and the copies of shards that it is receiving.

use weir_proto::v1;
pub use weir_proto::v1::{
    ArchiveStatus, Diagnosis, NodeResources, NodeZone, PeerDiagnosis, Problem, ShardCopy,
};

use crate::call::method;
use crate::error::Effect;
use crate::{Client, Error};

impl Client {
    /// Returns the problems that one node sees, and the copies of shards that it is receiving. For the
    /// whole cluster, ask each node through [`Client::only`].
    ///
    /// # Errors
    /// [`Error::Unexpected`] from a node of a version without this method; or the call fails.
    pub async fn diagnose(&self) -> Result<Diagnosis, Error> {
        self.unary(Effect::Read, v1::DiagnoseRequest {}, method!(cluster, diagnose)).await
    }

    /// Returns what the other nodes say of themselves, for a client that can reach only one node.
    ///
    /// # Errors
    /// [`Error::Unexpected`] from a node of a version without this method; or the call fails.
    pub async fn diagnose_peers(&self) -> Result<Vec<PeerDiagnosis>, Error> {
        let request = v1::DiagnosePeersRequest {};
        Ok(self.unary(Effect::Read, request, method!(cluster, diagnose_peers)).await?.peers)
    }
}
