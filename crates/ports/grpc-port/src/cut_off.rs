//! Ends the calls that wait for entries when this node loses the majority of the nodes, or its
//! cluster is fenced. No entry would reach them here, so their clients must continue at another node.
//!
//! A call that begins without a majority is not affected: it waits for a leader like any other.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use futures::{FutureExt, StreamExt};
use http_body_util::{BodyStream, StreamBody};
use hyper::HeaderMap;
use hyper::body::Frame;
use port_common::failure::{CallFailure, Code};
use shard_api::Shards;
use tokio::sync::watch;
use tonic::Status;

use super::limits::MAJORITY_INTERVAL;

const REASON: &str = "CUT_OFF";
const MESSAGE: &str =
    "this node has lost the majority of the nodes, or is fenced; continue at another one";

/// Whether this node has lost the majority. Only a loss wakes the waiting calls.
#[derive(Clone, Debug, Default)]
pub(super) struct CutOff(watch::Sender<bool>);

impl CutOff {
    /// Checks periodically whether the node has lost contact with the majority or is fenced. Never
    /// returns.
    pub(super) async fn watch(&self, shards: Arc<dyn Shards>) -> Infallible {
        let mut has_served = false;
        loop {
            tokio::time::sleep(MAJORITY_INTERVAL).await;
            let status = shards.outline();
            let serves = shard_api::reaches_majority(&status.peers) && !status.is_fenced();
            let is_loss = has_served && !serves;
            self.0.send_if_modified(|is_cut_off| {
                *is_cut_off = is_loss || (*is_cut_off && !serves);
                is_loss
            });
            has_served = serves;
        }
    }

    /// Whether the node was in contact with a majority of the cluster earlier, and is not now.
    pub(super) fn is_cut_off(&self) -> bool {
        *self.0.borrow()
    }
}

/// Middleware that ends a waiting call at the next loss of the majority.
pub(super) async fn end_calls(
    State(cut_off): State<CutOff>,
    request: Request,
    next: Next,
) -> Response {
    let failure = match request.uri().path() {
        "/weir.v1.Streams/Tail" => CallFailure::refused(Code::Unavailable, REASON, MESSAGE),
        // A fetch or a settlement may be under way.
        "/weir.v1.Groups/Fetch" | "/weir.v1.Groups/Consume" => {
            CallFailure::unknown(REASON, MESSAGE)
        }
        _ => return next.run(request).await,
    };
    let mut losses = cut_off.0.subscribe();
    let mut lost = async move { drop(losses.changed().await) }.boxed();
    let response = tokio::select! {
        biased;
        response = next.run(request) => response,
        () = &mut lost => return Status::from(failure).into_http(),
    };
    // A call that has failed has its status in the headers, which must stay its last frame.
    if response.headers().contains_key(Status::GRPC_STATUS) {
        return response;
    }
    response.map(|body| {
        // tonic sends whole messages in each frame, so the trailers may follow any of them.
        let call = Some((BodyStream::new(body), lost, failure));
        let frames = futures::stream::unfold(call, |call| async {
            let (mut frames, mut lost, failure) = call?;
            tokio::select! {
                biased;
                frame = frames.next() => Some((frame?, Some((frames, lost, failure)))),
                () = &mut lost => Some((trailers(failure).map(Frame::trailers), None)),
            }
        });
        Body::new(StreamBody::new(frames))
    })
}

fn trailers(failure: CallFailure) -> Result<HeaderMap, axum::Error> {
    let mut trailers = HeaderMap::new();
    Status::from(failure).add_header(&mut trailers).map_err(axum::Error::new)?;
    Ok(trailers)
}
