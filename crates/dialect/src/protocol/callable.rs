//! The commands that scripts may call.
//!
//! Every replica parses these commands and shapes their replies while it applies a script. Their
//! syntax, errors and replies are therefore part of the cluster's format, and so is this list.
//! Nothing here may block, use keys that it doesn't name, or differ between replicas.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use script::{CallSite, Program};
use streams::scripting::{Edition, Effect};

use super::error::{Echo, SyntaxError};

/// The commands by their paths, each with the first edition that has it and the most that it may do.
const TABLE: &[(Edition, Effect, &str)] = &[
    (
        Edition::First,
        Effect::Reads,
        "digest exists expiretime get mget pexpiretime pttl select strlen time touch ttl type \
         xgroup|getpolicy xgroup|holds xinfo|consumers xinfo|groups xinfo|stream xlen xpending \
         xrange xread xrevrange xscheduled",
    ),
    (
        Edition::First,
        Effect::Changes,
        "del delex expire expireat getdel getex persist pexpire pexpireat rename renamenx unlink \
         xack xackdel xautoclaim xcfgset xclaim xdel xdelex xextend xgroup|delconsumer \
         xgroup|destroy xgroup|pause xgroup|resume xgroup|setid xgroup|setpolicy xnack xreadgroup \
         xsetid xtrim xunschedule",
    ),
    (
        Edition::First,
        Effect::Grows,
        "append copy decr decrby getset incr incrby mset msetex msetnx psetex set setex setnx xadd \
         xaddall xgroup|create xgroup|createconsumer xschedule",
    ),
    (
        Edition::Second,
        Effect::Reads,
        "hexists hget hgetall hkeys hlen hmget hscan hstrlen hvals scard sismember smembers \
         smismember sscan zcard zcount zlexcount zmscore zrange zrangebylex zrangebyscore zrank \
         zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore",
    ),
    (
        Edition::Second,
        Effect::Changes,
        "hdel publish spop spublish srem zpopmax zpopmin zrem zremrangebylex zremrangebyrank \
         zremrangebyscore",
    ),
    (Edition::Second, Effect::Grows, "hincrby hmset hset hsetnx sadd zadd zincrby"),
    (Edition::Third, Effect::Reads, "xgroup|reasons"),
];

/// The commands whose first argument is a subcommand.
const CONTAINERS: [&str; 2] = ["xgroup", "xinfo"];

#[derive(Clone, Copy, Debug)]
pub struct Callable {
    pub since: Edition,
    /// The most that a call may do.
    pub effect: Effect,
}

/// Commands by their paths, such as `xadd` and `xgroup|create`.
pub type Commands = BTreeMap<&'static str, Callable>;

pub static CALLABLE: LazyLock<Commands> = LazyLock::new(|| {
    let of_row = |&(since, effect, paths): &(Edition, Effect, &'static str)| {
        paths.split(' ').map(move |path| (path, Callable { since, effect }))
    };
    TABLE.iter().flat_map(of_row).collect()
});

/// Whether scripts of an edition may call the command with this path.
pub(crate) fn is_in(edition: Edition, path: &str) -> bool {
    CALLABLE.get(path).is_some_and(|callable| callable.since <= edition)
}

/// Whether the command with this path has a channel instead of keys.
pub fn publishes(path: &str) -> bool {
    matches!(path, "publish" | "spublish")
}

/// The commands that a program names. Fails at the first one that scripts can't call.
pub fn named_by(program: &Program) -> Result<Commands, SyntaxError> {
    program.calls().iter().map(called_at).collect()
}

fn called_at(site: &CallSite) -> Result<(&'static str, Callable), SyntaxError> {
    let line = site.line;
    let lower_case = |word: &[u8]| String::from_utf8_lossy(word).to_ascii_lowercase();
    let shown = |path: &str| Echo::new(path.to_ascii_uppercase().as_bytes());
    let mut words = vec![lower_case(&site.command)];
    if CONTAINERS.contains(&words[0].as_str()) {
        let Some(subcommand) = &site.first_argument else {
            return Err(SyntaxError::SubcommandNotLiteral { line, container: shown(&words[0]) });
        };
        words.push(lower_case(subcommand));
    }
    match CALLABLE.get_key_value(words.join("|").as_str()) {
        Some((path, callable)) if !site.command.contains(&b'|') => Ok((path, *callable)),
        _ => Err(SyntaxError::NotCallable { line, command: shown(&words.join(" ")) }),
    }
}
