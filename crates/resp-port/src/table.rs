//! The table of all commands, each with its [`Spec`] and its handler. Connections, COMMAND, arity
//! errors and the manual all read it: there is no second list of commands.

use bytes::Bytes;
use streams::command::{Command, ReadGroup};
use streams::query::Query;

use crate::commands::config::SettingsChange;
use crate::commands::help::HELP_DOC;
use crate::commands::wait::WaitRequest;
use crate::commands::xread::MayBlock;
use crate::commands::{
    acl, client, cluster, config, connection, expire, hash, info, keys, latency, members, multi,
    object, pubsub, rename, scan, script, sentinel, server, set, slowlog, sorted, string, wait,
    xack, xadd, xaddall, xautoclaim, xcfgset, xclaim, xdefaults, xdel, xdelex, xextend, xgroup,
    xgroup_pause, xgroup_policy, xinfo, xlen, xnack, xpending, xrange, xread, xschedule, xsetid,
    xtrim, zrange,
};
use crate::dispatch::defaults::DefaultsRequest;
use crate::dispatch::slot_keys::SlotQuery;
use crate::protocol::arguments::Args;
use crate::protocol::error::{Echo, SyntaxError};
use crate::session::HandlerContext;
use crate::shared::port::PortState;
use crate::spec::{Doc, Flags, Keys, Spec};

mod command;
pub(crate) mod dialect;
pub(crate) mod permissions;
mod unsupported;

/// One command.
pub(crate) struct Row {
    pub(crate) spec: Spec,
    pub(crate) handler: Handler,
}

/// How a command is executed.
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

const NONE: Flags = Flags {
    fast: false,
    deny_oom: false,
    blocking: false,
    no_auth: false,
    admin: false,
    audited: false,
};
const ADMIN: Flags = Flags { admin: true, ..NONE };
const AUDITED: Flags = Flags { audited: true, ..NONE };
const MANAGES: Flags = Flags { audited: true, ..ADMIN };
const FAST: Flags = Flags { fast: true, ..NONE };
const OOM: Flags = Flags { deny_oom: true, ..NONE };
const FAST_OOM: Flags = Flags { fast: true, ..OOM };
const BLOCKING: Flags = Flags { blocking: true, ..NONE };
const NO_AUTH: Flags = Flags { fast: true, no_auth: true, ..NONE };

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

/// Names the container in the rows of its subcommands.
const fn within<const N: usize>(container: &'static str, mut rows: [Row; N]) -> [Row; N] {
    let mut at = 0;
    while at < N {
        rows[at].spec.container = Some(container);
        at += 1;
    }
    rows
}

use Handler::{Configure, Container, Local, Read, Script, Transaction, Write};
use Keys::{At, Both, From, Pairs, Streams};

const OF_SCRIPT: Keys = Keys::Counted { at: 2, step: 1 };
const OF_MSETEX: Keys = Keys::Counted { at: 1, step: 2 };

