//! Handles the console's forms that act on a node of the cluster.

use base::NodeId;
use port_common::failure::CallFailure;
use port_common::permit::Permit;
use port_common::rights::Operation;
use shard_api::MemberChange;

use super::change::Next;
use super::form;
use super::outcome::{self, Tally};
use super::question::Question;
use crate::console::view::link::Link;
use crate::console::view::routes::{Done, View};
use crate::console::visit::Visit;

pub(super) async fn drain(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let node = node(visit)?;
    let permit = visit.client.doing(Operation::ChangeNodes)?.permit;
    let question = Question::new(format!(
        "Drain node {node}? It gives up its leaderships, and its shards where other nodes can \
         take them."
    ));
    match question.page(visit, &Link::to(View::Cluster)) {
        Some(page) => Ok(Next::Show(page)),
        None => record(visit, &permit, MemberChange::Drain(node)).await,
    }
}

pub(super) async fn undrain(visit: &Visit<'_>) -> Result<Next, CallFailure> {
    let node = node(visit)?;
    let permit = visit.client.doing(Operation::ChangeNodes)?.permit;
    record(visit, &permit, MemberChange::Undrain(node)).await
}

fn node(visit: &Visit<'_>) -> Result<NodeId, CallFailure> {
    visit.params.number("node")?.map(NodeId).ok_or_else(|| form::missing("node"))
}

async fn record(
    visit: &Visit<'_>,
    permit: &Permit,
    change: MemberChange,
) -> Result<Next, CallFailure> {
    permit.change_nodes(&*visit.site.node, change).await?;
    Ok(Next::GoTo(outcome::link(Link::to(View::Cluster), Done::Saved, Tally::changed(1))))
}
