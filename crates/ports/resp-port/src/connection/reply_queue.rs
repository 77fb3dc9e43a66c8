//! The replies that a connection owes its client, in the order of the requests: those that wait for
//! an answer of the shards, and complete ones that wait for an earlier reply.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes, BytesMut};
use port_common::shards::PortShards;
use shard_api::client_memory::SMALL_BYTES;

use super::appends::{Joinable, JoinedRequests, PendingAppends};
use super::long_range::{LongRange, RangeBroken};
use super::order::{Order, OrderClass, Target};
use super::pending_request::{PendingRequest, memory_of};
use super::share::PendingWrites;
use crate::dispatch::Progress;
use crate::dispatch::blocked::{StreamRead, Unblock};
use crate::limits;
use crate::shared::clients::Client;
use crate::shared::port::PortState;
use crate::shared::request_memory::MemoryShare;

enum PendingReply {
    /// The shards have yet to answer, or the answer has yet to be written.
    Request(Box<PendingRequest>),
    /// Joined appends that the shards have yet to answer, or whose replies have yet to be written.
    Appends(Box<PendingAppends>),
    /// Complete replies, from requests that the connection answered itself.
    Written(BytesMut),
    /// The rest of a reply whose beginning is in the output. It counts as a pending read.
    Begun(Box<LongRange>),
}

impl PendingReply {
    /// Ready when something can be written.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match self {
            Self::Request(request) => request.poll(context),
            Self::Appends(appends) => appends.poll(context),
            Self::Begun(range) => range.poll(context),
            Self::Written(_) => Poll::Ready(()),
        }
    }

    fn written_bytes(&self) -> usize {
        match self {
            Self::Request(_) | Self::Appends(_) | Self::Begun(_) => 0,
            Self::Written(written) => written.len(),
        }
    }

    /// Whether the request writes or publishes.
    fn has_effect(&self) -> bool {
        match self {
            Self::Request(request) => request.class == OrderClass::Write || request.may_publish(),
            Self::Appends(_) => true,
            Self::Written(_) | Self::Begun(_) => false,
        }
    }

    fn into_request(self) -> Option<Box<PendingRequest>> {
        match self {
            Self::Request(request) => Some(request),
            Self::Written(_) | Self::Appends(_) | Self::Begun(_) => None,
        }
    }

    fn request(&self) -> Option<&PendingRequest> {
        match self {
            Self::Request(request) => Some(request),
            Self::Written(_) | Self::Appends(_) | Self::Begun(_) => None,
        }
    }
}

/// Every reply that is owed, oldest first.
pub(super) struct ReplyQueue {
    replies: VecDeque<PendingReply>,
    request_bytes: usize,
    pub(super) order: Order,
    /// Pending requests behind which nothing starts: see [`PendingRequest::is_exclusive`].
    exclusive: usize,
    /// The number of joined appends that have no item of their own in `replies`, because a batch shares one
    /// item. With this count, each append counts against the limit on pending requests.
    further_appends: usize,
    /// The bytes of the encoded replies in the queue, excluding the last item, which may still grow.
    written_bytes: usize,
    /// Reads that may be pending at once; it depends on the size of earlier replies.
    reads_max: usize,
    /// The size of the reply to the last read.
    last_read_bytes: usize,
    /// `request_bytes`, as part of the node's total.
    request_memory: MemoryShare,
    shards: Arc<PortShards>,
}

impl Drop for ReplyQueue {
    /// Pending requests still run without their client, so a task publishes their messages, in order.
    fn drop(&mut self) {
        let may_publish =
            |reply: &PendingReply| reply.request().is_some_and(PendingRequest::may_publish);
        let Some(last) = self.replies.iter().rposition(may_publish) else { return };
        // Without a runtime, the node is ending.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let replies = Vec::from_iter(self.replies.drain(..=last).filter(PendingReply::has_effect));
        let shards = Arc::clone(&self.shards);
        runtime.spawn(async move {
            for mut reply in replies {
                poll_fn(|context| reply.poll(context)).await;
                if let Some(request) = reply.request() {
                    request.publish_without_client(&shards);
                }
            }
        });
    }
}

impl ReplyQueue {
    pub(super) fn new(port: &PortState) -> Self {
        Self {
            replies: VecDeque::new(),
            request_bytes: 0,
            order: Order::default(),
            last_read_bytes: 0,
            exclusive: 0,
            further_appends: 0,
            written_bytes: 0,
            reads_max: 1,
            request_memory: MemoryShare::of(&port.request_memory),
            shards: Arc::clone(&port.shards),
        }
    }

    /// Whether a pending request must be answered before another one starts.
    pub(super) fn has_exclusive(&self) -> bool {
        self.exclusive > 0
    }

