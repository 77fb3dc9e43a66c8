//! Commands: every change to a shard's state. RESP and gRPC requests both become commands.

use bytes::Bytes;

use super::query::Query;
use super::schedule::{CronTime, Schedule, When};
use super::scripting::Script;
use super::string::StringCommand;

mod add_multi;
mod arguments;
pub(crate) mod costs;
pub(crate) mod demands;
mod families;
mod fit;
mod legacy;
pub(crate) mod properties;
mod table;

pub use add_multi::{AddMulti, MultiError};
pub use arguments::{
    Add, AddAll, AddId, AutoClaim, Claim, Delivered, GroupStart, Keep, Nack, NackMode, Producer,
    References, Terms, Trim,
};
pub use families::{
    CollectionCommand, DeliveryCommand, GroupCommand, KeyCommand, ScheduleCommand,
    SettlementCommand, ShardCommand, StreamCommand,
};

pub use super::appends::{AddOptions, Appends};
pub use super::key::{ExpireCondition, ExpireTime};
pub use super::read::{CallId, GroupReadEffect, ReadFrom, ReadGroup, ReadLimits, Receiver};

/// A change, ordered by the log. Whoever builds a command checks the rules that need no state:
/// arity, `LIMIT` without `~`, a malformed id.
///
/// The compiler names the places that a new command needs: its row in `table`, its encoding and its function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// XADD.
    Add(Add),
    /// Several pipelined XADD requests, joined into one command.
    /// [`Reply::of_append`](super::reply::Reply::of_append) extracts each request's reply.
    AddEach(Appends),
    /// XADDALL. The reply has the ids of the entries.
    AddAll(AddAll),
    /// XADDMULTI. The reply has the ids of all entries, in their order.
    AddMulti(AddMulti),
    Schedule(ScheduleCommand),
    Stream(StreamCommand),
    Group(GroupCommand),
    Delivery(DeliveryCommand),
    Settlement(SettlementCommand),
    Collection(CollectionCommand),
    Key(KeyCommand),
    Shard(ShardCommand),
    /// A change of strings. All keys belong to this shard.
    String(StringCommand),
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

/// Steps that run one after the other with nothing in between. If a watched key has changed, none
/// runs. A refused step doesn't stop the others, unless it has met a limit or its condition has failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// Watched keys with the numbers that [`KeyCommand::Watch`] returned; `None` if the key didn't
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
            Command::Schedule(ScheduleCommand::Add(Schedule {
                when: When::Cron(time), ..
            })) => visit(time),
            Command::Schedule(ScheduleCommand::Due { times, .. }) => {
                times.iter_mut().for_each(visit)
            }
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
    /// The steps that are commands.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &Command> {
        self.steps.iter().filter_map(|step| match step {
            Step::Command(command) => Some(command),
            Step::Query(_) => None,
        })
    }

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
