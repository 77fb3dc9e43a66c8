//! Replaces lost nodes as an operator does: asks any node for a replacement, repeats that if it
//! fails, starts the new node and waits until every shard has changed its members. One node at a
//! time.

use std::time::Duration;

use base::{Entropy, NodeId};
use shard_api::Members;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use super::{Faults, Recovery};
use crate::cluster::{Cluster, own_state, replacement_of};

/// Time allowed for a node's reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(15);

/// Progress of a replacement.
pub(super) enum Replacement {
    /// A node was asked for the replacement.
    Requested { lost: NodeId, answer: JoinHandle<Option<NodeId>> },
    /// The new node runs, and the shards are changing their members.
    Started { lost: NodeId, new: NodeId },
}

impl Faults {
    /// Declares a node lost: its machine is gone, or it refuses its data.
    pub(super) fn lose(&mut self, one: NodeId) {
        self.emptied.retain(|emptied| *emptied != one);
        if !self.damaged.contains(&one) {
            self.damaged.push(one);
        }
        if !self.lost.contains(&one) {
            self.lost.push(one);
        }
    }

    /// Whether a node is still joining as a replacement.
    pub(super) fn is_joining(&self, one: NodeId) -> bool {
        matches!(self.replacement, Some(Replacement::Started { new, .. }) if new == one)
    }

    /// Continues the current replacement, or starts the next one.
    pub(super) async fn replace_lost(&mut self, cluster: &mut Cluster) {
        match self.replacement.take() {
            None => self.ask(cluster),
            Some(Replacement::Requested { lost, answer }) if answer.is_finished() => {
                let Ok(Some(new)) = answer.await else { return };
                cluster.trace.note(format!("{new} replaces {lost}"));
                assert!(new != lost, "the id of {lost} is reused");
                cluster.remove(lost);
                if cluster.entropy.below(2) == 0 {
                    self.schedule(cluster.below(20_000), Recovery::StartReplaced(lost));
                }
                if !cluster.machines.contains_key(&new) {
                    cluster.add(new);
                }
                self.start(cluster, new).await;
                self.replacement = Some(Replacement::Started { lost, new });
            }
            // A shard that was moving to a second lost node waits for the replacement of that one,
            // too.
            Some(Replacement::Started { lost, new })
                if cluster.has_replaced(lost, new)
                    || (self.lost.len() > 1
                        && cluster.up().contains(&new)
                        && own_state(cluster, new).is_some_and(|it| !it.is_new())) =>
            {
                cluster.trace.note(format!("{new} has joined in place of {lost}"));
                self.lost.retain(|id| *id != lost);

                self.replaced += 1;
            }
            more => self.replacement = more,
        }
    }

    fn ask(&mut self, cluster: &Cluster) {
        let Some(lost) = self.lost.first().copied() else { return };
        let open: Vec<NodeId> = cluster
            .processes()
            .filter(|process| process.gate.is_open() && process.id != lost)
            .map(|process| process.id)
            .collect();
        let Some(process) = cluster.one_of(&open).map(|id| cluster.process(id)) else { return };
        let (done, answer) = oneshot::channel();
        let node = process.node.clone();
        tokio::spawn(process.gate.run(async move {
            let replaced = node.replace(lost, replacement_of(lost)).await;
            let _: Result<(), _> = done.send(replaced.ok());
        }));
        let answer =
            tokio::spawn(
                async move { tokio::time::timeout(REPLY_TIMEOUT, answer).await.ok()?.ok()? },
            );
        self.replacement = Some(Replacement::Requested { lost, answer });
    }
}