    /// All pending requests if any of them is exclusive, otherwise none. Only exclusive requests can block.
    pub(super) fn requests_if_exclusive(&self) -> impl Iterator<Item = &PendingRequest> {
        self.replies.iter().filter(|_| self.has_exclusive()).filter_map(PendingReply::request)
    }

    /// The progress of the request that may block, if there is one.
    pub(super) fn progress(&self) -> Progress {
        let mut all = self.requests_if_exclusive().map(|request| request.answer.progress());
        all.find(|it| *it != Progress::Running).unwrap_or(Progress::Running)
    }

    /// The read that blocks at this moment.
    pub(super) fn blocked_read(&self) -> Option<&StreamRead> {
        self.requests_if_exclusive().find_map(|request| request.answer.blocked_read())
    }

    /// Ends blocking requests early.
    pub(super) fn unblock(&mut self, how: Unblock) {
        if !self.has_exclusive() {
            return;
        }
        for reply in &mut self.replies {
            if let PendingReply::Request(request) = reply {
                request.answer.unblock(how);
            }
        }
    }

    /// Ends the blocked read, and waits until it can take no more entries.
    pub(super) async fn withdraw_blocked_read(&mut self) {
        self.unblock(Unblock::Timeout);
        let is_blocked = |it: &PendingRequest| it.answer.blocked_read().is_some();
        if let Some(read) = self.replies.iter_mut().find(|it| it.request().is_some_and(is_blocked))
        {
            poll_fn(|context| read.poll(context)).await;
        }
    }

    /// Whether a write is pending that doesn't block.
    pub(super) fn awaits_write(&self) -> bool {
        self.order.proposed_count() > self.exclusive
    }

    pub(super) fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    /// Whether the queue has a reply that is partly in the output buffer, or an encoded reply that waits behind
    /// an earlier request.
    pub(super) fn has_written(&self) -> bool {
        self.replies
            .iter()
            .any(|reply| matches!(reply, PendingReply::Written(_) | PendingReply::Begun(_)))
    }

    /// Whether the limits on pending requests allow another one.
    pub(super) fn has_room(&self) -> bool {
        self.replies.len() + self.further_appends < limits::IN_FLIGHT_COUNT_MAX
            && self.request_bytes < limits::IN_FLIGHT_BYTES_MAX
    }

    /// The number and size of the pending writes; `None` unless a non-blocking write is pending.
    pub(super) fn pending_writes(&self) -> Option<PendingWrites> {
        self.awaits_write().then_some(PendingWrites {
            count: self.order.proposed_count(),
            bytes: self.request_bytes,
        })
    }

    /// Bytes of written replies that wait for earlier answers.
    pub(super) fn written_bytes(&self) -> usize {
        self.written_bytes + self.replies.back().map_or(0, PendingReply::written_bytes)
    }

    /// Whether a further read may start, whatever the size of its reply.
    pub(super) fn has_room_for_read(&self) -> bool {
        self.order.count(OrderClass::Read) < self.reads_max
    }

    /// Whether the last read had a large reply. A node without a replica has no other sign of large values.
    pub(super) fn had_large_reply(&self) -> bool {
        self.last_read_bytes > SMALL_BYTES
    }

    /// Whether the oldest pending request is still finding out which shards it will write to.
    pub(super) fn is_probing(&self) -> bool {
        let oldest = self.replies.iter().find_map(PendingReply::request);
        oldest.is_some_and(|request| request.answer.is_probing())
    }

    pub(super) fn push(&mut self, request: PendingRequest) {
        self.request_bytes += request.request_bytes;
        self.request_memory.set(self.request_bytes);
        self.order.add(request.class);
        self.exclusive += usize::from(request.is_exclusive());
        self.written_bytes = self.written_bytes();
        self.replies.push_back(PendingReply::Request(Box::new(request)));
    }

    /// Adds a request to joined appends. It counts against the limits from now on.
    pub(super) fn join(
        &mut self,
        joined: &mut JoinedRequests,
        request: Joinable,
        args: &mut Vec<Bytes>,
    ) {
        let bytes = memory_of(args);
        self.order.add(OrderClass::Write);
        self.order.note_target(Target::Only(request.shard));
        self.order.note_log_entry();
        joined.push(request, args, bytes);
        self.request_bytes += bytes;
        self.further_appends += 1;
    }

    pub(super) fn push_joined(&mut self, appends: PendingAppends) {
        self.request_memory.set(self.request_bytes);
        self.further_appends -= 1;
        self.written_bytes = self.written_bytes();
        self.replies.push_back(PendingReply::Appends(Box::new(appends)));
    }

