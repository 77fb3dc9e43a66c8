//! Tells the peers which replicas this node has and leads, and whether its clients want events.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use replication::peers::memory::MemoryGauge;
use replication::peers::router::Router;
use replication::peers::router::report::Report;
use replication::requests::barrier::Reads;
use shard_api::Bus;
use tokio::time::sleep;

use crate::local::groups::Groups;
use crate::local::memory;
use crate::standby::lag::LagMeter;

/// How often this node looks for something to report while some node lacks a replica. A new
/// leadership is reported at once.
const SPREAD_EVERY: Duration = Duration::from_millis(50);

/// How often this node looks for something to report while every node has every shard.
const EVERY: Duration = Duration::from_millis(500);

/// Regularly reports this node's replicas, leaderships and memory to its peers, and tracks whether the peers
/// want events, until the node stops.
pub(crate) async fn run(
    groups: Arc<Groups>,
    router: Arc<Router>,
    gauge: Arc<MemoryGauge>,
    bus: Arc<Bus>,
    lag: Arc<LagMeter>,
) {
    let mut reports = router.reports.subscribe();
    loop {
        let is_spread = groups.meta().is_some_and(|meta| meta.is_spread());
        if groups.shards().is_some() {
            let replicas = groups.all().iter().map(|it| (it.shard, it.leading_term())).collect();
            let wants_events = bus.listeners_want_events();
            let reads_by_quorum = groups.reads == Reads::Quorum;
            let complete_ms = lag.complete_ms();
            let memory = Some(memory::measure(&groups, &gauge));
            router.report(&Report { wants_events, reads_by_quorum, complete_ms, replicas, memory });
        }
        let peers_want_events =
            is_spread && any_wants_events(&router, &reports.borrow_and_update());
        bus.set_peers_want_events(peers_want_events);
        tokio::select! {
            biased;
            () = bus.refreshed.notified() => {}
            () = router.report_outdated.notified() => {}
            () = gauge.state.changed.notified() => {}
            Ok(()) = reports.changed() => {}
            () = sleep(if is_spread { SPREAD_EVERY } else { EVERY }) => {}
        }
    }
}

fn any_wants_events(router: &Router, reports: &BTreeMap<NodeId, Report>) -> bool {
    reports.iter().any(|(peer, report)| report.wants_events && router.is_connected(*peer))
}
