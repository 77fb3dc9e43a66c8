//! Changes of the cluster's members. A replacement is committed in the meta group once; then this
//! module reports progress until every shard has the new member. The shards change by themselves.

use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use futures::stream::{BoxStream, StreamExt};
use node_config::names_nobody;
use shard_api::{AdminError, Member, MemberChange, Members, NodeStatus};

/// How often the progress of a replacement is checked.
const INTERVAL: Duration = Duration::from_millis(250);

/// The progress of a replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplaceStatus {
    /// The number of shards that have replaced the old node. The meta group counts as a shard.
    pub shards_done: usize,
    pub shards_count: usize,
    /// The current step, as a text for people.
    pub message: String,
}

/// Why a node cannot be replaced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplaceError {
    /// The old node is not a member.
    #[error("node {0} is not a member of this cluster; `weir status` lists them")]
    NotAMember(NodeId),
    /// The new id is not the next free one.
    #[error("the new node's id must be {next}, the next free one, not {given}")]
    WrongId { given: NodeId, next: NodeId },
    /// The meta group recorded the replacement, but with another id than the request's.
    #[error("the new node's id must be {next}, which the cluster has given it, not {given}")]
    RecordedAs { given: NodeId, next: NodeId },
    /// The new id belongs to a member.
    #[error("node {0} is already a member; use the configuration file of the new node")]
    MemberAlready(NodeId),
    /// The address is one like `0.0.0.0`, at which another node would reach itself.
    #[error(
        "other nodes cannot reach node {0} at {1}; add a [[node]] with its id and reachable \
         addresses to the cluster.toml that its file names"
    )]
    Unreachable(NodeId, String),
    /// The cluster refused the change, or did not confirm it.
    #[error(transparent)]
    Cluster(#[from] AdminError),
}

/// Replaces node `old` by node `id` in every shard. The stream reports progress and ends after
/// the last shard or with an error. A repeated call continues the same replacement. Dropping
/// the stream does not stop the replacement.
pub fn replace(
    members: Arc<dyn Members>,
    old: NodeId,
    id: NodeId,
    member: Member,
) -> BoxStream<'static, Result<ReplaceStatus, ReplaceError>> {
    let change = Replacement { members, old, id, member: Some(member), reported: None };
    let steps = futures::stream::try_unfold(change, |mut change| async move {
        Ok(change.next_progress().await?.map(|progress| (progress, change)))
    });
    steps.boxed()
}

/// As [`Members::change_members`], but a new node may have a higher id than the next free one.
pub async fn change(members: &dyn Members, change: MemberChange) -> Result<(), AdminError> {
    if let MemberChange::Add { node, .. } | MemberChange::AddStandby { node, .. } = change {
        skip_to(members, node).await?;
    }
    members.change_members(change).await
}

/// Makes a new node's id the next free one, if it is higher. Files that
/// `weir config add` wrote with a wrong host have taken ids that no node will use. Returns the next
/// free id.
async fn skip_to(members: &dyn Members, id: NodeId) -> Result<NodeId, AdminError> {
    let next = NodeId(members.outline().node_id_next);
    if id <= next {
        return Ok(next);
    }
    members.change_members(MemberChange::SkipTo(id)).await?;
    Ok(id)
}

/// A running replacement.
struct Replacement {
    members: Arc<dyn Members>,
    old: NodeId,
    id: NodeId,
    /// The new node's addresses; taken when they are committed in the meta group.
    member: Option<Member>,
    reported: Option<ReplaceStatus>,
}

impl Replacement {
    /// Waits until the progress changes. Returns `None` after the last shard.
    async fn next_progress(&mut self) -> Result<Option<ReplaceStatus>, ReplaceError> {
        if let Some(member) = self.member.take() {
            self.begin(member).await?;
        }
        if self.reported.as_ref().is_some_and(|last| last.shards_done == last.shards_count) {
            return Ok(None);
        }
        loop {
            let status = self.members.outline();
            // Without any known shard the progress is unknown, not complete.
            let progress = (!status.shards.is_empty()).then(|| self.progress(&status));
            if progress.is_some() && progress != self.reported {
                self.reported.clone_from(&progress);
                return Ok(progress);
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    /// Commits the replacement in the meta group, unless that has been done before.
    async fn begin(&self, member: Member) -> Result<(), ReplaceError> {
        let status = self.members.outline();
        if status.node_id_next == 0 {
            let reason = "this node does not know the cluster yet; name a running member with \
                          --node HOST:PORT";
            return Err(AdminError::refused(reason).into());
        }
        let peer = |node| status.peers.iter().find(|peer| peer.node == node);
        let is_known = peer(self.id).is_some() && self.id != self.old;
        match peer(self.old) {
            Some(old) if is_known && old.replaced_by == Some(self.id) => return Ok(()),
            Some(_) if is_known => return Err(ReplaceError::MemberAlready(self.id)),
            Some(_) => {}
            // The old node has been removed by this replacement or an earlier one.
            None if is_known && self.old.0 < status.node_id_next => return Ok(()),
            None => return Err(ReplaceError::NotAMember(self.old)),
        }
        check_reachable(self.id, &member)?;
        let next = skip_to(&*self.members, self.id).await?;
        if self.id != next {
            return Err(ReplaceError::WrongId { given: self.id, next });
        }
        match self.members.replace(self.old, member).await? {
            given if given == self.id => Ok(()),
            next => Err(ReplaceError::RecordedAs { given: self.id, next }),
        }
    }

    fn progress(&self, status: &NodeStatus) -> ReplaceStatus {
        let has_joined = !status.placements.is_empty()
            && status.peers.iter().any(|peer| peer.node == self.id && !peer.state.is_new());
        let replaced = |voters: &[NodeId]| {
            (has_joined || voters.contains(&self.id)) && !voters.contains(&self.old)
        };
        let shards = status.all_shards();
        let done = shards.iter().filter(|shard| replaced(&shard.voters)).count();
        let is_connected = status.peers.iter().any(|peer| peer.node == self.id && peer.connected);
        let is_done = done == shards.len();
        let has_every_shard = shards.iter().all(|shard| shard.voters.contains(&self.id));
        let message = if is_done && has_every_shard {
            format!("node {} is a member of every shard", self.id)
        } else if is_done {
            format!("node {} has the shards of node {}", self.id, self.old)
        } else if is_connected {
            format!("node {} is catching up", self.id)
        } else {
            format!("waiting for node {}: start it with `weir server`, unless it runs", self.id)
        };
        ReplaceStatus { shards_done: done, shards_count: shards.len(), message }
    }
}

/// Refuses addresses like `0.0.0.0`.
pub fn check_reachable(id: NodeId, member: &Member) -> Result<(), ReplaceError> {
    let Member { peer, resp, resp_cluster, grpc } = member;
    match [peer, resp, resp_cluster, grpc].into_iter().find(|it| names_nobody(it)) {
        Some(address) => Err(ReplaceError::Unreachable(id, address.clone())),
        None => Ok(()),
    }
}
