//! A problem as it leaves a process: in JSON, in the gRPC API, or to a peer.

use base::NodeId;
use serde::{Deserialize, Serialize};

use super::{Cause, Problem, ProblemKind};

/// The JSON keys are part of the interface.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProblemRecord {
    pub kind: String,
    pub node: Option<u64>,
    pub cause: String,
    pub next_step: String,
    /// The cause with its subjects. Only peers get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub typed_cause: Option<Cause>,
}

impl Problem {
    /// See [`Cause::text_for`].
    pub fn for_reader(&self, sees: impl Fn(Option<&[u8]>) -> bool) -> ProblemRecord {
        ProblemRecord {
            kind: self.kind.name().to_owned(),
            node: self.node.map(|it| it.0),
            cause: self.cause.text_for(sees),
            next_step: self.next_step.clone(),
            typed_cause: None,
        }
    }

    /// The record for a reader who may see all keys.
    pub fn in_full(&self) -> ProblemRecord {
        self.for_reader(|_| true)
    }

    pub fn for_peer(&self) -> ProblemRecord {
        ProblemRecord { typed_cause: Some(self.cause.clone()), ..self.in_full() }
    }
}

impl From<ProblemRecord> for Problem {
    fn from(record: ProblemRecord) -> Self {
        let kind = ProblemKind::named(&record.kind);
        let cause = record.typed_cause.unwrap_or_else(|| record.cause.into());
        kind.at(record.node.map(NodeId), cause, record.next_step)
    }
}
