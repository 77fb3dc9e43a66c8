//! Closes a connection gracefully, so that the client still receives the last bytes that were sent to
//! it.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

/// How long input is still read after the connection's write side was closed.
const LINGER: Duration = Duration::from_millis(500);

/// Bytes that are read and discarded at once.
const SCRATCH_BYTES: usize = 4096;

/// Closes the write side of a connection, then reads and discards input until the client closes its
/// side or `LINGER` is over.
///
/// Closing a socket with unread input sends a reset instead, on which the client discards replies
/// that it has not read yet (RFC 9112, 9.6).
#[derive(Debug, Default)]
pub struct Linger {
    until: Option<Pin<Box<Sleep>>>,
    is_shut_down: bool,
}

impl Linger {
    /// Shuts down the sending side of the connection and discards what the client still sends. Ready
    /// when the client has closed its side or the time is up; the connection can then be dropped.
    pub fn poll<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        stream: &mut S,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let until = self.until.get_or_insert_with(|| Box::pin(tokio::time::sleep(LINGER)));
        while until.as_mut().poll(context).is_pending() {
            // With TLS this sends a last record, which may wait for a client that does not read.
            if !self.is_shut_down {
                ready!(Pin::new(&mut *stream).poll_shutdown(context))?;
                self.is_shut_down = true;
            }
            let mut scratch = [0; SCRATCH_BYTES];
            let mut buffer = ReadBuf::new(&mut scratch);
            ready!(Pin::new(&mut *stream).poll_read(context, &mut buffer))?;
            if buffer.filled().is_empty() {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}
