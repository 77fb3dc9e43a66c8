//! The service `weir.v1.Cluster`: status and administration. It writes the audit log, and leaves
//! the work to the modules beside it.

use std::sync::Arc;

use base::{Format, NodeId};
use futures::{Stream, StreamExt, TryFutureExt};
use port_common::access::{Access, audit};
use port_common::backend::Backend;
use port_common::failure::{CallFailure, Code};
use port_common::members::{self, ReplaceError, ReplaceStatus, check_reachable};
use port_common::permit::Permit;
use port_common::shards::PortShards;
use shard_api::Members;
use shard_api::{MemberChange, PeerStatus, ShardPlacement, ShardStatus};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use weir_proto::v1;
use weir_proto::v1::cluster_server::Cluster;

use super::backup::Backups;
use super::framing::Responses;
use super::options::Options;
use super::{archive, clock, diagnosis, newcomers, restore, splits, users};

pub(super) struct ClusterService {
    backend: Backend,
    members: Arc<dyn Members>,
    access: Arc<Access>,
    backups: Backups,
    node: Option<Arc<dyn shard_api::Management>>,
}

type Answer<T> = Result<Response<T>, Status>;

impl ClusterService {
    pub(super) fn new(
        shards: Arc<PortShards>,
        members: Arc<dyn Members>,
        options: &Options,
        stopping: CancellationToken,
    ) -> Self {
        Self {
            backend: Backend::new(shards, stopping),
            members,
            access: Arc::clone(&options.access),
            backups: Backups::new(options.node.clone()),
            node: options.node.clone(),
        }
    }

    /// Checks a new node, and records the change that admits it.
    async fn admit(
        &self,
        permit: Permit,
        verb: &str,
        node: NodeId,
        new: &shard_api::Member,
        change: MemberChange,
    ) -> Answer<v1::NodeChange> {
        let work = async {
            newcomers::check(self.node.as_deref(), node, new).await?;
            members::change(&*self.members, change).await.map_err(CallFailure::from)
        };
        permit.audited(&format!("node {verb} {node} at {}", new.peer), work).await?;
        Ok(Response::new(v1::NodeChange {}))
    }

    async fn change(&self, permit: Permit, change: MemberChange) -> Answer<v1::NodeChange> {
        permit.change_nodes(&*self.members, change).await?;
        Ok(Response::new(v1::NodeChange {}))
    }
}

