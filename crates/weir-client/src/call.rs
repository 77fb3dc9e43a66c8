//! Unary calls: each is tried at one node after another until a node answers, the outcome is
//! unknown, or the client's timeout has passed.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until, timeout_at};
use tonic::{Request, Response, Status};

use crate::connect::ChosenNode;
use crate::error::{Effect, NextStep, next_step};
use crate::heartbeat::Heartbeats;
use crate::shared_reads::{Read, ReadResult};
use crate::{Client, Description, Detail, Error, IntoBytes, limits};

/// The closure that sends a request to one method of a node's service.
macro_rules! method {
    ($service:ident, $method:ident) => {
        |node, request| async move { node.$service().$method(request).await }
    };
}
pub(crate) use method;

/// Where the attempts of a call go.
#[derive(Clone, Debug)]
pub(crate) enum Route {
    /// To the client's current node.
    AnyNode,
    /// To the leader of this stream. To the current node while the client doesn't know or reach that.
    LeaderOf(Bytes),
}

impl Client {
    /// Returns the length, ids, groups and shard of a stream.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream does not exist.
    pub async fn describe(&self, stream: impl IntoBytes) -> Result<Description, Error> {
        let message =
            weir_proto::v1::DescribeRequest { stream: stream.into_bytes(), ..Default::default() };
        let shared = self.read_shared(&message.stream, Read::Describe(message.clone()));
        if let Some(ReadResult::Describe(response)) = shared.await? {
            return Ok(response.into());
        }
        let response = self.unary(Effect::Read, message, method!(streams, describe));
        Ok(response.await?.into())
    }

