//! An in-memory connection with network delay, which a RESP port uses instead of a socket. As with
//! TCP, bytes arrive in order or not at all.

use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use base::Entropy;
use bytes::{Buf, BytesMut};
use parking_lot::{Mutex, MutexGuard};
use resp_port::Socket;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Most bytes in sender or unread in one direction.
const PENDING_BYTES_MAX: usize = 64 << 10;

/// One direction of a connection.
struct Direction(Mutex<State>);

#[derive(Default)]
struct State {
    arrived: BytesMut,
    /// Bytes sent and not arrived yet.
    in_flight: usize,
    /// The sender has closed its side.
    ended: bool,
    /// One end was dropped: nothing more can be sent.
    closed: bool,
    /// The connection was cut: bytes in sender are lost.
    cut: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl State {
    fn wake(&mut self) {
        self.reader.take().into_iter().chain(self.writer.take()).for_each(Waker::wake);
    }

    fn room(&self) -> usize {
        PENDING_BYTES_MAX.saturating_sub(self.arrived.len() + self.in_flight)
    }
}

impl Direction {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }
}

/// Draws the delay of a message.
pub(crate) type Delay = Arc<dyn Fn() -> Duration + Send + Sync>;

/// One end of a connection. When it is dropped, the other end receives the bytes in sender and then
/// end-of-file.
pub(crate) struct PipeEnd {
    incoming: Arc<Direction>,
    outgoing: Arc<Direction>,
    /// `None` after this end was shut down for writing.
    sender: Option<mpsc::UnboundedSender<(Instant, Vec<u8>)>>,
    delay: Delay,
}

/// Cuts a connection from outside.
pub(crate) struct CutHandle([Weak<Direction>; 2]);

impl CutHandle {
    /// Cuts both directions and discards unread bytes and bytes in sender. False if the connection
    /// had ended already.
    pub(crate) fn cut(&self) -> bool {
        let directions: Vec<Arc<Direction>> = self.0.iter().filter_map(Weak::upgrade).collect();
        for direction in &directions {
            let mut state = direction.state();
            state.arrived.clear();
            (state.cut, state.ended, state.closed) = (true, true, true);
            state.wake();
        }
        !directions.is_empty()
    }
}

/// Both ends of a new connection, and the handle to cut it.
pub(crate) fn pair(delay: &Delay) -> (PipeEnd, PipeEnd, CutHandle) {
    let there = Arc::new(Direction(Mutex::default()));
    let back = Arc::new(Direction(Mutex::default()));
    let end = |incoming: &Arc<Direction>, outgoing: &Arc<Direction>| PipeEnd {
        incoming: incoming.clone(),
        outgoing: outgoing.clone(),
        sender: Some(deliver(outgoing.clone())),
        delay: delay.clone(),
    };
    (
        end(&back, &there),
        end(&there, &back),
        CutHandle([Arc::downgrade(&there), Arc::downgrade(&back)]),
    )
}

/// Draws delays between two times from `entropy`.
pub(crate) fn delay_between(entropy: Arc<dyn Entropy>, least: Duration, most: Duration) -> Delay {
    let spread = u64::try_from((most - least).as_micros()).unwrap_or(u64::MAX);
    Arc::new(move || least + Duration::from_micros(entropy.below(spread + 1)))
}

/// Delivers bytes when their time has come.
fn deliver(direction: Arc<Direction>) -> mpsc::UnboundedSender<(Instant, Vec<u8>)> {
    let (sender, mut receiver) = mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    tokio::spawn(async move {
        while let Some((at, bytes)) = receiver.recv().await {
            tokio::time::sleep_until(at).await;
            let mut state = direction.state();
            state.in_flight -= bytes.len();
            if !state.cut {
                state.arrived.extend_from_slice(&bytes);
            }
            state.wake();
        }
        let mut state = direction.state();
        state.ended = true;
        state.wake();
    });
    sender
}

impl PipeEnd {
    /// Waits for more bytes; false at end-of-file.
    pub(crate) async fn receive(&mut self, into: &mut BytesMut) -> bool {
        if self.readable().await.is_err() {
            return false;
        }
        let mut state = self.incoming.state();
        if state.arrived.is_empty() {
            return false;
        }
        into.extend_from_slice(&state.arrived);
        state.arrived.clear();
        state.wake();
        true
    }

    /// Sends all bytes; false if the other end doesn't accept them.
    pub(crate) async fn send(&mut self, mut bytes: &[u8]) -> bool {
        while !bytes.is_empty() {
            match self.try_write(bytes) {
                Ok(count) => bytes = &bytes[count..],
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    if self.writable().await.is_err() {
                        return false;
                    }
                }
                Err(_) => return false,
            }
        }
        true
    }
}

impl Drop for PipeEnd {
    fn drop(&mut self) {
        for direction in [&self.incoming, &self.outgoing] {
            let mut state = direction.state();
            state.closed = true;
            state.wake();
        }
    }
}

impl Socket for PipeEnd {
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        poll_fn(|context| {
            let mut state = self.incoming.state();
            if !state.arrived.is_empty() || state.ended {
                return Poll::Ready(Ok(()));
            }
            state.reader = Some(context.waker().clone());
            Poll::Pending
        })
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        poll_fn(|context| {
            let mut state = self.outgoing.state();
            if state.closed || state.room() > 0 {
                return Poll::Ready(Ok(()));
            }
            state.writer = Some(context.waker().clone());
            Poll::Pending
        })
    }

    fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let Some(sender) = &self.sender else { return Err(io::ErrorKind::BrokenPipe.into()) };
        let count = {
            let mut state = self.outgoing.state();
            if state.closed {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            let count = bytes.len().min(state.room());
            if count == 0 {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            state.in_flight += count;
            count
        };
        let at = Instant::now() + (self.delay)();
        drop(sender.send((at, bytes[..count].to_vec())));
        Ok(count)
    }

    fn has_ended(&self) -> bool {
        self.incoming.state().ended
    }

    fn hold_for_the_end(&self) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncRead for PipeEnd {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.incoming.state();
        if state.arrived.is_empty() && !state.ended {
            state.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        let count = state.arrived.len().min(buffer.remaining());
        buffer.put_slice(&state.arrived[..count]);
        state.arrived.advance(count);
        state.wake();
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for PipeEnd {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.try_write(bytes) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                self.outgoing.state().writer = Some(context.waker().clone());
                Poll::Pending
            }
            done => Poll::Ready(done),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    /// Closes this direction. Bytes in sender still arrive.
    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.sender = None;
        Poll::Ready(Ok(()))
    }
}
