//! The send queue of a lane: bounded in bytes, and drained a frame at a time. Feeding a stream from
//! a channel of small capacity instead costs ten times the CPU (measured).

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;

use crate::error::SendError;
use crate::link::{Lane, Message};

/// Bytes that one frame takes from a queue: large enough to be cheap, small enough that other lanes
/// get their turn on the socket.
const FRAME_BYTES: usize = 512 << 10;

#[derive(Debug)]
pub(super) struct Queue {
    state: Mutex<State>,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct State {
    messages: VecDeque<Message>,
    bytes: usize,
    closed: bool,
    waker: Option<Waker>,
}

impl Queue {
    pub(super) fn new(lane: Lane) -> Self {
        Self { state: Mutex::default(), bytes_max: lane.queued_bytes_max() }
    }

    pub(super) fn push(&self, message: Message) -> Result<(), SendError> {
        let waker = {
            let mut state = self.state.lock();
            if state.closed {
                return Err(SendError::Down);
            }
            if state.bytes >= self.bytes_max {
                return Err(SendError::Full);
            }
            state.bytes += message.bytes();
            state.messages.push_back(message);
            state.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    /// Takes queued messages until they fill one frame, and waits if there are none; `None` once the
    /// queue is closed.
    pub(super) fn poll_take(&self, context: &mut Context<'_>) -> Poll<Option<Vec<Message>>> {
        let mut state = self.state.lock();
        if state.closed {
            return Poll::Ready(None);
        }
        if state.messages.is_empty() {
            state.waker = Some(context.waker().clone());
            return Poll::Pending;
        }
        let mut taken = Vec::new();
        let mut bytes = 0;
        while bytes < FRAME_BYTES {
            let Some(message) = state.messages.pop_front() else { break };
            bytes += message.bytes();
            taken.push(message);
        }
        state.bytes -= bytes;
        Poll::Ready(Some(taken))
    }

    /// Drops all queued messages and refuses new ones.
    pub(super) fn close(&self) {
        let waker = {
            let mut state = self.state.lock();
            state.closed = true;
            state.messages.clear();
            state.bytes = 0;
            state.waker.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}