    /// [`Client::unary_on`] for any node.
    pub(crate) async fn unary<M: Clone, T, F>(
        &self,
        effect: Effect,
        message: M,
        send: impl Fn(ChosenNode, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.unary_on(Route::AnyNode, effect, message, send).await
    }

    /// A read that skips [`Client::check_cluster`], because it may have to explain why that fails.
    pub(crate) async fn read_in_any_format<M: Clone, T, F>(
        &self,
        message: M,
        send: impl Fn(ChosenNode, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.unary_since(Instant::now(), Route::AnyNode, Effect::Read, message, send).await
    }

    /// Sends a message until a node answers or the call must not be retried.
    pub(crate) async fn unary_on<M: Clone, T, F>(
        &self,
        route: Route,
        effect: Effect,
        message: M,
        send: impl Fn(ChosenNode, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.check_cluster().await?;
        self.unary_since(Instant::now(), route, effect, message, send).await
    }

    /// As [`Client::unary_on`], for a call that was made at `since`, and has checked the cluster.
    pub(crate) async fn unary_since<M: Clone, T, F>(
        &self,
        since: Instant,
        route: Route,
        effect: Effect,
        message: M,
        send: impl Fn(ChosenNode, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let attempt = &|node, deadline: Instant| {
            let mut request = self.request(message.clone());
            if effect == Effect::Write {
                // The node gives up shortly before this timeout and reports whether the write may
                // have happened.
                request.set_timeout(deadline.saturating_duration_since(Instant::now()));
            }
            send(node, request)
        };
        let gate = match effect {
            Effect::Write => &self.0.gates.writes,
            Effect::Read => &self.0.gates.reads,
        };
        gate.in_turn_since(since, self.0.timeout, |deadline| {
            self.call_with(Retries::until(self, deadline), route, effect, move |node| {
                attempt(node, deadline)
            })
        })
        .await
    }

    /// [`Client::idempotent_on`] for any node.
    pub(crate) async fn idempotent<M: Clone, T, F>(
        &self,
        message: M,
        send: impl Fn(ChosenNode, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.idempotent_on(Route::AnyNode, message, send).await
    }

    /// Sends a write that is safe to repeat. It is retried like a read, but if no node answers, its
    /// outcome is unknown.
    pub(crate) async fn idempotent_on<M: Clone, T, F>(
        &self,
        route: Route,
        message: M,
        send: impl Fn(ChosenNode, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.check_cluster().await?;
        self.idempotent_since(Instant::now(), route, message, send).await
    }

    /// As [`Client::idempotent_on`], for a call that was made at `since`, and has checked the cluster.
    pub(crate) async fn idempotent_since<M: Clone, T, F>(
        &self,
        since: Instant,
        route: Route,
        message: M,
        send: impl Fn(ChosenNode, Request<M>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let attempts = AtomicUsize::new(0);
        let counted = |node, request| {
            attempts.fetch_add(1, Ordering::Relaxed);
            send(node, request)
        };
        self.unary_since(since, route, Effect::Read, message, counted).await.map_err(|error| {
            match error {
                Error::Unavailable(detail) => Error::Unknown(detail),
                Error::Exhausted(detail) if attempts.load(Ordering::Relaxed) > 1 => {
                    Error::Unknown(detail)
                }
                error => error,
            }
        })
    }

    /// Runs `attempt` until it succeeds or must not be retried.
    pub(crate) async fn call<T, F>(
        &self,
        effect: Effect,
        attempt: impl Fn(ChosenNode) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_with(Retries::new(self), Route::AnyNode, effect, attempt).await
    }

    /// Starts the call of a follower or a consumer. A proxy may give any attempt to a frozen node, so none gets the
    /// whole time, even with only one address. `on_failure` is told of each attempt that fails.
    pub(crate) async fn open<T, F>(
        &self,
        route: Route,
        deadline: Instant,
        heartbeats: &Heartbeats,
        attempt: impl Fn(ChosenNode) -> F,
        on_failure: impl Fn(&ChosenNode, &Status),
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let usual = limits::turn(self.0.timeout, self.nodes_count()).min(limits::KEEPALIVE_TIMEOUT);
        let first = if heartbeats.has_given_up() { limits::TURN_MIN } else { usual };
        let read_timeout = ReadTimeout::Growing { first, began: Instant::now() };
        let retries = || Retries { read_timeout, ..Retries::until(self, deadline) };
        self.check_cluster_with(retries(), &on_failure).await?;
        let attempt = &attempt;
        let on_failure = &on_failure;
        let observed = |node: ChosenNode| async move {
            attempt(node.clone()).await.inspect_err(|status| on_failure(&node, status))
        };
        self.call_with(retries(), route, Effect::Read, observed).await
    }

    pub(crate) async fn call_with<T, F>(
        &self,
        mut retries: Retries,
        route: Route,
        effect: Effect,
        attempt: impl Fn(ChosenNode) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        loop {
            let leader = match &route {
                Route::AnyNode => None,
                Route::LeaderOf(stream) => self.leader_of(stream),
            };
            let node = self.node_at(leader);
            let status =
                match timeout_at(retries.attempt_until(effect), attempt(node.clone())).await {
                    Ok(Ok(response)) => return Ok(response.into_inner()),
                    Ok(Err(status)) => status,
                    Err(_) => {
                        self.leave(&node, None);
                        retries.check_timeout(effect)?;
                        continue;
                    }
                };
            match next_step(&status, effect) {
                NextStep::Fail(error) => {
                    // The node may be frozen or cut off from its peers: later calls use another.
                    if matches!(error, Error::Unknown(_) | Error::Unavailable(_)) {
                        self.leave(&node, None);
                    }
                    return Err(error);
                }
                NextStep::Retry { error, leader: address, pause } => {
                    self.leave(&node, address.as_deref());
                    // Only attempts at one current node after the other show that every address is wrong.
                    if !(leader.is_some() && error.is_wrong_cluster()) {
                        retries.pause(pause, error).await?;
                    }
                }
            }
        }
    }
}

/// The deadline of one call, and the timeouts and pauses of its attempts.
pub(crate) struct Retries {
    /// When the whole call times out.
    pub(crate) deadline: Instant,
    nodes_count: usize,
    attempts: usize,
    /// The pause after the current round over all nodes.
    round_pause: Duration,
    read_timeout: ReadTimeout,
    /// The last reason that a node gave for being unavailable. It explains a timeout that follows.
    last_refusal: Option<Detail>,
    /// The attempts in a row that have reached the wrong cluster.
    wrong_clusters_count: usize,
}

/// How long one node may take for a read. Then the read is repeated at the next node.
#[derive(Clone, Copy)]
enum ReadTimeout {
    Fixed(Duration),
    /// Later attempts get half the time that has passed, so that a slow node has its chance, too.
    Growing {
        first: Duration,
        began: Instant,
    },
}

impl ReadTimeout {
    fn now(self) -> Duration {
        match self {
            Self::Fixed(timeout) => timeout,
            Self::Growing { first, began } => {
                (began.elapsed() / 2).clamp(first, limits::OPENING_MAX)
            }
        }
    }
}

impl Retries {
    pub(crate) fn new(client: &Client) -> Self {
        Self::until(client, Instant::now() + client.0.timeout)
    }

    pub(crate) fn until(client: &Client, deadline: Instant) -> Self {
        let nodes_count = client.nodes_count();
        Self {
            deadline,
            nodes_count,
            read_timeout: ReadTimeout::Fixed(limits::turn(client.0.timeout, nodes_count)),
            attempts: 0,
            round_pause: limits::PAUSE_FIRST,
            last_refusal: None,
            wrong_clusters_count: 0,
        }
    }

    /// Sleeps before the next attempt: for `requested`, and after each round over all nodes at
    /// least for the round's pause. Returns `error` at once if the deadline would pass meanwhile, or if
    /// every address leads to the wrong cluster, which waiting doesn't change.
    pub(crate) async fn pause(
        &mut self,
        requested: Option<Duration>,
        error: Error,
    ) -> Result<(), Error> {
        self.attempts += 1;
        self.wrong_clusters_count =
            if error.is_wrong_cluster() { self.wrong_clusters_count + 1 } else { 0 };
        if self.wrong_clusters_count == self.nodes_count {
            return Err(error);
        }
        let mut pause = requested.unwrap_or_default();
        if self.attempts.is_multiple_of(self.nodes_count) {
            pause = pause.max(self.round_pause);
            self.round_pause = (2 * self.round_pause).min(limits::PAUSE_MAX);
        }
        let until = Instant::now() + pause;
        if until >= self.deadline {
            return Err(error);
        }
        // A failed connection has no reason.
        if let Error::Unavailable(detail) = error
            && !detail.reason.is_empty()
        {
            self.last_refusal = Some(detail);
        }
        sleep_until(until).await;
        Ok(())
    }

    /// When an attempt that begins now times out.
    pub(crate) fn attempt_until(&self, effect: Effect) -> Instant {
        match effect {
            Effect::Write => self.deadline,
            Effect::Read => self.deadline.min(Instant::now() + self.read_timeout.now()),
        }
    }

    /// Decides after an attempt timed out: `Ok` if it was a read and time is left for another node.
    pub(crate) fn check_timeout(&self, effect: Effect) -> Result<(), Error> {
        let detail = || Detail::new("no reply before the timeout");
        match effect {
            Effect::Write => Err(Error::Unknown(detail())),
            Effect::Read if Instant::now() >= self.deadline => {
                Err(Error::Unavailable(self.last_refusal.clone().unwrap_or_else(detail)))
            }
            Effect::Read => Ok(()),
        }
    }
}
