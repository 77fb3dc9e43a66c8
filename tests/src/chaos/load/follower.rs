//! A client that waits for new entries of one stream at any node, and continues after the last entry that it received.

use std::io;
use std::time::Duration;

use checker::history::{Id, Op, OpKind, Stream};
use checker::replies::text_of;

use super::{Load, entries_in, key};
use crate::client::Client;
use crate::wait;
use crate::workers::Work;

/// Timeout of a blocking read in milliseconds.
const BLOCK_MS: &str = "1500";

pub(in crate::chaos) struct Follower {
    load: Load,
    stream: Stream,
    after: Id,
}

impl Work for Follower {
    fn turn(&mut self, client: &mut Client) -> io::Result<Duration> {
        self.read(client).map(|_| Duration::ZERO)
    }
}

impl Follower {
    pub(in crate::chaos) fn new(index: usize, stream: Stream) -> Self {
        Self { load: Load::new(index, 0, 1, Default::default()), stream, after: (0, 0) }
    }

    /// Waits for entries. Returns whether there were any.
    fn read(&mut self, client: &mut Client) -> io::Result<bool> {
        let key = key(self.stream);
        let call = wait::now();
        let from = text_of(self.after);
        let reply = client.call(&["XREAD", "BLOCK", BLOCK_MS, "STREAMS", &key, &from])?;
        if let Some(error) = reply.as_error() {
            return Err(io::Error::other(error.to_owned()));
        }
        let part = reply.as_items().and_then(|streams| streams.first()?.as_items()?.get(1));
        let entries = part.map(|part| entries_in(&reply, part)).unwrap_or_default();
        let Some((last, _)) = entries.last().copied() else { return Ok(false) };
        self.load.note(self.stream, call, OpKind::Follow { after: self.after, entries });
        self.after = last;
        Ok(true)
    }

    /// Reads until the stream has no more entries. Returns the history.
    pub(in crate::chaos) fn read_rest(mut self, address: &str) -> io::Result<Vec<Op>> {
        let mut client = Client::open(address)?;
        while self.read(&mut client)? {}
        Ok(self.load.ops)
    }
}
