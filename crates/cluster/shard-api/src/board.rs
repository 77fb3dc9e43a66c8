//! The problems that a node's ports and files report to its status.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::problem::{Problem, ProblemKind};

/// An unsupported request is reported as a problem for this long after it was last seen.
const RECENT: Duration = Duration::from_mins(15);

/// The most kinds of unsupported requests that are remembered. Beyond that, the kind that was least recently
/// seen is forgotten.
const KINDS_MAX: usize = 16;

/// Problems of this node that are found outside its shards, such as a refused file. Clones share
/// them.
#[derive(Clone, Debug, Default)]
pub struct ProblemBoard {
    /// Each problem, and whether this node is at fault.
    by_key: Arc<Mutex<BTreeMap<String, (Problem, bool)>>>,
    /// The losses and refusals that the metrics have found.
    of_metrics: Arc<Mutex<Vec<Problem>>>,
    pub unsupported: UnsupportedRequests,
}

impl ProblemBoard {
    /// Lists a problem until [`ProblemBoard::clear`]. It replaces the one with the same key.
    pub fn set(&self, key: &str, kind: ProblemKind, cause: String, next_step: String) {
        self.by_key.lock().insert(key.to_owned(), (kind.at(None, cause, next_step), true));
    }

    /// As [`ProblemBoard::set`], for a problem at which no member is at fault.
    pub fn set_for_cluster(&self, key: &str, kind: ProblemKind, cause: String, next_step: String) {
        self.by_key.lock().insert(key.to_owned(), (kind.at(None, cause, next_step), false));
    }

    /// Replaces all problems that the metrics have found.
    pub fn set_of_metrics(&self, problems: Vec<Problem>) {
        *self.of_metrics.lock() = problems;
    }

    /// Removes the problem with this key, if there is one.
    pub fn clear(&self, key: &str) {
        self.by_key.lock().remove(key);
    }

    /// Returns the listed problems. `node` is this node's id; it is set on the problems for which this
    /// node is at fault.
    pub fn of(&self, node: NodeId) -> Vec<Problem> {
        let blamed = |(problem, is_own): &(Problem, bool)| Problem {
            node: is_own.then_some(node),
            ..problem.clone()
        };
        let listed = self.by_key.lock().values().map(blamed).collect();
        [listed, self.of_metrics.lock().clone(), self.unsupported.problems(node)].concat()
    }
}

/// Counts the requests that Weir has refused and Redis would not have. Many clients ignore such errors, so the
/// operator must learn of them. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct UnsupportedRequests(Arc<Mutex<BTreeMap<String, Refusals>>>);

#[derive(Debug)]
struct Refusals {
    count: u64,
    last_at: Instant,
    first_client: String,
    last_client: String,
    advice: &'static str,
}

impl UnsupportedRequests {
    /// `what` names the kind of request, such as `the command BLPOP`.
    pub fn note(&self, what: String, last_client: String, advice: &'static str) {
        let mut all = self.0.lock();
        let earlier = all.remove(&what);
        let count = 1 + earlier.as_ref().map_or(0, |it| it.count);
        let first_client = earlier.map_or_else(|| last_client.clone(), |it| it.first_client);
        let oldest = all.iter().min_by_key(|(_, it)| it.last_at).filter(|_| all.len() == KINDS_MAX);
        if let Some(oldest) = oldest.map(|(what, _)| what.clone()) {
            all.remove(&oldest);
        }
        all.insert(
            what,
            Refusals { count, last_at: Instant::now(), first_client, last_client, advice },
        );
    }

    fn recent(&self) -> MutexGuard<'_, BTreeMap<String, Refusals>> {
        let mut all = self.0.lock();
        all.retain(|_, it| it.last_at.elapsed() < RECENT);
        all
    }

    /// The count of each recent kind, by a description that stays the same, as the label of a metric must.
    pub fn counts(&self) -> Vec<(String, u64)> {
        let count = |(what, it): (&String, &Refusals)| {
            (format!("{what}, first for {}: {}", it.first_client, it.advice), it.count)
        };
        self.recent().iter().map(count).collect()
    }

    pub fn problems(&self, node: NodeId) -> Vec<Problem> {
        let problem = |(what, it): (&String, &Refusals)| {
            let times =
                if it.count == 1 { "once".to_owned() } else { format!("{} times", it.count) };
            let cause = format!("it has refused {what} {times}, last for {}", it.last_client);
            ProblemKind::Unsupported.at(node, cause, it.advice)
        };
        self.recent().iter().map(problem).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn unsupported_requests_are_bounded_in_kinds_and_in_time() {
        let all = UnsupportedRequests::default();
        for number in 0..1000 {
            tokio::time::advance(Duration::from_millis(1)).await;
            all.note("BLPOP".to_owned(), "ann".to_owned(), "");
            all.note(format!("script {number}"), "bob".to_owned(), "");
        }
        let problems = all.problems(NodeId(1));
        assert_eq!(problems.len(), KINDS_MAX);
        assert_eq!(problems[0].cause.to_string(), "it has refused BLPOP 1000 times, last for ann");
        tokio::time::advance(RECENT).await;
        assert_eq!(all.problems(NodeId(1)), []);
    }
}
