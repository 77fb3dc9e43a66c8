//! Commands: every change to a shard's state. RESP and gRPC requests both become commands.

use base::EntryId;
use bytes::Bytes;

use super::collection::Change;
use super::collection::StoreRange;
use super::controls::Pause;
use super::defaults::Defaults;
use super::delivery::{Action, Fetch, Token};
use super::list::MoveItem;
use super::lost::LostBlocks;
use super::policy::{Policy, PolicyPatch, RedriveRange, Retention};
use super::query::Query;
use super::restore::Piece;
use super::schedule::{CronTime, Schedule, When};
use super::scripting::Script;
use super::settings::ShardSettings;
use super::split::SplitStep;
use super::string::StringCommand;
use super::texts::Texts;

pub(crate) mod demands;
pub(crate) mod properties;
mod table;

pub use super::appends::{AddOptions, Appends};
pub use super::key::{ExpireCondition, ExpireTime};
pub use super::read::{CallId, GroupReadEffect, ReadFrom, ReadGroup, ReadLimits, Receiver};

/// A change, ordered by the log. Whoever builds a command checks the rules that need no state:
/// arity, `LIMIT` without `~`, a malformed id.
///
/// The compiler names the places that a new variant needs: its row in the table of properties, its
/// encoding and its function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// XADD.
    Add(Add),
    /// XADD with IFLAST: refused unless this is the stream's last id.
    AddIfLast { last_id: EntryId, add: Add },
    /// Several pipelined XADD requests, joined into one command.
    /// [`Reply::of_append`](super::reply::Reply::of_append) extracts each request's reply.
    AddEach(Appends),
    /// XADDALL. The reply has the ids of the entries.
    AddAll(AddAll),
    /// XSCHEDULE.
    Schedule(Schedule),
    /// XUNSCHEDULE. The reply is 1, or 0 if no entry is scheduled under the name.
    Unschedule { key: Bytes, name: Bytes },
    /// XCFGSET: how long and how many producers' ids the stream remembers; at least one is given.
    ConfigureProducers { key: Bytes, duration_ms: Option<u64>, ids_max: Option<u64> },
    /// XCFGSET with KEEP-MS, KEEP-BYTES or KEEP-LEN: changes the stream's retention; 0 removes a limit.
    /// `duration_ms` and `ids_max` work as in [`Command::ConfigureProducers`].
    SetRetention { key: Bytes, changes: Retention, duration_ms: Option<u64>, ids_max: Option<u64> },
    /// XTRIM.
    Trim { key: Bytes, trim: Trim },
    /// XDELEX.
    DeleteEntriesWith { key: Bytes, ids: Vec<EntryId>, references: References },
    /// XACKDEL.
    AckDelete { key: Bytes, group: Bytes, ids: Vec<EntryId>, references: References },
    /// XDEL.
    DeleteEntries { key: Bytes, ids: Vec<EntryId> },
    /// XSETID.
    SetId {
        key: Bytes,
        last_id: EntryId,
        entries_added: Option<u64>,
        max_deleted_id: Option<EntryId>,
    },
    /// XGROUP CREATE.
    GroupCreate {
        key: Bytes,
        group: Bytes,
        start: GroupStart,
        make_stream: bool,
        entries_read: Option<u64>,
    },
    /// XGROUP SETID.
    GroupSetId { key: Bytes, group: Bytes, start: GroupStart, entries_read: Option<u64> },
    /// XGROUP DESTROY.
    GroupDestroy { key: Bytes, group: Bytes },
    /// XGROUP CREATECONSUMER.
    ConsumerCreate { key: Bytes, group: Bytes, consumer: Bytes },
    /// XGROUP DELCONSUMER.
    ConsumerDelete { key: Bytes, group: Bytes, consumer: Bytes },
    /// XREADGROUP.
    ReadGroup(ReadGroup),
    /// XACK.
    Ack { key: Bytes, group: Bytes, ids: Vec<EntryId> },
    /// XNACK.
    Nack(Nack),
    /// XNACK with DELAY, in a group with a policy.
    NackFor { nack: Nack, delay_ms: u64 },
    /// XGROUP SETPOLICY; `None` removes the policy.
    SetPolicy { key: Bytes, group: Bytes, policy: Option<Box<Policy>> },
    /// Changes the named options of a group's policy, and keeps the others.
    UpdatePolicy { key: Bytes, group: Bytes, patch: Box<PolicyPatch> },
    /// XGROUP PAUSE and XGROUP RESUME.
    Pause { key: Bytes, group: Bytes, pause: Pause },
    /// XEXTEND: ACKWAIT starts anew for those of the entries that the consumer still owns. The reply
    /// has their ids.
    Extend { key: Bytes, group: Bytes, consumer: Bytes, ids: Vec<EntryId> },
    /// XGROUP REDRIVE: the dead letters with these ids become pending again in the groups that gave
    /// them up.
    Redrive { key: Bytes, ids: Vec<EntryId>, add_missing: bool },
    /// Redrives the dead letters in a range of ids: they become pending again in the groups that gave them up.
    RedriveRange(RedriveRange),
    /// Restores one piece of a key from a backup. The key appears, complete, when its last piece is
    /// applied. The reply is 1, or 0 if the key exists. `attempt` is the same for all pieces of one
    /// restore, and distinguishes them from the pieces of another restore.
    Restore { attempt: u64, piece: Piece },
    /// Creates a group with a policy, and its stream if that is missing. Returns 1, or 0 if the group
    /// exists with this policy. Refused if it exists with another one.
    GroupEnsure { key: Bytes, group: Bytes, start: GroupStart, policy: Box<Policy> },
    /// Delivers entries to a consumer, each with a token by which the consumer settles the delivery.
    Fetch(Fetch),
    /// Settles deliveries by their tokens, one after the other.
    Settle { key: Bytes, group: Bytes, settlements: Vec<(Token, Action)> },
    /// XCLAIM.
    Claim(Claim),
    /// XAUTOCLAIM.
    AutoClaim(AutoClaim),
    /// A change of strings. All keys belong to this shard.
    String(StringCommand),
    /// A change of a hash, a set, a sorted set or a list.
    Collection { key: Bytes, change: Change },
    /// LMOVE and RPOPLPUSH. Both keys belong to this shard.
    MoveItem(MoveItem),
    /// ZRANGESTORE. Both keys belong to this shard.
    StoreRange(Box<StoreRange>),
    /// DEL and UNLINK. All keys belong to this shard.
    DeleteKeys { keys: Vec<Bytes> },
    /// EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT.
    Expire { key: Bytes, time: ExpireTime, condition: ExpireCondition },
    /// PERSIST.
    Persist { key: Bytes },
    /// RENAME and RENAMENX. Both keys belong to this shard.
    Rename { key: Bytes, to: Bytes, only_new: bool },
    /// COPY. Both keys belong to this shard.
    Copy { key: Bytes, to: Bytes, replace: bool },
    /// FLUSHALL and FLUSHDB, for this shard.
    Flush,
    /// The leader's tick: removes expired keys, [`EXPIRE_KEYS_MAX`](super::limits::EXPIRE_KEYS_MAX)
    /// at most.
    ExpireDue,
    /// The leader's tick for a group with a policy. `ids` are entries that may be due.
    GroupDue { key: Bytes, group: Bytes, ids: Vec<EntryId> },
    /// Proposed by the leader to enforce a stream's retention: removes the entries below `from` that
    /// `retention` allows to remove. Does nothing if the stream's retention has changed meanwhile.
    Retain { key: Bytes, retention: Retention, from: EntryId },
    /// Proposed by the leader to append the first scheduled entries of a stream that are due. The reply
    /// is their number, or [`Reply::Crons`](super::reply::Reply::Crons) if the command stopped at an
    /// entry with CRON.
    ScheduleDue { key: Bytes },
    /// Appends the scheduled entries that are due, like [`Command::ScheduleDue`]. `times` supplies the next due
    /// times for entries with CRON.
    CronsDue { key: Bytes, times: Vec<CronTime> },
    /// WATCH: returns a number for each key. A key keeps its number until the key changes.
    Watch { keys: Vec<Bytes> },
    /// Replaces the shard's settings with the cluster's, unless the shard's are newer.
    SetSettings(ShardSettings),
    /// Replaces the shard's defaults by key prefix with the cluster's, unless the shard's are newer.
    SetDefaults(Defaults),
    /// The leader's proposal for a stream with IDLE-MS: deletes it, if it is still idle.
    DeleteIdle { key: Bytes },
    /// Forgets expired request ids of a stream. The leader proposes it.
    ExpireIds { key: Bytes },
    /// An operator's request: removes blocks that every replica has lost, without reading them. The
    /// reply is the number of entries in those blocks.
    WriteOff(Vec<LostBlocks>),
    /// An operator's request: sets a shard clock that is far ahead back to the leader's time, which the
    /// command's `Stamp` holds. The reply is the difference in milliseconds, or 0.
    LowerClock,
    /// The leader's tick after [`Command::LowerClock`]: sets some stored times that lie in the future
    /// to the present. The reply is 1 if more are left.
    ClampTimes,
    /// One step of a shard split. `number` identifies the split.
    Split { number: u64, step: SplitStep },
    /// The commands between MULTI and EXEC: all of them or none.
    Transaction(Transaction),
    /// EVAL and its relatives.
    Script(Script),
    /// Takes the place of a command whose deadline passed before it was applied. That command is
    /// never applied.
    Void,
    /// Takes the place of a command that reached a shard which doesn't own its keys. It is refused,
    /// and uses up its sequence number.
    Misplaced,
    /// Takes the place of a command that needs a block which the leader can't read. It is refused,
    /// and uses up its sequence number.
    Damaged,
}

