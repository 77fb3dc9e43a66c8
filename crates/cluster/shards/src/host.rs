//! Dispatches requests from peers to the part of this node that answers them. It never blocks, and
//! never forwards a run of commands to another node.
//!
//! A request may arrive on any thread of the link. One for a shard goes straight to that shard's thread,
//! and all others to the main thread.

use std::sync::Arc;

use base::{NodeId, ShardId};
use bytes::Bytes;
use replication::group::refills::Refills;
use replication::group::sessions::Sessions;
use replication::group::snapshot_receive::IncomingSnapshots;
use replication::peers::router::Router;
use replication::peers::router::call::{IncomingCall, Method, Responder};
use replication::peers::router::host::{AppendSession, Host, IncomingAppend};
use replication::requests::gateway::codec::{
    decode_collection, decode_follower_read, decode_queries, encode_error, encode_read_reply,
};
use replication::requests::peer_replies::{self, RunReplies};
use replication::requests::queued::{Asker, QueuedRun, ReadRequest, RequestError};
use replication::requests::shard::Shard;
use replication::requests::waits::message::decode_message;
use replication::requests::waits::server::{ReplyTo, WaitRequest};
use replication::requests::{barrier, newcomer, replica_acks};
use shard_api::tasks::Thread;
use shard_api::{Bus, BusMessage, ClientMemory};
use streams::Batch;
use tokio::sync::oneshot;

use crate::lineage::LineageKeeper;
use crate::local::groups::Groups;
use crate::membership::forming::Formation;
use crate::repair::repairer;
use crate::repair::write_off::WriteOffs;
use crate::split::fork::answer_stage;
use crate::standby::splits::SplitGuard;
use crate::status::figures::FiguresExchange;
use crate::users::sync::UserSync;
use crate::vacuum::turns::Vacuum;

/// The refusal of a call for a shard without a group on this node.
const NOT_HERE: &str = "the shard doesn't run here";

/// Passes each call of a peer to the part of this node that answers it.
pub(super) struct PeerRequests {
    pub(super) main: Thread,
    pub(super) router: Arc<Router>,
    pub(super) client_memory: ClientMemory,
    pub(super) bus: Arc<Bus>,
    pub(super) groups: Arc<Groups>,
    pub(super) formation: Arc<Formation>,
    pub(super) users: Arc<UserSync>,
    pub(super) sessions: Arc<Sessions>,
    pub(super) split_guard: Arc<SplitGuard>,
    pub(super) snapshots: Arc<IncomingSnapshots>,
    pub(super) refills: Arc<Refills>,
    pub(super) figures: Arc<FiguresExchange>,
    pub(super) write_offs: Arc<WriteOffs>,
    pub(super) vacuum: Arc<Vacuum>,
    pub(super) lineage: Arc<LineageKeeper>,
}

impl Host for PeerRequests {
    fn call(self: Arc<Self>, call: IncomingCall) {
        match call.method {
            Method::Run => self.run(call),
            Method::Collect => self.collect(call),
            Method::Read | Method::FollowerRead => self.read(call),
            Method::Term => barrier::tell_term(self.groups.get(call.shard), call.responder),
            Method::Waits => self.wait(call),
            Method::ReplicaAcks => self.count_acks(call),
            Method::Refill => self.refill(call),
            Method::Form => self.on_main(call, |host, call| host.formation.answer(call)),
            Method::Members => self.on_main(call, Self::tell_members),
            Method::Probe => self.on_main(call, Self::probe),
            Method::Meta => self.on_main(call, Self::propose),
            Method::UsersLease => self.on_main(call, Self::grant_lease),
            Method::UsersChanged => self.on_main(call, Self::receive_users),
            Method::Lineage => self.on_main(call, Self::receive_lineage),
            Method::Fork => self.on_main(call, |host, call| answer_stage(&host.groups, call)),
            Method::Parts => self.on_main(call, |host, call| repairer::serve(&host.groups, call)),
            Method::Position => self.on_main(call, |host, call| host.write_offs.serve(call)),
            Method::Vacuum => self.on_main(call, |host, call| host.vacuum.serve(call)),
            Method::Subscribers => self.on_main(call, |host, call| {
                call.responder.send(host.bus.answer(&call.content.head))
            }),
            Method::Figures => self.on_main(call, |host, call| host.figures.clone().serve(call)),
            Method::SnapshotBegin if self.split_guard.guards(call.shard) => {
                self.begin_snapshot_as_standby(call)
            }
            Method::Vote
            | Method::PreVote
            | Method::Transfer
            | Method::Loss
            | Method::History
            | Method::SnapshotBegin
            | Method::SnapshotChunk
            | Method::SnapshotEnd => self.call_group(call),
        }
    }

