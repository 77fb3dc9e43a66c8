//! The state of one RESP port: its own options and address, and everything that the ports of a node
//! share.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use base::Clock;
use bytes::Bytes;
use dialect::protocol::error::SyntaxError;
use dialect::spec::Spec;
use port_common::access::audit;
use port_common::metrics::{self, Port};
use port_common::shards::PortShards;
use shard_api::NodeStatus;
use shard_api::settings::Compatibility;
use streams::reply::{Entry, Reply};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::channels::Channels;
use super::clients::{Client, Clients};
use super::counters::{Counters, Stats};
use super::keyspace::Classes;
use super::latency::Latency;
use super::options::Options;
use super::pause::Pause;
use super::request_memory::MemoryTotal;
use super::scripts::Scripts;
use super::settings::Settings;
use super::slow_log::{SlowLog, SlowRequest};
use super::statistics::Statistics;
use super::{compatibility, debezium, redact};
use crate::limits;

/// One RESP port. Everything behind an `Arc` is shared by the ports of a node.
#[derive(Clone)]
pub(crate) struct PortState {
    pub(crate) options: Options,
    pub(crate) address: SocketAddr,
    pub(crate) shards: Arc<PortShards>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) clients: Arc<Clients>,
    pub(crate) channels: Arc<Channels>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) statistics: Arc<Statistics>,
    pub(crate) settings: Arc<Settings>,
    pub(crate) slow_log: Arc<SlowLog>,
    pub(crate) latency: Arc<Latency>,
    pub(crate) pause: Arc<Pause>,
    pub(crate) scripts: Arc<Scripts>,
    /// The memory taken by the requests that the shards have yet to answer.
    pub(crate) request_memory: Arc<MemoryTotal>,
    /// The number of connections that wait because they have used up their share of pending writes.
    pub(crate) held_back_count: Arc<AtomicUsize>,
    /// One permit for each of [`limits::FURTHER_READS_MAX`].
    pub(crate) further_reads: Arc<Semaphore>,
    /// Cancelled when a client sends SHUTDOWN.
    pub(crate) shutdown: CancellationToken,
    /// When the port was opened, by the monotonic clock.
    pub(crate) started_ms: u64,
}

/// A request that has its reply.
pub(crate) struct AnsweredRequest<'a> {
    pub(crate) spec: &'static Spec,
    pub(crate) took: Duration,
    pub(crate) result: RequestResult<'a>,
    pub(crate) args: &'a [Bytes],
    pub(crate) client: &'a Client,
}

/// How a request has ended, with the text for the audit log.
#[derive(Clone, Copy)]
pub(crate) enum RequestResult<'a> {
    Done(&'a str),
    Failed(&'a str),
}

impl<'a> RequestResult<'a> {
    pub(crate) const OK: Self = Self::Done(audit::OK);

    /// The result of a request: failed with the text of `error_reply`, or OK if that is `None`.
    pub(crate) fn of(error_reply: Option<&'a str>) -> Self {
        error_reply.map_or(Self::OK, Self::Failed)
    }

    fn text(self) -> &'a str {
        match self {
            Self::Done(text) | Self::Failed(text) => text,
        }
    }
}

impl PortState {
    /// The first port of a node. `specs` are the commands to keep statistics for.
    pub(crate) fn new(
        options: Options,
        address: SocketAddr,
        shards: Arc<PortShards>,
        clock: Arc<dyn Clock>,
        specs: impl Iterator<Item = &'static Spec>,
    ) -> Self {
        let started_ms = monotonic_ms(&*clock);
        let (clients, counters, slow_log, latency, pause) = Default::default();
        let statistics = Arc::new(Statistics::new(specs));
        let settings = Arc::new(Settings::new(&options));
        Self {
            options,
            address,
            shards,
            clock,
            clients,
            channels: Channels::new(),
            counters,
            statistics,
            settings,
            slow_log,
            latency,
            pause,
            scripts: Arc::default(),
            request_memory: Arc::default(),
            held_back_count: Arc::default(),
            further_reads: Arc::new(Semaphore::new(limits::FURTHER_READS_MAX)),
            shutdown: CancellationToken::new(),
            started_ms,
        }
    }

