//! The state of one client: protocol, authentication, reply mode, transaction.

use std::sync::Arc;

use base::{NodeId, ShardId};
use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::error::SyntaxError;
use dialect::spec::Spec;
use port_common::access::Login;
use resp::{Protocol, Writer};

use crate::shared::census::Counts;
use crate::shared::clients::Client;
use crate::shared::port::PortState;

pub(crate) mod placement;
pub(crate) mod transaction;

use transaction::TransactionQueue;

/// Which requests get replies: CLIENT REPLY.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReplyMode {
    #[default]
    On,
    Off,
    /// Neither CLIENT REPLY SKIP itself nor the next request gets a reply.
    Skip,
}

/// What a client believes about client-side caching. Weir never reports that a key has changed, so the
/// client must get no reply that it would cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Tracking {
    #[default]
    Off,
    /// After CLIENT TRACKING ON OPTIN: the client caches only a read that follows CLIENT CACHING YES.
    OptIn,
    /// The client has sent CLIENT CACHING YES. Some clients, such as rueidis, ignore its error, and would
    /// cache the reply to their next command or transaction.
    WouldCache,
}

/// One client's state.
#[derive(Debug)]
pub(crate) struct ClientState {
    pub(crate) protocol: Protocol,
    /// `None` until the client has authenticated.
    login: Option<Login>,
    /// The client connected while this node might have lacked a change of the cluster's users. Its login
    /// is determined again once the node's users are current.
    pub(crate) is_provisional: bool,
    /// Set by QUIT and by errors of the protocol: further requests are ignored, and the connection
    /// closes once its replies are sent.
    pub(crate) is_quitting: bool,
    pub(crate) reply_mode: ReplyMode,
    pub(crate) tracking: Tracking,
    /// The client has asked for a database other than 0. Many ignore the error, and believe that they use it.
    pub(crate) wants_other_database: bool,
    /// READONLY: this node may answer reads from its own replica, which can lag behind the leader.
    pub(crate) reads_local_replica: bool,
    /// The shards that this client wrote to, for WAIT.
    pub(crate) written_shards: Vec<ShardId>,
    /// Whether the client subscribes to any channel or pattern.
    pub(crate) is_subscriber: bool,
    /// Whether the client has sent SENTINEL MASTERS.
    pub(crate) has_asked_for_masters: bool,
    pub(crate) transaction: TransactionQueue,
    /// The blocked clients that this client's last request has killed. The reply to that request waits
    /// until their connections have ended.
    pub(crate) killed: Vec<Arc<Client>>,
    /// What the peers have answered for the current PUBSUB or EXEC, or a peer that is silent.
    pub(crate) subscribers_at_peers: Option<Result<Counts, NodeId>>,
    /// The part of the client's state that other connections see.
    pub(crate) client: Arc<Client>,
}

impl ClientState {
    pub(crate) fn new(port: &PortState, client: Arc<Client>) -> Self {
        let mut session = Self {
            protocol: Protocol::Resp2,
            login: None,
            is_provisional: !port.options.access.is_current(),
            is_quitting: false,
            reply_mode: ReplyMode::On,
            tracking: Tracking::Off,
            wants_other_database: false,
            reads_local_replica: false,
            written_shards: Vec::new(),
            is_subscriber: false,
            has_asked_for_masters: false,
            transaction: TransactionQueue::default(),
            killed: Vec::new(),
            subscribers_at_peers: None,
            client,
        };
        session.set_login(port, port.options.access.anonymous());
        session
    }

    pub(crate) fn is_authenticated(&self) -> bool {
        self.login.is_some()
    }

    pub(crate) fn login(&self) -> Option<&Login> {
        self.login.as_ref()
    }

    pub(crate) fn add_written(&mut self, shards: impl Iterator<Item = ShardId>) {
        for shard in shards {
            if !self.written_shards.contains(&shard) {
                self.written_shards.push(shard);
            }
        }
    }

    /// Whether the client may only send the commands of RESP2's subscribed state.
    pub(crate) fn is_in_subscribed_state(&self) -> bool {
        self.protocol == Protocol::Resp2 && self.is_subscriber
    }