#[rustfmt::skip]
static COMMANDS: &[Row] = &[
    //  name         arity keys         flags     handler                     doc
    row("ACL",          -2, Keys::None, NONE,     Container(ACL),             &acl::DOC),
    row("APPEND",        3, At(1),      FAST_OOM, Write(string::append),      &string::APPEND),
    row("ASKING",        1, Keys::None, FAST,     Local(cluster::asking),     &cluster::ASKING),
    row("AUTH",         -2, Keys::None, NO_AUTH,  Local(connection::auth),    &connection::AUTH),
    row("BGSAVE",       -1, Keys::None, ADMIN,    Local(server::save_in_background), &server::BGSAVE),
    row("CLIENT",       -2, Keys::None, NONE,     Container(CLIENT),          &client::DOC),
    row("CLUSTER",      -2, Keys::None, NONE,     Container(CLUSTER),         &cluster::DOC),
    row("COMMAND",      -1, Keys::None, NONE,     Container(COMMAND),         &command::DOC),
    row("CONFIG",       -2, Keys::None, NONE,     Container(CONFIG),          &config::DOC),
    row("COPY",         -3, Both(1),    NONE,     Write(rename::copy),        &rename::COPY),
    row("DBSIZE",        1, Keys::None, FAST,     Read(keys::count),          &keys::DBSIZE),
    row("DEBUG",        -2, Keys::None, ADMIN,    Container(DEBUG),           &server::DEBUG),
    row("DECR",          2, At(1),      FAST_OOM, Write(string::decrement),   &string::DECR),
    row("DECRBY",        3, At(1),      FAST_OOM, Write(string::decrement),   &string::DECRBY),
    row("DEL",          -2, From(1),    NONE,     Write(keys::remove),        &keys::DEL),
    row("DELEX",        -2, At(1),      FAST,     Write(string::delete_if),   &string::DELEX),
    row("DIGEST",        2, At(1),      FAST,     Read(string::digest),       &string::DIGEST),
    row("DISCARD",       1, Keys::None, FAST,     Transaction(Control::Discard), &multi::DISCARD),
    row("ECHO",          2, Keys::None, FAST,     Local(connection::echo),    &connection::ECHO),
    row("EVAL",         -3, OF_SCRIPT,  NONE,     Script(script::eval),       &script::EVAL),
    row("EVALSHA",      -3, OF_SCRIPT,  NONE,     Script(script::eval_sha),   &script::EVALSHA),
    row("EVALSHA_RO",   -3, OF_SCRIPT,  NONE,     Script(script::eval_sha_ro), &script::EVALSHA_RO),
    row("EVAL_RO",      -3, OF_SCRIPT,  NONE,     Script(script::eval_ro),    &script::EVAL_RO),
    row("EXEC",          1, Keys::None, NONE,     Transaction(Control::Exec),    &multi::EXEC),
    row("EXISTS",       -2, From(1),    FAST,     Read(keys::exists),         &keys::EXISTS),
    row("EXPIRE",       -3, At(1),      FAST,     Write(expire::expire),      &expire::EXPIRE),
    row("EXPIREAT",     -3, At(1),      FAST,     Write(expire::expire_at),   &expire::EXPIREAT),
    row("EXPIRETIME",    2, At(1),      FAST,     Read(expire::time),         &expire::EXPIRETIME),
    row("FLUSHALL",     -1, Keys::None, AUDITED,  Write(rename::flush),       &rename::FLUSHALL),
    row("FLUSHDB",      -1, Keys::None, AUDITED,  Write(rename::flush),       &rename::FLUSHDB),
    row("FUNCTION",     -2, Keys::None, NONE,     Container(FUNCTION),        &server::FUNCTION),
    row("GET",           2, At(1),      FAST,     Read(string::get),          &string::GET),
    row("GETDEL",        2, At(1),      FAST,     Write(string::get_delete),  &string::GETDEL),
    row("GETEX",        -2, At(1),      FAST,     Write(string::get_expire),  &string::GETEX),
    row("GETSET",        3, At(1),      FAST_OOM, Write(set::swap),           &set::GETSET),
    row("HDEL",         -3, At(1),      FAST,     Write(hash::remove),        &hash::HDEL),
    row("HELLO",        -1, Keys::None, NO_AUTH,  Local(connection::hello),   &connection::HELLO),
    row("HEXISTS",       3, At(1),      FAST,     Read(hash::exists),         &hash::HEXISTS),
    row("HGET",          3, At(1),      FAST,     Read(hash::get),            &hash::HGET),
    row("HGETALL",       2, At(1),      NONE,     Read(hash::get_all),        &hash::HGETALL),
    row("HINCRBY",       4, At(1),      FAST_OOM, Write(hash::increment),     &hash::HINCRBY),
    row("HKEYS",         2, At(1),      NONE,     Read(hash::fields),         &hash::HKEYS),
    row("HLEN",          2, At(1),      FAST,     Read(hash::length),         &hash::HLEN),
    row("HMGET",        -3, At(1),      FAST,     Read(hash::get_many),       &hash::HMGET),
    row("HMSET",        -4, At(1),      FAST_OOM, Write(hash::set_confirmed), &hash::HMSET),
    row("HRANDFIELD",   -2, At(1),      NONE,     Read(hash::sample),         &hash::HRANDFIELD),
    row("HSCAN",        -3, At(1),      NONE,     Read(hash::scan),           &hash::HSCAN),
    row("HSET",         -4, At(1),      FAST_OOM, Write(hash::set),           &hash::HSET),
    row("HSETNX",        4, At(1),      FAST_OOM, Write(hash::set_if_missing), &hash::HSETNX),
    row("HSTRLEN",       3, At(1),      FAST,     Read(hash::value_length),   &hash::HSTRLEN),
    row("HVALS",         2, At(1),      NONE,     Read(hash::values),         &hash::HVALS),
    row("INCR",          2, At(1),      FAST_OOM, Write(string::increment),   &string::INCR),
    row("INCRBY",        3, At(1),      FAST_OOM, Write(string::increment),   &string::INCRBY),
    row("INFO",         -1, Keys::None, NONE,     Local(info::info),          &info::DOC),
    row("KEYS",          2, Keys::None, NONE,     Read(scan::keys),           &scan::KEYS),
    row("LASTSAVE",      1, Keys::None, FAST,     Local(server::last_save),   &server::LASTSAVE),
    row("LATENCY",      -2, Keys::None, NONE,     Container(LATENCY),         &latency::DOC),
    row("MEMORY",       -2, Keys::None, NONE,     Container(MEMORY),          &object::MEMORY),
    row("MGET",         -2, From(1),    FAST,     Read(string::get_many),     &string::MGET),
    row("MODULE",       -2, Keys::None, NONE,     Container(MODULE),          &server::MODULE),
    row("MONITOR",       1, Keys::None, MANAGES,  Local(server::monitor),     &server::MONITOR),
    row("MSET",         -3, Pairs,      OOM,      Write(set::many),           &set::MSET),
    row("MSETEX",       -4, OF_MSETEX,  OOM,      Write(set::many_expiring),  &set::MSETEX),
    row("MSETNX",       -3, Pairs,      OOM,      Write(set::if_missing),     &set::MSETNX),
    row("MULTI",         1, Keys::None, FAST,     Transaction(Control::Multi),   &multi::MULTI),
    row("OBJECT",       -2, Keys::None, NONE,     Container(OBJECT),          &object::OBJECT),
    row("PERSIST",       2, At(1),      FAST,     Write(expire::persist),     &expire::PERSIST),
    row("PEXPIRE",      -3, At(1),      FAST,     Write(expire::expire_ms),   &expire::PEXPIRE),
    row("PEXPIREAT",    -3, At(1),      FAST,     Write(expire::expire_at_ms), &expire::PEXPIREAT),
    row("PEXPIRETIME",   2, At(1),      FAST,     Read(expire::time_ms),      &expire::PEXPIRETIME),
    row("PING",         -1, Keys::None, FAST,     Local(connection::ping),    &connection::PING),
    row("PSETEX",        4, At(1),      OOM,      Write(set::for_ms),         &set::PSETEX),
    row("PSUBSCRIBE",   -2, Keys::None, NONE,     Local(pubsub::subscribe_by_pattern), &pubsub::PSUBSCRIBE),
    row("PTTL",          2, At(1),      FAST,     Read(expire::ttl_ms),       &expire::PTTL),
    row("PUBLISH",       3, Keys::None, FAST,     Local(pubsub::publish),     &pubsub::PUBLISH),
    row("PUBSUB",       -2, Keys::None, NONE,     Container(PUBSUB),          &pubsub::PUBSUB),
    row("PUNSUBSCRIBE", -1, Keys::None, NONE,     Local(pubsub::unsubscribe_by_pattern), &pubsub::PUNSUBSCRIBE),
    row("QUIT",         -1, Keys::None, NO_AUTH,  Local(connection::quit),    &connection::QUIT),
    row("RANDOMKEY",     1, Keys::None, NONE,     Read(scan::random_key),     &scan::RANDOMKEY),
    row("READONLY",      1, Keys::None, FAST,     Local(cluster::read_only),  &cluster::READONLY),
    row("READWRITE",     1, Keys::None, FAST,     Local(cluster::read_write), &cluster::READWRITE),
    row("RENAME",        3, Both(1),    NONE,     Write(rename::rename),      &rename::RENAME),
    row("RENAMENX",      3, Both(1),    FAST,     Write(rename::rename_nx),   &rename::RENAMENX),
    row("RESET",         1, Keys::None, NO_AUTH,  Local(connection::reset),   &connection::RESET),
    row("ROLE",          1, Keys::None, FAST,     Local(server::role),        &server::ROLE),
    row("SADD",         -3, At(1),      FAST_OOM, Write(members::add),        &members::SADD),
    row("SAVE",          1, Keys::None, ADMIN,    Local(server::save),        &server::SAVE),
    row("SCAN",         -2, Keys::None, NONE,     Read(scan::scan),           &scan::SCAN),
    row("SCARD",         2, At(1),      FAST,     Read(members::length),      &members::SCARD),
    row("SCRIPT",       -2, Keys::None, NONE,     Container(SCRIPT),          &script::DOC),
    row("SELECT",        2, Keys::None, FAST,     Local(connection::select),  &connection::SELECT),
    row("SENTINEL",     -2, Keys::None, NONE,     Container(SENTINEL),        &sentinel::DOC),
    row("SET",          -3, At(1),      OOM,      Write(set::set),            &set::SET),
    row("SETEX",         4, At(1),      OOM,      Write(set::for_seconds),    &set::SETEX),
    row("SETNX",         3, At(1),      FAST_OOM, Write(set::if_missing),     &set::SETNX),
    row("SHUTDOWN",     -1, Keys::None, MANAGES,  Local(server::shut_down),   &server::SHUTDOWN),
    row("SISMEMBER",     3, At(1),      FAST,     Read(members::has),         &members::SISMEMBER),
    row("SLOWLOG",      -2, Keys::None, NONE,     Container(SLOWLOG),         &slowlog::DOC),
    row("SMEMBERS",      2, At(1),      NONE,     Read(members::members),     &members::SMEMBERS),
    row("SMISMEMBER",   -3, At(1),      FAST,     Read(members::has_each),    &members::SMISMEMBER),
    row("SPOP",         -2, At(1),      FAST,     Write(members::pop),        &members::SPOP),
    row("SPUBLISH",      3, Keys::None, FAST,     Local(pubsub::publish),     &pubsub::SPUBLISH),
    row("SRANDMEMBER",  -2, At(1),      NONE,     Read(members::sample),      &members::SRANDMEMBER),
    row("SREM",         -3, At(1),      FAST,     Write(members::remove),     &members::SREM),
    row("SSCAN",        -3, At(1),      NONE,     Read(members::scan),        &members::SSCAN),
    row("SSUBSCRIBE",   -2, Keys::None, NONE,     Local(pubsub::subscribe_sharded), &pubsub::SSUBSCRIBE),
    row("STRLEN",        2, At(1),      FAST,     Read(string::length),       &string::STRLEN),
    row("SUBSCRIBE",    -2, Keys::None, NONE,     Local(pubsub::subscribe),   &pubsub::SUBSCRIBE),
    row("SUNSUBSCRIBE", -1, Keys::None, NONE,     Local(pubsub::unsubscribe_sharded), &pubsub::SUNSUBSCRIBE),
    row("TIME",          1, Keys::None, FAST,     Local(info::time),          &info::TIME),
    row("TOUCH",        -2, From(1),    FAST,     Read(keys::exists),         &keys::TOUCH),
    row("TTL",           2, At(1),      FAST,     Read(expire::ttl),          &expire::TTL),
    row("TYPE",          2, At(1),      FAST,     Read(keys::type_of),        &keys::TYPE),
    row("UNLINK",       -2, From(1),    FAST,     Write(keys::remove),        &keys::UNLINK),
    row("UNSUBSCRIBE",  -1, Keys::None, NONE,     Local(pubsub::unsubscribe), &pubsub::UNSUBSCRIBE),
    row("UNWATCH",       1, Keys::None, FAST,     Transaction(Control::Unwatch), &multi::UNWATCH),
    row("WAIT",          3, Keys::None, BLOCKING, Handler::WaitReplicas(wait::wait),      &wait::WAIT),
    row("WAITAOF",       4, Keys::None, BLOCKING, Handler::WaitReplicas(wait::wait_aof),  &wait::WAITAOF),
    row("WATCH",        -2, From(1),    FAST,     Transaction(Control::Watch),   &multi::WATCH),
    row("XACK",         -4, At(1),      FAST,     Write(xack::parse),         &xack::DOC),
    row("XACKDEL",      -6, At(1),      FAST,     Write(xdelex::ack_delete),  &xdelex::XACKDEL),
    row("XADD",         -5, At(1),      FAST_OOM, Write(xadd::parse),         &xadd::DOC),
    row("XADDALL",      -6, At(1),      OOM,      Write(xaddall::parse),      &xaddall::DOC),
    row("XAUTOCLAIM",   -6, At(1),      FAST,     Write(xautoclaim::parse),   &xautoclaim::DOC),
    row("XCFGSET",      -2, At(1),      FAST,     Write(xcfgset::parse),      &xcfgset::DOC),
    row("XCLAIM",       -6, At(1),      FAST,     Write(xclaim::parse),       &xclaim::DOC),
    row("XDEFAULTS",    -2, Keys::None, NONE,     Container(XDEFAULTS),       &xdefaults::DOC),
    row("XDEL",         -3, At(1),      FAST,     Write(xdel::parse),         &xdel::DOC),
    row("XDELEX",       -5, At(1),      FAST,     Write(xdelex::delete),      &xdelex::XDELEX),
    row("XEXTEND",      -7, At(1),      FAST,     Write(xextend::parse),      &xextend::DOC),
    row("XGROUP",       -2, Keys::None, NONE,     Container(XGROUP),          &xgroup::DOC),
    row("XINFO",        -2, Keys::None, NONE,     Container(XINFO),           &xinfo::DOC),
    row("XLEN",          2, At(1),      FAST,     Read(xlen::parse),          &xlen::DOC),
    row("XNACK",        -7, At(1),      FAST,     Write(xnack::parse),        &xnack::DOC),
    row("XPENDING",     -3, At(1),      NONE,     Read(xpending::parse),      &xpending::DOC),
    row("XRANGE",       -4, At(1),      NONE,     Read(xrange::forward),      &xrange::XRANGE),
    row("XREAD",        -4, Streams,    BLOCKING, Handler::ReadStreams(xread::read),          &xread::XREAD),
    row("XREADGROUP",   -7, Streams,    BLOCKING, Handler::ReadGroup(xread::read_group), &xread::XREADGROUP),
    row("XREVRANGE",    -4, At(1),      NONE,     Read(xrange::reverse),      &xrange::XREVRANGE),
    row("XSCHEDULE",    -6, At(1),      FAST_OOM, Write(xschedule::schedule), &xschedule::XSCHEDULE),
    row("XSCHEDULED",   -2, At(1),      NONE,     Read(xschedule::list),      &xschedule::XSCHEDULED),
    row("XSETID",       -3, At(1),      FAST_OOM, Write(xsetid::parse),       &xsetid::DOC),
    row("XTRIM",        -4, At(1),      NONE,     Write(xtrim::parse),        &xtrim::DOC),
    row("XUNSCHEDULE",   3, At(1),      FAST,     Write(xschedule::unschedule), &xschedule::XUNSCHEDULE),
    row("ZADD",         -4, At(1),      FAST_OOM, Write(sorted::add),         &sorted::ZADD),
    row("ZCARD",         2, At(1),      FAST,     Read(sorted::length),       &sorted::ZCARD),
    row("ZCOUNT",        4, At(1),      FAST,     Read(zrange::count_by_score), &zrange::ZCOUNT),
    row("ZINCRBY",       4, At(1),      FAST_OOM, Write(sorted::increment),   &sorted::ZINCRBY),
    row("ZLEXCOUNT",     4, At(1),      FAST,     Read(zrange::count_by_name), &zrange::ZLEXCOUNT),
    row("ZMSCORE",      -3, At(1),      FAST,     Read(sorted::scores),       &sorted::ZMSCORE),
    row("ZPOPMAX",      -2, At(1),      FAST,     Write(sorted::pop_highest), &sorted::ZPOPMAX),
    row("ZPOPMIN",      -2, At(1),      FAST,     Write(sorted::pop_lowest),  &sorted::ZPOPMIN),
    row("ZRANDMEMBER",  -2, At(1),      NONE,     Read(sorted::sample),       &sorted::ZRANDMEMBER),
    row("ZRANGE",       -4, At(1),      NONE,     Read(zrange::any),          &zrange::ZRANGE),
    row("ZRANGEBYLEX",  -4, At(1),      NONE,     Read(zrange::by_name),      &zrange::ZRANGEBYLEX),
    row("ZRANGEBYSCORE", -4, At(1),      NONE,     Read(zrange::by_score),     &zrange::ZRANGEBYSCORE),
    row("ZRANK",        -3, At(1),      FAST,     Read(sorted::rank),         &sorted::ZRANK),
    row("ZREM",         -3, At(1),      FAST,     Write(sorted::remove),      &sorted::ZREM),
    row("ZREMRANGEBYLEX", 4, At(1),      NONE,     Write(zrange::remove_by_name), &zrange::ZREMRANGEBYLEX),
    row("ZREMRANGEBYRANK", 4, At(1),      NONE,     Write(zrange::remove_by_rank), &zrange::ZREMRANGEBYRANK),
    row("ZREMRANGEBYSCORE", 4, At(1),      NONE,     Write(zrange::remove_by_score), &zrange::ZREMRANGEBYSCORE),
    row("ZREVRANGE",    -4, At(1),      NONE,     Read(zrange::reverse_by_rank), &zrange::ZREVRANGE),
    row("ZREVRANGEBYLEX", -4, At(1),      NONE,     Read(zrange::reverse_by_name), &zrange::ZREVRANGEBYLEX),
    row("ZREVRANGEBYSCORE", -4, At(1),      NONE,     Read(zrange::reverse_by_score), &zrange::ZREVRANGEBYSCORE),
    row("ZREVRANK",     -3, At(1),      FAST,     Read(sorted::reverse_rank), &sorted::ZREVRANK),
    row("ZSCAN",        -3, At(1),      NONE,     Read(sorted::scan),         &sorted::ZSCAN),
    row("ZSCORE",        3, At(1),      FAST,     Read(sorted::score),        &sorted::ZSCORE),
];