fn answer<T>(result: Result<T, CallFailure>) -> Answer<T> {
    Ok(Response::new(result?))
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    async fn status(
        &self,
        request: Request<v1::StatusRequest>,
    ) -> Result<Response<v1::StatusResponse>, Status> {
        let status = if request.metadata().contains_key(v1::BRIEF) {
            self.backend.shards.outline()
        } else {
            self.backend.shards.status()
        };
        let waits_for = status.waits_for();
        Ok(Response::new(v1::StatusResponse {
            cluster_id: status.cluster.to_string(),
            node_id: status.node.0,
            ready: status.ready && !self.backend.stopping.is_cancelled(),
            node_states: status.peers.iter().map(state_message).collect(),
            standbys: status.peers.iter().filter_map(standby_message).collect(),
            successor_cluster_id: status.lineage.successor().map(|it| it.cluster.to_string()),
            fenced_cluster_ids: status.lineage.fenced().map(|(id, _)| id.to_string()).collect(),
            leader_zone: status.leader_zone.map(|zone| zone.to_string()),
            placements: status.placements.into_iter().map(placement_message).collect(),
            replicas: u32::try_from(status.replicas).unwrap_or(u32::MAX),
            nodes: status.peers.into_iter().map(node_message).collect(),
            shards: status.shards.into_iter().map(shard_message).collect(),
            node_id_next: status.node_id_next,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            format: status.format.number(),
            format_known: Format::NEWEST.number(),
            waits_for,
            slots: status.map.as_ref().map(splits::slots_messages).unwrap_or_default(),
            split: status.split.as_ref().map(splits::split_message),
        }))
    }

    async fn diagnose(&self, request: Request<v1::DiagnoseRequest>) -> Answer<v1::Diagnosis> {
        let message =
            diagnosis::message(self.backend.shards.diagnosis(), diagnosis::caller_of(&request));
        Ok(Response::new(message))
    }

    async fn diagnose_peers(
        &self,
        request: Request<v1::DiagnosePeersRequest>,
    ) -> Answer<v1::DiagnosePeersResponse> {
        let message =
            diagnosis::of_peers(self.node.as_deref(), diagnosis::caller_of(&request)).await;
        Ok(Response::new(message))
    }

    async fn lift_fence(
        &self,
        request: Request<v1::LiftFenceRequest>,
    ) -> Answer<v1::LiftFenceResponse> {
        let lifted = async {
            let Some(node) = &self.node else { return Ok(None) };
            node.lift_fence().await.map_err(CallFailure::from)
        };
        let successor = Permit::of(&request).audited("unfence", lifted).await?;
        let successor_cluster_id = successor.map(|it| it.cluster.to_string());
        Ok(Response::new(v1::LiftFenceResponse { successor_cluster_id }))
    }

    async fn check_node(
        &self,
        request: Request<v1::CheckNodeRequest>,
    ) -> Answer<v1::CheckNodeResponse> {
        let (id, new) = newcomer(request.into_inner().node)?;
        Ok(Response::new(newcomers::check(self.node.as_deref(), id, &new).await?))
    }

    async fn finish_upgrade(
        &self,
        request: Request<v1::FinishUpgradeRequest>,
    ) -> Answer<v1::FinishUpgradeResponse> {
        let finished = self.members.finish_upgrade().map_err(CallFailure::from);
        let format = Permit::of(&request).audited("upgrade finish", finished).await?;
        Ok(Response::new(v1::FinishUpgradeResponse { format: format.number() }))
    }

    async fn set_user(&self, request: Request<v1::SetUserRequest>) -> Answer<v1::SetUserResponse> {
        let user = request.get_ref();
        let rules = audit::words(&user.rules, |_, rule| acl::is_secret(rule));
        let action = format!("user set {} {rules}", user.name);
        let work = users::set(&self.access, &self.backend.shards, user);
        answer(Permit::of(&request).audited(&action, work).await)
    }

    async fn list_users(&self, _: Request<v1::ListUsersRequest>) -> Answer<v1::ListUsersResponse> {
        Ok(Response::new(users::list(&self.access)))
    }

    async fn delete_user(
        &self,
        request: Request<v1::DeleteUserRequest>,
    ) -> Answer<v1::DeleteUserResponse> {
        let name = &request.get_ref().name;
        let action = format!("user delete {name}");
        let work = users::delete(&self.access, &self.backend.shards, name);
        let outcome =
            |it: &v1::DeleteUserResponse| if it.deleted { audit::OK } else { "no such user" };
        answer(Permit::of(&request).audited_as(&action, work, outcome).await)
    }

    async fn add_node(&self, request: Request<v1::AddNodeRequest>) -> Answer<v1::NodeChange> {
        let v1::AddNodeRequest { node, replaces_node_id } = request.get_ref().clone();
        if replaces_node_id == Some(0) {
            return Err(replace_failure(&ReplaceError::NotAMember(NodeId(0))).into());
        }
        let (node, new) = newcomer(node)?;
        let replaces = replaces_node_id.map(NodeId);
        let verb = replaces.map_or("add".to_owned(), |old| format!("replace living {old} by"));
        let change = MemberChange::Add { node, addresses: new.clone().into(), replaces };
        self.admit(Permit::of(&request), &verb, node, &new, change).await
    }

    async fn add_standby(&self, request: Request<v1::AddStandbyRequest>) -> Answer<v1::NodeChange> {
        let (node, new) = newcomer(request.get_ref().node.clone())?;
        let change = MemberChange::AddStandby { node, addresses: new.clone().into() };
        self.admit(Permit::of(&request), "add standby", node, &new, change).await
    }

    async fn switch_voters(
        &self,
        request: Request<v1::SwitchVotersRequest>,
    ) -> Answer<v1::NodeChange> {
        let voters = request.get_ref().node_ids.iter().copied().map(NodeId).collect();
        self.change(Permit::of(&request), MemberChange::Switch(voters)).await
    }

    async fn set_leader_zone(
        &self,
        request: Request<v1::SetLeaderZoneRequest>,
    ) -> Answer<v1::NodeChange> {
        let zone = request.get_ref().zone.as_deref().map(str::parse).transpose();
        let zone =
            zone.map_err(|why| CallFailure::invalid("INVALID_ZONE", format!("a zone {why}")))?;
        self.change(Permit::of(&request), MemberChange::LeaderZone(zone)).await
    }

    async fn remove_node(&self, request: Request<v1::RemoveNodeRequest>) -> Answer<v1::NodeChange> {
        let node = NodeId(request.get_ref().node_id);
        self.change(Permit::of(&request), MemberChange::Remove(node)).await
    }

    async fn drain_node(&self, request: Request<v1::DrainNodeRequest>) -> Answer<v1::NodeChange> {
        let node = NodeId(request.get_ref().node_id);
        let change = if request.get_ref().undo {
            MemberChange::Undrain(node)
        } else {
            MemberChange::Drain(node)
        };
        self.change(Permit::of(&request), change).await
    }

    async fn set_replicas(
        &self,
        request: Request<v1::SetReplicasRequest>,
    ) -> Answer<v1::NodeChange> {
        let count = request.get_ref().replicas;
        self.change(Permit::of(&request), MemberChange::Replicas(count.into())).await
    }

    async fn split_shard(
        &self,
        request: Request<v1::SplitShardRequest>,
    ) -> Answer<v1::SplitShardResponse> {
        let split = *request.get_ref();
        let action = format!("shards split {} at {}", split.shard, split.slot);
        let work = splits::split(self.node.as_deref(), split);
        answer(Permit::of(&request).audited(&action, work).await)
    }

    async fn cancel_split(
        &self,
        request: Request<v1::CancelSplitRequest>,
    ) -> Answer<v1::CancelSplitResponse> {
        let work = splits::cancel(self.node.as_deref());
        answer(Permit::of(&request).audited("shards split cancel", work).await)
    }

    async fn scrub(&self, request: Request<v1::ScrubRequest>) -> Answer<v1::ScrubResponse> {
        answer(archive::scrub(self.node.as_deref(), request.into_inner()).await)
    }

    async fn vacuum(&self, request: Request<v1::VacuumRequest>) -> Answer<v1::VacuumResponse> {
        let progress = crate::erase::vacuum(self.node.as_deref(), request.get_ref().id).await;
        // A vacuum takes many calls, and changes no data. Its end is what an auditor asks for.
        if progress.as_ref().is_ok_and(|it| it.done) {
            Permit::of(&request).audit("vacuum", audit::OK);
        }
        answer(progress)
    }

    async fn write_off(
        &self,
        request: Request<v1::WriteOffRequest>,
    ) -> Answer<v1::WriteOffResponse> {
        let is_dry_run = request.get_ref().dry_run;
        let work = archive::write_off(self.node.as_deref(), is_dry_run);
        if is_dry_run {
            answer(work.await)
        } else {
            answer(Permit::of(&request).audited("archive write-off", work).await)
        }
    }

    async fn lower_clock(
        &self,
        request: Request<v1::LowerClockRequest>,
    ) -> Answer<v1::LowerClockResponse> {
        let shard = request.get_ref().shard;
        let action = format!("shards lower-clock {shard}");
        answer(Permit::of(&request).audited(&action, clock::lower(&self.backend, shard)).await)
    }

    async fn list_keys_ahead(
        &self,
        request: Request<v1::ListKeysAheadRequest>,
    ) -> Answer<v1::ListKeysAheadResponse> {
        answer(clock::list_keys(&self.backend, request.into_inner()).await)
    }

    async fn backup_cluster(
        &self,
        request: Request<v1::BackupClusterRequest>,
    ) -> Answer<v1::ClusterData> {
        answer(
            Permit::of(&request).audited("backup users and settings", self.backups.cluster()).await,
        )
    }

    async fn report_backup(
        &self,
        request: Request<v1::ReportBackupRequest>,
    ) -> Answer<v1::ReportBackupResponse> {
        answer(super::backup::report(&self.backend.of(&request)).await)
    }

    type BackupStream = Responses<v1::BackupResponse>;

    async fn backup(&self, request: Request<v1::BackupRequest>) -> Answer<Self::BackupStream> {
        Ok(Response::new(self.backups.shard(self.backend.of(&request), request.into_inner())?))
    }

    type BackupIncrementStream = Responses<v1::BackupIncrementResponse>;

    async fn backup_increment(
        &self,
        request: Request<v1::BackupIncrementRequest>,
    ) -> Answer<Self::BackupIncrementStream> {
        Ok(Response::new(self.backups.increment(self.backend.of(&request), request.into_inner())?))
    }

    async fn restore(&self, request: Request<v1::RestoreRequest>) -> Answer<v1::RestoreResponse> {
        let backend = self.backend.of(&request);
        let action = restore::action(request.get_ref());
        let work = restore::run(&backend, &self.access, request.into_inner());
        let Some(action) = action else { return Ok(Response::new(work.await?)) };
        let outcome = |it: &v1::RestoreResponse| {
            if it.existing.is_empty() { audit::OK } else { "keys that exist were left out" }
        };
        answer(backend.permit.audited_as(&action, work, outcome).await)
    }

    async fn record_restore(
        &self,
        request: Request<v1::RecordRestoreRequest>,
    ) -> Answer<v1::RecordRestoreResponse> {
        answer(restore::record(&self.backend.of(&request), request.get_ref().record).await)
    }

    type ReplaceNodeStream = Responses<v1::ReplaceNodeProgress>;

    async fn replace_node(
        &self,
        request: Request<v1::ReplaceNodeRequest>,
    ) -> Result<Response<Self::ReplaceNodeStream>, Status> {
        let permit = Permit::of(&request);
        let request = request.into_inner();
        let new = request.new_node.unwrap_or_default();
        if request.old_node_id == 0 || new.id == 0 || new.peer.is_empty() {
            let message = "the request needs `old_node_id`, and `id` and `peer` of `new_node`";
            return Err(CallFailure::invalid("INCOMPLETE", message).into());
        }
        let id = NodeId(new.id);
        let action = format!("node replace {} by {id} at {}", request.old_node_id, new.peer);
        let new = member(new);
        if let Err(failure) = newcomers::check(self.node.as_deref(), id, &new).await {
            let status = Status::from(failure);
            permit.audit(&action, status.message());
            return Err(status);
        }
        permit.audit(&action, audit::STARTED);
        let stopping = self.backend.stopping.clone();
        let steps = members::replace(self.members.clone(), NodeId(request.old_node_id), id, new);
        let steps = steps.inspect(move |step| match step {
            Ok(step) if step.shards_done < step.shards_count => {}
            Ok(_) => permit.audit(&action, audit::OK),
            Err(error) => permit.audit(&action, &error.to_string()),
        });
        let steps = steps.map(|step| match step {
            Ok(step) => Ok(progress_message(step)),
            Err(error) => Err(replace_failure(&error).into()),
        });
        Ok(Response::new(Box::pin(until_stopping(steps, stopping))))
    }
}