/// XADD. `fields` is non-empty and of even length: name, value, name, value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Add {
    pub key: Bytes,
    pub id: AddId,
    pub fields: Texts,
    /// NOMKSTREAM: reply nil if the stream doesn't exist, instead of creating it.
    pub must_exist: bool,
    pub trim: Option<Trim>,
    /// IDMP: identifies the request, so that a retry adds no duplicate. Only with [`AddId::Auto`].
    pub producer: Option<Producer>,
}

/// XADDALL: entries that are appended to one stream with consecutive ids, all or none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddAll {
    pub key: Bytes,
    /// IFLAST: refused unless this is the stream's last id.
    pub last_id: Option<EntryId>,
    /// One request id for all entries.
    pub producer: Option<Producer>,
    /// The fields of each entry, as in [`Add`]. There is at least one entry.
    pub entries: Vec<Texts>,
}

/// IDMP: the producer of an entry and the producer's id for it. A second entry with the same id is
/// not added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Producer {
    pub name: Bytes,
    pub id: Bytes,
    /// The name that an earlier version of Weir gave this producer. Ids remembered under the former
    /// name also count as duplicates, but no new id is recorded under it.
    pub former_name: Option<Bytes>,
    /// Set by a producer that numbers its requests in the order of sending: it has the answers to all its
    /// requests for this stream up to this number, and will repeat none of them.
    pub answered: Option<u64>,
}