#[rustfmt::skip]
static CLIENT: &[Row] = &within("CLIENT", [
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
]);

#[rustfmt::skip]
static CLUSTER: &[Row] = &within("CLUSTER", [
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
]);

#[rustfmt::skip]
static COMMAND: &[Row] = &within("COMMAND", [
    row("COUNT",         2, Keys::None, NONE,     Local(command::count),      &command::COUNT),
    row("DOCS",         -2, Keys::None, NONE,     Local(command::docs),       &command::DOCS),
    row("GETKEYS",      -3, Keys::None, NONE,     Local(command::get_keys),   &command::GETKEYS),
    row("GETKEYSANDFLAGS", -3, Keys::None, NONE,  Local(command::get_keys_and_flags), &command::GETKEYSANDFLAGS),
    row("HELP",          2, Keys::None, NONE,     Local(command::help),       &HELP_DOC),
    row("INFO",         -2, Keys::None, NONE,     Local(command::info),       &command::INFO),
    row("LIST",         -2, Keys::None, NONE,     Local(command::list),       &command::LIST),
]);

#[rustfmt::skip]
static CONFIG: &[Row] = &within("CONFIG", [
    row("GET",          -3, Keys::None, NONE,     Local(config::get),         &config::GET),
    row("HELP",          2, Keys::None, NONE,     Local(config::help),        &HELP_DOC),
    row("RESETSTAT",     2, Keys::None, AUDITED,  Local(config::reset_statistics), &config::RESETSTAT),
    row("REWRITE",       2, Keys::None, NONE,     Local(config::rewrite),     &config::REWRITE),
    row("SET",          -4, Keys::None, AUDITED,  Configure(config::set),        &config::SET),
]);