/// Passes `steps` on and ends them with an error if this node stops before the last one. The
/// replacement itself continues without this node.
fn until_stopping<S>(
    steps: S,
    stopping: CancellationToken,
) -> impl Stream<Item = Result<v1::ReplaceNodeProgress, Status>>
where
    S: Stream<Item = Result<v1::ReplaceNodeProgress, Status>> + Unpin,
{
    futures::stream::unfold(Some((steps, stopping)), |state| async move {
        let (mut steps, stopping) = state?;
        tokio::select! {
            step = steps.next() => step.map(|step| (step, Some((steps, stopping)))),
            () = stopping.cancelled() => {
                let message = "this node is stopping; repeat the same command at another node";
                Some((Err(CallFailure::unknown("STOPPING", message).into()), None))
            }
        }
    })
}

fn replace_failure(error: &ReplaceError) -> CallFailure {
    let (code, reason) = match error {
        ReplaceError::NotAMember(_) => (Code::NotFound, "NOT_A_MEMBER"),
        ReplaceError::WrongId { .. } => (Code::InvalidArgument, "WRONG_NODE_ID"),
        ReplaceError::MemberAlready(_) => (Code::InvalidArgument, "MEMBER_ALREADY"),
        ReplaceError::Unreachable(..) => (Code::InvalidArgument, "UNREACHABLE_ADDRESS"),
        ReplaceError::RecordedAs { .. } => {
            return CallFailure::invalid("WRONG_NODE_ID", error.to_string()).after_changes();
        }
        ReplaceError::Cluster(error) => return error.clone().into(),
    };
    CallFailure::refused(code, reason, error.to_string())
}

