//! Output of a connection: replies and push messages, as fast as the client reads them.

use std::io;

use bytes::{Buf, BytesMut};
use resp::{Protocol, Writer};
use shard_api::client_memory::{Purpose, Reservation, SMALL_BYTES};
use tokio::time::Instant;

use super::Connection;
use super::socket::Socket;
use crate::limits;
use crate::shared::port::PortState;

/// How well a client keeps up with its replies.
pub(super) struct OutputFlow {
    /// Since when the client has read nothing although there is output.
    pub(super) stalled_since: Option<Instant>,
    /// The bytes that the client has sent since it last had no pending request and no unsent reply.
    pub(super) pipelined_bytes: usize,
    /// The most that the output buffer has held. Sending its front frees nothing.
    buffer_bytes: usize,
    memory: Reservation,
}

impl OutputFlow {
    pub(super) fn new(port: &PortState) -> Self {
        let memory = port.shards.client_memory().charge(0);
        Self { stalled_since: None, pipelined_bytes: 0, buffer_bytes: 0, memory }
    }
}

impl<S: Socket> Connection<S> {
    /// Writes push messages to the output, as many as [`Connection::may_push`] allows.
    pub(super) fn write_push_messages(&mut self) {
        while self.may_push()
            && let Some(message) = self.session.client.inbox.pop()
        {
            message.write(&mut Writer::new(&mut self.output, self.session.protocol));
            self.count_output();
        }
    }

    /// Whether a push message may be written next. In RESP3 it may precede pending answers, but not
    /// a reply that is written already. In RESP2 it could be taken for a reply, so it waits for all
    /// of them.
    pub(super) fn may_push(&self) -> bool {
        let is_resp3 = self.session.protocol == Protocol::Resp3;
        (self.replies.is_empty() || (is_resp3 && !self.replies.has_written()))
            && self.output.len() < self.port.output_bytes_soft()
            && self.users.are_current()
            && !self.is_push_short_of_memory()
    }

    /// Whether a large message must stay in the inbox, where all its subscribers share one copy.
    fn is_push_short_of_memory(&self) -> bool {
        let bytes = self.session.client.inbox.first_bytes();
        bytes > SMALL_BYTES
            && !self.port.shards.client_memory().charge(0).try_grow_to(bytes, Purpose::Request)
    }

    /// Counts the unsent replies against the node's memory. Replaces a large buffer once most of it is sent.
    pub(super) fn count_output(&mut self) {
        let unsent = self.output.len();
        if unsent < self.flow.buffer_bytes / 4 {
            if self.flow.buffer_bytes > limits::READ_BYTES {
                self.output = BytesMut::from(&self.output[..]);
            }
            self.flow.buffer_bytes = 0;
        }
        self.flow.buffer_bytes = self.flow.buffer_bytes.max(unsent);
        self.flow.memory.set(self.flow.buffer_bytes + self.replies.written_bytes());
    }

    /// The bytes of encoded replies that are not yet sent, including replies that wait behind a pending
    /// request.
    pub(super) fn unsent_bytes(&self) -> usize {
        self.output.len() + self.replies.written_bytes()
    }

    /// The unsent bytes that are allowed beyond the soft limit. Clients such as redis-py send a whole pipeline
    /// before they read, so the node must go on reading. No client can hold more of this memory than it has sent.
    pub(super) fn output_bytes_extra(&self) -> usize {
        if self.port.is_reply_memory_full() {
            return 0;
        }
        self.flow
            .pipelined_bytes
            .min(self.port.output_bytes_max(self.session.is_authenticated()) / 2)
    }

    /// Whether the output has room for further replies.
    pub(super) fn takes_replies(&self) -> bool {
        self.output.len() < limits::OUTPUT_BYTES_SOFT + self.output_bytes_extra()
    }

    /// Whether the output exceeds the limit above which a connection is closed.
    pub(super) fn is_output_too_large(&self) -> bool {
        self.output.len() > self.port.output_bytes_max(self.session.is_authenticated())
    }

    /// Writes output to the socket until it accepts no more.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        let before = self.output.len();
        if self.phase.is_closing() && self.replies.is_empty() && before > 0 {
            // The last reply and the end of the connection travel in one packet.
            self.stream.hold_for_the_end()?;
        }
        while !self.output.is_empty() {
            match self.stream.try_write(&self.output) {
                // The next reply then starts at the front of the buffer, and is never moved there.
                Ok(bytes) if bytes == self.output.len() => self.output.clear(),
                Ok(bytes) => self.output.advance(bytes),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
        }
        let sent = before - self.output.len();
        self.count_output();
        self.port.counters.output_bytes.add(sent);
        if self.output.is_empty() {
            self.flow.stalled_since = None;
            if self.is_caught_up() {
                self.flow.pipelined_bytes = 0;
            }
        } else if sent > 0 || self.flow.stalled_since.is_none() {
            self.flow.stalled_since = Some(Instant::now());
        }
        Ok(())
    }

    /// Frees the buffers of a connection that waits for its client.
    pub(super) fn free_buffers(&mut self) {
        if self.input.is_empty() && (self.is_idle() || self.replies.has_exclusive()) {
            self.input = BytesMut::new();
        }
        if self.output.is_empty() && self.output.capacity() > limits::READ_BYTES {
            self.output = BytesMut::new();
        }
    }
}
