//! One client's connection: reads requests, sends them to the shards, and writes the replies in the
//! order of the requests. It is one task; no command has a task or a timer of its own.
//!
//! A client's requests take effect in the [`order`] in which it sent them. Pending requests are
//! bounded in number and bytes; above the limits nothing more is read from the socket. The limits are
//! lower while the node is busy: see [`share`].

use std::future::{Future, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::future::{OptionFuture, join_all};
use port_common::limits::STALLED_WHILE_FULL_MAX;
use port_common::linger::Linger;
use resp::RequestParser;
use shard_api::Pipeline;
use shard_api::client_memory::SMALL_BYTES;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::dispatch::Progress;
use crate::dispatch::blocked::Unblock;
use crate::limits;
use crate::session::ClientState;
use crate::shared::inbox::CloseReason;
use crate::shared::port::PortState;

mod admission;
mod appends;
mod input;
mod joining;
pub(crate) mod listener;
mod long_range;
mod order;
mod output;
mod pending_request;
mod publishing;
mod reply_queue;
mod requests;
mod roles;
mod route;
mod share;
pub(crate) mod socket;
mod states;
mod subscribers;
mod transactions;
mod users;

use appends::JoinedRequests;
use input::InputMemory;
use long_range::RangeBroken;
use output::OutputFlow;
use reply_queue::ReplyQueue;
use share::Share;
use socket::Socket;
use states::{AskingPeers, NextRequest, Phase, Users};

/// Why a connection ended before its client closed it.
#[derive(Debug, thiserror::Error)]
enum Ended {
    #[error("the socket failed")]
    Socket(#[from] io::Error),
    #[error("the client's unread output exceeds the limit")]
    OutputTooBig,
    #[error("the client has read no output for too long")]
    OutputStalled,
    #[error("the client has stopped within a large request while memory is full")]
    InputStalled,
    #[error("the client did not authenticate in time")]
    NotAuthenticated,
    #[error("CLIENT KILL")]
    Killed,
    #[error("the node stopped before every request was answered")]
    NotDrained,
    #[error(transparent)]
    RangeBroken(#[from] RangeBroken),
}

struct Connection<S> {
    port: Arc<PortState>,
    stream: S,
    session: ClientState,

    phase: Phase,
    next: NextRequest,
    /// The question to the peers, if the next request waits for their answers.
    asking_peers: Option<AskingPeers>,
    users: Users,
    /// Since when the client has had no login. It must authenticate within a limit.
    unauthenticated_since: Option<Instant>,

    parser: RequestParser,
    input: BytesMut,
    input_memory: InputMemory,
    /// Whether the input buffer may hold requests that have not started because the connection reached a limit.
    has_buffered_requests: bool,
    /// The arguments of the latest request.
    args: Vec<Bytes>,

    /// The appends that are being joined. `None` outside of [`Connection::start_requests`], and boxed
    /// so that they cost an idle connection no memory.
    joined: Option<Box<JoinedRequests>>,
    pipeline: Pipeline,
    share: Share,
    replies: ReplyQueue,

    output: BytesMut,
    flow: OutputFlow,
}

impl<S: Socket> Connection<S> {
    fn new(port: Arc<PortState>, stream: S, session: ClientState) -> Self {
        Self {
            flow: OutputFlow::new(&port),
            replies: ReplyQueue::new(&port),
            pipeline: Pipeline::default(),
            share: Share::of(&port.held_back_count),
            port,
            stream,
            session,
            parser: RequestParser::new(),
            input: BytesMut::new(),
            input_memory: InputMemory::default(),
            output: BytesMut::new(),
            args: Vec::new(),
            next: NextRequest::Unparsed,
            asking_peers: None,
            joined: None,
            phase: Phase::Serving,
            users: Users::Current,
            has_buffered_requests: false,
            unauthenticated_since: None,
        }
    }

    /// Serves the client until it disconnects, breaks a limit, or `stop` is cancelled.
    async fn run(mut self, stop: CancellationToken) -> Result<(), Ended> {
        let mut stopped = pin!(stop.cancelled());
        let _ended = self.session.client.ended.clone().drop_guard();
        loop {
            self.follow_users();
            self.end_blocking();
            self.advance().await?;
            self.check_client().await?;
            if self.is_caught_up() {
                // Before the replies leave: what arrives afterwards may be a retry.
                if self.pipeline.refuses_until().is_some() && self.has_new_input().await? {
                    continue;
                }
                self.pipeline.note_caught_up();
            } else if self.pipeline.is_overdue() && self.replies.awaits_write() {
                self.abandon_requests();
            }
            if self.should_close() {
                if self.has_new_input().await? {
                    continue;
                }
                self.phase.close();
            }
            self.flush()?;
            let has_push = self.may_push() && self.session.client.inbox.has_messages();
            if has_push || (self.has_buffered_requests && self.has_room()) {
                continue;
            }
            if self.phase.is_closing() && self.is_idle() && self.output.is_empty() {
                let mut linger = Linger::default();
                return Ok(poll_fn(|context| linger.poll(&mut self.stream, context)).await?);
            }
            self.free_buffers();
            self.wait(stopped.as_mut()).await?;
        }
    }

    /// Fails if the client was killed or lets too much output accumulate.
    async fn check_client(&mut self) -> Result<(), Ended> {
        let reason = self.session.client.inbox.close_reason();
        let is_too_large = !self.session.is_authenticated() && self.is_output_too_large();
        if reason == Some(CloseReason::Killed) {
            drop(timeout(limits::WITHDRAW_WITHIN, self.replies.withdraw_blocked_read()).await);
            return Err(Ended::Killed);
        }
        if reason == Some(CloseReason::Overflow) || is_too_large {
            self.port.counters.output_closed.add(1);
            return Err(Ended::OutputTooBig);
        }
        Ok(())
    }

    /// Ends a blocking request if the client disconnected, another client unblocked it, or the
    /// connection drains or closes.
    fn end_blocking(&mut self) {
        if self.is_paused() && self.stream.has_ended() {
            // The client may have repeated the request on another connection: after the pause both
            // would be executed.
            self.abandon_requests();
        }
        if !self.replies.has_exclusive() {
            return;
        }
        if let Some(how) = self.session.client.inbox.take_unblock() {
            self.replies.unblock(how);
        }
        let progress = self.replies.progress();
        // A full buffer hides the end of the input. Only behind a blocked request may the unread requests be dropped.
        if self.is_input_full() && progress == Progress::Blocked && self.stream.has_ended() {
            self.phase.close();
        }
        if self.phase.is_closing() && progress == Progress::Blocked {
            // Nobody waits for the requests behind the blocking one.
            self.quit();
        }
        let is_node_stopping = self.phase.drain_deadline().is_some();
        if is_node_stopping || self.phase.is_closing() && progress != Progress::CountingReplicas {
            self.replies.unblock(Unblock::Timeout);
        }
    }

    /// Ignores all further requests.
    fn quit(&mut self) {
        self.phase.close();
        self.session.is_quitting = true;
    }

    /// Ignores all further requests, and also the one that is parsed and has not started.
    fn abandon_requests(&mut self) {
        self.next = NextRequest::Unparsed;
        self.quit();
    }

    /// Starts requests and writes replies until neither makes progress.
    async fn advance(&mut self) -> Result<(), Ended> {
        loop {
            self.start_requests();
            // One reply may exceed the soft limit; the next one waits until the client has read.
            let has_written = self.takes_replies()
                && self
                    .replies
                    .write_ready(&mut self.output, &self.port, &self.session.client)
                    .await?;
            let has_finished_exec = self.finish_exec();
            let has_killed = self.wait_for_killed().await;
            if self.session.client.are_replies_withheld() {
                self.output.clear();
                self.abandon_requests();
            } else if self.session.client.is_sent_away() {
                self.abandon_requests();
            }
            let client = &self.session.client;
            self.port.clients.set_blocked_on(client, self.replies.blocked_read());
            self.count_output();
            if !(has_written || has_finished_exec || has_killed) {
                break;
            }
        }
        self.ask_peers();
        self.write_push_messages();
        Ok(())
    }

    /// Waits until the connections of the blocked clients that CLIENT KILL has just killed have ended, so that
    /// a later append is not delivered to them. Returns whether there were such clients.
    async fn wait_for_killed(&mut self) -> bool {
        let killed = std::mem::take(&mut self.session.killed);
        if killed.is_empty() {
            return false;
        }
        let all_ended = join_all(killed.iter().map(|client| client.ended.cancelled()));
        drop(timeout(limits::WITHDRAW_WITHIN, all_ended).await);
        true
    }

    /// Waits for input, an answer, room in the socket, the inbox, the node's stop, or a deadline.
    async fn wait(&mut self, stopped: Pin<&mut impl Future<Output = ()>>) -> Result<(), Ended> {
        let deadline = self.deadline();
        let at = deadline.as_ref().map_or_else(Instant::now, |(at, _)| *at);
        let reads_input = self.reads_input();
        let takes_replies = self.takes_replies();
        tokio::select! {
            biased;
            () = self.replies.front_ready(), if takes_replies && !self.replies.is_empty() => {}
            ready = self.stream.writable(), if !self.output.is_empty() => ready?,
            ready = self.stream.readable(), if reads_input => {
                ready?;
                self.receive()?;
            }
            Some(counts) = OptionFuture::from(self.asking_peers.as_mut()) => {
                self.asking_peers = None;
                self.session.subscribers_at_peers = Some(counts);
            }
            () = self.session.client.inbox.woken() => {}
            () = self.port.options.access.current(), if !self.users.are_current() => {}
            () = stopped, if self.phase.drain_deadline().is_none() => self.phase.drain(Instant::now()),
            () = tokio::time::sleep_until(at), if deadline.is_some() => {
                if let Some((_, Some(ended))) = deadline {
                    let is_too_big = matches!(ended, Ended::OutputTooBig);
                    self.port.counters.output_closed.add(usize::from(is_too_big));
                    return Err(ended);
                }
            }
        }
        Ok(())
    }

    /// The next deadline. It ends the connection for the given reason; without one, it only makes
    /// the loop check its conditions again.
    fn deadline(&self) -> Option<(Instant, Option<Ended>)> {
        let now = Instant::now();
        let stalled = |within| self.flow.stalled_since.map(|since| since + within);
        let is_too_large = self.is_output_too_large();
        let checks_disconnect = self.is_input_full()
            || self.is_paused()
            || self.phase.is_closing() && self.replies.has_exclusive();
        let awaits_memory =
            self.input_memory.is_awaited() || self.session.client.inbox.first_bytes() > SMALL_BYTES;
        let received_at = self.input_memory.received_at();
        let holds_up_others =
            |_: &Instant| self.port.is_reply_memory_full() && self.awaits_rest_of_request();
        [
            (awaits_memory.then(|| now + limits::MEMORY_CHECK_EVERY), None),
            (
                received_at.filter(holds_up_others).map(|at| at + STALLED_WHILE_FULL_MAX),
                Some(Ended::InputStalled),
            ),
            (self.phase.accepting_until().filter(|until| *until > now), None),
            (self.next.paused_until(), None),
            (self.pipeline.refuses_until().filter(|_| self.is_caught_up()), None),
            (self.phase.drain_deadline(), Some(Ended::NotDrained)),
            (
                stalled(limits::OUTPUT_STALLED_FULL_MAX).filter(|_| is_too_large),
                Some(Ended::OutputTooBig),
            ),
            (stalled(self.port.output_stalled_max()), Some(Ended::OutputStalled)),
            (
                self.flow.stalled_since.or(received_at).map(|_| now + limits::OUTPUT_CHECK_EVERY),
                None,
            ),
            (checks_disconnect.then(|| now + limits::DISCONNECT_CHECK_EVERY), None),
            (
                self.unauthenticated_since.map(|since| since + limits::AUTHENTICATE_WITHIN),
                Some(Ended::NotAuthenticated),
            ),
        ]
        .into_iter()
        .filter_map(|(at, ended)| Some((at?, ended)))
        .min_by_key(|(at, _)| *at)
    }

    /// Whether the connection reads from its socket now.
    fn reads_input(&self) -> bool {
        self.phase.accepts_input()
            && !self.next.is_parsed()
            && self.has_room()
            && !self.is_input_full()
            && !self.input_memory.is_awaited()
    }

    /// Whether reading must stop because the input buffer has filled up behind a pending exclusive request.
    /// Until then the connection keeps reading, in order to notice a disconnect.
    fn is_input_full(&self) -> bool {
        self.replies.has_exclusive() && self.input.len() >= limits::READ_BYTES_MAX
    }

    /// Whether the next request is held back by CLIENT PAUSE, or until the node's copy of the users is up to
    /// date.
    fn is_paused(&self) -> bool {
        self.next.paused_until().is_some()
    }

    /// Whether every parsed request has its reply written.
    fn is_idle(&self) -> bool {
        self.replies.is_empty() && !self.next.is_parsed()
    }

    /// Whether all that was read from the socket has its reply written.
    fn is_caught_up(&self) -> bool {
        self.is_idle() && self.input.is_empty()
    }

    /// Whether a draining connection should close now. The best moment is together with a reply:
    /// the client then sees the end before it sends its next request. A client that sends nothing
    /// for [`limits::DRAIN_ACCEPTING`] is closed without one.
    fn should_close(&self) -> bool {
        let Some(until) = self.phase.accepting_until() else { return false };
        let is_late = Instant::now() >= until;
        self.is_idle() && (is_late || (self.input.is_empty() && !self.output.is_empty()))
    }

    /// Reads once more, for requests that the client sent before it could know of a stop or a refusal.
    async fn has_new_input(&mut self) -> io::Result<bool> {
        if !self.reads_input() {
            return Ok(false);
        }
        // Lets the runtime poll the socket.
        tokio::task::yield_now().await;
        let before = self.input.len();
        self.receive()?;
        Ok(self.input.len() > before)
    }

    /// Whether the limits on pending requests and unsent output allow another request.
    fn has_room(&self) -> bool {
        let output_bytes_max = self.port.output_bytes_max(self.session.is_authenticated());
        let unsent_bytes_max =
            (self.port.output_bytes_soft() + self.output_bytes_extra()).min(output_bytes_max / 2);
        !self.has_its_share() && self.replies.has_room() && self.unsent_bytes() < unsent_bytes_max
    }

    fn has_its_share(&self) -> bool {
        let is_used_up = |pending| self.share.is_used_up(pending, self.pipeline.is_crowded());
        self.replies.pending_writes().is_some_and(is_used_up)
    }
}
