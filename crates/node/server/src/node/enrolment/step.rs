//! Decides from its peers' answers how a node without data goes on to get an id. It does no I/O.

use base::NodeId;
use transport::enrolment::{Answer, Obstacle};

use super::obstacles;

/// What a peer has answered when asked whether its cluster has formed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Heard {
    Answer(Answer),
    /// Why there is no answer.
    Silence(String),
}

/// The next step of an empty node.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Ask these members for an id.
    Enrol(Vec<String>),
    /// No peer is known to have a cluster. If the record outside the data directories names one, this
    /// node waits for the `silent` peers. Otherwise `unrecorded` is its id, or its reason to wait.
    Unformed {
        silent: Vec<String>,
        unrecorded: Result<NodeId, Obstacle>,
    },
    Wait(Obstacle),
}

/// Decides the next step of the node `name`, which has no data. `heard` has the answer or silence of
/// every other node in `peers`.
pub(super) fn next(name: &str, peers: &[String], heard: &[(String, Heard)]) -> Step {
    let mut members = Vec::new();
    let mut silent = Vec::new();
    let mut refusal = None;
    let mut differing = None;
    for (peer, heard) in heard {
        match heard {
            Heard::Silence(why) => silent.push(format!("{peer}: {why}")),
            Heard::Answer(Answer::Refused(obstacle)) => refusal = Some(obstacle.clone()),
            Heard::Answer(Answer::Unformed { peers: theirs, .. }) if theirs == peers => {}
            Heard::Answer(Answer::Unformed { peers: theirs, .. }) => {
                differing = Some(obstacles::peers_differ(peer, theirs));
            }
            Heard::Answer(Answer::Formed | Answer::Admitted { .. } | Answer::Removed) => {
                members.push(peer.clone());
            }
        }
    }
    if !members.is_empty() {
        return Step::Enrol(members);
    }
    if let Some(refusal) = refusal {
        return Step::Wait(refusal);
    }
    let id = founders(peers).find(|(_, peer)| *peer == name).map(|(id, _)| id);
    let unrecorded = match (id, differing) {
        (None, _) => Err(obstacles::not_formed(peers)),
        (Some(_), Some(differing)) => Err(differing),
        (Some(_), None) if !silent.is_empty() => Err(obstacles::peers_missing(&silent)),
        (Some(id), None) => Ok(id),
    };
    Step::Unformed { silent, unrecorded }
}

/// The ids with which these nodes form a cluster.
pub(super) fn founders(peers: &[String]) -> impl Iterator<Item = (NodeId, &String)> {
    (1..).map(NodeId).zip(peers)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers() -> Vec<String> {
        ["a", "b", "c"].map(str::to_owned).to_vec()
    }

    fn empty() -> Heard {
        Heard::Answer(Answer::Unformed { peers: peers(), token: 1 })
    }

    #[test]
    fn a_node_forms_a_cluster_only_if_all_other_first_nodes_are_empty_and_agree_on_them() {
        let all = [
            empty(),
            Heard::Silence("down".to_owned()),
            Heard::Answer(Answer::Formed),
            Heard::Answer(Answer::Removed),
            Heard::Answer(Answer::Refused(obstacles::wrong_password())),
            Heard::Answer(Answer::Unformed { peers: vec!["a".to_owned()], token: 1 }),
        ];
        for (first, third) in all.iter().flat_map(|a| all.iter().map(move |c| (a, c))) {
            let heard = [("a".to_owned(), first.clone()), ("c".to_owned(), third.clone())];
            let step = next("b", &peers(), &heard);
            let forms = matches!(step, Step::Unformed { unrecorded: Ok(NodeId(2)), .. });
            assert_eq!(forms, *first == empty() && *third == empty(), "{heard:?}");
            if [first, third].contains(&&Heard::Answer(Answer::Formed)) {
                assert!(matches!(step, Step::Enrol(_)), "{heard:?}");
            }
        }
    }

    #[test]
    fn a_further_name_never_forms_a_cluster() {
        let heard: Vec<_> = peers().into_iter().map(|peer| (peer, empty())).collect();
        assert!(matches!(next("d", &peers(), &heard), Step::Unformed { unrecorded: Err(_), .. }));
    }
}
