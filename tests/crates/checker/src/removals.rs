//! Deletions and trims: which entries may have been removed by a given time, and which certainly
//! were.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::history::{Id, Op, OpKind, Outcome};

/// One removal, from request to reply.
#[derive(Clone, Copy, Debug)]
struct Removal {
    call: Duration,
    /// `None` if it may not have happened.
    done: Option<Duration>,
}

impl Removal {
    /// The removal by an operation, if it may have happened.
    fn of(op: &Op, outcome: &Outcome<u64>) -> Option<Self> {
        let done = outcome.is_done().then_some(op.ret);
        outcome.is_possible().then_some(Self { call: op.call, done })
    }
}

/// All removals of one stream that may have happened.
#[derive(Debug, Default)]
pub(crate) struct Removals {
    trims: Vec<(Id, Removal)>,
    deletes: BTreeMap<Id, Vec<Removal>>,
}

impl Removals {
    pub(crate) fn of(ops: &[&Op]) -> Self {
        let mut removals = Self::default();
        for op in ops {
            match &op.what {
                OpKind::Trim { before, outcome } => {
                    removals.trims.extend(Removal::of(op, outcome).map(|it| (*before, it)));
                }
                OpKind::Delete { ids, outcome } => {
                    let Some(removal) = Removal::of(op, outcome) else { continue };
                    for id in ids {
                        removals.deletes.entry(*id).or_default().push(removal);
                    }
                }
                _ => {}
            }
        }
        removals
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.trims.is_empty() && self.deletes.is_empty()
    }

    fn covering(&self, id: Id) -> impl Iterator<Item = &Removal> {
        let trims = self.trims.iter().filter(move |(before, _)| id < *before);
        trims.map(|(_, removal)| removal).chain(self.deletes.get(&id).into_iter().flatten())
    }

    /// Whether only the deletion `op` can have removed an entry before its reply arrived.
    pub(crate) fn is_alone(&self, id: Id, op: &Op) -> bool {
        self.covering(id).filter(|removal| removal.call <= op.ret).count() == 1
    }

    /// Whether a removal requested before `by` may have removed an entry.
    pub(crate) fn may_be_gone(&self, id: Id, by: Duration) -> bool {
        self.covering(id).any(|removal| removal.call < by)
    }

    /// Whether a removal that finished before `by` has removed an entry.
    pub(crate) fn is_gone(&self, id: Id, by: Duration) -> bool {
        self.covering(id).any(|removal| removal.done.is_some_and(|done| done < by))
    }
}
