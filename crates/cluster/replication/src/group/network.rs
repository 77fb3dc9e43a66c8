//! openraft's network over the router: one client for each follower and purpose. Every request has
//! a deadline that is set here, because openraft's own limits (`RPCOption`) suit only nearby peers.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use futures::Stream;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkFactory};
use replica::runtime::types::{DecodeError, TypeConfig, Vote};
use replica::snapshot::{Snapshot, SnapshotData};
use replica::state::Replica;
use transport::Lane;

use crate::group::append::{AppendStream, Target};
use crate::group::open_session::IdleSession;
use crate::group::snapshot_send;
use crate::group::spares::Followers;
use crate::peers::router::Router;
use crate::peers::router::call::{CallError, Content, Method};
use crate::peers::wire::{self, Append, Appended};

/// How long an append session waits for a reply before it gives up. Far above the longest sync of a
/// working disk, because a new session sends its whole window again.
const APPEND_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between attempts to reach a peer. openraft requires one after an error.
const RETRY: Duration = Duration::from_millis(100);

/// Creates the network clients of one shard.
#[derive(Clone)]
pub(crate) struct Network {
    pub router: Arc<Router>,
    pub replica: Arc<Replica>,
    /// Timeout of a heartbeat, a vote or a transfer of leadership: a leader's lease. A later reply
    /// to a heartbeat would renew nothing, and a candidate would have started another election by
    /// then.
    pub timeout: Duration,
    pub(crate) followers: Followers,
}

/// A network client for one peer.
pub(crate) struct Client {
    router: Arc<Router>,
    replica: Arc<Replica>,
    peer: NodeId,
    shard: ShardId,
    lane: Lane,
    /// The timeout of a heartbeat, a vote or a leadership transfer, copied from [`Network::timeout`].
    timeout: Duration,
    followers: Followers,
    idle: IdleSession,
}

impl Network {
    fn client(&self, target: u64, lane: Lane) -> Client {
        let Self { router, replica, timeout, followers } = self.clone();
        Client {
            router,
            shard: replica.shard(),
            replica,
            peer: NodeId(target),
            lane,
            timeout,
            followers,
            idle: IdleSession::default(),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, _node: &()) -> Client {
        self.client(target, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, target: u64, _node: &()) -> Client {
        self.client(target, Lane::Urgent)
    }
}

impl Client {
    async fn call<T>(
        &self,
        method: Method,
        content: impl Into<Content>,
        decode: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<T, RPCError<TypeConfig>> {
        let answer = self.router.call(self.peer, self.shard, method, content, self.timeout).await;
        let answer = answer.map_err(|error| match error {
            CallError::NotSent(_) => RPCError::Unreachable(Unreachable::new(&error)),
            _ => RPCError::Network(NetworkError::new(&error)),
        })?;
        decode(&answer.head).map_err(|error| RPCError::Network(NetworkError::new(&error)))
    }
}

impl NetBackoff<TypeConfig> for Client {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(RETRY)))
    }
}

impl NetStreamAppend<TypeConfig> for Client {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        _option: RPCOption,
    ) -> BoxFuture<
        's,
        Result<BoxStream<'s, Result<Appended, RPCError<TypeConfig>>>, RPCError<TypeConfig>>,
    >
    where
        S: Stream<Item = Append> + OptionalSend + Unpin + 'static,
    {
        let target = Target {
            router: self.router.clone(),
            peer: self.peer,
            shard: self.shard,
            lane: self.lane,
            timeout: match self.lane {
                Lane::Urgent => self.timeout,
                _ => APPEND_TIMEOUT,
            },
            replica: self.replica.clone(),
            idle: self.idle.clone(),
        };
        let stream: BoxStream<'s, _> = Box::pin(AppendStream::new(target, &self.followers, input));
        Box::pin(std::future::ready(Ok(stream)))
    }
}

impl NetVote<TypeConfig> for Client {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = wire::encode_vote_request(&request);
        self.call(Method::Vote, request, wire::decode_vote_response).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = wire::encode_vote_request(&request);
        self.call(Method::PreVote, request, wire::decode_vote_response).await
    }
}

impl NetTransferLeader<TypeConfig> for Client {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = wire::encode_transfer(&request);
        self.call(Method::Transfer, request, wire::decode_transferred).await
    }
}

impl NetSnapshot<TypeConfig> for Client {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let send = snapshot_send::send(&self.router, self.peer, &self.replica, &vote, snapshot);
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = send => sent.map(SnapshotResponse::new),
        }
    }
}
