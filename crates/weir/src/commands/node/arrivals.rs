//! Reports the progress of the nodes that are joining the cluster or receiving replicas.

use futures::future::join_all;
use shard_api::problem::ProblemKind;
use tokio::time::timeout;
use weir_client::{Client, Diagnosis, Node, NodeStatus};

use crate::commands::cluster::DELAY_REPORTED;
use crate::commands::status::survey::{copy_note, state_of};

/// A line about the shard copies that joining nodes and other recipients of replicas are receiving, and
/// about what is stuck; `None` if there is nothing to report.
pub(super) async fn describe(client: &Client, status: &NodeStatus) -> Option<String> {
    let arrives = |node: &&Node| {
        let mut placements = status.placements.iter();
        matches!(state_of(status, node.id), Some("joining" | "standby"))
            || placements.any(|it| it.moving_to.contains(&node.id) && !it.voters.contains(&node.id))
    };
    let asked = status.nodes.iter().filter(|node| node.connected).filter(arrives);
    let diagnoses = join_all(asked.map(|node| diagnosis_of(client, node))).await;
    let notes: Vec<String> = diagnoses.iter().flatten().flat_map(notes).collect();
    (!notes.is_empty()).then(|| notes.join("; "))
}

/// Asks `node` for its diagnosis. Returns `None` if the node fails or is slow. It is asked again for the next
/// progress line.
async fn diagnosis_of(client: &Client, node: &Node) -> Option<Diagnosis> {
    timeout(DELAY_REPORTED, client.only(&node.grpc).ok()?.diagnose()).await.ok()?.ok()
}

fn notes(diagnosis: &Diagnosis) -> Vec<String> {
    let id = diagnosis.node_id;
    let kinds = [ProblemKind::JoinStuck, ProblemKind::MoveStuck];
    let own = diagnosis.problems.iter().filter(|it| it.node_id == Some(id));
    let stuck = own.filter(|it| kinds.contains(&ProblemKind::named(&it.kind)));
    let stuck = stuck.map(|it| format!("node {id}: {}; {}", it.cause, it.next_step));
    diagnosis.copies.iter().map(|copy| copy_note(id, copy)).chain(stuck).collect()
}
