//! Encodes the responses of the streaming calls that carry entries, each into a buffer of its own.
//!
//! tonic keeps one buffer for all responses of a call, and never shrinks it. A thousand idle followers would each
//! keep the memory of the largest entry that they have ever got.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::http::HeaderMap;
use bytes::{BufMut, Bytes};
use futures::stream::{self, BoxStream, StreamExt};
use http_body_util::StreamBody;
use hyper::body::Frame;
use parking_lot::Mutex;
use tonic::{Request, Response, Status};
use weir_proto::Message;

/// A gRPC message follows a byte that says whether it is compressed, and its length as a big-endian u32.
pub(super) const HEADER_BYTES: usize = 5;

/// The response stream of a call.
pub(super) type Responses<T> = BoxStream<'static, Result<T, Status>>;

/// An extension of a request, in which its handler leaves a body that replaces tonic's.
#[derive(Clone, Default)]
pub(super) struct BodySlot(Arc<Mutex<Option<Body>>>);

impl BodySlot {
    /// `None` if the handler is called directly, without a connection.
    pub(super) fn of<T>(request: &Request<T>) -> Option<Self> {
        request.extensions().get().cloned()
    }

    pub(super) fn take(&self) -> Option<Body> {
        self.0.lock().take()
    }
}

/// Sends the responses through the slot, if there is one.
pub(super) fn respond<T: Message + 'static>(
    slot: Option<BodySlot>,
    responses: Responses<T>,
) -> Response<Responses<T>> {
    let Some(slot) = slot else { return Response::new(responses) };
    let frames = stream::unfold(Some(responses), |responses| async {
        let mut responses = responses?;
        Some(match responses.next().await {
            Some(Ok(message)) => (Frame::data(framed(&message)), Some(responses)),
            Some(Err(status)) => (trailers(&status), None),
            None => (trailers(&Status::ok("")), None),
        })
    });
    *slot.0.lock() = Some(Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>))));
    Response::new(stream::empty().boxed())
}

fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut buffer = Vec::with_capacity(HEADER_BYTES + length);
    buffer.put_u8(0);
    buffer.put_u32(u32::try_from(length).expect("an entry is far below 4 GiB"));
    message.encode(&mut buffer).expect("a vector has room for any message");
    buffer.into()
}

fn trailers(status: &Status) -> Frame<Bytes> {
    let mut headers = HeaderMap::new();
    status.add_header(&mut headers).expect("tonic escapes the message and the details");
    Frame::trailers(headers)
}
