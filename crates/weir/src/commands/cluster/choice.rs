//! Finds out whether the addresses of a command lead to several clusters, as they may after a
//! promotion, and decides which one is meant.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;
use weir_client::{Client, NodeStatus};

use crate::command_error::CommandError;

/// How long the other addresses may take after the first has answered. Only a node that neither
/// answers nor refuses the connection uses it up.
const OTHERS_TIMEOUT: Duration = Duration::from_secs(1);

/// Which of several clusters a command wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    /// The only cluster that is not fenced.
    Only,
    /// The first cluster that is not fenced. The command itself reports the other clusters.
    First,
    /// The only cluster that is fenced.
    Fenced,
}

/// A cluster that has answered at some of the addresses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FoundCluster {
    pub(crate) id: String,
    /// Whether this cluster is fenced, by its own report or by that of the cluster that has fenced it.
    pub(crate) is_fenced: bool,
    pub(crate) addresses: Vec<String>,
}

impl FoundCluster {
    pub(crate) fn describe(&self) -> String {
        let fenced = if self.is_fenced { "the fenced " } else { "" };
        format!("{fenced}cluster {} at {}", self.id, self.addresses.join(", "))
    }
}

/// Whether a status is that of a node which belongs to a cluster. Otherwise its id is all zeros.
pub(crate) fn has_cluster(status: &NodeStatus) -> bool {
    status.cluster_id.contains(|digit| digit != '0')
}

/// The addresses at which a node answers, each with its status.
pub(super) async fn answers(client: &Client, addresses: &[String]) -> Vec<(String, NodeStatus)> {
    join_all(addresses.iter().map(|it| answer_at(client, it))).await.into_iter().flatten().collect()
}

async fn answer_at(client: &Client, address: &str) -> Option<(String, NodeStatus)> {
    let answer = timeout(OTHERS_TIMEOUT, client.brief_status_at(address)).await;
    let Ok(Ok(Some(status))) = answer else { return None };
    Some((address.to_owned(), status))
}

/// Asks every address for its cluster.
pub(super) async fn find(client: &Client, addresses: &[String]) -> Vec<FoundCluster> {
    let answers = answers(client, addresses).await;
    let mut clusters = group(&answers);
    // The client has learnt the successor's fences by now, and sends them with each call. A cluster that still
    // answers has lifted its fence, of which the successor never learns.
    for cluster in clusters.iter_mut().filter(|it| it.is_fenced) {
        let admits_fence = answers
            .iter()
            .any(|(_, it)| it.cluster_id == cluster.id && it.successor_cluster_id.is_some());
        cluster.is_fenced =
            admits_fence || answer_at(client, &cluster.addresses[0]).await.is_none();
    }
    clusters
}

/// The clusters that have given these answers, in the order of their first addresses.
fn group(answers: &[(String, NodeStatus)]) -> Vec<FoundCluster> {
    let mut clusters: Vec<FoundCluster> = Vec::new();
    for (address, status) in answers.iter().filter(|(_, status)| has_cluster(status)) {
        let id = &status.cluster_id;
        if let Some(known) = clusters.iter_mut().find(|it| it.id == *id) {
            known.addresses.push(address.clone());
            continue;
        }
        let says_fenced = |(_, other): &(String, NodeStatus)| {
            let is_own_word = other.cluster_id == *id && other.successor_cluster_id.is_some();
            is_own_word || other.fenced_cluster_ids.contains(id)
        };
        let is_fenced = answers.iter().any(says_fenced);
        clusters.push(FoundCluster { id: id.clone(), is_fenced, addresses: vec![address.clone()] });
    }
    clusters
}

/// Chooses one of two or more clusters. Fails if that would be a guess.
pub(super) fn choose(
    clusters: &[FoundCluster],
    choice: Choice,
) -> Result<&FoundCluster, CommandError> {
    let wants_fenced = choice == Choice::Fenced;
    let fitting = Vec::from_iter(clusters.iter().filter(|it| it.is_fenced == wants_fenced));
    match (&fitting[..], choice) {
        ([only], _) | ([only, ..], Choice::First) => Ok(only),
        ([], Choice::First) => Ok(&clusters[0]),
        _ => {
            let all = Vec::from_iter(clusters.iter().map(FoundCluster::describe));
            Err(CommandError::request(format!(
                "the addresses lead to different clusters: {}. Name only the nodes of one, with --node \
                 or WEIR_NODE",
                all.join("; ")
            )))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each answer is the id of a cluster, and those of the clusters that it has fenced.
    fn chosen(answers: &[(&str, &[&str])], choice: Choice) -> Option<String> {
        let answer = |(id, fenced): &(&str, &[&str])| {
            let fenced_cluster_ids = fenced.iter().map(ToString::to_string).collect();
            let status = NodeStatus {
                cluster_id: (*id).to_owned(),
                fenced_cluster_ids,
                ..NodeStatus::default()
            };
            (String::new(), status)
        };
        let clusters = group(&Vec::from_iter(answers.iter().map(answer)));
        choose(&clusters, choice).ok().map(|it| it.id.clone())
    }

    #[test]
    fn only_a_fence_decides_between_two_clusters() {
        let drill: &[(&str, &[&str])] = &[("00", &[]), ("a", &[]), ("b", &[]), ("a", &[])];
        assert_eq!(chosen(drill, Choice::Only), None);
        assert_eq!(chosen(drill, Choice::Fenced), None);
        assert_eq!(chosen(drill, Choice::First).unwrap(), "a");
        let fenced: &[(&str, &[&str])] = &[("a", &[]), ("b", &["a"])];
        assert_eq!(chosen(fenced, Choice::Only).unwrap(), "b");
        assert_eq!(chosen(fenced, Choice::First).unwrap(), "b");
        assert_eq!(chosen(fenced, Choice::Fenced).unwrap(), "a");
    }
}
