//! Serves Raft calls for a group that runs here. While the group is quiet (after a restart, until
//! earlier leases have expired), vote requests get no reply, as if the node were down.

use std::sync::Arc;

use base::NodeId;
use base::planted::{Bug, is_planted};
use tokio::time::Instant;

use crate::group::error::ServeError;
use crate::group::history::History;
use crate::group::shard::RaftGroup;
use crate::group::snapshot_receive::IncomingSnapshots;
use crate::peers::router::call::{Content, IncomingCall, Method};
use crate::peers::wire;

/// Answers one Raft call.
pub async fn serve(group: RaftGroup, snapshots: Arc<IncomingSnapshots>, call: IncomingCall) {
    let voting = matches!(call.method, Method::Vote | Method::PreVote);
    if voting && Instant::now() < group.quiet_until && !is_planted(Bug::QuietVote) {
        return;
    }
    // The candidate may lack the long log entry that this node knows of.
    if matches!(call.method, Method::PreVote) && group.elector.is_silence_expected() {
        return;
    }
    let IncomingCall { from, method, content, responder, .. } = call;
    let head = content.head.clone();
    let result = match method {
        Method::Vote => vote(&group, &head).await,
        Method::PreVote => pre_vote(&group, &head).await,
        Method::Transfer => transfer_leadership(&group, &head).await,
        Method::Loss => group.elector.answer(&group, &head).await,
        Method::History => Ok(History::of(&group).encode().into()),
        Method::SnapshotBegin => begin_snapshot(&group, &snapshots, from, &content).await,
        Method::SnapshotChunk => snapshots.accept(group.shard, from, content).await,
        Method::SnapshotEnd => snapshots.finish(&group, from, &head).await,
        _ => Err(ServeError::NotRaft),
    };
    responder.send_result(result);
}

async fn begin_snapshot(
    group: &RaftGroup,
    snapshots: &IncomingSnapshots,
    from: NodeId,
    content: &Content,
) -> Result<Content, ServeError> {
    let (vote, meta) = wire::decode_snapshot(&content.head)?;
    group.history.admit_snapshot(group, vote, meta.last_log_id).await?;
    snapshots.begin(&group.replica, from, content).await
}

async fn vote(group: &RaftGroup, head: &[u8]) -> Result<Content, ServeError> {
    let candidacy = wire::decode_vote_request(head)?;
    let own = group.raft.with_raft_state(|state| *state.vote_ref()).await?;
    let response = group.raft.vote(candidacy.for_voter(own)).await?;
    Ok(wire::encode_vote_response(&response).into())
}

async fn pre_vote(group: &RaftGroup, head: &[u8]) -> Result<Content, ServeError> {
    let request = wire::decode_vote_request(head)?.request;
    let response = group.raft.pre_vote(request).await?;
    Ok(wire::encode_vote_response(&response).into())
}

async fn transfer_leadership(group: &RaftGroup, head: &[u8]) -> Result<Content, ServeError> {
    let request = wire::decode_transfer(head)?;
    let response = group.raft.handle_transfer_leader(request).await?;
    Ok(wire::encode_transferred(&response).into())
}
