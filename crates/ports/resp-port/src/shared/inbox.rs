//! What other tasks have for a connection: push messages, and the order to close or to unblock. It
//! is bounded in bytes, and the sender never waits for the connection.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use resp::Writer;
use tokio::sync::Notify;

use crate::dispatch::blocked::Unblock;
use crate::limits;

/// The inbox of one connection.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    contents: Mutex<Contents>,
    /// Whether `contents` holds a message or a reason to close: read in every round of the
    /// connection's loop, which then skips the lock.
    has_any: AtomicBool,
    wake: Notify,
}

#[derive(Debug, Default)]
struct Contents {
    close: Option<CloseReason>,
    unblock: Option<Unblock>,
    messages: VecDeque<PushMessage>,
    /// The size of all messages.
    bytes: usize,
}

/// Why a connection must close at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseReason {
    /// CLIENT KILL.
    Killed,
    /// The connection's client reads push messages too slowly.
    Overflow,
}

/// A message that is no reply to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PushMessage {
    /// MONITOR: a request of any client.
    MonitorLine(Arc<str>),
    Published(Published),
}

/// A published message for one subscriber.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Published {
    /// Sent by SPUBLISH.
    pub(crate) sharded: bool,
    /// The pattern that matches the channel, if the client subscribed to a pattern.
    pub(crate) pattern: Option<Bytes>,
    pub(crate) channel: Bytes,
    pub(crate) payload: Bytes,
}

/// Memory that a message takes beside its contents, roughly.
const MESSAGE_OVERHEAD_BYTES: usize = 64;

impl PushMessage {
    fn bytes(&self) -> usize {
        MESSAGE_OVERHEAD_BYTES
            + match self {
                Self::MonitorLine(line) => line.len(),
                Self::Published(Published { pattern, channel, payload, .. }) => {
                    pattern.as_ref().map_or(0, Bytes::len) + channel.len() + payload.len()
                }
            }
    }

    pub(crate) fn write(&self, out: &mut Writer<'_>) {
        match self {
            Self::MonitorLine(line) => out.simple(line),
            Self::Published(message) => message.write(out),
        }
    }
}

impl Published {
    fn write(&self, out: &mut Writer<'_>) {
        match &self.pattern {
            Some(pattern) => {
                out.push(4);
                out.bulk("pmessage");
                out.bulk(pattern);
            }
            None => {
                out.push(3);
                out.bulk(if self.sharded { "smessage" } else { "message" });
            }
        }
        out.bulk(&self.channel);
        out.bulk(&self.payload);
    }
}

impl Inbox {
    /// Makes the connection run another round of its loop.
    pub(crate) fn wake(&self) {
        self.wake.notify_one();
    }

    /// Waits for [`Inbox::wake`].
    pub(crate) async fn woken(&self) {
        self.wake.notified().await;
    }

    /// Closes the connection without waiting for its replies.
    pub(crate) fn close(&self, reason: CloseReason) {
        self.contents.lock().close.get_or_insert(reason);
        self.has_any.store(true, Ordering::Release);
        self.wake();
    }

    pub(crate) fn close_reason(&self) -> Option<CloseReason> {
        self.has_any.load(Ordering::Acquire).then(|| self.contents.lock().close).flatten()
    }

    /// Adds a message. If the inbox is full, the connection closes instead: its client could not
    /// know which messages it missed.
    pub(crate) fn push(&self, message: PushMessage) {
        let mut contents = self.contents.lock();
        if contents.bytes + message.bytes() > limits::PUSH_BYTES_MAX {
            contents.close.get_or_insert(CloseReason::Overflow);
            contents.messages.clear();
        } else if contents.close.is_none() {
            contents.bytes += message.bytes();
            contents.messages.push_back(message);
        }
        self.has_any.store(true, Ordering::Release);
        self.wake();
    }

    /// Takes the oldest message.
    pub(crate) fn pop(&self) -> Option<PushMessage> {
        if !self.has_any.load(Ordering::Acquire) {
            return None;
        }
        let mut contents = self.contents.lock();
        let message = contents.messages.pop_front();
        contents.bytes -= message.as_ref().map_or(0, PushMessage::bytes);
        let has_any = !contents.messages.is_empty() || contents.close.is_some();
        self.has_any.store(has_any, Ordering::Release);
        message
    }

    pub(crate) fn has_messages(&self) -> bool {
        self.has_any.load(Ordering::Acquire) && !self.contents.lock().messages.is_empty()
    }

    /// The size of the next message; 0 if there is none.
    pub(crate) fn first_bytes(&self) -> usize {
        if !self.has_any.load(Ordering::Acquire) {
            return 0;
        }
        self.contents.lock().messages.front().map_or(0, PushMessage::bytes)
    }

    /// Removes published messages of ended subscriptions. Behind the confirmation of UNSUBSCRIBE, a
    /// client would take such a message for the reply to its next request.
    pub(crate) fn remove_published(&self, is_unwanted: impl Fn(&Published) -> bool) {
        let mut contents = self.contents.lock();
        contents
            .messages
            .retain(|message| !matches!(message, PushMessage::Published(it) if is_unwanted(it)));
        contents.bytes = contents.messages.iter().map(PushMessage::bytes).sum();
    }

    pub(crate) fn clear(&self) {
        let mut contents = self.contents.lock();
        contents.messages.clear();
        contents.bytes = 0;
    }

    /// Ends the blocking request of the connection.
    pub(crate) fn unblock(&self, how: Unblock) {
        self.contents.lock().unblock = Some(how);
        self.wake();
    }

    pub(crate) fn take_unblock(&self) -> Option<Unblock> {
        self.contents.lock().unblock.take()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_bounded_and_an_overflow_closes_the_connection() {
        let inbox = Inbox::default();
        let message = PushMessage::MonitorLine("x".repeat(1000).into());
        let fitting = limits::PUSH_BYTES_MAX / message.bytes();
        (0..fitting).for_each(|_| inbox.push(message.clone()));
        assert_eq!(inbox.close_reason(), None);
        assert_eq!(inbox.pop(), Some(message.clone()));
        inbox.push(message.clone());
        assert_eq!(inbox.close_reason(), None);
        inbox.push(message.clone());
        assert_eq!((inbox.close_reason(), inbox.pop()), (Some(CloseReason::Overflow), None));
    }
}
