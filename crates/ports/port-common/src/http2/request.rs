//! The body of a request. Its frames are taken from h2 as they arrive, and its client is slowed down by flow control alone.
//!
//! h2 closes a connection on which about 10,000 small frames wait for their readers, since each takes far more memory than
//! its bytes. So small frames are copied together here. The client's window opens only when the body is read.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Bytes, BytesMut};
use h2::{FlowControl, Reason, RecvStream};
use http::{Request, header};
use http_body::{Body, Frame, SizeHint};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::HeardAt;

/// A frame below this size is copied if another one waits before it.
const SMALL_FRAME_BYTES: usize = 1 << 10;

/// What has arrived and was not read yet: at most the request's window.
#[derive(Default)]
struct Unread {
    pieces: VecDeque<Bytes>,
    /// The small frames that follow the last piece.
    joined: BytesMut,
    end: Option<End>,
    reader: Option<Waker>,
}

#[derive(Clone, Copy)]
enum End {
    Complete,
    Broken(Reason),
}

/// Trailers are left out, since no request of Weir has any.
pub struct RequestBody {
    unread: Arc<Mutex<Unread>>,
    flow_control: FlowControl,
    /// What is left of `Content-Length`.
    announced_bytes: Option<u64>,
}

/// Takes the frames of a body from h2. If it is dropped before their end, the body fails.
pub(super) struct Receiver {
    frames: RecvStream,
    unread: Arc<Mutex<Unread>>,
    heard_at: HeardAt,
}

pub(super) fn split(
    request: Request<RecvStream>,
    heard_at: HeardAt,
) -> (Request<RequestBody>, Receiver) {
    let (head, mut frames) = request.into_parts();
    let unread = Arc::<Mutex<Unread>>::default();
    let length = head.headers.get(header::CONTENT_LENGTH);
    let body = RequestBody {
        unread: unread.clone(),
        flow_control: frames.flow_control().clone(),
        announced_bytes: length.and_then(|it| it.to_str().ok()?.parse().ok()),
    };
    (Request::from_parts(head, body), Receiver { frames, unread, heard_at })
}

impl Unread {
    fn push(&mut self, frame: Bytes) {
        let is_first = self.pieces.is_empty() && self.joined.is_empty();
        if frame.len() < SMALL_FRAME_BYTES && !is_first {
            return self.joined.extend_from_slice(&frame);
        }
        if !self.joined.is_empty() {
            self.pieces.push_back(std::mem::take(&mut self.joined).freeze());
        }
        self.pieces.push_back(frame);
    }

    fn pop(&mut self) -> Option<Bytes> {
        let has_joined = !self.joined.is_empty();
        self.pieces
            .pop_front()
            .or_else(|| has_joined.then(|| std::mem::take(&mut self.joined).freeze()))
    }

    /// The first end counts.
    fn end_with(&mut self, end: End) {
        self.end.get_or_insert(end);
        self.wake_reader();
    }

    fn wake_reader(&mut self) {
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
    }
}

impl Receiver {
    pub(super) async fn run(mut self) -> Infallible {
        let end = poll_fn(|context| self.poll_end(context)).await;
        self.unread.lock().end_with(end);
        std::future::pending().await
    }

    fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<End> {
        loop {
            let frame = match ready!(self.frames.poll_data(context)) {
                Some(Ok(frame)) => frame,
                Some(Err(error)) => {
                    return Poll::Ready(End::Broken(error.reason().unwrap_or(Reason::CANCEL)));
                }
                None => return Poll::Ready(End::Complete),
            };
            *self.heard_at.lock() = Instant::now();
            let mut unread = self.unread.lock();
            unread.push(frame);
            unread.wake_reader();
        }
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.unread.lock().end_with(End::Broken(Reason::CANCEL));
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let Self { unread, flow_control, announced_bytes } = self.get_mut();
        let mut unread = unread.lock();
        match (unread.pop(), unread.end) {
            (Some(piece), _) => {
                drop(unread);
                // This fails only after a reset, which the body reports at its end.
                drop(flow_control.release_capacity(piece.len()));
                *announced_bytes = announced_bytes.map(|it| it.saturating_sub(piece.len() as u64));
                Poll::Ready(Some(Ok(Frame::data(piece))))
            }
            (None, Some(End::Complete)) => Poll::Ready(None),
            (None, Some(End::Broken(reason))) => Poll::Ready(Some(Err(reason.into()))),
            (None, None) => {
                unread.reader = Some(context.waker().clone());
                Poll::Pending
            }
        }
    }

    fn size_hint(&self) -> SizeHint {
        self.announced_bytes.map(SizeHint::with_exact).unwrap_or_default()
    }
}