fn node_message(peer: PeerStatus) -> v1::Node {
    v1::Node {
        id: peer.node.0,
        resp: peer.resp,
        resp_cluster: peer.resp_cluster,
        grpc: peer.grpc,
        peer: peer.peer,
        connected: peer.connected,
        clock_offset_ms: peer.clock_offset_ms,
    }
}

fn shard_message(shard: ShardStatus) -> v1::Shard {
    let lags = shard.lag.into_iter();
    v1::Shard {
        id: u32::from(shard.shard.0),
        meta: shard.shard.is_meta(),
        leader: shard.leader.map(|node| node.0),
        term: shard.term,
        last_index: shard.last_index,
        committed_index: shard.committed_index,
        applied_index: shard.applied_index,
        synced_index: shard.synced_index,
        checkpoint_index: shard.checkpoint_index,
        voters: shard.voters.into_iter().map(|node| node.0).collect(),
        lags: lags.map(|(node, entries)| v1::Lag { node_id: node.0, entries }).collect(),
        state_hash: shard.state_hash,
        keys: Some(shard.keys),
        cross_slot_uses: shard.cross_slot_uses,
        leaderless_ms: shard
            .leaderless
            .map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX)),
    }
}

fn progress_message(step: ReplaceStatus) -> v1::ReplaceNodeProgress {
    let count = |shards: usize| u32::try_from(shards).unwrap_or(u32::MAX);
    v1::ReplaceNodeProgress {
        shards_done: count(step.shards_done),
        shards_total: count(step.shards_count),
        message: step.message,
    }
}

