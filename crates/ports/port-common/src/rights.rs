//! The permissions that a request needs. Each operation has the rules of the Redis command that
//! does the same. No I/O.

use acl::{Object, Permission};
use bytes::Bytes;
use shard_api::MemberChange;
use shard_api::defaults::DefaultsChange;
use streams::Reach;
use streams::command::Command;
use streams::policy::Policy;
use streams::query::Query;

/// An API operation that a caller needs a permission for. It may consist of several reads and writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Append,
    AppendAll,
    AppendMulti,
    Schedule,
    Unschedule,
    ListScheduled,
    Range,
    RangeBack,
    Follow,
    Describe,
    ListStreams,
    SetRetention,
    Trim,
    DeleteEntries,
    DeleteStream,
    ExpireStream,
    Deliver,
    Acknowledge,
    ListPending,
    GetJobs,
    CancelJob,
    Requeue,
    Redrive,
    CreateGroup,
    SetPolicy,
    Pause,
    Resume,
    ListHolds,
    ListGroups,
    SeekGroup,
    DeleteGroup,
    ListConsumers,
    DeleteConsumer,
    ChangeNodes,
    Backup,
    Restore,
    FinishUpgrade,
    SetUser,
    ListUsers,
    DeleteUser,
    Configure,
    SetDefaults,
    DeleteDefaults,
    ListDefaults,
    Monitor,
}

/// One step of an operation.
#[derive(Clone, Copy)]
pub enum Step<'a> {
    Read(&'a Query),
    Write(&'a Command),
    ChangeNodes(&'a MemberChange),
    ChangeDefaults(&'a DefaultsChange),
}

/// The permissions that a caller needs for one step of an operation.
pub(crate) struct Demands<'a> {
    /// The caller must be allowed each operation with its objects.
    pub rights: Vec<(Operation, Vec<Object<'a>>)>,
}

impl Operation {
    /// The command whose permission the operation needs.
    pub fn command(self) -> &'static acl::Command {
        acl::Command::named(self.command_name()).expect("operations name known commands")
    }

    fn command_name(self) -> &'static str {
        match self {
            Self::Append => "xadd",
            Self::AppendAll => "xaddall",
            Self::AppendMulti => "xaddmulti",
            Self::Schedule => "xschedule",
            Self::Unschedule => "xunschedule",
            Self::ListScheduled => "xscheduled",
            Self::Range => "xrange",
            Self::RangeBack => "xrevrange",
            Self::Follow => "xread",
            Self::Describe => "xinfo|stream",
            Self::ListStreams => "scan",
            Self::SetRetention => "xcfgset",
            Self::Trim => "xtrim",
            Self::DeleteEntries => "xdel",
            Self::DeleteStream => "del",
            Self::ExpireStream => "pexpire",
            Self::Deliver => "xreadgroup",
            Self::Acknowledge => "xack",
            Self::ListPending => "xpending",
            Self::GetJobs => "xgroup|state",
            Self::CancelJob => "xgroup|cancel",
            Self::Requeue => "xnack",
            Self::Redrive => "xgroup|redrive",
            Self::CreateGroup => "xgroup|create",
            Self::SetPolicy => "xgroup|setpolicy",
            Self::Pause => "xgroup|pause",
            Self::Resume => "xgroup|resume",
            Self::ListHolds => "xgroup|holds",
            Self::ListGroups => "xinfo|groups",
            Self::SeekGroup => "xgroup|setid",
            Self::DeleteGroup => "xgroup|destroy",
            Self::ListConsumers => "xinfo|consumers",
            Self::DeleteConsumer => "xgroup|delconsumer",
            Self::ChangeNodes => "weir|node",
            Self::Backup => "weir|backup",
            Self::Restore => "weir|restore",
            Self::FinishUpgrade => "weir|upgrade",
            Self::SetUser => "acl|setuser",
            Self::ListUsers => "acl|list",
            Self::DeleteUser => "acl|deluser",
            Self::Configure => "config|set",
            Self::SetDefaults => "xdefaults|set",
            Self::DeleteDefaults => "xdefaults|del",
            Self::ListDefaults => "xdefaults|list",
            Self::Monitor => "info",
        }
    }

    /// The ACL object for `key`, with the kind of access that this operation needs.
    pub fn key(self, key: &[u8]) -> Object<'_> {
        Object::Key(key, self.command().keys)
    }
}

pub(crate) fn demands(operation: Operation, step: Step<'_>) -> Demands<'_> {
    let used = |key| operation.key(Bytes::as_ref(key));
    match step {
        Step::Read(query) => Demands::of(operation, query.keys().map(used)),
        Step::Write(command) => {
            beyond_keys(Demands::of(operation, command.keys().map(used)), command.reach())
        }
        Step::ChangeNodes(_) => Demands::of(operation, []),
        Step::ChangeDefaults(_) => Demands::of(operation, [of_defaults()]),
    }
}

/// Adds to `keys` the permissions that a command needs for its effects beyond its own keys.
fn beyond_keys<'a>(keys: Demands<'a>, reach: Reach<'a>) -> Demands<'a> {
    match reach {
        Reach::Acknowledges(key) => keys.and(Operation::Acknowledge, [written(key)]),
        Reach::Policy(key, policy) => keys.and(Operation::SetPolicy, of_policy(key, policy)),
        Reach::Piece(piece) if streams::names_dead_letter(piece) => {
            keys.and(Operation::Restore, [Object::AllKeys(Permission::BOTH)])
        }
        Reach::Origin(origin) => keys.and(Operation::Redrive, [of_redrive(origin)]),
        Reach::OwnKeys | Reach::Piece(_) => keys,
    }
}

impl<'a> Demands<'a> {
    fn of(operation: Operation, objects: impl IntoIterator<Item = Object<'a>>) -> Self {
        Self { rights: Vec::new() }.and(operation, objects)
    }

    fn and(mut self, operation: Operation, objects: impl IntoIterator<Item = Object<'a>>) -> Self {
        self.rights.push((operation, objects.into_iter().collect()));
        self
    }
}

/// The keys that a policy for a group of the stream `key` affects.
pub fn of_policy<'a>(key: &'a Bytes, policy: &'a Policy) -> impl Iterator<Item = Object<'a>> {
    // Dead letters are copies of the stream's entries.
    let copies = move |dead| [written(dead), Object::Key(key, Permission::BOTH)];
    policy.dead_letter_stream.iter().flat_map(copies).chain([written(key)])
}

/// What a redrive affects beyond its dead-letter stream. Dead letters name the streams that they
/// return to, and a client can write any: only a redrive for one `origin` is confined to that.
pub fn of_redrive(origin: Option<&Bytes>) -> Object<'_> {
    origin.map_or(Object::AllKeys(Permission::WRITE), written)
}

/// The permission that a change of defaults needs: write access to all keys. A prefix can match any
/// streams, and its defaults can have them deleted.
pub fn of_defaults() -> Object<'static> {
    Object::AllKeys(Permission::WRITE)
}

fn written(key: &Bytes) -> Object<'_> {
    Object::Key(key, Permission::WRITE)
}