    /// The buffer for a reply that follows all pending ones: `output` if there are none.
    pub(super) fn tail<'a>(&'a mut self, output: &'a mut BytesMut) -> &'a mut BytesMut {
        if self.replies.is_empty() {
            return output;
        }
        if !matches!(self.replies.back(), Some(PendingReply::Written(_))) {
            self.replies.push_back(PendingReply::Written(BytesMut::new()));
        }
        match self.replies.back_mut() {
            Some(PendingReply::Written(written)) => written,
            _ => output,
        }
    }

    /// Moves replies to the output, up to the first one without an answer. Returns whether it moved
    /// any.
    pub(super) async fn write_ready(
        &mut self,
        output: &mut BytesMut,
        port: &PortState,
        client: &Client,
    ) -> Result<bool, RangeBroken> {
        poll_fn(|context| Poll::Ready(self.write_ready_now(context, output, port, client))).await
    }

    fn write_ready_now(
        &mut self,
        context: &mut Context<'_>,
        output: &mut BytesMut,
        port: &PortState,
        client: &Client,
    ) -> Result<bool, RangeBroken> {
        let mut has_moved = false;
        while let Some(front) = self.replies.front_mut() {
            if front.poll(context).is_pending() || front.request().is_some_and(|it| it.has_local) {
                break;
            }
            has_moved = true;
            match self.replies.pop_front() {
                Some(PendingReply::Written(written)) => {
                    // The last reply isn't part of `written_bytes`.
                    self.written_bytes -= if self.replies.is_empty() { 0 } else { written.len() };
                    output.put(written);
                }
                Some(PendingReply::Request(request)) => {
                    self.write_answered(*request, output, port, client);
                }
                Some(PendingReply::Appends(appends)) => {
                    self.request_bytes -= appends.requests.bytes();
                    self.request_memory.set(self.request_bytes);
                    self.order.remove(OrderClass::Write, appends.requests.count());
                    self.further_appends -= appends.requests.count() - 1;
                    appends.write(output, port, client);
                }
                Some(PendingReply::Begun(range)) => {
                    self.order.remove(OrderClass::Read, 1);
                    self.continue_with(range.write(output)?);
                }
                None => {}
            }
            // Output is counted before the next large reply follows.
            if output.len() >= limits::OUTPUT_BYTES_SOFT_FULL {
                break;
            }
        }
        Ok(has_moved)
    }

    /// Removes and returns the oldest request, if it is an EXEC whose answer has arrived and which has local
    /// requests to run.
    pub(super) fn take_committed_exec(&mut self) -> Option<Box<PendingRequest>> {
        let is_due = |it: &PendingRequest| it.has_local && it.outcome.is_some();
        self.replies.pop_front_if(|front| front.request().is_some_and(is_due))?.into_request()
    }

    fn continue_with(&mut self, range: Option<LongRange>) {
        if let Some(range) = range {
            self.order.add(OrderClass::Read);
            self.replies.push_front(PendingReply::Begun(Box::new(range)));
        }
    }

    /// Writes the reply to a request that was taken from the front.
    pub(super) fn write_answered(
        &mut self,
        request: PendingRequest,
        output: &mut BytesMut,
        port: &PortState,
        client: &Client,
    ) {
        self.request_bytes -= request.request_bytes;
        self.request_memory.set(self.request_bytes);
        self.exclusive -= usize::from(request.is_exclusive());
        self.continue_with(request.long_range(port));
        if request.is_preparation {
            self.order.remove_preparation();
        }
        let class = request.class;
        let before = output.len();
        let is_ok = request.write(output, port, client);
        self.order.remove(class, 1);
        if matches!(class, OrderClass::Read | OrderClass::LoggedRead) && is_ok {
            self.last_read_bytes = output.len().saturating_sub(before);
            self.reads_max = reads_max(self.reads_max, self.last_read_bytes);
        }
    }

    /// Waits until the oldest reply is ready, or until a request starts or stops blocking.
    pub(super) async fn front_ready(&mut self) {
        let was_blocked = self.blocked_read().is_some();
        poll_fn(|context| {
            let ready =
                self.replies.front_mut().map_or(Poll::Ready(()), |front| front.poll(context));
            if self.blocked_read().is_some() == was_blocked { ready } else { Poll::Ready(()) }
        })
        .await;
    }
}

/// How many reads may be pending after a reply of `reply_bytes`. If the next replies are as large,
/// they fit into the soft limit together. They may be larger, so the number at most doubles.
fn reads_max(before: usize, reply_bytes: usize) -> usize {
    let fitting = limits::OUTPUT_BYTES_SOFT / reply_bytes.max(1);
    fitting.min(before * 2).clamp(1, limits::READS_IN_FLIGHT_MAX)
}
