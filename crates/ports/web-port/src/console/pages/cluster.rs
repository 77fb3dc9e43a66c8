//! The cluster: its nodes, and where its shards are.

use base::{NodeId, ShardId};
use maud::{Markup, html};
use port_common::metrics::figures::{Figures, ShardFigures};
use port_common::rights::Operation;
use shard_api::problem::lag_text;
use shard_api::{NodeState, NodeStatus, PeerStatus, ShardPlacement, SplitStage, Zone};

use crate::console::history::Nodes;
use crate::console::view::layout::Page;
use crate::console::view::link::Link;
use crate::console::view::routes::{Action, View};
use crate::console::view::table::{Column, table};
use crate::console::view::{form, parts, units};
use crate::console::visit::Visit;

const NODE_COLUMNS: [Column; 8] = [
    Column::text("Node"),
    Column::text("State"),
    Column::text("Version").wide(),
    Column::text("Disk"),
    Column::number("Memory").wide(),
    Column::number("Clock").wide(),
    Column::text("Certificate").wide(),
    Column::action(),
];

const SHARD_COLUMNS: [Column; 4] = [
    Column::text("Shard"),
    Column::text("Slots").wide(),
    Column::number("Keys").wide(),
    Column::text("Replicas"),
];

pub(crate) async fn show(visit: &Visit<'_>) -> Page {
    let (survey, sample) = tokio::join!(visit.site.survey(), visit.history.sample(visit.site));
    let (status, diagnosis) = survey;
    let (nodes, _) = sample;
    let node_rows = status
        .peers
        .iter()
        .map(|peer| node_row(visit, peer, diagnosis.zones.get(&peer.node), nodes.get(&peer.node)));
    let shard_rows = status.all_shards().into_iter().map(|it| shard_row(&status, &nodes, &it));
    let body = html! {
        (figures(&status, visit.now_ms))
        (parts::card("nodes", "Nodes", table(&NODE_COLUMNS, node_rows)))
        (parts::card("shards", "Shards", table(&SHARD_COLUMNS, shard_rows)))
    };
    Page::new(View::Cluster, "Cluster", body).live(true)
}

fn figures(status: &NodeStatus, now_ms: u64) -> Markup {
    let last_backup = match status.last_backup_s {
        0 => "none".to_owned(),
        seconds => units::ago(now_ms.saturating_sub(seconds * 1000)),
    };
    let connected_count = status.peers.iter().filter(|it| it.connected).count();
    let shards_count = status.map.as_ref().map_or(0, |map| map.len());
    parts::figures(&[
        ("Nodes connected", format!("{connected_count} of {}", status.peers.len())),
        ("Shards", shards_count.to_string()),
        ("Replicas per shard", status.replicas.to_string()),
        ("Format", status.format.to_string()),
        ("Last backup", last_backup),
    ])
}

/// `figures` is `None` if the node has sent none.
fn node_row(
    visit: &Visit<'_>,
    peer: &PeerStatus,
    zone: Option<&Zone>,
    figures: Option<&Figures>,
) -> Markup {
    let measured = figures.filter(|_| visit.client.may(Operation::Monitor, []));
    let clock_offset_ms = peer.clock_offset_ms.filter(|_| peer.connected);
    html! {
        td {
            strong { (peer.node) }
            @if let Some(zone) = zone { " " span.tag { (zone) } }
            small.muted.wide { (peer.resp) }
        }
        td { (node_state(peer, figures)) }
        td.wide { @if let Some(it) = figures { (it.version) } }
        td { @if let Some(it) = measured { (disk(it)) } }
        td.number.wide { @if let Some(it) = measured { (units::size(it.resident_bytes)) } }
        td.number.wide { @if let Some(ms) = clock_offset_ms { (ms) " ms" } }
        td.wide { @if let Some(it) = measured { (certificate(it, visit.now_ms)) } }
        td.number { @if visit.client.may(Operation::ChangeNodes, []) { (drain_button(peer)) } }
    }
}

fn node_state(peer: &PeerStatus, figures: Option<&Figures>) -> Markup {
    html! {
        @if !peer.connected {
            span.tag.bad { "unreachable" }
        } @else if figures.is_some_and(|it| !it.is_ready) {
            span.tag.warn { "not ready" }
        } @else {
            span.tag.good { "connected" }
        }
        @if peer.state != NodeState::Active { " " span.tag.warn { (peer.state_name()) } }
        @if peer.is_active_standby() {
            " " span.tag { "standby" } " " small.muted { (lag_text(peer.standby_lag)) }
        }
    }
}

