//! A shard's applied state: its keys, and the session of the one gateway that sends to it.

use super::setup::{Defect, KEYS, Keys, Part, Setup, each};

/// One command of a run.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(super) struct Request {
    pub(super) shard: usize,
    /// The sequence number, from zero.
    pub(super) number: usize,
    /// How often the shard has been split according to the gateway.
    pub(super) splits: usize,
    /// `None` stands for `Void`.
    pub(super) part: Option<Part>,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Reply {
    Done,
    ShardSplit,
    /// The run is not outdated, but the shard does not own a key of the command.
    WrongShard,
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Shard {
    /// For each key that the shard owns, the commands applied to it, in order.
    pub(super) writes: [Option<Vec<usize>>; KEYS],
    pub(super) splits: usize,
    /// The reply to each number that is used up; `None` once it is forgotten.
    pub(super) kept: Vec<Option<Reply>>,
}

impl Shard {
    /// Applies a request. Returns `None` for a gap or a forgotten number.
    pub(super) fn apply(&mut self, setup: &Setup, request: Request) -> Option<Reply> {
        if request.number == self.kept.len() {
            let reply = self.execute(setup, request);
            self.kept.push(Some(reply));
            return Some(reply);
        }
        let kept = (*self.kept.get(request.number)?)?;
        if setup.has(Defect::ApplyDuplicates) {
            return Some(self.execute(setup, request));
        }
        if setup.has(Defect::RefuseAppliedNumbers) && request.splits < self.splits {
            return Some(Reply::ShardSplit);
        }
        Some(kept)
    }

    fn execute(&mut self, setup: &Setup, request: Request) -> Reply {
        let keys = request.part.map_or(0, |part| part.keys);
        let owns_keys = each(keys).all(|key| self.writes[key].is_some());
        let is_exempt = owns_keys && setup.has(Defect::RefuseOnlyMovedKeys);
        if request.splits < self.splits && !is_exempt {
            return Reply::ShardSplit;
        }
        if !owns_keys {
            return Reply::WrongShard;
        }
        for key in each(keys) {
            let writes = self.writes[key].as_mut().expect("the shard owns every key");
            writes.extend(request.part.map(|part| part.command));
        }
        Reply::Done
    }

    pub(super) fn forget_below(&mut self, lowest_unanswered: usize) {
        self.kept.iter_mut().take(lowest_unanswered).for_each(|reply| *reply = None);
    }

    /// Moves keys into a new shard, which starts without a session.
    pub(super) fn cut(&mut self, setup: &Setup, keys: Keys) -> Self {
        let mut new = Self::default();
        each(keys).for_each(|key| new.writes[key] = self.writes[key].take());
        if setup.has(Defect::CutLosesWrites) {
            new.writes.iter_mut().flatten().for_each(Vec::clear);
        }
        self.splits += 1;
        new
    }
}