    /// Creates the state for another RESP port of the same node, with its own options and address.
    pub(crate) fn beside(&self, options: Options, address: SocketAddr) -> Self {
        Self { options, address, ..self.clone() }
    }

    /// Whether a client of this node has connected through this port.
    pub(crate) fn has_accepted(&self, client: &Client) -> bool {
        let ip = self.address.ip();
        client.local_address.port() == self.address.port()
            && (ip.is_unspecified() || ip == client.local_address.ip())
    }

    /// The cluster without standbys, to which no client should be sent. This node is always listed.
    pub(crate) fn outline_for_clients(&self) -> NodeStatus {
        let mut status = self.shards.outline();
        status.peers.retain(|peer| peer.node == status.node || !peer.is_standby);
        status
    }

    /// Whether unread replies exceed their part of the node's memory. Stricter limits apply then.
    pub(crate) fn is_reply_memory_full(&self) -> bool {
        self.shards.client_memory().is_full()
    }

    /// Unsent bytes above which a connection's next requests wait.
    pub(crate) fn output_bytes_soft(&self) -> usize {
        if self.is_reply_memory_full() {
            limits::OUTPUT_BYTES_SOFT_FULL
        } else {
            limits::OUTPUT_BYTES_SOFT
        }
    }

    /// How long a client may read none of its pending output.
    pub(crate) fn output_stalled_max(&self) -> Duration {
        if self.is_reply_memory_full() {
            limits::OUTPUT_STALLED_FULL_MAX
        } else {
            limits::OUTPUT_STALLED_MAX
        }
    }

    /// The version of Redis that the cluster's setting `compat-version` chooses.
    fn compatibility(&self) -> Compatibility {
        self.shards.settings().compatibility
    }

