//! The memory of a large request or transaction that is still arriving. While the node has none, the request waits
//! in the socket. One that has begun can't wait for more, because all could then wait for each other.

use shard_api::client_memory::{Purpose, Reservation};
use tokio::time::Instant;

use super::Connection;
use super::socket::Socket;
use crate::limits;

const NO_MEMORY: &str = "BUSY memory for requests is exhausted on this node; retry later";

#[derive(Default)]
pub(super) enum InputMemory {
    /// The input is small.
    #[default]
    Unneeded,
    /// Nothing is read from the socket.
    Awaited,
    Reserved {
        reservation: Reservation,
        /// When the client last sent something.
        received_at: Instant,
    },
}

impl InputMemory {
    pub(super) fn is_awaited(&self) -> bool {
        matches!(self, Self::Awaited)
    }

    pub(super) fn note_received(&mut self) {
        if let Self::Reserved { received_at, .. } = self {
            *received_at = Instant::now();
        }
    }

    pub(super) fn received_at(&self) -> Option<Instant> {
        match self {
            Self::Reserved { received_at, .. } => Some(*received_at),
            Self::Unneeded | Self::Awaited => None,
        }
    }
}

impl<S: Socket> Connection<S> {
    /// Reserves the memory for what the client has sent or announced. If a request outgrows its reservation and
    /// there is no more, the connection closes, so that no later request of its pipeline overtakes it.
    pub(super) fn reserve_input(&mut self) {
        let bytes = self.input.len()
            + self.parser.bytes_missing(&self.input)
            + self.session.transaction.bytes();
        match &mut self.input_memory {
            _ if bytes <= limits::UNRESERVED_INPUT_BYTES_MAX => {
                self.input_memory = InputMemory::Unneeded
            }
            InputMemory::Reserved { reservation, .. } => {
                if !reservation.try_grow_to(bytes, Purpose::Completion)
                    && self.awaits_rest_of_request()
                {
                    self.reply_error(NO_MEMORY);
                    self.quit();
                }
            }
            InputMemory::Unneeded | InputMemory::Awaited => {
                let mut reservation = self.port.shards.client_memory().charge(0);
                // With room for the arguments behind the announced one.
                self.input_memory = if reservation
                    .try_grow_to(bytes + limits::UNRESERVED_INPUT_BYTES_MAX, Purpose::Request)
                {
                    InputMemory::Reserved { reservation, received_at: Instant::now() }
                } else {
                    InputMemory::Awaited
                };
            }
        }
        if self.input_memory.received_at().is_some() && !self.awaits_rest_of_request() {
            // It is not the client that stalls.
            self.input_memory.note_received();
        }
    }

    /// Whether all complete requests have started, and only the client can make progress.
    pub(super) fn awaits_rest_of_request(&self) -> bool {
        self.reads_input() && !self.replies.has_exclusive()
    }
}
