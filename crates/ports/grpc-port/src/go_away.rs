//! `GoAway`: tells the client of a connection to reconnect while this node has lost the majority. Behind
//! a load balancer, the client would otherwise stay with this node until the majority is back.
//!
//! tonic can't end a single connection gracefully, so the connection writes the GOAWAY frame itself. h2
//! flushes only after it has written whole frames, so the frame can safely be inserted at a flush.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::AsyncWrite;
use tokio::time::Instant;

use super::cut_off::CutOff;
use super::limits::CUT_OFF_CONNECTION_AGE;

/// GOAWAY without an error and with the greatest stream id, so that all open calls go on (RFC 9113, 6.8).
const FRAME: &[u8] = &[0, 0, 8, 7, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0];

#[derive(Debug)]
pub(super) struct GoAway {
    cut_off: CutOff,
    opened: Instant,
    /// What is left to write of the frame; `None` until it is due.
    unwritten: Option<&'static [u8]>,
}

impl GoAway {
    pub(super) fn new(cut_off: CutOff) -> Self {
        Self { cut_off, opened: Instant::now(), unwritten: None }
    }

    /// Schedules the GOAWAY frame if the node has lost the majority and the connection is old enough.
    /// Must be called only when h2 flushes.
    pub(super) fn check(&mut self) {
        if self.cut_off.is_cut_off() && self.opened.elapsed() >= CUT_OFF_CONNECTION_AGE {
            self.unwritten.get_or_insert(FRAME);
        }
    }

    /// Writes the rest of the GOAWAY frame, if one is scheduled. No other byte may be written before it.
    pub(super) fn poll_write(
        &mut self,
        stream: &mut tls::Stream,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while let Some(bytes) = self.unwritten.filter(|bytes| !bytes.is_empty()) {
            let count = ready!(Pin::new(&mut *stream).poll_write(context, bytes))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.unwritten = Some(&bytes[count..]);
        }
        Poll::Ready(Ok(()))
    }
}