#[rustfmt::skip]
static MEMORY: &[Row] = &within("MEMORY", [
    row("DOCTOR",        2, Keys::None, NONE,     Local(object::doctor),      &object::DOCTOR),
    row("HELP",          2, Keys::None, NONE,     Local(object::memory_help), &HELP_DOC),
    row("USAGE",        -3, At(2),      NONE,     Read(object::usage),        &object::USAGE),
]);

#[rustfmt::skip]
static OBJECT: &[Row] = &within("OBJECT", [
    row("ENCODING",      3, At(2),      NONE,     Read(object::encoding),     &object::ENCODING),
    row("FREQ",          3, At(2),      NONE,     Read(object::frequency),    &object::FREQ),
    row("HELP",          2, Keys::None, NONE,     Local(object::object_help), &HELP_DOC),
    row("IDLETIME",      3, At(2),      NONE,     Read(object::idle_time),    &object::IDLETIME),
    row("REFCOUNT",      3, At(2),      NONE,     Read(object::references),   &object::REFCOUNT),
]);

#[rustfmt::skip]
static ACL: &[Row] = &within("ACL", [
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
]);

#[rustfmt::skip]
static DEBUG: &[Row] = &within("DEBUG", [
    row("HELP",          2, Keys::None, NONE,     Local(server::debug_help),  &HELP_DOC),
    row("SLEEP",         3, Keys::None, MANAGES,  Local(server::debug_sleep), &server::DEBUG_SLEEP),
]);