fn disk(figures: &Figures) -> Markup {
    let used_bytes = figures.disk_size_bytes.saturating_sub(figures.disk_free_bytes);
    html! {
        progress value=(used_bytes) max=(figures.disk_size_bytes.max(1)) aria-hidden="true" {}
        " " (units::size(figures.disk_free_bytes)) " free"
        small.muted.wide {
            "journal " (units::size(figures.journal_bytes))
            " · store " (units::size(figures.store_bytes))
            " · archive " (units::size(figures.archive_bytes))
        }
    }
}

fn certificate(figures: &Figures, now_ms: u64) -> Markup {
    let expiry_ms = figures.certificate_expiry_s.saturating_mul(1000);
    html! {
        @if expiry_ms == 0 {
            span.muted { "none" }
        } @else if expiry_ms <= now_ms {
            span.tag.bad { "expired" }
        } @else {
            "valid for " (units::span(expiry_ms - now_ms))
        }
    }
}

fn drain_button(peer: &PeerStatus) -> Markup {
    let button = |action, text| form::button(&Link::action(action).with("node", peer.node), text);
    html! {
        @if peer.state == NodeState::Active && !peer.is_standby { (button(Action::Drain, "Drain")) }
        @if peer.state == NodeState::Draining { (button(Action::Undrain, "Undrain")) }
    }
}

fn shard_row(status: &NodeStatus, nodes: &Nodes, placed: &ShardPlacement) -> Markup {
    let figures = leaders_figures(nodes, placed);
    let slots = status.map.as_ref().and_then(|it| it.slots_of(placed.shard));
    html! {
        td { (placed.shard) }
        td.wide { @if let Some((first, last)) = slots { (first.0) "–" (last.0) } }
        td.number.wide { @if let Some(it) = figures { (units::count(it.keys)) } }
        td {
            @if placed.leader.is_none() { span.tag.bad { "no leader" } " " }
            @for node in &placed.voters { (replica(status, placed, figures, *node)) " " }
            @for line in under_way(status, nodes, placed) { p.sentence { (line) } }
        }
    }
}

/// The metrics of a shard, as reported by its leader.
fn leaders_figures<'a>(nodes: &'a Nodes, placed: &ShardPlacement) -> Option<&'a ShardFigures> {
    let leader = nodes.get(&placed.leader?)?;
    leader.shards.iter().find(|it| it.shard == placed.shard.0)
}

fn replica(
    status: &NodeStatus,
    placed: &ShardPlacement,
    figures: Option<&ShardFigures>,
    node: NodeId,
) -> Markup {
    let is_up = status.peers.iter().any(|peer| peer.node == node && peer.connected);
    let lags = figures.map_or(&[][..], |it| &it.lags);
    let lag = lags.iter().find(|(of, _)| *of == node.0).map_or(0, |(_, lag)| *lag);
    html! {
        @if !is_up {
            span.tag.bad { "node " (node) ", down" }
        } @else if placed.leader == Some(node) {
            span.tag.good { "node " (node) ", leader" }
        } @else if lag > 0 {
            span.tag { "node " (node) ", " (units::count(lag)) " behind" }
        } @else {
            span.tag { "node " (node) }
        }
    }
}

/// A line for the shard's move, for each copy of it that is being made, and for its split.
fn under_way(status: &NodeStatus, nodes: &Nodes, placed: &ShardPlacement) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(targets) = &placed.moving_to {
        lines.push(format!("moving to {}", shard_api::problem::named("node", targets)));
    }
    for (node, figures) in nodes {
        let copies = figures.copies.iter().filter(|(shard, ..)| ShardId(*shard) == placed.shard);
        for (_, bytes, bytes_per_second) in copies {
            let copied = units::size(*bytes);
            let rate = units::size(*bytes_per_second);
            lines.push(format!("node {node} has copied {copied}, at {rate}/s"));
        }
    }
    if let Some(split) = status.split.filter(|it| it.shard == placed.shard) {
        let stage = match split.stage {
            SplitStage::Copying => "copying",
            SplitStage::Cancelling => "being cancelled",
            SplitStage::Finishing => "finishing",
        };
        lines.push(format!("split at slot {} into shard {}: {stage}", split.cut.0, split.new));
    }
    lines
}
