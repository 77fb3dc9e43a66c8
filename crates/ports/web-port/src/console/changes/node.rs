//! Handles the console's forms that act on a node of the cluster.

use base::NodeId;
use port_common::failure::CallFailure;
use port_common::rights::Operation;
use shard_api::MemberChange;

use super::change::{Change, Preview, finished};
use super::form;
use super::question::Question;
use crate::console::view::link::Link;
use crate::console::view::routes::{Done, View};
use crate::console::visit::Visit;

pub(super) fn drain<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let node = node(visit)?;
    let question = Question::new(format!(
        "Drain node {node}? It gives up its leaderships, and its shards where other nodes can \
         take them."
    ));
    change(
        visit,
        Preview::asks(&Link::to(View::Cluster), async { Ok(question) }),
        MemberChange::Drain(node),
    )
}

pub(super) fn undrain<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    change(visit, Preview::Harmless, MemberChange::Undrain(node(visit)?))
}

fn node(visit: &Visit<'_>) -> Result<NodeId, CallFailure> {
    visit.params.number("node")?.map(NodeId).ok_or_else(|| form::missing("node"))
}

fn change<'a>(
    visit: &'a Visit<'a>,
    preview: Preview<'a>,
    change: MemberChange,
) -> Result<Change<'a>, CallFailure> {
    let permit = visit.client.doing(Operation::ChangeNodes)?.permit;
    Ok(Change::new(preview, async move {
        permit.change_nodes(&*visit.site.node, change).await?;
        Ok(finished(Link::to(View::Cluster), Done::Saved, 1))
    }))
}
