//! The commands on keys, each with its [`Spec`] and its parser. The RESP port adds its own to them.

use bytes::Bytes;
use streams::command::{Command, ReadGroup};
use streams::query::Query;

use crate::commands::xread::MayBlock;
use crate::commands::{
    expire, hash, keys, list, members, rename, scan, set, sorted, string, xack, xadd, xaddall,
    xautoclaim, xcfgset, xclaim, xdel, xdelex, xextend, xgroup, xgroup_pause, xgroup_policy, xinfo,
    xlen, xnack, xpending, xrange, xread, xschedule, xsetid, xtrim, zrange,
};
use crate::protocol::arguments::Args;
use crate::protocol::error::SyntaxError;
use crate::spec::flags::{AUDITED, BLOCKING, FAST, FAST_OOM, NONE, OOM};
use crate::spec::{Doc, Flags, Keys, Spec};

/// One row of the command table: a command's description and its parser.
pub struct Row {
    pub spec: Spec,
    pub parser: Parser,
}

/// How the arguments of a command become a request to a shard.
#[derive(Clone, Copy)]
pub enum Parser {
    Read(fn(Args<'_>) -> Result<Query, SyntaxError>),
    Write(fn(Args<'_>) -> Result<Command, SyntaxError>),
    /// XREAD: a query that may block.
    ReadStreams(fn(Args<'_>) -> MayBlock<Query>),
    /// XREADGROUP: a command that may block.
    ReadGroup(fn(Args<'_>) -> MayBlock<ReadGroup>),
    /// The command has only subcommands. `help` has the lines of its HELP reply.
    Container {
        subcommands: &'static [Row],
        help: &'static [&'static str],
    },
}

const fn row(
    name: &'static str,
    arity: i32,
    keys: Keys,
    flags: Flags,
    parser: Parser,
    doc: &'static Doc,
) -> Row {
    Row { spec: Spec { name, container: None, arity, keys, flags, doc }, parser }
}

use Keys::{At, Both, From, Pairs, Streams};
use Parser::{Container, Read, ReadStreams, Write};

const OF_MSETEX: Keys = Keys::Counted { at: 1, step: 2 };

/// All commands on keys, each with its description and its parser, sorted by name.
#[rustfmt::skip]
pub static COMMANDS: &[Row] = &[
    //  name         arity keys         flags     parser                      doc
    row("APPEND",        3, At(1),      FAST_OOM, Write(string::append),      &string::APPEND),
    row("COPY",         -3, Both(1),    NONE,     Write(rename::copy),        &rename::COPY),
    row("DBSIZE",        1, Keys::None, FAST,     Read(keys::count),          &keys::DBSIZE),
    row("DECR",          2, At(1),      FAST_OOM, Write(string::decrement),   &string::DECR),
    row("DECRBY",        3, At(1),      FAST_OOM, Write(string::decrement),   &string::DECRBY),
    row("DEL",          -2, From(1),    NONE,     Write(keys::remove),        &keys::DEL),
    row("DELEX",        -2, At(1),      FAST,     Write(string::delete_if),   &string::DELEX),
    row("DIGEST",        2, At(1),      FAST,     Read(string::digest),       &string::DIGEST),
    row("EXISTS",       -2, From(1),    FAST,     Read(keys::exists),         &keys::EXISTS),
    row("EXPIRE",       -3, At(1),      FAST,     Write(expire::expire),      &expire::EXPIRE),
    row("EXPIREAT",     -3, At(1),      FAST,     Write(expire::expire_at),   &expire::EXPIREAT),
    row("EXPIRETIME",    2, At(1),      FAST,     Read(expire::time),         &expire::EXPIRETIME),
    row("FLUSHALL",     -1, Keys::None, AUDITED,  Write(rename::flush),       &rename::FLUSHALL),
    row("FLUSHDB",      -1, Keys::None, AUDITED,  Write(rename::flush),       &rename::FLUSHDB),
    row("GET",           2, At(1),      FAST,     Read(string::get),          &string::GET),
    row("GETDEL",        2, At(1),      FAST,     Write(string::get_delete),  &string::GETDEL),
    row("GETEX",        -2, At(1),      FAST,     Write(string::get_expire),  &string::GETEX),
    row("GETSET",        3, At(1),      FAST_OOM, Write(set::swap),           &set::GETSET),
    row("HDEL",         -3, At(1),      FAST,     Write(hash::remove),        &hash::HDEL),
    row("HEXISTS",       3, At(1),      FAST,     Read(hash::exists),         &hash::HEXISTS),
    row("HGET",          3, At(1),      FAST,     Read(hash::get),            &hash::HGET),
    row("HGETALL",       2, At(1),      NONE,     Read(hash::get_all),        &hash::HGETALL),
    row("HINCRBY",       4, At(1),      FAST_OOM, Write(hash::increment),     &hash::HINCRBY),
    row("HINCRBYFLOAT", 4, At(1),      FAST_OOM, Write(hash::increment_decimal), &hash::HINCRBYFLOAT),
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
    row("KEYS",          2, Keys::None, NONE,     Read(scan::keys),           &scan::KEYS),
    row("LINDEX",       3, At(1),      NONE,     Read(list::item),           &list::LINDEX),
    row("LLEN",         2, At(1),      FAST,     Read(list::length),         &list::LLEN),
    row("LMOVE",        5, Both(1),    OOM,      Write(list::move_item),     &list::LMOVE),
    row("LPOP",        -2, At(1),      FAST,     Write(list::pop_left),      &list::LPOP),
    row("LPUSH",       -3, At(1),      FAST_OOM, Write(list::push),          &list::LPUSH),
    row("LPUSHX",      -3, At(1),      FAST_OOM, Write(list::push),          &list::LPUSHX),
    row("LRANGE",       4, At(1),      NONE,     Read(list::range),          &list::LRANGE),
    row("LREM",         4, At(1),      NONE,     Write(list::remove),        &list::LREM),
    row("LSET",         4, At(1),      OOM,      Write(list::set),           &list::LSET),
    row("LTRIM",        4, At(1),      NONE,     Write(list::trim),          &list::LTRIM),
    row("MGET",         -2, From(1),    FAST,     Read(string::get_many),     &string::MGET),
    row("MSET",         -3, Pairs,      OOM,      Write(set::many),           &set::MSET),
    row("MSETEX",       -4, OF_MSETEX,  OOM,      Write(set::many_expiring),  &set::MSETEX),
    row("MSETNX",       -3, Pairs,      OOM,      Write(set::if_missing),     &set::MSETNX),
    row("PERSIST",       2, At(1),      FAST,     Write(expire::persist),     &expire::PERSIST),
    row("PEXPIRE",      -3, At(1),      FAST,     Write(expire::expire_ms),   &expire::PEXPIRE),
    row("PEXPIREAT",    -3, At(1),      FAST,     Write(expire::expire_at_ms), &expire::PEXPIREAT),
    row("PEXPIRETIME",   2, At(1),      FAST,     Read(expire::time_ms),      &expire::PEXPIRETIME),
    row("PSETEX",        4, At(1),      OOM,      Write(set::for_ms),         &set::PSETEX),
    row("PTTL",          2, At(1),      FAST,     Read(expire::ttl_ms),       &expire::PTTL),
    row("RANDOMKEY",     1, Keys::None, NONE,     Read(scan::random_key),     &scan::RANDOMKEY),
    row("RENAME",        3, Both(1),    NONE,     Write(rename::rename),      &rename::RENAME),
    row("RENAMENX",      3, Both(1),    FAST,     Write(rename::rename_nx),   &rename::RENAMENX),
    row("RPOP",        -2, At(1),      FAST,     Write(list::pop_right),     &list::RPOP),
    row("RPOPLPUSH",    3, Both(1),    OOM,      Write(list::move_last),     &list::RPOPLPUSH),
    row("RPUSH",       -3, At(1),      FAST_OOM, Write(list::push),          &list::RPUSH),
    row("RPUSHX",      -3, At(1),      FAST_OOM, Write(list::push),          &list::RPUSHX),
    row("SADD",         -3, At(1),      FAST_OOM, Write(members::add),        &members::SADD),
    row("SCAN",         -2, Keys::None, NONE,     Read(scan::scan),           &scan::SCAN),
    row("SCARD",         2, At(1),      FAST,     Read(members::length),      &members::SCARD),
    row("SDIFF",        -2, From(1),    NONE,     Read(members::difference),  &members::SDIFF),
    row("SET",          -3, At(1),      OOM,      Write(set::set),            &set::SET),
    row("SETEX",         4, At(1),      OOM,      Write(set::for_seconds),    &set::SETEX),
    row("SETNX",         3, At(1),      FAST_OOM, Write(set::if_missing),     &set::SETNX),
    row("SINTER",       -2, From(1),    NONE,     Read(members::common),      &members::SINTER),
    row("SISMEMBER",     3, At(1),      FAST,     Read(members::has),         &members::SISMEMBER),
    row("SMEMBERS",      2, At(1),      NONE,     Read(members::members),     &members::SMEMBERS),
    row("SMISMEMBER",   -3, At(1),      FAST,     Read(members::has_each),    &members::SMISMEMBER),
    row("SPOP",         -2, At(1),      FAST,     Write(members::pop),        &members::SPOP),
    row("SRANDMEMBER",  -2, At(1),      NONE,     Read(members::sample),      &members::SRANDMEMBER),
    row("SREM",         -3, At(1),      FAST,     Write(members::remove),     &members::SREM),
    row("SSCAN",        -3, At(1),      NONE,     Read(members::scan),        &members::SSCAN),
    row("STRLEN",        2, At(1),      FAST,     Read(string::length),       &string::STRLEN),
    row("SUNION",       -2, From(1),    NONE,     Read(members::union),       &members::SUNION),
    row("TOUCH",        -2, From(1),    FAST,     Read(keys::exists),         &keys::TOUCH),
    row("TTL",           2, At(1),      FAST,     Read(expire::ttl),          &expire::TTL),
    row("TYPE",          2, At(1),      FAST,     Read(keys::type_of),        &keys::TYPE),
    row("UNLINK",       -2, From(1),    FAST,     Write(keys::remove),        &keys::UNLINK),
    row("XACK",         -4, At(1),      FAST,     Write(xack::parse),         &xack::DOC),
    row("XACKDEL",      -6, At(1),      FAST,     Write(xdelex::ack_delete),  &xdelex::XACKDEL),
    row("XADD",         -5, At(1),      FAST_OOM, Write(xadd::parse),         &xadd::DOC),
    row("XADDALL",      -6, At(1),      OOM,      Write(xaddall::parse),      &xaddall::DOC),
    row("XADDMULTI",    -9, Keys::Counted { at: 1, step: 1 }, OOM, Write(xaddall::parse_multi), &xaddall::MULTI_DOC),
    row("XAUTOCLAIM",   -6, At(1),      FAST,     Write(xautoclaim::parse),   &xautoclaim::DOC),
    row("XCFGSET",      -2, At(1),      FAST,     Write(xcfgset::parse),      &xcfgset::DOC),
    row("XCLAIM",       -6, At(1),      FAST,     Write(xclaim::parse),       &xclaim::DOC),
    row("XDEL",         -3, At(1),      FAST,     Write(xdel::parse),         &xdel::DOC),
    row("XDELEX",       -5, At(1),      FAST,     Write(xdelex::delete),      &xdelex::XDELEX),
    row("XEXTEND",      -7, At(1),      FAST,     Write(xextend::parse),      &xextend::DOC),
    row("XGROUP",       -2, Keys::None, NONE,     Container { subcommands: XGROUP, help: xgroup::HELP }, &xgroup::DOC),
    row("XINFO",        -2, Keys::None, NONE,     Container { subcommands: XINFO, help: xinfo::HELP }, &xinfo::DOC),
    row("XLEN",          2, At(1),      FAST,     Read(xlen::parse),          &xlen::DOC),
    row("XNACK",        -7, At(1),      FAST,     Write(xnack::parse),        &xnack::DOC),
    row("XPENDING",     -3, At(1),      NONE,     Read(xpending::parse),      &xpending::DOC),
    row("XRANGE",       -4, At(1),      NONE,     Read(xrange::forward),      &xrange::XRANGE),
    row("XREAD",        -4, Streams,    BLOCKING, ReadStreams(xread::read),          &xread::XREAD),
    row("XREADGROUP",   -7, Streams,    BLOCKING, Parser::ReadGroup(xread::read_group), &xread::XREADGROUP),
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
    row("ZRANGESTORE",  -5, Both(1),    OOM,      Write(zrange::store),       &zrange::ZRANGESTORE),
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
static XGROUP: &[Row] = &[
    row("CREATE",         -5, At(2),    OOM,      Write(xgroup::create),          &xgroup::CREATE),
    row("CREATECONSUMER",  5, At(2),    OOM,      Write(xgroup::create_consumer), &xgroup::CREATECONSUMER),
    row("DELCONSUMER",     5, At(2),    NONE,     Write(xgroup::delete_consumer), &xgroup::DELCONSUMER),
    row("DESTROY",         4, At(2),    NONE,     Write(xgroup::destroy),         &xgroup::DESTROY),
    row("GETPOLICY",       4, At(2),    NONE,     Read(xgroup_policy::get),       &xgroup_policy::GETPOLICY),
    row("HOLDS",          -4, At(2),    NONE,     Read(xgroup_pause::holds),      &xgroup_pause::HOLDS),
    row("PAUSE",          -4, At(2),    NONE,     Write(xgroup_pause::pause),     &xgroup_pause::PAUSE),
    row("REASONS",        -4, At(2),    NONE,     Read(xnack::reasons),           &xnack::REASONS),
    row("REDRIVE",        -6, At(2),    OOM,      Write(xgroup_policy::redrive),  &xgroup_policy::REDRIVE),
    row("RESUME",          4, At(2),    NONE,     Write(xgroup_pause::resume),    &xgroup_pause::RESUME),
    row("SETID",          -5, At(2),    NONE,     Write(xgroup::set_id),          &xgroup::SETID),
    row("SETPOLICY",      -4, At(2),    OOM,      Write(xgroup_policy::set),      &xgroup_policy::SETPOLICY),
];

#[rustfmt::skip]
static XINFO: &[Row] = &[
    row("CONSUMERS",     4, At(2),      NONE,     Read(xinfo::consumers),     &xinfo::CONSUMERS),
    row("GROUPS",        3, At(2),      NONE,     Read(xinfo::groups),        &xinfo::GROUPS),
    row("STREAM",       -3, At(2),      NONE,     Read(xinfo::stream),        &xinfo::STREAM),
];

fn lookup(rows: &'static [Row], name: &[u8]) -> Option<&'static Row> {
    rows.binary_search_by(|row| row.spec.cmp_name(name)).ok().map(|at| &rows[at])
}

/// Looks up the command or subcommand that a request names. The number of arguments is not checked.
pub fn find(words: &[Bytes]) -> Option<(Spec, Parser)> {
    let found = lookup(COMMANDS, words.first()?)?;
    match (found.parser, words.get(1)) {
        (Container { subcommands, .. }, Some(name)) => {
            let row = lookup(subcommands, name)?;
            Some((Spec { container: Some(found.spec.name), ..row.spec }, row.parser))
        }
        _ => Some((found.spec, found.parser)),
    }
}

/// For a command with subcommands, such as XGROUP: its name in upper case, and the lines of its HELP.
pub fn help_of(container: &[u8]) -> Option<(&'static str, &'static [&'static str])> {
    let found = lookup(COMMANDS, container)?;
    let Container { help, .. } = found.parser else { return None };
    Some((found.spec.name, help))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_sorted_by_name() {
        for rows in [COMMANDS, XGROUP, XINFO] {
            assert!(rows.is_sorted_by_key(|row| row.spec.name));
        }
    }
}