#[rustfmt::skip]
static FUNCTION: &[Row] = &within("FUNCTION", [
    row("FLUSH",        -2, Keys::None, NONE,     Local(server::function_flush), &server::FUNCTION_FLUSH),
    row("HELP",          2, Keys::None, NONE,     Local(server::function_help), &HELP_DOC),
    row("LIST",         -2, Keys::None, NONE,     Local(server::empty_list),     &server::FUNCTION_LIST),
]);

#[rustfmt::skip]
static LATENCY: &[Row] = &within("LATENCY", [
    row("DOCTOR",        2, Keys::None, ADMIN,    Local(latency::doctor),     &latency::DOCTOR),
    row("HELP",          2, Keys::None, NONE,     Local(latency::help),       &HELP_DOC),
    row("HISTOGRAM",    -2, Keys::None, ADMIN,    Local(latency::histogram),  &latency::HISTOGRAM),
    row("HISTORY",       3, Keys::None, ADMIN,    Local(latency::history),    &latency::HISTORY),
    row("LATEST",        2, Keys::None, ADMIN,    Local(latency::latest),     &latency::LATEST),
    row("RESET",        -2, Keys::None, MANAGES,  Local(latency::reset),      &latency::RESET),
]);

#[rustfmt::skip]
static MODULE: &[Row] = &within("MODULE", [
    row("HELP",          2, Keys::None, NONE,     Local(server::module_help), &HELP_DOC),
    row("LIST",          2, Keys::None, ADMIN,    Local(server::empty_list),     &server::MODULE_LIST),
]);