impl Producer {
    /// A producer that never had another name.
    pub fn new(name: Bytes, id: Bytes) -> Self {
        Self { name, id, former_name: None, answered: None }
    }

    /// The id as a number, if it is one. An atomic append puts a zero byte and its size behind the id.
    pub fn number(&self) -> Option<u64> {
        str::from_utf8(self.id.split(|byte| *byte == 0).next()?).ok()?.parse().ok()
    }

    /// The names under which the producer's id may be remembered: the current and the former name.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Bytes> {
        [&self.name].into_iter().chain(&self.former_name)
    }
}

/// How the id of a new entry is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddId {
    /// `*`: from the shard clock and the stream's last id.
    #[default]
    Auto,
    /// `ms-*`: these milliseconds and the next free sequence number.
    Ms(u64),
    /// The entry gets exactly the id that the client gave.
    Exact(EntryId),
}

/// What to remove from the head of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    pub keep: Keep,
    /// `~`: whole blocks only.
    pub approximate: bool,
    /// LIMIT: the most entries to remove, only with `approximate`. `None` is Redis's default of 100
    /// blocks' worth, `Some(0)` is no limit.
    pub limit: Option<u64>,
    pub references: References,
}

/// What happens to groups' references when an entry is deleted. A group refers to an entry that it
/// has yet to read, or that is pending in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum References {
    /// KEEPREF: the references stay.
    #[default]
    Keep,
    /// DELREF: the references are removed with the entry.
    Delete,
    /// ACKED: an entry that any group refers to is not deleted.
    Acked,
}

/// The entries that a trim keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    /// MAXLEN: this many of the newest entries.
    Newest(u64),
    /// MINID: entries with this id or a greater one.
    From(EntryId),
}

