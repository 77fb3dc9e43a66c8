//! The commands that scripts may call.
//!
//! Every replica parses these commands and shapes their replies while it applies a script. Their
//! syntax, errors and replies are therefore part of the cluster's format, and so is this list.
//! Nothing here may block, use keys that it doesn't name, or differ between replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use bytes::Bytes;
use script::Program;
use streams::scripting::{Edition, Effect};

use super::error::{Echo, SyntaxError};

/// The commands that scripts may call. Each row has the first script edition that allows the commands, their
/// strongest possible effect, and their paths, such as `xinfo|groups`.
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
    (Edition::Fourth, Effect::Reads, "lindex llen lrange"),
    (Edition::Fourth, Effect::Changes, "lpop lrem ltrim rpop"),
    (Edition::Fourth, Effect::Grows, "hincrbyfloat lmove lpush lpushx lset rpoplpush rpush rpushx"),
    (Edition::Fifth, Effect::Reads, "sdiff sinter sunion"),
    (Edition::Fifth, Effect::Grows, "zrangestore"),
];

/// The commands whose first argument is a subcommand.
const CONTAINERS: [&str; 2] = ["xgroup", "xinfo"];

#[derive(Clone, Copy, Debug)]
pub struct Callable {
    pub since: Edition,
    /// The strongest effect that a call of the command can have: reading, changing or growing data.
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

/// Whether scripts of this edition (version) may call the command `path`, such as `xgroup|create`.
pub(crate) fn is_in(edition: Edition, path: &str) -> bool {
    CALLABLE.get(path).is_some_and(|callable| callable.since <= edition)
}

/// Whether the command `path` is PUBLISH or SPUBLISH, which have a channel instead of keys.
pub fn publishes(path: &str) -> bool {
    matches!(path, "publish" | "spublish")
}

/// Whether the command `path` has the role `Append` or `MayAppend`.
pub fn may_append(path: &str) -> bool {
    matches!(path, "xadd" | "xaddall" | "xschedule" | "xnack" | "copy" | "rename" | "renamenx")
}

/// The commands that acknowledge entries, or that remove entries, groups, elements or keys.
const REMOVING: &str = "del delex getdel rename renamenx unlink xack xackdel xdel xdelex \
    xgroup|delconsumer xgroup|destroy xgroup|setid xtrim xunschedule \
    hdel lmove lpop lrem ltrim rpop rpoplpush spop srem zpopmax zpopmin zrem zremrangebylex \
    zremrangebyrank zremrangebyscore";

/// Whether the command `path` acknowledges or removes something.
pub(crate) fn removes(path: &str) -> bool {
    static PATHS: LazyLock<BTreeSet<&str>> = LazyLock::new(|| REMOVING.split(' ').collect());
    PATHS.contains(path)
}

/// Collects the commands that a compiled script names. Fails at the first command that Weir has, but
/// that scripts can't call. A command that Weir lacks is no error until a run calls it: applications
/// name newer commands in branches that are off by default.
pub fn named_by(program: &Program) -> Result<Commands, SyntaxError> {
    let mut named = Commands::new();
    for site in program.calls() {
        let line = site.line;
        let Some(path) = path_of(&site.command, site.first_argument.as_deref()) else {
            let container = Echo::new(&site.command.to_ascii_uppercase());
            return Err(SyntaxError::SubcommandNotLiteral { line, container });
        };
        match CALLABLE.get_key_value(path.as_str()) {
            Some((path, callable)) => drop(named.insert(path, *callable)),
            None if !is_command_of_weir(&path) => {}
            None => return Err(SyntaxError::NotCallable { line, command: shown(&path) }),
        }
    }
    Ok(named)
}

/// Whether Weir has this command. The ACL table lists a command such as CONFIG only by its subcommands, which
/// always include HELP.
fn is_command_of_weir(path: &str) -> bool {
    acl::Command::named(path).or(acl::Command::named(&format!("{path}|help"))).is_some()
}

/// Refuses a script's call of a command that the script's edition (version) lacks; editions before the
/// fourth skip this check. It comes before any parsing, so that a later version of Weir, which may have
/// the command, replays the script with the same result.
pub(crate) fn check_known(edition: Edition, words: &[Bytes]) -> Result<(), SyntaxError> {
    if edition < Edition::Fourth {
        return Ok(());
    }
    let name = words.first().map_or(&[][..], |name| name);
    match path_of(name, words.get(1).map(|word| &word[..])) {
        Some(path) if !is_in(edition, &path) => Err(SyntaxError::CallUnknown(shown(&path))),
        Some(_) | None => Ok(()),
    }
}

/// The path of the command that a call names; `None` if its subcommand is missing.
pub(crate) fn path_of(name: &[u8], first_argument: Option<&[u8]>) -> Option<String> {
    // A `|` in a word must not make it look like the path of a subcommand.
    let part = |word: &[u8]| String::from_utf8_lossy(word).to_ascii_lowercase().replace('|', " ");
    let name = part(name);
    if CONTAINERS.contains(&name.as_str()) {
        Some(format!("{name}|{}", part(first_argument?)))
    } else {
        Some(name)
    }
}

fn shown(path: &str) -> Echo {
    Echo::new(path.to_ascii_uppercase().replace('|', " ").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_can_call_each_removing_command() {
        for path in REMOVING.split(' ') {
            assert!(CALLABLE.get(path).is_some_and(|it| it.effect > Effect::Reads), "{path}");
        }
    }
}
