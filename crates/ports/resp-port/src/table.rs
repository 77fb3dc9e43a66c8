//! The table of all commands, each with its [`Spec`] and its handler. Connections, COMMAND, arity
//! errors and the manual all read it: there is no second list of commands.

use std::sync::LazyLock;

use bytes::Bytes;
use dialect::commands::xread::MayBlock;
use dialect::protocol::arguments::Args;
use dialect::protocol::error::{Echo, SyntaxError};
use dialect::spec::flags::{ADMIN, AUDITED, BLOCKING, FAST, MANAGES, NO_AUTH, NONE};
use dialect::spec::{Doc, Flags, Keys, Spec};
use dialect::table::Parser;
use streams::command::{Command, ReadGroup};
use streams::query::Query;

use crate::commands::config::SettingsChange;
use crate::commands::help::{self, HELP_DOC};
use crate::commands::wait::WaitRequest;
use crate::commands::{
    acl, client, cluster, config, connection, info, latency, multi, object, pubsub, script,
    sentinel, server, slowlog, wait, xdefaults,
};
use crate::dispatch::defaults::DefaultsRequest;
use crate::dispatch::slot_keys::SlotQuery;
use crate::session::HandlerContext;
use crate::shared::port::PortState;

mod command;
pub(crate) mod permissions;
pub(crate) mod script_rights;
mod unsupported;

/// One command.
#[derive(Clone, Copy)]
pub(crate) struct Row {
    pub(crate) spec: Spec,
    pub(crate) handler: Handler,
}

