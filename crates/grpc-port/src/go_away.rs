//! `GoAway`: a connection wrapper that tells the client to connect anew while this node has lost the
//! majority. Behind a load balancer, the client would otherwise stay with this node until that ends.
//!
//! tonic can't end a single connection gracefully, so the wrapper writes the GOAWAY frame itself. h2
//! flushes only after it has written whole frames, so another one fits in there.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Instant;
use tonic::transport::server::Connected;

use super::cut_off::CutOff;
use super::limits::CUT_OFF_CONNECTION_AGE;

/// GOAWAY without an error and with the greatest stream id, so that all open calls go on (RFC 9113, 6.8).
const FRAME: &[u8] = &[0, 0, 8, 7, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0];

#[derive(Debug)]
pub(super) struct GoAway<S> {
    stream: S,
    cut_off: CutOff,
    opened: Instant,
    /// What is left to write of the frame; `None` until it is due.
    unwritten: Option<&'static [u8]>,
}

impl<S: AsyncWrite + Unpin> GoAway<S> {
    pub(super) fn new(stream: S, cut_off: CutOff) -> Self {
        Self { stream, cut_off, opened: Instant::now(), unwritten: None }
    }

    /// Completes the frame if it is due. No other byte may be written before that.
    fn poll_frame(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(bytes) = self.unwritten.filter(|bytes| !bytes.is_empty()) {
            let count = ready!(Pin::new(&mut self.stream).poll_write(context, bytes))?;
            if count == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.unwritten = Some(&bytes[count..]);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: Connected> Connected for GoAway<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> S::ConnectInfo {
        self.stream.connect_info()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for GoAway<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for GoAway<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_frame(context))?;
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.cut_off.is_cut_off() && self.opened.elapsed() >= CUT_OFF_CONNECTION_AGE {
            self.unwritten.get_or_insert(FRAME);
        }
        ready!(self.poll_frame(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