#[rustfmt::skip]
static PUBSUB: &[Row] = &within("PUBSUB", [
    row("CHANNELS",     -2, Keys::None, NONE,     Local(pubsub::channels),    &pubsub::CHANNELS),
    row("HELP",          2, Keys::None, NONE,     Local(pubsub::help),        &HELP_DOC),
    row("NUMPAT",        2, Keys::None, NONE,     Local(pubsub::count_patterns), &pubsub::NUMPAT),
    row("NUMSUB",       -2, Keys::None, NONE,     Local(pubsub::count_subscribers), &pubsub::NUMSUB),
    row("SHARDCHANNELS", -2, Keys::None, NONE,    Local(pubsub::shard_channels), &pubsub::SHARDCHANNELS),
    row("SHARDNUMSUB",  -2, Keys::None, NONE,     Local(pubsub::count_shard_subscribers), &pubsub::SHARDNUMSUB),
]);

#[rustfmt::skip]
static SCRIPT: &[Row] = &within("SCRIPT", [
    row("EXISTS",       -3, Keys::None, NONE,     Local(script::exists),      &script::EXISTS),
    row("FLUSH",        -2, Keys::None, NONE,     Local(script::flush),       &script::FLUSH),
    row("HELP",          2, Keys::None, NONE,     Local(script::help),        &HELP_DOC),
    row("LOAD",          3, Keys::None, NONE,     Local(script::load),        &script::LOAD),
]);