    fn append(&self, session: AppendSession, arrived: IncomingAppend) -> bool {
        self.sessions.append(&self.router.link, session, arrived, || self.groups.get(session.shard))
    }

    fn append_ended(&self, from: NodeId, session: u64) {
        self.sessions.end(from, session);
    }

    fn forget_appends(&self, peer: NodeId) {
        self.sessions.forget(peer);
    }

    fn deliver_to_bus(&self, from: NodeId, message: BusMessage) {
        self.bus.receive(from, message);
    }

    fn connected(&self, peer: NodeId, up: bool) {
        if up {
            tracing::info!(%peer, "connected to a peer");
        } else {
            tracing::info!(%peer, "disconnected from a peer");
            self.snapshots.forget(peer);
            self.refills.forget(peer);
            self.main.spawn(self.router.clone().check_liveness(peer));
        }
    }
}

impl PeerRequests {
    fn on_main(self: Arc<Self>, call: IncomingCall, answer: fn(&Self, IncomingCall)) {
        self.main.clone().spawn(async move { answer(&self, call) });
    }

    fn begin_snapshot_as_standby(self: Arc<Self>, call: IncomingCall) {
        self.main.clone().spawn(async move {
            if self.split_guard.may_lose_keys(call.shard).await {
                self.call_group(call);
            } else {
                call.responder.refuse("this standby first needs the new shard of a split");
            }
        });
    }

    fn call_group(&self, call: IncomingCall) {
        let Some(group) = self.groups.get(call.shard) else {
            return call.responder.refuse(NOT_HERE);
        };
        group.thread.clone().spawn(replication::group::serve::serve(
            group,
            self.snapshots.clone(),
            call,
        ));
    }

    /// Reports to another node what a shard's followers have synced.
    fn count_acks(&self, call: IncomingCall) {
        let Some(group) = self.groups.get(call.shard) else {
            return call.responder.refuse(NOT_HERE);
        };
        group.thread.clone().spawn(async move {
            call.responder.send_result(replica_acks::serve(&group, &call.content.head).await);
        });
    }

    /// Sends a shard's checkpoint to a peer whose store is damaged.
    fn refill(&self, call: IncomingCall) {
        let Some(group) = self.groups.get(call.shard) else {
            return call.responder.refuse(NOT_HERE);
        };
        let refills = self.refills.clone();
        let replica = group.replica.clone();
        let is_standby = self.router.is_standby(call.from);
        group.thread.spawn(async move { refills.serve(replica, call, is_standby).await });
    }

    fn tell_members(&self, call: IncomingCall) {
        let meta = self.groups.meta().unwrap_or_default();
        call.responder.send(Bytes::from(meta.encode()));
    }

    fn probe(&self, call: IncomingCall) {
        let router = self.router.clone();
        shard_api::tasks::spawn(async move {
            call.responder.send_result(newcomer::serve(&router, &call.content.head).await);
        });
    }

    /// Proposes a peer's command to the meta group. The command may change the users, so it goes through
    /// `UserSync`, which sends such changes to the other nodes.
    fn propose(&self, call: IncomingCall) {
        let users = self.users.clone();
        shard_api::tasks::spawn(async move {
            call.responder.send_result(users.propose_here(call.content.head).await);
        });
    }

    fn grant_lease(&self, call: IncomingCall) {
        let users = self.users.clone();
        shard_api::tasks::spawn(async move {
            call.responder.send_result(users.grant(call.from, &call.content.head).await);
        });
    }

    fn receive_users(&self, call: IncomingCall) {
        let received = self.users.receive(&call.content.head, true);
        call.responder.send_result(received.map(|()| Bytes::new()));
    }

