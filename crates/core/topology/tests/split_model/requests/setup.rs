//! The bounds of a check: the keys, the client's commands, the splits, and at most one defect.

/// Two keys suffice for a command on both sides of a split.
pub(super) const KEYS: usize = 2;

/// A set of keys, one bit for each.
pub(super) type Keys = u8;

pub(super) const A: Keys = 0b01;
pub(super) const B: Keys = 0b10;

/// The indexes of the keys in a set.
pub(super) fn each(keys: Keys) -> impl Iterator<Item = usize> {
    (0..KEYS).filter(move |key| keys & 1 << key != 0)
}

/// The keys of a command that belong to one shard.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub(super) struct Part {
    /// The position of the command in the client's pipeline.
    pub(super) command: usize,
    pub(super) keys: Keys,
}

/// A split that moves keys from an old shard to a new one.
#[derive(Clone, Copy)]
pub(super) struct Split {
    pub(super) old: usize,
    pub(super) new: usize,
    pub(super) keys: Keys,
}

/// One rule of the protocol, removed.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Defect {
    /// The session applies a number again instead of returning the kept reply.
    ApplyDuplicates,
    /// The shard refuses an outdated run even for a number that it applied before the cut.
    RefuseAppliedNumbers,
    /// The shard refuses a command of an outdated run only if one of its keys has moved.
    RefuseOnlyMovedKeys,
    /// The new shard starts without the writes that its keys received before the cut.
    CutLosesWrites,
    /// The gateway reroutes commands without waiting for their replies.
    RerouteUnanswered,
    /// The gateway publishes a map as soon as it learns it.
    PublishBeforeDraining,
    /// The gateway also publishes the routes of other shards, whose gateways may still be draining.
    PublishWholeMap,
    /// A draining gateway takes `splits` from the new map for its retries.
    RetryWithNewSplits,
    /// A `ShardSplit` reply to an expired command makes the gateway wait for a new map.
    StopForExpiredCommand,
    /// An expired command is answered "not executed" although a leader may have received it.
    ExpireAsNotExecuted,
    /// A command is answered "not executed" if only one of its parts was not executed.
    AnswerFromOnePart,
}

pub(super) struct Setup {
    /// The shard of each key before the first split.
    pub(super) owners: [usize; KEYS],
    /// The splits, in the order of their cuts.
    pub(super) splits: &'static [Split],
    /// For each command of the pipeline, the sets of keys from which the client chooses.
    pub(super) commands: Vec<&'static [Keys]>,
    /// How many deadlines may pass.
    pub(super) expiries_max: u8,
    pub(super) defect: Option<Defect>,
}

impl Setup {
    pub(super) fn has(&self, defect: Defect) -> bool {
        self.defect == Some(defect)
    }

    /// The shard of each key after the first `version` splits.
    pub(super) fn map(&self, version: usize) -> [usize; KEYS] {
        let mut owners = self.owners;
        for split in &self.splits[..version] {
            each(split.keys).for_each(|key| owners[key] = split.new);
        }
        owners
    }

    /// How many of the first `version` splits have split this shard.
    pub(super) fn splits_of(&self, shard: usize, version: usize) -> usize {
        self.splits[..version].iter().filter(|split| split.old == shard).count()
    }
}