/// How a command is executed.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// The connection replies at once.
    Local(LocalHandler),
    /// The shards answer a query, behind a read barrier.
    Read(fn(Args<'_>) -> Result<Query, SyntaxError>),
    /// The shards apply a command from their log.
    Write(fn(Args<'_>) -> Result<Command, SyntaxError>),
    /// EVAL and its relatives: a command that depends on the scripts that this node knows.
    Script(fn(&PortState, Args<'_>) -> Result<Command, SyntaxError>),
    /// XREAD: a query that may block.
    ReadStreams(fn(Args<'_>) -> MayBlock<Query>),
    /// XREADGROUP: a command that may block, and that writes a log entry only if it delivers
    /// entries.
    ReadGroup(fn(Args<'_>) -> MayBlock<ReadGroup>),
    /// WAIT: waits for the followers of the shards that the connection wrote to.
    WaitReplicas(fn(Args<'_>) -> Result<WaitRequest, SyntaxError>),
    /// CONFIG SET: changes settings of this node, and through the meta group those of the whole
    /// cluster.
    Configure(fn(&PortState, Args<'_>) -> Result<SettingsChange, SyntaxError>),
    /// Parses a change of the cluster's users.
    Users(fn(&PortState, Args<'_>) -> Result<acl::Change, SyntaxError>),
    /// Lists or changes the cluster's defaults by key prefix.
    Defaults(fn(Args<'_>) -> Result<DefaultsRequest, SyntaxError>),
    /// Reads the keys of one slot.
    ReadSlot(fn(Args<'_>) -> Result<SlotQuery, SyntaxError>),
    /// MULTI, EXEC and their relatives: the connection's transaction.
    Transaction(Control),
    /// The command has only these subcommands.
    Container(&'static [Row]),
}

/// Runs a command and writes its reply.
pub(crate) type LocalHandler = fn(&mut HandlerContext<'_>, Args<'_>) -> Result<(), SyntaxError>;

/// The commands that control a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Control {
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
}

const fn row(
    name: &'static str,
    arity: i32,
    keys: Keys,
    flags: Flags,
    handler: Handler,
    doc: &'static Doc,
) -> Row {
    Row { spec: Spec { name, container: None, arity, keys, flags, doc }, handler }
}

use Handler::{Configure, Container, Local, Read, Script, Transaction, Write};
use Keys::{At, From};

const OF_SCRIPT: Keys = Keys::Counted { at: 2, step: 1 };

/// The rows of this port and those of the dialect.
static COMMANDS: LazyLock<&[Row]> = LazyLock::new(|| {
    let parsed = dialect::table::COMMANDS.iter().map(Row::of_dialect);
    arranged(OWN.iter().copied().chain(parsed), None)
});

/// The commands that need the port's state, or that no script may call. [`dialect::table`] has the others.
#[rustfmt::skip]
static OWN: &[Row] = &[
    //  name         arity keys         flags     handler                     doc
    row("ACL",          -2, Keys::None, NONE,     Container(ACL),             &acl::DOC),
    row("ASKING",        1, Keys::None, FAST,     Local(cluster::asking),     &cluster::ASKING),
    row("AUTH",         -2, Keys::None, NO_AUTH,  Local(connection::auth),    &connection::AUTH),
    row("BGSAVE",       -1, Keys::None, ADMIN,    Local(server::save_in_background), &server::BGSAVE),
    row("CLIENT",       -2, Keys::None, NONE,     Container(CLIENT),          &client::DOC),
    row("CLUSTER",      -2, Keys::None, NONE,     Container(CLUSTER),         &cluster::DOC),
    row("COMMAND",      -1, Keys::None, NONE,     Container(COMMAND),         &command::DOC),
    row("CONFIG",       -2, Keys::None, NONE,     Container(CONFIG),          &config::DOC),
    row("DEBUG",        -2, Keys::None, ADMIN,    Container(DEBUG),           &server::DEBUG),
    row("DISCARD",       1, Keys::None, FAST,     Transaction(Control::Discard), &multi::DISCARD),
    row("ECHO",          2, Keys::None, FAST,     Local(connection::echo),    &connection::ECHO),
    row("EVAL",         -3, OF_SCRIPT,  NONE,     Script(script::eval),       &script::EVAL),
    row("EVALSHA",      -3, OF_SCRIPT,  NONE,     Script(script::eval_sha),   &script::EVALSHA),
    row("EVALSHA_RO",   -3, OF_SCRIPT,  NONE,     Script(script::eval_sha_ro), &script::EVALSHA_RO),
    row("EVAL_RO",      -3, OF_SCRIPT,  NONE,     Script(script::eval_ro),    &script::EVAL_RO),
    row("EXEC",          1, Keys::None, NONE,     Transaction(Control::Exec),    &multi::EXEC),
    row("FUNCTION",     -2, Keys::None, NONE,     Container(FUNCTION),        &server::FUNCTION),
    row("HELLO",        -1, Keys::None, NO_AUTH,  Local(connection::hello),   &connection::HELLO),
    row("INFO",         -1, Keys::None, NONE,     Local(info::info),          &info::DOC),
    row("LASTSAVE",      1, Keys::None, FAST,     Local(server::last_save),   &server::LASTSAVE),
    row("LATENCY",      -2, Keys::None, NONE,     Container(LATENCY),         &latency::DOC),
    row("MEMORY",       -2, Keys::None, NONE,     Container(MEMORY),          &object::MEMORY),
    row("MODULE",       -2, Keys::None, NONE,     Container(MODULE),          &server::MODULE),
    row("MONITOR",       1, Keys::None, MANAGES,  Local(server::monitor),     &server::MONITOR),
    row("MULTI",         1, Keys::None, FAST,     Transaction(Control::Multi),   &multi::MULTI),
    row("OBJECT",       -2, Keys::None, NONE,     Container(OBJECT),          &object::OBJECT),
    row("PING",         -1, Keys::None, FAST,     Local(connection::ping),    &connection::PING),
    row("PSUBSCRIBE",   -2, Keys::None, NONE,     Local(pubsub::subscribe_by_pattern), &pubsub::PSUBSCRIBE),
    row("PUBLISH",       3, Keys::None, FAST,     Local(pubsub::publish),     &pubsub::PUBLISH),
    row("PUBSUB",       -2, Keys::None, NONE,     Container(PUBSUB),          &pubsub::PUBSUB),
    row("PUNSUBSCRIBE", -1, Keys::None, NONE,     Local(pubsub::unsubscribe_by_pattern), &pubsub::PUNSUBSCRIBE),
    row("QUIT",         -1, Keys::None, NO_AUTH,  Local(connection::quit),    &connection::QUIT),
    row("READONLY",      1, Keys::None, FAST,     Local(cluster::read_only),  &cluster::READONLY),
    row("READWRITE",     1, Keys::None, FAST,     Local(cluster::read_write), &cluster::READWRITE),
    row("RESET",         1, Keys::None, NO_AUTH,  Local(connection::reset),   &connection::RESET),
    row("ROLE",          1, Keys::None, FAST,     Local(server::role),        &server::ROLE),
    row("SAVE",          1, Keys::None, ADMIN,    Local(server::save),        &server::SAVE),
    row("SCRIPT",       -2, Keys::None, NONE,     Container(SCRIPT),          &script::DOC),
    row("SELECT",        2, Keys::None, FAST,     Local(connection::select),  &connection::SELECT),
    row("SENTINEL",     -2, Keys::None, NONE,     Container(SENTINEL),        &sentinel::DOC),
    row("SHUTDOWN",     -1, Keys::None, MANAGES,  Local(server::shut_down),   &server::SHUTDOWN),
    row("SLOWLOG",      -2, Keys::None, NONE,     Container(SLOWLOG),         &slowlog::DOC),
    row("SPUBLISH",      3, Keys::None, FAST,     Local(pubsub::publish),     &pubsub::SPUBLISH),
    row("SSUBSCRIBE",   -2, Keys::None, NONE,     Local(pubsub::subscribe_sharded), &pubsub::SSUBSCRIBE),
    row("SUBSCRIBE",    -2, Keys::None, NONE,     Local(pubsub::subscribe),   &pubsub::SUBSCRIBE),
    row("SUNSUBSCRIBE", -1, Keys::None, NONE,     Local(pubsub::unsubscribe_sharded), &pubsub::SUNSUBSCRIBE),
    row("TIME",          1, Keys::None, FAST,     Local(info::time),          &info::TIME),
    row("UNSUBSCRIBE",  -1, Keys::None, NONE,     Local(pubsub::unsubscribe), &pubsub::UNSUBSCRIBE),
    row("UNWATCH",       1, Keys::None, FAST,     Transaction(Control::Unwatch), &multi::UNWATCH),
    row("WAIT",          3, Keys::None, BLOCKING, Handler::WaitReplicas(wait::wait),      &wait::WAIT),
    row("WAITAOF",       4, Keys::None, BLOCKING, Handler::WaitReplicas(wait::wait_aof),  &wait::WAITAOF),
    row("WATCH",        -2, From(1),    FAST,     Transaction(Control::Watch),   &multi::WATCH),
    row("XDEFAULTS",    -2, Keys::None, NONE,     Container(XDEFAULTS),       &xdefaults::DOC),
];

#[rustfmt::skip]
static CLIENT: &[Row] = &[
    row("CACHING",        3, Keys::None, NONE,    Local(client::caching),          &client::CACHING),
    row("GETNAME",        2, Keys::None, FAST,    Local(client::get_name),         &client::GETNAME),
    row("GETREDIR",       2, Keys::None, FAST,    Local(client::get_redirection),  &client::GETREDIR),
    row("HELP",           2, Keys::None, NONE,    Local(client::help),             &HELP_DOC),
    row("ID",             2, Keys::None, FAST,    Local(client::id),               &client::ID),
    row("INFO",           2, Keys::None, NONE,    Local(client::info),             &client::INFO),
    row("KILL",          -3, Keys::None, AUDITED, Local(client::kill),             &client::KILL),
    row("LIST",          -2, Keys::None, NONE,    Local(client::list),             &client::LIST),
    row("NO-EVICT",       3, Keys::None, FAST,    Local(client::on_off),           &client::NO_EVICT),
    row("NO-TOUCH",       3, Keys::None, FAST,    Local(client::on_off),           &client::NO_TOUCH),
    row("PAUSE",         -3, Keys::None, AUDITED, Local(client::pause),            &client::PAUSE),
    row("REPLY",          3, Keys::None, FAST,    Local(client::reply),            &client::REPLY),
    row("SETINFO",        4, Keys::None, FAST,    Local(client::set_info),         &client::SETINFO),
    row("SETNAME",        3, Keys::None, FAST,    Local(client::set_name),         &client::SETNAME),
    row("TRACKING",      -3, Keys::None, NONE,    Local(client::tracking),         &client::TRACKING),
    row("TRACKINGINFO",   2, Keys::None, NONE,    Local(client::tracking_info),    &client::TRACKINGINFO),
    row("UNBLOCK",       -3, Keys::None, AUDITED, Local(client::unblock),          &client::UNBLOCK),
    row("UNPAUSE",        2, Keys::None, AUDITED, Local(client::unpause),          &client::UNPAUSE),
];

#[rustfmt::skip]
static CLUSTER: &[Row] = &[
    row("COUNTKEYSINSLOT", 3, Keys::None, NONE,   Handler::ReadSlot(cluster::count_keys),   &cluster::COUNTKEYSINSLOT),
    row("GETKEYSINSLOT", 4, Keys::None, NONE,     Handler::ReadSlot(cluster::get_keys),     &cluster::GETKEYSINSLOT),
    row("HELP",          2, Keys::None, NONE,     Local(cluster::help),       &cluster::HELP_DOC),
    row("INFO",          2, Keys::None, NONE,     Local(cluster::info),       &cluster::INFO),
    row("KEYSLOT",       3, Keys::None, NONE,     Local(cluster::key_slot),   &cluster::KEYSLOT),
    row("LINKS",         2, Keys::None, NONE,     Local(cluster::links),      &cluster::LINKS),
    row("MYID",          2, Keys::None, NONE,     Local(cluster::my_id),      &cluster::MYID),
    row("MYSHARDID",     2, Keys::None, NONE,     Local(cluster::my_shard_id), &cluster::MYSHARDID),
    row("NODES",         2, Keys::None, NONE,     Local(cluster::nodes),      &cluster::NODES),
    row("SHARDS",        2, Keys::None, NONE,     Local(cluster::shards),     &cluster::SHARDS),
    row("SLOTS",         2, Keys::None, NONE,     Local(cluster::slots),      &cluster::SLOTS),
];

#[rustfmt::skip]
static COMMAND: &[Row] = &[
    row("COUNT",         2, Keys::None, NONE,     Local(command::count),      &command::COUNT),
    row("DOCS",         -2, Keys::None, NONE,     Local(command::docs),       &command::DOCS),
    row("GETKEYS",      -3, Keys::None, NONE,     Local(command::get_keys),   &command::GETKEYS),
    row("GETKEYSANDFLAGS", -3, Keys::None, NONE,  Local(command::get_keys_and_flags), &command::GETKEYSANDFLAGS),
    row("HELP",          2, Keys::None, NONE,     Local(command::help),       &HELP_DOC),
    row("INFO",         -2, Keys::None, NONE,     Local(command::info),       &command::INFO),
    row("LIST",         -2, Keys::None, NONE,     Local(command::list),       &command::LIST),
];

#[rustfmt::skip]
static CONFIG: &[Row] = &[
    row("GET",          -3, Keys::None, NONE,     Local(config::get),         &config::GET),
    row("HELP",          2, Keys::None, NONE,     Local(config::help),        &HELP_DOC),
    row("RESETSTAT",     2, Keys::None, AUDITED,  Local(config::reset_statistics), &config::RESETSTAT),
    row("REWRITE",       2, Keys::None, NONE,     Local(config::rewrite),     &config::REWRITE),
    row("SET",          -4, Keys::None, AUDITED,  Configure(config::set),        &config::SET),
];

#[rustfmt::skip]
static MEMORY: &[Row] = &[
    row("DOCTOR",        2, Keys::None, NONE,     Local(object::doctor),      &object::DOCTOR),
    row("HELP",          2, Keys::None, NONE,     Local(object::memory_help), &HELP_DOC),
    row("USAGE",        -3, At(2),      NONE,     Read(object::usage),        &object::USAGE),
];

#[rustfmt::skip]
static OBJECT: &[Row] = &[
    row("ENCODING",      3, At(2),      NONE,     Read(object::encoding),     &object::ENCODING),
    row("FREQ",          3, At(2),      NONE,     Read(object::frequency),    &object::FREQ),
    row("HELP",          2, Keys::None, NONE,     Local(object::object_help), &HELP_DOC),
    row("IDLETIME",      3, At(2),      NONE,     Read(object::idle_time),    &object::IDLETIME),
    row("REFCOUNT",      3, At(2),      NONE,     Read(object::references),   &object::REFCOUNT),
];

#[rustfmt::skip]
static ACL: &[Row] = &[
    row("CAT",          -2, Keys::None, NONE,     Local(acl::categories),     &acl::CAT),
    row("DELUSER",      -3, Keys::None, MANAGES,  Handler::Users(acl::delete_users), &acl::DELUSER),
    row("DRYRUN",       -4, Keys::None, ADMIN,    Local(permissions::dry_run), &acl::DRYRUN),
    row("GENPASS",      -2, Keys::None, NONE,     Local(acl::new_password),   &acl::GENPASS),
    row("GETUSER",       3, Keys::None, ADMIN,    Local(acl::get_user),       &acl::GETUSER),
    row("HELP",          2, Keys::None, NONE,     Local(acl::help),           &HELP_DOC),
    row("LIST",          2, Keys::None, ADMIN,    Local(acl::list),           &acl::LIST),
    row("LOG",          -2, Keys::None, MANAGES,  Local(acl::log),            &acl::LOG),
    row("SAVE",          2, Keys::None, ADMIN,    Local(acl::save),           &acl::SAVE),
    row("SETUSER",      -3, Keys::None, MANAGES,  Handler::Users(permissions::set_user), &acl::SETUSER),
    row("USERS",         2, Keys::None, ADMIN,    Local(acl::users),          &acl::USERS),
    row("WHOAMI",        2, Keys::None, NONE,     Local(acl::who_am_i),       &acl::WHOAMI),
];

#[rustfmt::skip]
static DEBUG: &[Row] = &[
    row("HELP",          2, Keys::None, NONE,     Local(server::debug_help),  &HELP_DOC),
    row("SLEEP",         3, Keys::None, MANAGES,  Local(server::debug_sleep), &server::DEBUG_SLEEP),
];

#[rustfmt::skip]
static FUNCTION: &[Row] = &[
    row("FLUSH",        -2, Keys::None, NONE,     Local(server::function_flush), &server::FUNCTION_FLUSH),
    row("HELP",          2, Keys::None, NONE,     Local(server::function_help), &HELP_DOC),
    row("LIST",         -2, Keys::None, NONE,     Local(server::empty_list),     &server::FUNCTION_LIST),
];

#[rustfmt::skip]
static LATENCY: &[Row] = &[
    row("DOCTOR",        2, Keys::None, ADMIN,    Local(latency::doctor),     &latency::DOCTOR),
    row("HELP",          2, Keys::None, NONE,     Local(latency::help),       &HELP_DOC),
    row("HISTOGRAM",    -2, Keys::None, ADMIN,    Local(latency::histogram),  &latency::HISTOGRAM),
    row("HISTORY",       3, Keys::None, ADMIN,    Local(latency::history),    &latency::HISTORY),
    row("LATEST",        2, Keys::None, ADMIN,    Local(latency::latest),     &latency::LATEST),
    row("RESET",        -2, Keys::None, MANAGES,  Local(latency::reset),      &latency::RESET),
];

#[rustfmt::skip]
static MODULE: &[Row] = &[
    row("HELP",          2, Keys::None, NONE,     Local(server::module_help), &HELP_DOC),
    row("LIST",          2, Keys::None, ADMIN,    Local(server::empty_list),     &server::MODULE_LIST),
];

#[rustfmt::skip]
static PUBSUB: &[Row] = &[
    row("CHANNELS",     -2, Keys::None, NONE,     Local(pubsub::channels),    &pubsub::CHANNELS),
    row("HELP",          2, Keys::None, NONE,     Local(pubsub::help),        &HELP_DOC),
    row("NUMPAT",        2, Keys::None, NONE,     Local(pubsub::count_patterns), &pubsub::NUMPAT),
    row("NUMSUB",       -2, Keys::None, NONE,     Local(pubsub::count_subscribers), &pubsub::NUMSUB),
    row("SHARDCHANNELS", -2, Keys::None, NONE,    Local(pubsub::channels),    &pubsub::SHARDCHANNELS),
    row("SHARDNUMSUB",  -2, Keys::None, NONE,     Local(pubsub::count_subscribers), &pubsub::SHARDNUMSUB),
];

#[rustfmt::skip]
static SCRIPT: &[Row] = &[
    row("EXISTS",       -3, Keys::None, NONE,     Local(script::exists),      &script::EXISTS),
    row("FLUSH",        -2, Keys::None, NONE,     Local(script::flush),       &script::FLUSH),
    row("HELP",          2, Keys::None, NONE,     Local(script::help),        &HELP_DOC),
    row("LOAD",          3, Keys::None, NONE,     Local(script::load),        &script::LOAD),
];

#[rustfmt::skip]
static SENTINEL: &[Row] = &[
    row("GET-MASTER-ADDR-BY-NAME", 3, Keys::None, NONE, Local(sentinel::address), &sentinel::ADDRESS),
    row("HELP",          2, Keys::None, NONE,     Local(sentinel::help),      &HELP_DOC),
    row("MASTER",        3, Keys::None, NONE,     Local(sentinel::master),    &sentinel::MASTER),
    row("MASTERS",       2, Keys::None, NONE,     Local(sentinel::masters),   &sentinel::MASTERS),
    row("REPLICAS",      3, Keys::None, NONE,     Local(sentinel::replicas),  &sentinel::REPLICAS),
    row("SENTINELS",     3, Keys::None, NONE,     Local(sentinel::sentinels), &sentinel::SENTINELS),
    row("SLAVES",        3, Keys::None, NONE,     Local(sentinel::replicas),  &sentinel::SLAVES),
];

#[rustfmt::skip]
static SLOWLOG: &[Row] = &[
    row("GET",          -2, Keys::None, ADMIN,    Local(slowlog::get),        &slowlog::GET),
    row("HELP",          2, Keys::None, NONE,     Local(slowlog::help),       &HELP_DOC),
    row("LEN",           2, Keys::None, ADMIN,    Local(slowlog::count),      &slowlog::LEN),
    row("RESET",         2, Keys::None, MANAGES,  Local(slowlog::reset),      &slowlog::RESET),
];

#[rustfmt::skip]
static XDEFAULTS: &[Row] = &[
    row("DEL",           3, Keys::None, MANAGES,  Handler::Defaults(xdefaults::delete), &xdefaults::DEL),
    row("HELP",          2, Keys::None, NONE,     Local(xdefaults::help),     &HELP_DOC),
    row("LIST",          2, Keys::None, ADMIN,    Handler::Defaults(xdefaults::list), &xdefaults::LIST),
    row("SET",          -3, Keys::None, MANAGES,  Handler::Defaults(xdefaults::set), &xdefaults::SET),
];

/// Sorts rows and their subcommands by name, and sets each subcommand's `container` to the name of its parent
/// command.
fn arranged(rows: impl Iterator<Item = Row>, container: Option<&'static str>) -> &'static [Row] {
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|row| row.spec.name);
    for row in &mut rows {
        row.spec.container = container;
        if let Container(subcommands) = &mut row.handler {
            *subcommands = arranged(subcommands.iter().copied(), Some(row.spec.name));
        }
    }
    rows.leak()
}

/// Every command, sorted by name; a container stands for its subcommands.
pub(crate) fn all() -> &'static [Row] {
    &COMMANDS
}

/// Every row: each command, and behind a container its subcommands.
pub(crate) fn rows() -> impl Iterator<Item = &'static Row> {
    all().iter().flat_map(|row| std::iter::once(row).chain(row.subcommands()))
}

/// The row with this path (`xadd` or `xgroup|create`), ignoring case.
pub(crate) fn by_path(path: &[u8]) -> Option<&'static Row> {
    let Some(bar) = path.iter().position(|byte| *byte == b'|') else {
        return lookup(all(), path);
    };
    let container = lookup(all(), &path[..bar])?;
    lookup(container.subcommands(), &path[bar + 1..])
}

/// Returns the row of the command in a request, or of its subcommand. Unknown commands and wrong
/// numbers of arguments are checked in the same order as in Redis, and get the same errors.
pub(crate) fn find(args: &[Bytes]) -> Result<&'static Row, SyntaxError> {
    let (name, rest) = args.split_first().ok_or(SyntaxError::Syntax)?;
    let found = lookup(all(), name).ok_or_else(|| match unsupported::reason(name) {
        Some(reason) => SyntaxError::UnsupportedCommand { name: Echo::new(name), reason },
        None => SyntaxError::UnknownCommand { name: Echo::new(name), args: Echo::list(rest) },
    })?;
    let row = match (&found.handler, rest.first()) {
        (Container(subcommands), Some(name)) => {
            lookup(subcommands, name).ok_or_else(|| unknown_subcommand(found.spec.name, name))?
        }
        // COMMAND alone means COMMAND INFO. Other containers need a subcommand, as their arity
        // says.
        (Container(subcommands), None) if found.spec.accepts(args.len()) => {
            return lookup(subcommands, b"INFO").ok_or(SyntaxError::Syntax);
        }
        _ => found,
    };
    if row.spec.accepts(args.len()) { Ok(row) } else { Err(SyntaxError::Arity(row.spec.path())) }
}

/// Why Weir refuses a command of Redis, such as `blpop` or `function|load`; `None` if it has the command.
pub fn why_unsupported(path: &str) -> Option<&'static str> {
    let reason = unsupported::reason_of_path(path);
    reason.or_else(|| by_path(path.as_bytes()).is_none().then_some("Weir has no such command"))
}

fn unknown_subcommand(container: &'static str, name: &[u8]) -> SyntaxError {
    let reason = unsupported::reason_of_subcommand(container, name);
    let name = Echo::new(name);
    match reason {
        Some(reason) => SyntaxError::UnsupportedSubcommand { container, name, reason },
        None => SyntaxError::UnknownSubcommand { container, name },
    }
}

/// The row with this name, ignoring case.
pub(crate) fn lookup(rows: &'static [Row], name: &[u8]) -> Option<&'static Row> {
    rows.binary_search_by(|row| row.spec.cmp_name(name)).ok().map(|at| &rows[at])
}

impl Row {
    fn of_dialect(parsed: &dialect::table::Row) -> Self {
        let handler = match parsed.parser {
            Parser::Read(parse) => Read(parse),
            Parser::Write(parse) => Write(parse),
            Parser::ReadStreams(parse) => Handler::ReadStreams(parse),
            Parser::ReadGroup(parse) => Handler::ReadGroup(parse),
            Parser::Container { subcommands, .. } => {
                let help = row("HELP", 2, Keys::None, NONE, Local(help::of_dialect), &HELP_DOC);
                Container(
                    Vec::from_iter(subcommands.iter().map(Self::of_dialect).chain([help])).leak(),
                )
            }
        };
        Self { spec: parsed.spec, handler }
    }

    /// The subcommands of a container such as XGROUP; empty for any other command.
    pub(crate) fn subcommands(&self) -> &'static [Row] {
        match self.handler {
            Container(subcommands) => subcommands,
            _ => &[],
        }
    }

    /// Whether a client in the subscribed state of RESP2 may send this command.
    pub(crate) fn is_for_subscribers(&self) -> bool {
        let name = self.spec.name;
        name.ends_with("SUBSCRIBE") || matches!(name, "PING" | "QUIT" | "RESET")
    }

    /// Whether the command changes something or sends messages to other clients.
    pub(crate) fn writes(&self) -> bool {
        self.changes_keys() || self.spec.publishes()
    }

    /// Whether it may change keys.
    fn changes_keys(&self) -> bool {
        let is_proposed = matches!(self.handler, Write(_) | Script(_) | Handler::ReadGroup(_));
        is_proposed && !self.is_read_only_script()
    }

    fn is_read_only_script(&self) -> bool {
        matches!(self.handler, Script(_)) && self.spec.name.ends_with("_RO")
    }
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