    fn receive_lineage(&self, call: IncomingCall) {
        let received = self.lineage.receive(&call.content.head);
        call.responder.send_result(received.map(|()| Bytes::new()));
    }

    /// Queues a run of commands from another node's gateway for the shard's proposer. Refuses it if
    /// this node doesn't lead the shard.
    fn run(&self, call: IncomingCall) {
        let Some(shard) = self.leading(&call) else { return self.refuse_as_follower(call) };
        let Ok(batch) = Batch::decode(&call.content.head) else {
            return call.responder.refuse("a malformed run");
        };
        let Ok([run]) = <[_; 1]>::try_from(batch.runs) else {
            return call.responder.refuse("a call must contain exactly one run");
        };
        if run.origin.node != call.from {
            return call.responder.refuse("the run belongs to another node");
        }
        let bytes = run.commands.iter().map(|command| command.approximate_bytes()).sum();
        let replies = RunReplies::new(&run, self.client_memory.clone());
        let (answer, outcome) = oneshot::channel();
        drop(shard.proposer.send(QueuedRun { run, bytes, answer }));
        send_reply(&shard, call.responder, outcome, |outcome| replies.encode(outcome));
    }

    /// Gives another node's gateway a reply that was withheld.
    fn collect(&self, call: IncomingCall) {
        let Some(group) = self.groups.data(call.shard) else {
            return call.responder.refuse(NOT_HERE);
        };
        let Ok(request) = decode_collection(call.from, &call.content.head) else {
            return call.responder.refuse("a malformed request for a reply");
        };
        let memory = self.client_memory.clone();
        group.thread.clone().spawn(async move {
            call.responder.send(peer_replies::collect(&group, &memory, request));
        });
    }

    /// Answers queries from another node's gateway.
    fn read(&self, call: IncomingCall) {
        let Some(shard) = self.leading(&call) else { return self.refuse_as_follower(call) };
        let decoded = match call.method {
            Method::FollowerRead => decode_follower_read(call.from, &call.content.head)
                .map(|(follower, queries)| (Asker::Follower(follower), queries)),
            _ => decode_queries(call.content.head).map(|queries| (Asker::Other, queries)),
        };
        let Ok((asker, queries)) = decoded else {
            return call.responder.refuse("malformed queries");
        };
        let (answer, outcome) = oneshot::channel();
        drop(shard.reader.send(ReadRequest { queries: Arc::new(queries), asker, answer }));
        let memory = self.client_memory.clone();
        send_reply(&shard, call.responder, outcome, move |reply| {
            memory.charged(encode_read_reply(reply))
        });
    }

    /// Handles a message about blocked reads of another node's clients.
    fn wait(&self, call: IncomingCall) {
        let Some(shard) = self.data_shard(call.shard) else {
            return call.responder.refuse(NOT_HERE);
        };
        let Ok(message) = decode_message(&call.content.head) else {
            return call.responder.refuse("a malformed message about waits");
        };
        let answer = ReplyTo::Peer(call.responder);
        drop(shard.waits.send(WaitRequest { from: call.from, message, answer }));
    }

    /// The shard, if its group runs here. `None` for the meta group, which has no clients.
    fn data_shard(&self, shard: ShardId) -> Option<Arc<Shard>> {
        self.groups.shards()?.shard(shard)
    }

    /// The data shard of a call, if this node leads it.
    fn leading(&self, call: &IncomingCall) -> Option<Arc<Shard>> {
        self.data_shard(call.shard).filter(|shard| shard.group.leads())
    }

    /// Refuses a request because this node doesn't lead the shard, and names the leader if it is
    /// known.
    fn refuse_as_follower(&self, call: IncomingCall) {
        let leader = self.groups.get(call.shard).and_then(|group| group.leader());
        call.responder.send(encode_error(RequestError::NotLeader(leader)));
    }
}

fn send_reply<T: Send + 'static>(
    shard: &Shard,
    responder: Responder,
    outcome: oneshot::Receiver<Result<T, RequestError>>,
    encode: impl FnOnce(Result<T, RequestError>) -> Bytes + Send + 'static,
) {
    shard.group.thread.spawn(async move {
        let outcome = outcome.await.unwrap_or(Err(RequestError::OutcomeUnknown));
        responder.send(encode(outcome));
    });
}
