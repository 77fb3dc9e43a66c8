//! Ends the calls that wait for entries when this node loses the majority of the nodes, or its
//! cluster is fenced. No entry would reach them here, so their clients must continue at another node.
//!
//! A call that begins without a majority is not affected: it waits for a leader like any other.
//!
//! Also asks clients to connect anew if this node cannot serve them. Behind a load balancer, they would
//! otherwise stay.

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
use port_common::failure::{CallFailure, Code, Effect};
use port_common::shards::PortShards;
use shard_api::health::Shedding;
use tokio::sync::watch;
use tonic::Status;

use super::accept::ConnectionInfo;
use super::limits::MAJORITY_INTERVAL;
use super::methods::{Method, WhenCutOff};

const REASON: &str = "CUT_OFF";
const MESSAGE: &str =
    "this node has lost the majority of the nodes, or is fenced; continue at another one";

#[derive(Clone, Debug)]
pub(super) struct CutOff {
    /// Whether this node has lost the majority. Only a loss wakes the waiting calls.
    is_cut_off: watch::Sender<bool>,
    shedding: watch::Receiver<Shedding>,
}

impl CutOff {
    pub(super) fn new(shedding: watch::Receiver<Shedding>) -> Self {
        Self { is_cut_off: watch::Sender::default(), shedding }
    }

    /// Checks periodically whether the node has lost contact with the majority or is fenced. Never
    /// returns.
    pub(super) async fn watch(&self, shards: Arc<PortShards>) -> Infallible {
        let mut has_served = false;
        loop {
            tokio::time::sleep(MAJORITY_INTERVAL).await;
            let status = shards.outline();
            let serves = shard_api::reaches_majority(&status.peers) && !status.is_fenced();
            let is_loss = has_served && !serves;
            self.is_cut_off.send_if_modified(|is_cut_off| {
                *is_cut_off = is_loss || (*is_cut_off && !serves);
                is_loss
            });
            has_served = serves;
        }
    }

    /// Whether these headers or trailers end a call which another node may serve.
    fn is_for_other_node(&self, headers: &HeaderMap) -> bool {
        let code =
            headers.get(Status::GRPC_STATUS).map(|it| tonic::Code::from_bytes(it.as_bytes()));
        matches!(code, Some(tonic::Code::Unavailable | tonic::Code::DeadlineExceeded))
            && (*self.is_cut_off.borrow() || !self.shedding.borrow().is_empty())
    }
}

/// Middleware that ends the waiting calls and the connections which this node cannot serve.
pub(super) async fn send_away(
    State(cut_off): State<CutOff>,
    request: Request,
    next: Next,
) -> Response {
    let method = Method::of(&request);
    let is_status = method.when_cut_off == WhenCutOff::Stays;
    let Some(connection) = request.extensions().get::<ConnectionInfo>().filter(|_| !is_status)
    else {
        return next.run(request).await;
    };
    let sent_away = connection.sent_away.clone();
    if *cut_off.is_cut_off.borrow() {
        sent_away.cancel();
    }
    let response = end_at_loss(&cut_off, request, next).await;
    if cut_off.is_for_other_node(response.headers()) {
        sent_away.cancel();
    }
    if !method.waits || response.headers().contains_key(Status::GRPC_STATUS) {
        return response;
    }
    let check = move |frame: Frame<_>| {
        if frame.trailers_ref().is_some_and(|it| cut_off.is_for_other_node(it)) {
            sent_away.cancel();
        }
        frame
    };
    response.map(|body| Body::new(http_body_util::BodyExt::map_frame(body, check)))
}

/// Runs a call. One that waits for entries or stays open for more ends with an error when this node next loses contact with
/// the majority.
async fn end_at_loss(cut_off: &CutOff, request: Request, next: Next) -> Response {
    let method = Method::of(&request);
    let failure = match (method.when_cut_off, method.effect) {
        (WhenCutOff::Stays | WhenCutOff::SendsAway, _) => return next.run(request).await,
        (WhenCutOff::Ends, Effect::Read) => {
            CallFailure::refused(Code::Unavailable, REASON, MESSAGE)
        }
        // A fetch or a settlement may be under way.
        (WhenCutOff::Ends, Effect::Write) => CallFailure::unknown(REASON, MESSAGE),
    };
    let mut losses = cut_off.is_cut_off.subscribe();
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