/// Where a group starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupStart {
    /// `$`: after the last entry.
    Last,
    /// After this id.
    After(EntryId),
}

/// XNACK: pending entries are released. They then have no consumer, and are the first to be
/// claimed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Nack {
    pub key: Bytes,
    pub group: Bytes,
    pub mode: NackMode,
    pub ids: Vec<EntryId>,
    /// RETRYCOUNT: the new delivery count, whatever the mode.
    pub deliveries: Option<u64>,
    /// FORCE: releases entries that are not pending, too, if they exist.
    pub force: bool,
    /// REASON; empty if there is none.
    pub reason: Bytes,
}

impl Nack {
    /// The command, with DELAY if there is one.
    pub fn with_delay(self, delay_ms: Option<u64>) -> Command {
        match delay_ms {
            Some(delay_ms) => Command::NackFor { nack: self, delay_ms },
            None => Command::Nack(self),
        }
    }
}

/// How releasing an entry changes its delivery count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NackMode {
    /// SILENT: the latest delivery is not included in the entry's delivery count.
    Silent,
    /// FAIL: the latest delivery stays in the entry's delivery count.
    Fail,
    /// FATAL: the entry's delivery count is set to the maximum, because further deliveries are pointless.
    Fatal,
}

/// XCLAIM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub key: Bytes,
    pub group: Bytes,
    pub consumer: Bytes,
    pub min_idle_ms: u64,
    pub ids: Vec<EntryId>,
    /// The delivery time to record; `None` is now.
    pub delivered: Option<Delivered>,
    /// RETRYCOUNT.
    pub deliveries: Option<u64>,
    pub force: bool,
    pub just_id: bool,
    /// LASTID: moves the group's last delivered id forward, never back.
    pub last_id: Option<EntryId>,
}

/// The delivery time that XCLAIM records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivered {
    /// IDLE: this many milliseconds ago.
    IdleMs(u64),
    /// TIME: at this Unix time in milliseconds.
    AtMs(u64),
}

/// XAUTOCLAIM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AutoClaim {
    pub key: Bytes,
    pub group: Bytes,
    pub consumer: Bytes,
    pub min_idle_ms: u64,
    pub start: EntryId,
    /// The most entries to claim, deleted ones included; at least 1.
    pub count: u64,
    pub just_id: bool,
}

/// Steps that run one after the other with nothing in between. If a watched key has changed, none
/// runs. A refused step doesn't stop the others, unless it has met a limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// Watched keys with the numbers that [`Command::Watch`] returned; `None` if the key didn't
    /// exist.
    pub watched: Vec<(Bytes, Option<u64>)>,
    pub steps: Vec<Step>,
}

/// A step of a transaction. Transactions don't nest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    Command(Command),
    Query(Query),
}

impl Command {
    /// Visits the next times of cron expressions, which the leader must fill in when it stamps the
    /// command.
    pub fn visit_cron_times(&mut self, visit: &mut impl FnMut(&mut CronTime)) {
        match self {
            Self::Schedule(Schedule { when: When::Cron(time), .. }) => visit(time),
            Self::CronsDue { times, .. } => times.iter_mut().for_each(visit),
            Self::Transaction(transaction) => {
                for step in &mut transaction.steps {
                    if let Step::Command(command) = step {
                        command.visit_cron_times(visit);
                    }
                }
            }
            _ => {}
        }
    }
}

impl Transaction {
    /// Every key that the transaction watches or names.
    pub fn keys(&self) -> Vec<&Bytes> {
        let watched = self.watched.iter().map(|(key, _)| key);
        watched.chain(self.steps.iter().flat_map(Step::keys)).collect()
    }
}

impl Step {
    /// Whether the step concerns every key of its shard, as DBSIZE does. A script without keys
    /// concerns none.
    pub fn concerns_all_keys(&self) -> bool {
        self.keys().is_empty() && !matches!(self, Self::Command(Command::Script(_)))
    }

    /// Every key that the step names, in its order.
    pub fn keys(&self) -> Vec<&Bytes> {
        match self {
            Self::Command(command) => command.keys().collect(),
            Self::Query(query) => query.keys().collect(),
        }
    }
}

/// The leader's clock, added to commands before they enter the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Stamp {
    pub now_ms: u64,
}