    /// Whether the client uses this connection only for Sentinel: it has sent SENTINEL MASTERS, and has set no
    /// client or library name. StackExchange.Redis sends SENTINEL MASTERS on all its connections, but sets a
    /// name on its data connections.
    pub(crate) fn is_with_sentinel(&self) -> bool {
        let info = self.client.info();
        self.has_asked_for_masters && info.name.is_empty() && info.library_name.is_empty()
    }

    /// Whether the current request gets a reply. To be called once for each request: it ends
    /// [`ReplyMode::Skip`].
    pub(crate) fn take_wants_reply(&mut self) -> bool {
        match self.reply_mode {
            ReplyMode::On => true,
            ReplyMode::Off => false,
            ReplyMode::Skip => {
                self.reply_mode = ReplyMode::On;
                false
            }
        }
    }

    /// Refuses the command whose reply the client would cache. After MULTI that is the transaction's
    /// first command, whose refusal aborts the transaction. This method must be called for every
    /// request, even a CLIENT CACHING that the user may not send.
    pub(crate) fn refuse_if_cached(
        &mut self,
        spec: &Spec,
        args: Args<'_>,
    ) -> Result<(), SyntaxError> {
        match (self.tracking, spec.name) {
            (Tracking::OptIn, "CACHING") if is_word(&args[2], "YES") => {
                self.tracking = Tracking::WouldCache;
                Ok(())
            }
            (Tracking::Off | Tracking::OptIn, _)
            | (Tracking::WouldCache, "CACHING" | "MULTI" | "QUIT" | "RESET" | "TRACKING") => Ok(()),
            (Tracking::WouldCache, _) => {
                self.tracking = Tracking::OptIn;
                Err(SyntaxError::NoCaching)
            }
        }
    }

    /// Refuses a command or a transaction that is meant for another database. This method must be called for
    /// every request, even a SELECT that the user may not send.
    pub(crate) fn refuse_if_other_database(
        &mut self,
        port: &PortState,
        spec: &Spec,
        args: Args<'_>,
    ) -> Result<(), SyntaxError> {
        match spec.name {
            "SELECT" if args[1] != "0" => {
                self.wants_other_database = true;
                if self.transaction.is_open() {
                    return Err(SyntaxError::SelectOther);
                }
            }
            _ if !self.wants_other_database => {}
            "FLUSHDB" => return Err(SyntaxError::FlushOfOther),
            _ if spec.uses_database() && !port.options.shares_database => {
                return Err(SyntaxError::KeysOfOther);
            }
            _ => {}
        }
        Ok(())
    }

    pub(crate) fn set_login(&mut self, port: &PortState, login: Option<Login>) {
        port.clients.set_authenticated(&self.client, login.is_some());
        // A closing connection keeps its name, for the audit log of its last requests.
        if !self.is_quitting {
            self.client
                .update_info(|info| info.user = login.as_ref().map(|login| login.name.clone()));
        }
        self.login = login;
    }

    /// Records a denial or a failed login for ACL LOG.
    pub(crate) fn record_denial(&self, port: &PortState, what: (&'static str, &[u8]), user: &[u8]) {
        let context = if self.transaction.is_open() { "multi" } else { "toplevel" };
        port.options.access.denials.record(what, context, user, self.client.line(port.now_ms()));
    }
}

/// The context of a command that the connection answers itself: the state of the port and of the
/// client, and the reply to write.
pub(crate) struct HandlerContext<'a> {
    pub(crate) port: &'a PortState,
    pub(crate) session: &'a mut ClientState,
    pub(crate) out: Writer<'a>,
}

impl HandlerContext<'_> {
    /// Writes and counts a handler's error, if it has one, and returns its text.
    pub(crate) fn write_error(&mut self, done: Result<(), SyntaxError>) -> Option<String> {
        let Err(error) = done else { return None };
        self.port.note_if_unsupported(&self.session.client, &error);
        let text = error.to_string();
        self.out.error(&text);
        self.port.record_error(&text);
        Some(text)
    }
}