    /// The version of Redis in replies to HELLO and INFO.
    pub(crate) fn redis_version(&self) -> &'static str {
        compatibility::redis_version(self.compatibility())
    }

    /// Reduces a reply to what the chosen version of Redis has.
    pub(crate) fn adapt_reply<'a>(&self, reply: &'a Reply<Entry>) -> Cow<'a, Reply<Entry>> {
        compatibility::adapt_reply(reply, || self.compatibility())
    }

    /// The text of an error in the chosen version of Redis.
    pub(crate) fn error_text(&self, error: &SyntaxError) -> String {
        compatibility::error_text(error, || self.compatibility())
    }

    /// Milliseconds of the monotonic clock.
    pub(crate) fn now_ms(&self) -> u64 {
        monotonic_ms(&*self.clock)
    }

    /// Whether another connection is allowed. Unauthenticated clients may take only a part of the
    /// connections.
    pub(crate) fn has_room_for_client(&self) -> bool {
        let connections_max = size(self.settings.connections_max.get());
        let unauthenticated_max = match self.options.access.anonymous() {
            None => connections_max.div_ceil(limits::UNAUTHENTICATED_PART),
            Some(_) => connections_max,
        };
        self.clients.count() < connections_max
            && self.clients.unauthenticated_count() < unauthenticated_max
    }

    /// Counts an error reply.
    pub(crate) fn record_error(&self, text: &str) {
        self.counters.errors.add(1);
        self.statistics.record_error(text);
        metrics::observe_error_reply(text);
    }

    /// Counts the error of a request that may have been a write. A client that would take the error for
    /// a success gets no further replies.
    pub(crate) fn record_error_for(&self, client: &Client, text: &str) {
        self.record_error(text);
        debezium::check_error(&self.counters, client, text);
        super::shedding::check_error(&self.shards, client, text);
    }

    pub(crate) fn show_to_monitors(&self, spec: &Spec, client: &Client, args: &[Bytes]) {
        if redact::may_show(spec, args) {
            self.clients.send_to_monitors(|| {
                redact::monitor_line(self.clock.wall_ms(), client.address, args)
            });
        }
    }

    /// Adds a request to the statistics, and to the slow log and LATENCY if it took long enough.
    pub(crate) fn record(&self, request: &AnsweredRequest<'_>) {
        let AnsweredRequest { spec, took, result, args, client } = request;
        client.audit(spec, args, result.text());
        let failed_count = matches!(result, RequestResult::Failed(_)).into();
        self.record_each(spec, std::iter::once(*args), failed_count, *took, client);
    }

    /// Adds requests that were answered together to the statistics. If they took long enough, the first one goes
    /// into the slow log and LATENCY for all of them. Unlike [`PortState::record`], it does not write to the audit log.
    pub(crate) fn record_each<'a>(
        &self,
        spec: &'static Spec,
        mut requests: impl Iterator<Item = &'a [Bytes]> + Clone,
        failed_count: usize,
        took: Duration,
        client: &Client,
    ) {
        let count = requests.clone().count() as u64;
        if let Some(counters) = self.statistics.of(spec) {
            counters.record(count, failed_count as u64, took);
        }
        metrics::observe_requests(Port::Resp, count, (!spec.flags.blocking).then_some(took));
        let us = took.as_micros();
        let ms = took.as_millis();
        let settings = &self.settings;
        if us >= settings.slow_us.get().into()
            && let Some(first) = requests.next()
            && redact::may_show(spec, first)
        {
            let slow = SlowRequest {
                id: 0,
                at_ms: self.clock.wall_ms(),
                took,
                args: redact::for_slow_log(first),
                client_address: client.address,
                client_name: client.name(),
            };
            self.slow_log.push(slow, settings.slow_count_max.get());
        }
        let threshold_ms = settings.latency_ms.get();
        if threshold_ms > 0 && ms >= threshold_ms.into() {
            let ms = u64::try_from(ms).unwrap_or(u64::MAX);
            self.latency.record(spec.flags.fast, self.clock.wall_ms() / 1000, ms);
        }
    }

    /// Sets which keyspace notifications this node sends to its subscribers.
    pub(crate) fn set_events(&self, classes: Classes) {
        self.channels.events.set(classes.bits());
        if let Some(bus) = self.shards.bus() {
            bus.refresh();
        }
    }

    /// SAVE and BGSAVE: resets the number of changes since the last save.
    pub(crate) fn record_save(&self) {
        self.counters.changes.reset();
    }

    /// CONFIG RESETSTAT. The number of open connections stays.
    pub(crate) fn reset_statistics(&self) {
        self.statistics.reset();
        self.counters.reset();
    }

    pub(crate) fn stats(&self) -> Stats {
        self.counters.stats(self.clients.count())
    }

    /// The size limits of one request.
    pub(crate) fn request_limits(&self, authenticated: bool) -> resp::Limits {
        if !authenticated {
            return resp::Limits::unauthenticated();
        }
        let entry = self.options.entry_bytes_max;
        let usual = resp::Limits::authenticated(
            entry.saturating_add(limits::BULK_BYTES_ROOM),
            entry.saturating_add(limits::REQUEST_BYTES_ROOM),
        );
        let fitting_count = size(self.options.memory_bytes / limits::ARG_MEMORY_BYTES);
        resp::Limits { args_max: usual.args_max.min(fitting_count), ..usual }
    }

    /// The most bytes that all requests between MULTI and EXEC may have together.
    pub(crate) fn transaction_bytes_max(&self) -> usize {
        self.options.entry_bytes_max.saturating_add(limits::TRANSACTION_BYTES_ROOM)
    }

    /// Unsent bytes above which a connection is closed.
    pub(crate) fn output_bytes_max(&self, authenticated: bool) -> usize {
        let max = size(self.settings.output_bytes_max.get());
        if authenticated { max } else { max.min(limits::UNAUTHENTICATED_OUTPUT_BYTES_MAX) }
    }
}

fn size(value: u64) -> usize {
    usize::try_from(value).unwrap_or(usize::MAX)
}

fn monotonic_ms(clock: &dyn Clock) -> u64 {
    u64::try_from(clock.monotonic().as_millis()).unwrap_or(u64::MAX)
}
