//! The properties of a command: its keys, size, routing, required feature, permissions and costs. The folder
//! `table` has the values.

use base::{EntryId, Feature};
use bytes::Bytes;

use super::Trim;
use super::costs::{Adds, CallSteps, Costs, Reads, Returns, Visits, Work};
use crate::api::error::Refusal;
use crate::api::limits::NAME_BYTES_MAX;
use crate::api::named_keys::Keys;
use crate::api::policy::Policy;
use crate::api::request_size::{ID, List, OVERHEAD, keys_bytes, policy_bytes};
use crate::api::restore::Piece;
use crate::api::scripting::Effect;
use crate::api::texts::Texts;

use super::{Command, Step};

/// How a client's command finds its shards.
#[derive(Clone, Copy, Debug)]
pub enum Routing {
    /// The command goes to one shard: it has one key, or the code that creates it ensures that all its keys are
    /// in the same shard.
    OneShard,
    /// The command is atomic, so it is refused if its keys are in several shards.
    KeysTogether,
    /// The command is split by shard: the function builds each shard's command from that shard's keys.
    /// The replies are added up.
    ByKey(fn(Vec<Bytes>) -> Command),
    AllShards,
}

/// What a command affects beyond its keys, and so needs further permissions for.
#[derive(Clone, Copy, Debug)]
pub enum Reach<'a> {
    OwnKeys,
    /// The command acknowledges entries of this stream.
    Acknowledges(&'a Bytes),
    /// The command sets a policy for a group of this stream. The policy may name a dead-letter stream.
    Policy(&'a Bytes, &'a Policy),
    /// The command restores groups from a backup. Their policies may name any stream.
    Piece(&'a Piece),
    /// The command returns dead letters to this stream, or with `None` to whichever streams they name.
    Origin(Option<&'a Bytes>),
}

/// What a command is to the readers of streams. That decides which commands of a client may overlap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It appends the entries that it carries, and changes nothing else.
    Append,
    Acknowledgement,
    /// It may make entries appear in a stream in another way.
    MayAppend,
    Other,
}

/// The properties of one command: its row in the command table. The row borrows from the command, and is built
/// in constant time.
pub(super) struct Properties<'a> {
    feature: Feature,
    keys: Keys<'a>,
    needs_disk_space: bool,
    needs_streams: bool,
    role: Role,
    routing: Routing,
    reach: Reach<'a>,
    new_entries: &'a [Texts],
    new_names: [Option<&'a Bytes>; 2],
    /// The size of the arguments other than `keys` and `list`.
    bytes: usize,
    list: Option<&'a dyn List>,
    costs: Costs<'a>,
}

/// The beginning of a row. It becomes one when it has said what its command returns, adds and visits.
pub(super) struct Draft<'a> {
    feature: Feature,
    keys: Keys<'a>,
    needs_disk_space: bool,
}

/// A command that is allowed while disk space is low: it frees space, or workers need it to finish their entries.
pub(super) fn changes(feature: Feature, keys: Keys<'_>) -> Draft<'_> {
    Draft { feature, keys, needs_disk_space: false }
}

/// A command that is refused while disk space is low.
pub(super) fn grows(feature: Feature, keys: Keys<'_>) -> Draft<'_> {
    Draft { feature, keys, needs_disk_space: true }
}

impl<'a> Draft<'a> {
    /// Unless the row says more, its command works on streams of one shard, affects only its keys, creates no name,
    /// and reads no block.
    pub(super) fn costing(
        self,
        returns: Returns<'a>,
        adds: Adds<'a>,
        visits: Visits<'a>,
    ) -> Properties<'a> {
        let Self { feature, keys, needs_disk_space } = self;
        Properties {
            feature,
            keys,
            needs_disk_space,
            needs_streams: true,
            role: Role::Other,
            routing: Routing::OneShard,
            reach: Reach::OwnKeys,
            new_entries: &[],
            new_names: [None, None],
            bytes: 0,
            list: None,
            costs: Costs {
                returns,
                adds,
                visits,
                deletes: &[],
                reads: Reads::Nothing,
                work: Work::Constant,
                steps: CallSteps::Nothing,
                keeps_entries: false,
            },
        }
    }
}

impl<'a> Properties<'a> {
    pub(super) fn growing_if(self, needs_disk_space: bool) -> Self {
        Self { needs_disk_space, ..self }
    }

    /// Marks the command as one whose keys need not be streams.
    pub(super) fn on_any_type(self) -> Self {
        Self { needs_streams: false, ..self }
    }

    pub(super) fn in_role(self, role: Role) -> Self {
        Self { role, ..self }
    }

    pub(super) fn routed(self, routing: Routing) -> Self {
        Self { routing, ..self }
    }

    pub(super) fn reaching(self, reach: Reach<'a>) -> Self {
        Self { reach, ..self }
    }

    pub(super) fn appending(self, new_entries: &'a [Texts]) -> Self {
        Self { new_entries, ..self }
    }

    /// Records that the command may create a key, a group or a consumer with this name.
    pub(super) fn creating(self, name: &'a Bytes) -> Self {
        let [first, second] = self.new_names;
        debug_assert!(second.is_none(), "a command creates at most two names");
        Self { new_names: [Some(name), first], ..self }
    }

    /// Adds the length of a further argument to the command's size.
    pub(super) fn with(self, name: &Bytes) -> Self {
        self.with_bytes(name.len())
    }

    pub(super) fn with_ids(self, ids: &[EntryId]) -> Self {
        self.with_bytes(ids.len() * ID)
    }

    pub(super) fn with_policy(self, policy: &Policy) -> Self {
        self.with_bytes(policy_bytes(policy))
    }

    pub(super) fn with_bytes(self, bytes: usize) -> Self {
        Self { bytes: self.bytes + bytes, ..self }
    }

    pub(super) fn with_list(self, list: &'a dyn List) -> Self {
        Self { list: Some(list), ..self }
    }

    pub(super) fn reading(mut self, reads: Reads<'a>) -> Self {
        self.costs.reads = reads;
        self
    }

    pub(super) fn working(mut self, work: Work<'a>) -> Self {
        self.costs.work = work;
        self
    }

    pub(super) fn in_scripts(mut self, steps: CallSteps<'a>) -> Self {
        self.costs.steps = steps;
        self
    }

    pub(super) fn deleting(mut self, ids: &'a [EntryId]) -> Self {
        self.costs.deletes = ids;
        self
    }

    pub(super) fn keeping_entries(mut self) -> Self {
        self.costs.keeps_entries = true;
        self
    }

    /// Marks the command as one that changes each of these entries.
    pub(super) fn changing(self, ids: &[EntryId]) -> Self {
        self.with_ids(ids).working(Work::Named(ids.len())).in_scripts(CallSteps::Changes(ids.len()))
    }

    pub(super) fn trimming(self, key: &'a Bytes, trim: &'a Trim, reads: Reads<'a>) -> Self {
        self.reading(reads).in_scripts(CallSteps::Trim(key, trim))
    }

    fn steps(&self) -> &'a [Step] {
        match self.keys {
            Keys::OfTransaction(transaction) => &transaction.steps,
            _ => &[],
        }
    }
}

