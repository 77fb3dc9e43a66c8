//! Limits how much of a connection h2 reads before the tasks of its requests have had a turn.
//!
//! h2 reads whatever the socket has, also each time that it hands out a request, and closes the connection if too many small
//! frames then wait. After a pause of the node, the socket may have any number of them.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Even with one byte in each frame, so many bytes stay below [`SMALL_FRAMES_BYTES_MAX`](super::SMALL_FRAMES_BYTES_MAX).
const RATION_BYTES: usize = 128 << 10;

/// The bytes that were read since the connection's task last gave way.
#[derive(Default)]
pub(super) struct Ration(AtomicUsize);

impl Ration {
    /// `accepted` is pending once every request that h2 has read has its task. The connection's task then gives way, and
    /// the thread's runtime polls it again only after those tasks have taken their frames.
    pub(super) fn renew_if_pending<T>(&self, context: &Context<'_>, accepted: Poll<T>) -> Poll<T> {
        if accepted.is_pending() && self.0.swap(0, Relaxed) >= RATION_BYTES {
            context.waker().wake_by_ref();
        }
        accepted
    }
}

/// A socket that has nothing to read while its ration is used up.
pub(super) struct Rationed<'a, S> {
    pub(super) socket: S,
    pub(super) ration: &'a Ration,
}

impl<S: AsyncRead + Unpin> AsyncRead for Rationed<'_, S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.ration.0.load(Relaxed) >= RATION_BYTES {
            // `renew_if_pending` wakes the task.
            return Poll::Pending;
        }
        let filled_bytes = buffer.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, buffer))?;
        self.ration.0.fetch_add(buffer.filled().len() - filled_bytes, Relaxed);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Rationed<'_, S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
