//! What a client learns of the cluster that it talks to. After a promotion, its addresses may lead to
//! two clusters. The nodes decide which calls to refuse; the client only repeats what they have told it.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use parking_lot::Mutex;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, HeaderValue, Request, Response};
use tonic::transport::{Channel, Error};
use weir_proto::v1;

use super::leaders::Leaders;
use super::methods::KnownMethods;

/// The cluster ids that a client tracks in order to keep its calls away from a wrong cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownClusters {
    /// The only cluster that may serve this client's calls.
    pub(super) required: Option<HeaderValue>,
    /// The cluster that has answered last.
    pub(super) last: Option<HeaderValue>,
    /// The ids of the clusters that an answering cluster has reported as fenced.
    fences: Option<HeaderValue>,
}

impl KnownClusters {
    /// A call to any but the current node names the expected cluster, since its address may now belong to another one.
    fn add_to_request(&self, headers: &mut HeaderMap, is_for_current_node: bool) {
        let expected = self.last.as_ref().filter(|_| !is_for_current_node);
        for (name, value) in [
            (v1::CLUSTER, self.required.as_ref()),
            (v1::EXPECTED_CLUSTER, expected),
            (v1::FENCES, self.fences.as_ref()),
        ] {
            if let Some(value) = value {
                headers.insert(name, value.clone());
            }
        }
    }

    /// Returns whether another cluster has answered than before.
    fn learn_from_response(&mut self, headers: &HeaderMap) -> bool {
        if let Some(fences) = headers.get(v1::FENCES) {
            self.fences = Some(fences.clone());
        }
        let Some(cluster) = headers.get(v1::CLUSTER) else { return false };
        let other = self.last.replace(cluster.clone()).filter(|it| it != cluster);
        if let Some(before) = &other {
            crate::warning::warn(format_args!(
                "the client now talks to another Weir cluster, {cluster:?} in the place of {before:?}"
            ));
        }
        other.is_some()
    }
}

/// The connection to a node. Each call on it uses and updates the client's [`KnownClusters`], [`Leaders`] and
/// [`KnownMethods`].
#[derive(Clone)]
pub(crate) struct NodeChannel {
    /// The index of the node's address.
    pub(super) index: usize,
    /// Whether that was the client's current node when it was chosen.
    pub(super) is_current: bool,
    pub(super) channel: Channel,
    pub(super) clusters: Arc<Mutex<KnownClusters>>,
    pub(super) leaders: Arc<Mutex<Leaders>>,
    pub(super) methods: Arc<Mutex<KnownMethods>>,
}

impl Service<Request<Body>> for NodeChannel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = BoxFuture<'static, Result<Response<Body>, Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        self.clusters.lock().add_to_request(request.headers_mut(), self.is_current);
        let clusters = self.clusters.clone();
        let leaders = self.leaders.clone();
        let index = self.index;
        let methods = self.methods.clone();
        let uri = request.uri().clone();
        let learn = move |response: Response<Body>| {
            let is_other_cluster = clusters.lock().learn_from_response(response.headers());
            if is_other_cluster {
                leaders.lock().clear();
            }
            leaders.lock().note_headers(index, response.headers(), Instant::now());
            methods.lock().check(uri.path(), response)
        };
        self.channel.call(request).map_ok(learn).boxed()
    }
}