impl Command {
    /// The stream to which a single append adds entries if it succeeds, and their number. `None` for any
    /// other command, even a transaction or a script that appends.
    pub(crate) fn appends(&self) -> Option<(&Bytes, u64)> {
        match self {
            Self::Add(add) => Some((&add.key, 1)),
            Self::AddAll(add) => Some((&add.key, add.entries.len() as u64)),
            _ => None,
        }
    }

    /// Calls `count` with the stream's key and the number of entries of each append in the command.
    /// Appends inside transactions and scripts are not counted.
    pub fn count_appends<'a>(&'a self, mut count: impl FnMut(&'a Bytes, u64)) {
        if let Self::AddEach(appends) = self {
            appends.iter().for_each(|(key, _)| count(key, 1));
        } else {
            self.with_parts()
                .filter_map(Self::appends)
                .for_each(|(key, entries)| count(key, entries));
        }
    }

    /// The number of client requests in the command: one for each batched append, otherwise 1.
    pub fn requests_count(&self) -> usize {
        if let Self::AddEach(appends) = self { appends.count() } else { 1 }
    }

    /// Every key that the command names, in its order.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.properties().keys.iter()
    }

    /// The feature that the cluster's format must have before the command may enter a log.
    pub fn feature(&self) -> Feature {
        let properties = self.properties();
        if let Reach::Piece(piece) = properties.reach {
            return piece.feature();
        }
        let of_steps = properties.steps().iter().map(Step::feature);
        of_steps.max_by_key(|feature| feature.since()).unwrap_or(properties.feature)
    }

    /// Whether the command is refused while disk space is low.
    pub fn needs_disk_space(&self) -> bool {
        let properties = self.properties();
        properties.needs_disk_space
            || properties.steps().iter().any(|step| step.effect() >= Effect::Grows)
    }

    /// Whether the reply may be large.
    pub fn returns_data(&self) -> bool {
        self.costs().returns.has_data()
    }

    pub(crate) fn costs(&self) -> Costs<'_> {
        self.properties().costs
    }

    /// The role of a single command. Those of a transaction are the roles of its [steps](Command::with_steps).
    pub fn role(&self) -> Role {
        self.properties().role
    }

    pub fn routing(&self) -> Routing {
        self.properties().routing
    }

    pub fn reach(&self) -> Reach<'_> {
        self.properties().reach
    }

    /// The approximate size of the command in memory.
    pub fn approximate_bytes(&self) -> usize {
        let Properties { keys, bytes, list, .. } = self.properties();
        OVERHEAD + keys_bytes(keys) + bytes + list.map_or(0, List::list_bytes)
    }

    /// The fields of each new entry that the command carries. The steps of a transaction are left out.
    pub fn new_entries(&self) -> &[Texts] {
        self.properties().new_entries
    }

    /// Refuses names that are too long, and keys that should be streams but have another type.
    pub(crate) fn check_names(
        &self,
        has_other_type: impl Fn(&Bytes) -> bool,
    ) -> Result<(), Refusal> {
        let row = self.properties();
        let of_parts = self.parts().iter().flat_map(Self::new_names);
        let mut new_names = row.new_names.into_iter().flatten().chain(of_parts);
        if new_names.any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(Refusal::NameTooLong);
        }
        if row.needs_streams && row.keys.iter().any(has_other_type) {
            return Err(Refusal::WrongType);
        }
        Ok(())
    }

    /// Whether the command is refused if one of its keys is not a stream.
    pub(crate) fn needs_streams(&self) -> bool {
        self.properties().needs_streams
    }

    /// The names of keys, groups and consumers that the command may create. Empty for scripts, transactions,
    /// and commands on strings or collections, which check each key as they use it.
    pub(crate) fn new_names(&self) -> impl Iterator<Item = &Bytes> {
        self.properties().new_names.into_iter().flatten()
    }
}

impl Step {
    fn feature(&self) -> Feature {
        match self {
            Self::Command(command) => command.feature(),
            Self::Query(query) => query.feature(),
        }
    }

    /// What the step does to its shard.
    pub fn effect(&self) -> Effect {
        match self {
            Self::Command(command) if command.needs_disk_space() => Effect::Grows,
            Self::Command(_) => Effect::Changes,
            Self::Query(_) => Effect::Reads,
        }
    }
}
