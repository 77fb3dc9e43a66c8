//! Sends one response, as fast as its client takes it.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::Response;
use http_body::{Body, Frame};
use tokio::time::timeout;

use crate::sending::Sending;

/// Returns once the response is written, or was reset by either side. A reset by the client drops `response`.
pub(super) async fn send<B: Body<Data = Bytes> + Unpin>(
    response: impl Future<Output = Response<B>> + Unpin,
    mut responder: SendResponse<Bytes>,
    sending: Sending,
    unread_time_max: Option<Duration>,
) {
    let (head, body) = tokio::select! {
        biased;
        response = response => response.into_parts(),
        _ = poll_fn(|context| responder.poll_reset(context)) => return,
    };
    let is_empty = body.is_end_stream();
    let mut stream = match responder.send_response(Response::from_parts(head, ()), is_empty) {
        Ok(_) if is_empty => return,
        Ok(stream) => stream,
        Err(_) => return responder.send_reset(Reason::INTERNAL_ERROR),
    };
    let written = async {
        send_body(body, &mut stream, unread_time_max).await?;
        // Until then, h2 holds the last message, and only a reset frees it.
        sending.written().await;
        Ok::<_, h2::Error>(())
    };
    let reason = tokio::select! {
        biased;
        written = written => match written {
            Ok(()) => return,
            Err(error) => error.reason().unwrap_or(Reason::INTERNAL_ERROR),
        },
        () = sending.given_up() => Reason::CANCEL,
    };
    stream.send_reset(reason);
}

async fn send_body<B: Body<Data = Bytes> + Unpin>(
    mut body: B,
    stream: &mut SendStream<Bytes>,
    unread_time_max: Option<Duration>,
) -> Result<(), h2::Error> {
    while let Some(frame) = poll_fn(|context| poll_frame(&mut body, stream, context)).await? {
        let data = match frame.into_data() {
            Ok(data) => data,
            Err(frame) => return stream.send_trailers(frame.into_trailers().unwrap_or_default()),
        };
        if !data.is_empty() {
            wait_for_room(stream, unread_time_max).await?;
        }
        let is_last = body.is_end_stream();
        stream.send_data(data, is_last)?;
        if is_last {
            return Ok(());
        }
    }
    stream.send_data(Bytes::new(), true)
}

/// The body's next frame. Fails if the body fails, or the client resets the response.
fn poll_frame<B: Body<Data = Bytes> + Unpin>(
    body: &mut B,
    stream: &mut SendStream<Bytes>,
    context: &mut Context<'_>,
) -> Poll<Result<Option<Frame<Bytes>>, h2::Error>> {
    if let Poll::Ready(reason) = stream.poll_reset(context)? {
        return Poll::Ready(Err(reason.into()));
    }
    let frame = ready!(Pin::new(body).poll_frame(context));
    Poll::Ready(frame.transpose().map_err(|_| Reason::INTERNAL_ERROR.into()))
}

/// Waits until the client's window and the buffer of h2 have room for one byte. h2 then queues a whole frame. To reserve more
/// would keep other responses of the connection waiting.
async fn wait_for_room(
    stream: &mut SendStream<Bytes>,
    time_max: Option<Duration>,
) -> Result<(), h2::Error> {
    stream.reserve_capacity(1);
    while stream.capacity() == 0 {
        let grown = poll_fn(|context| stream.poll_capacity(context));
        let grown = match time_max {
            Some(time_max) => timeout(time_max, grown).await.unwrap_or(None),
            None => grown.await,
        };
        grown.ok_or(Reason::CANCEL)??;
    }
    Ok(())
}
