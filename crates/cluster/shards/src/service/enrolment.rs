//! What the enrolment of nodes that are configured by name asks of a running node.

use std::sync::Arc;

use base::ClusterId;
use futures::FutureExt;
use journal::guard::Forming;
use shard_api::Member;
use topology::Meta;

use super::ShardService;
use crate::membership::enrolment::{self, EnrolError, Enrolled};

impl ShardService {
    /// This node's cluster, once that has formed and the node has stored its identity.
    pub fn formed_cluster(&self) -> Option<ClusterId> {
        let identity = self.parts().common.data_dir.identity()?;
        (identity.forming == Forming::Formed).then_some(identity.cluster)
    }

    /// The meta group's state as this node has applied it. It may be outdated.
    pub fn applied_meta(&self) -> Option<Arc<Meta>> {
        self.parts().groups.meta()
    }

    /// Gives the empty node at these addresses an id. A repeated request gets the same one. With
    /// `may_replace`, the node takes the place of a member that has its address for peers.
    ///
    /// # Errors
    /// Why the node must wait.
    pub async fn enrol(&self, member: Member, may_replace: bool) -> Result<Enrolled, EnrolError> {
        enrolment::enrol(
            &self.parts().groups,
            &self.parts().common.router,
            member.into(),
            may_replace,
        )
        .boxed()
        .await
    }
}