#[rustfmt::skip]
static SENTINEL: &[Row] = &within("SENTINEL", [
    row("GET-MASTER-ADDR-BY-NAME", 3, Keys::None, NONE, Local(sentinel::address), &sentinel::ADDRESS),
    row("HELP",          2, Keys::None, NONE,     Local(sentinel::help),      &HELP_DOC),
    row("MASTER",        3, Keys::None, NONE,     Local(sentinel::master),    &sentinel::MASTER),
    row("MASTERS",       2, Keys::None, NONE,     Local(sentinel::masters),   &sentinel::MASTERS),
    row("REPLICAS",      3, Keys::None, NONE,     Local(sentinel::replicas),  &sentinel::REPLICAS),
    row("SENTINELS",     3, Keys::None, NONE,     Local(sentinel::sentinels), &sentinel::SENTINELS),
    row("SLAVES",        3, Keys::None, NONE,     Local(sentinel::replicas),  &sentinel::SLAVES),
]);

#[rustfmt::skip]
static SLOWLOG: &[Row] = &within("SLOWLOG", [
    row("GET",          -2, Keys::None, ADMIN,    Local(slowlog::get),        &slowlog::GET),
    row("HELP",          2, Keys::None, NONE,     Local(slowlog::help),       &HELP_DOC),
    row("LEN",           2, Keys::None, ADMIN,    Local(slowlog::count),      &slowlog::LEN),
    row("RESET",         2, Keys::None, MANAGES,  Local(slowlog::reset),      &slowlog::RESET),
]);

#[rustfmt::skip]
static XDEFAULTS: &[Row] = &within("XDEFAULTS", [
    row("DEL",           3, Keys::None, MANAGES,  Handler::Defaults(xdefaults::delete), &xdefaults::DEL),
    row("HELP",          2, Keys::None, NONE,     Local(xdefaults::help),     &HELP_DOC),
    row("LIST",          2, Keys::None, ADMIN,    Handler::Defaults(xdefaults::list), &xdefaults::LIST),
    row("SET",          -3, Keys::None, MANAGES,  Handler::Defaults(xdefaults::set), &xdefaults::SET),
]);

