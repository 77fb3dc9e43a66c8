//! The cluster: its nodes, and where its shards are.

use base::{NodeId, ShardId};
use maud::{Markup, html};
use shards::{NodeState, NodeStatus, PeerStatus, ShardPlacement, SplitStage};

use crate::http::console::history::Nodes;
use crate::http::console::view::layout::Page;
use crate::http::console::view::link::Link;
use crate::http::console::view::routes::{Action, View};
use crate::http::console::view::{parts, units};
use crate::http::console::visit::Visit;
use crate::metrics::figures::Figures;
use crate::service::rights::Operation;

pub(crate) async fn show(visit: &Visit<'_>) -> Page {
    let ((status, _), (nodes, _)) =
        tokio::join!(visit.site.survey(), visit.history.sample(visit.site));
    let node_rows =
        html! { @for peer in &status.peers { (node(visit, peer, nodes.get(&peer.node))) } };
    let shard_rows =
        html! { @for placed in status.all_shards() { (shard(&status, &nodes, &placed)) } };
    let node_heads =
        ["Node", "State", "Version~", "Disk", "#Memory~", "#Clock~", "Certificate~", "#Action"];
    let body = html! {
        (parts::figures(&[
            ("Nodes connected", format!("{} of {}", status.peers.iter().filter(|it| it.connected).count(), status.peers.len())),
            ("Shards", status.map.as_ref().map_or(0, |map| map.len()).to_string()),
            ("Replicas of each", status.replicas.to_string()),
            ("Format", status.format.to_string()),
        ]))
        (parts::card("nodes", "Nodes", parts::table(&node_heads, node_rows)))
        (parts::card("shards", "Shards", parts::table(&["Shard", "Slots~", "#Keys~", "Replicas", "Under way"], shard_rows)))
    };
    Page::new(View::Cluster, "Cluster", body).live(true)
}

fn node(visit: &Visit<'_>, peer: &PeerStatus, figures: Option<&Figures>) -> Markup {
    let change = |action| Link::action(action).with("node", peer.node);
    let is_behind = figures.is_some_and(|it| !it.is_ready);
    let measured = figures.filter(|_| visit.client.may(Operation::Monitor, []));
    html! {
        tr {
            td { strong { (peer.node) } " " span.name.muted.wide { (peer.resp) } }
            td {
                @if !peer.connected { span.tag.bad { "unreachable" } }
                @else if is_behind { span.tag.warn { "not ready" } }
                @else { span.tag.good { "connected" } }
                @if peer.state != NodeState::Active { " " span.tag.warn { (peer.state_name()) } }
            }
            td.wide { (figures.map_or("", |it| &it.version)) }
            td {
                @if let Some(it) = measured {
                    progress value=(it.disk_size_bytes.saturating_sub(it.disk_free_bytes)) max=(it.disk_size_bytes.max(1)) aria-hidden="true" {}
                    " " (units::size(it.disk_free_bytes)) " free"
                    div.muted.wide {
                        "journal " (units::size(it.journal_bytes)) " · store " (units::size(it.store_bytes))
                        " · archive " (units::size(it.archive_bytes))
                    }
                }
            }
            td.number.wide { @if let Some(it) = measured { (units::size(it.resident_bytes)) } }
            td.number.wide { @if let Some(ms) = peer.clock_offset_ms.filter(|_| peer.connected) { (ms) " ms" } }
            td.wide {
                @match measured.map(|it| it.certificate_expiry_s.saturating_mul(1000)) {
                    None => {}
                    Some(0) => { span.muted { "none" } }
                    Some(ms) if ms <= visit.now_ms => { span.tag.bad { "expired" } }
                    Some(ms) => { "valid for " (units::span(ms - visit.now_ms)) }
                }
            }
            td.number {
                @if visit.client.may(Operation::ChangeNodes, []) {
                    @if peer.state == NodeState::Active { (parts::button(&change(Action::Drain), "Drain")) }
                    @if peer.state == NodeState::Draining { (parts::button(&change(Action::Undrain), "Undrain")) }
                }
            }
        }
    }
}

fn shard(status: &NodeStatus, nodes: &Nodes, placed: &ShardPlacement) -> Markup {
    let led = placed
        .leader
        .and_then(|leader| nodes.get(&leader)?.shards.iter().find(|it| it.shard == placed.shard.0));
    let lag = |node: NodeId| {
        led.and_then(|it| it.lags.iter().find(|(of, _)| *of == node.0)).map_or(0, |(_, lag)| *lag)
    };
    let is_up = |node| status.peers.iter().any(|peer| peer.node == node && peer.connected);
    html! {
        tr {
            td { (placed.shard) }
            td.wide { @if let Some((first, last)) = status.map.as_ref().and_then(|it| it.slots_of(placed.shard)) { (first.0) "–" (last.0) } }
            td.number.wide { @if let Some(it) = led { (units::count(it.keys)) } }
            td {
                @if placed.leader.is_none() { span.tag.bad { "no leader" } " " }
                @for node in placed.voters.iter().copied() {
                    span.tag.good[placed.leader == Some(node)].bad[!is_up(node)] {
                        "node " (node)
                        @if placed.leader == Some(node) { ", leader" }
                        @else if !is_up(node) { ", down" }
                        @else if lag(node) > 0 { ", " (units::count(lag(node))) " behind" }
                    } " "
                }
            }
            td { @for line in under_way(status, nodes, placed) { div { (line) } } }
        }
    }
}

fn under_way(status: &NodeStatus, nodes: &Nodes, placed: &ShardPlacement) -> Vec<String> {
    let mut lines = Vec::from_iter(
        placed
            .moving_to
            .as_ref()
            .map(|to| format!("moving to {}", shards::problem::named("node", to))),
    );
    for (node, figures) in nodes {
        for (_, bytes, rate) in
            figures.copies.iter().filter(|(shard, ..)| ShardId(*shard) == placed.shard)
        {
            lines.push(format!(
                "node {node} has copied {}, at {}/s",
                units::size(*bytes),
                units::size(*rate)
            ));
        }
    }
    lines.extend(status.split.filter(|it| it.shard == placed.shard).map(|split| {
        let stage = match split.stage {
            SplitStage::Copying => "copying",
            SplitStage::Cancelling => "being cancelled",
            SplitStage::Finishing => "finishing",
        };
        format!("split at slot {} into shard {}: {stage}", split.cut.0, split.new)
    }));
    lines
}
