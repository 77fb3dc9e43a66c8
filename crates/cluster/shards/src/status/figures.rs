//! Carries figures between nodes, for a console that shows the whole cluster. Their contents are up
//! to the rest of the program.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use futures::future::join_all;
use replica::runtime::offload::Offload;
use replication::peers::router::Router;
use replication::peers::router::call::{IncomingCall, Method};

/// Timeout for a peer's figures. A console page that shows only the other nodes is better than one that waits
/// for a frozen node.
const TIMEOUT: Duration = Duration::from_millis(700);

/// Returns this node's figures, or `None` if it has none any more. It may block.
pub(crate) type FiguresSource = Box<dyn Fn() -> Option<Bytes> + Send + Sync>;

pub(crate) struct FiguresExchange {
    router: Arc<Router>,
    offload: Offload,
    source: OnceLock<FiguresSource>,
}

impl FiguresExchange {
    pub(crate) fn new(router: Arc<Router>, offload: Offload) -> Self {
        Self { router, offload, source: OnceLock::new() }
    }

    pub(crate) fn set_source(&self, source: FiguresSource) {
        drop(self.source.set(source));
    }

    /// The figures of the peers that answer in time.
    pub(crate) async fn of_peers(&self) -> BTreeMap<NodeId, Bytes> {
        let ask = async |peer| {
            let reply =
                self.router.call(peer, ShardId::META, Method::Figures, Bytes::new(), TIMEOUT);
            Some((peer, reply.await.ok()?.head))
        };
        let replies = join_all(self.router.connected_peers().into_iter().map(ask)).await;
        replies.into_iter().flatten().collect()
    }

    pub(crate) fn serve(self: Arc<Self>, call: IncomingCall) {
        self.offload.clone().spawn(move || {
            let figures = self.source.get().and_then(|source| source());
            call.responder.send_result(figures.ok_or("this node has no figures"));
        });
    }
}