#[rustfmt::skip]
static XGROUP: &[Row] = &within("XGROUP", [
    row("CREATE",         -5, At(2),    OOM,      Write(xgroup::create),          &xgroup::CREATE),
    row("CREATECONSUMER",  5, At(2),    OOM,      Write(xgroup::create_consumer), &xgroup::CREATECONSUMER),
    row("DELCONSUMER",     5, At(2),    NONE,     Write(xgroup::delete_consumer), &xgroup::DELCONSUMER),
    row("DESTROY",         4, At(2),    NONE,     Write(xgroup::destroy),         &xgroup::DESTROY),
    row("GETPOLICY",       4, At(2),    NONE,     Read(xgroup_policy::get),       &xgroup_policy::GETPOLICY),
    row("HELP",            2, Keys::None, NONE,   Local(xgroup::help),    &HELP_DOC),
    row("HOLDS",          -4, At(2),    NONE,     Read(xgroup_pause::holds),      &xgroup_pause::HOLDS),
    row("PAUSE",          -4, At(2),    NONE,     Write(xgroup_pause::pause),     &xgroup_pause::PAUSE),
    row("REDRIVE",        -6, At(2),    OOM,      Write(xgroup_policy::redrive),  &xgroup_policy::REDRIVE),
    row("RESUME",          4, At(2),    NONE,     Write(xgroup_pause::resume),    &xgroup_pause::RESUME),
    row("SETID",          -5, At(2),    NONE,     Write(xgroup::set_id),          &xgroup::SETID),
    row("SETPOLICY",      -4, At(2),    OOM,      Write(xgroup_policy::set),      &xgroup_policy::SETPOLICY),
]);

#[rustfmt::skip]
static XINFO: &[Row] = &within("XINFO", [
    row("CONSUMERS",     4, At(2),      NONE,     Read(xinfo::consumers),     &xinfo::CONSUMERS),
    row("GROUPS",        3, At(2),      NONE,     Read(xinfo::groups),        &xinfo::GROUPS),
    row("HELP",          2, Keys::None, NONE,     Local(xinfo::help), &HELP_DOC),
    row("STREAM",       -3, At(2),      NONE,     Read(xinfo::stream),        &xinfo::STREAM),
]);

/// Every command, sorted by name; a container stands for its subcommands.
pub(crate) fn all() -> &'static [Row] {
    COMMANDS
}

/// Every row: each command, and behind a container its subcommands.
pub(crate) fn rows() -> impl Iterator<Item = &'static Row> {
    COMMANDS.iter().flat_map(|row| std::iter::once(row).chain(row.subcommands()))
}

/// The row with this path (`xadd` or `xgroup|create`), ignoring case.
pub(crate) fn by_path(path: &[u8]) -> Option<&'static Row> {
    let Some(bar) = path.iter().position(|byte| *byte == b'|') else {
        return lookup(COMMANDS, path);
    };
    let container = lookup(COMMANDS, &path[..bar])?;
    lookup(container.subcommands(), &path[bar + 1..])
}

/// Returns the row of the command in a request, or of its subcommand. Unknown commands and wrong
/// numbers of arguments are checked in the same order as in Redis, and get the same errors.
pub(crate) fn find(args: &[Bytes]) -> Result<&'static Row, SyntaxError> {
    let (name, rest) = args.split_first().ok_or(SyntaxError::Syntax)?;
    let found = lookup(COMMANDS, name).ok_or_else(|| match unsupported::reason(name) {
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
    let upper = |byte: &u8| byte.to_ascii_uppercase();
    let at = rows.binary_search_by(|row| row.spec.name.bytes().cmp(name.iter().map(upper)));
    at.ok().map(|at| &rows[at])
}

impl Row {
    /// The subcommands of a container; none of any other command.
    pub(crate) fn subcommands(&self) -> &'static [Row] {
        match self.handler {
            Container(subcommands) => subcommands,
            _ => &[],
        }
    }

    /// Whether a client in the subscribed state of RESP2 may send this.
    pub(crate) fn is_for_subscribers(&self) -> bool {
        let name = self.spec.name;
        name.ends_with("SUBSCRIBE") || matches!(name, "PING" | "QUIT" | "RESET")
    }

    /// Whether it changes something or sends messages to other clients.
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