/// The id and the addresses of a new node.
fn newcomer(node: Option<v1::Node>) -> Result<(NodeId, shard_api::Member), CallFailure> {
    let new = node.filter(|it| it.id != 0 && !it.peer.is_empty()).ok_or_else(|| {
        CallFailure::invalid("INCOMPLETE", "the request needs `id` and `peer` of `node`")
    })?;
    let id = NodeId(new.id);
    let new = member(new);
    check_reachable(id, &new).map_err(|error| replace_failure(&error))?;
    Ok((id, new))
}

fn member(node: v1::Node) -> shard_api::Member {
    let v1::Node { resp, resp_cluster, grpc, peer, .. } = node;
    shard_api::Member { peer, resp, resp_cluster, grpc }
}

fn state_message(peer: &PeerStatus) -> v1::NodeState {
    v1::NodeState { node_id: peer.node.0, state: peer.state_name().to_owned() }
}

fn standby_message(peer: &PeerStatus) -> Option<v1::Standby> {
    let lag_ms = peer.standby_lag.map(|lag| u64::try_from(lag.as_millis()).unwrap_or(u64::MAX));
    peer.is_active_standby().then_some(v1::Standby { node_id: peer.node.0, lag_ms })
}

fn placement_message(placed: ShardPlacement) -> v1::Placement {
    let ids = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| node.0).collect();
    v1::Placement {
        shard: placed.shard.0.into(),
        meta: placed.shard.is_meta(),
        leader: placed.leader.map(|node| node.0),
        voters: ids(placed.voters),
        moving_to: ids(placed.moving_to.unwrap_or_default()),
    }
}
