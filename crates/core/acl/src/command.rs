//! The commands that rules can name, with Redis's categories for them. The subcommands of `weir`
//! are no RESP commands: they stand for the administration over gRPC.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::request::Permission;

/// Redis's ACL categories, in Redis's order. Some have no command in Weir, but ACL rules may still name
/// them.
#[rustfmt::skip]
pub const CATEGORIES: [&str; 22] = [
    "keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "array", "bitmap",
    "hyperloglog", "geo", "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous",
    "connection", "transaction", "scripting",
];

/// The command table. Each row has ACL categories, the permission needed on keys, and the names of the commands
/// to which both apply.
#[rustfmt::skip]
const TABLE: &[(&str, Permission, &str)] = &[
    ("admin fast dangerous", Permission::ANY, "lastsave role"),
    ("admin slow dangerous", Permission::ANY,
        "acl|deluser acl|dryrun acl|getuser acl|list acl|log acl|save acl|setuser \
         acl|users bgsave config|get config|resetstat config|rewrite config|set debug|help \
         debug|sleep latency|doctor latency|histogram latency|history latency|latest \
         latency|reset module|list monitor save shutdown slowlog|get slowlog|len slowlog|reset \
         weir|node weir|upgrade xdefaults|del xdefaults|list xdefaults|set"),
    ("admin slow dangerous", Permission::READ, "weir|backup"),
    ("admin slow dangerous", Permission::WRITE, "weir|restore"),
    ("admin slow dangerous connection", Permission::ANY,
        "client|kill client|list client|no-evict client|pause client|unblock client|unpause"),
    ("fast", Permission::ANY, "time"),
    ("fast connection", Permission::ANY,
        "asking auth echo hello ping quit readonly readwrite reset select"),
    ("fast transaction", Permission::ANY, "discard multi unwatch watch"),
    ("keyspace read fast", Permission::ANY, "dbsize exists touch type"),
    ("keyspace read fast", Permission::READ, "expiretime pexpiretime pttl ttl"),
    ("keyspace read slow", Permission::ANY,
        "object|encoding object|freq object|idletime object|refcount randomkey scan"),
    ("keyspace read slow dangerous", Permission::ANY, "keys"),
    ("keyspace slow", Permission::ANY, "object|help"),
    ("keyspace write fast", Permission::BOTH, "renamenx"),
    ("keyspace write fast", Permission::WRITE, "expire expireat persist pexpire pexpireat unlink"),
    ("keyspace write slow", Permission::BOTH, "rename"),
    ("keyspace write slow", Permission::READ, "copy"),
    ("keyspace write slow", Permission::WRITE, "del"),
    ("keyspace write slow dangerous", Permission::ANY, "flushall flushdb"),
    ("pubsub fast", Permission::ANY, "publish spublish"),
    ("pubsub slow", Permission::ANY,
        "psubscribe pubsub|channels pubsub|numpat pubsub|numsub pubsub|shardchannels \
         pubsub|shardnumsub punsubscribe ssubscribe subscribe sunsubscribe unsubscribe"),
    ("read hash fast", Permission::ANY, "hexists hlen hstrlen"),
    ("read hash fast", Permission::READ, "hget hmget"),
    ("read hash slow", Permission::READ, "hgetall hkeys hrandfield hscan hvals"),
    ("read list fast", Permission::ANY, "llen"),
    ("read list slow", Permission::READ, "lindex lrange"),
    ("read set fast", Permission::ANY, "scard sismember"),
    ("read set fast", Permission::READ, "smismember"),
    ("read set slow", Permission::READ, "sdiff sinter smembers srandmember sscan sunion"),
    ("read slow", Permission::ANY, "memory|usage"),
    ("read sortedset fast", Permission::ANY, "zcard"),
    ("read sortedset fast", Permission::READ, "zcount zlexcount zmscore zrank zrevrank zscore"),
    ("read sortedset slow", Permission::READ,
        "zrandmember zrange zrangebylex zrangebyscore zrevrange zrevrangebylex zrevrangebyscore \
         zscan"),
    ("read stream fast", Permission::ANY, "xlen"),
    ("read stream slow", Permission::READ,
        "xgroup|getpolicy xgroup|holds xgroup|jobs xgroup|reasons \
         xinfo|consumers xinfo|groups xinfo|stream xpending xrange \
         xrevrange xscheduled"),
    ("read stream slow blocking", Permission::READ, "xgroup|state xread"),
    ("read string fast", Permission::ANY, "strlen"),
    ("read string fast", Permission::READ, "digest get mget"),
    ("slow", Permission::ANY,
        "acl|cat acl|genpass acl|help acl|whoami cluster|countkeysinslot cluster|getkeysinslot \
         cluster|help cluster|info cluster|keyslot cluster|links cluster|myid cluster|myshardid \
         cluster|nodes cluster|shards cluster|slots config|help latency|help memory|doctor \
         memory|help module|help pubsub|help slowlog|help"),
    ("slow blocking connection", Permission::ANY, "wait waitaof"),
    ("slow connection", Permission::ANY,
        "client|caching client|getname client|getredir client|help client|id client|info \
         client|no-touch client|reply client|setinfo client|setname client|tracking \
         client|trackinginfo command command|count command|docs command|getkeys \
         command|getkeysandflags command|help command|info command|list \
         sentinel|get-master-addr-by-name sentinel|help sentinel|master sentinel|masters \
         sentinel|replicas sentinel|sentinels sentinel|slaves"),
    ("slow dangerous", Permission::ANY, "info"),
    ("slow scripting", Permission::ANY,
        "function|help function|list script|exists script|flush script|help script|load"),
    ("slow scripting", Permission::BOTH, "eval evalsha"),
    ("slow scripting", Permission::READ, "eval_ro evalsha_ro"),
    ("slow transaction", Permission::ANY, "exec"),
    ("stream slow", Permission::ANY, "xdefaults|help xgroup|help xinfo|help"),
    ("write hash fast", Permission::BOTH, "hincrby hincrbyfloat"),
    ("write hash fast", Permission::WRITE, "hdel hmset hset hsetnx"),
    ("write list fast", Permission::BOTH, "lpop rpop"),
    ("write list fast", Permission::WRITE, "lpush lpushx rpush rpushx"),
    ("write list slow", Permission::BOTH, "lmove rpoplpush"),
    ("write list slow", Permission::WRITE, "lrem lset ltrim"),
    ("write set fast", Permission::BOTH, "spop"),
    ("write set fast", Permission::WRITE, "sadd srem"),
    ("write slow scripting", Permission::ANY, "function|flush"),
    ("write sortedset fast", Permission::BOTH, "zincrby zpopmax zpopmin"),
    ("write sortedset fast", Permission::WRITE, "zadd zrem"),
    ("write sortedset slow", Permission::WRITE,
        "zrangestore zremrangebylex zremrangebyrank zremrangebyscore"),
    ("write stream fast", Permission::WRITE,
        "xack xackdel xadd xautoclaim xcfgset xclaim xdel xdelex xextend xnack xschedule xsetid \
         xunschedule"),
    ("write stream slow", Permission::BOTH, "xgroup|canceljobs xgroup|redrive xgroup|redrivejobs"),
    ("write stream slow", Permission::WRITE,
        "xaddall xaddmulti xgroup|cancel xgroup|complete xgroup|create xgroup|createconsumer \
         xgroup|delconsumer xgroup|destroy xgroup|pause xgroup|resume xgroup|save xgroup|setid \
         xgroup|setpolicy xtrim"),
    ("write stream slow blocking", Permission::READ, "xreadgroup"),
    ("write string fast", Permission::BOTH, "decr decrby getdel getex getset incr incrby"),
    ("write string fast", Permission::WRITE, "append delex setnx"),
    ("write string slow", Permission::WRITE, "mset msetex msetnx psetex set setex"),
];

/// Commands of Weir, each with the older one that gives the same power. A rule that names the older
/// command covers both. Otherwise `+@all -xadd` would let a user append.
const RELATIVES: &[(&str, &str)] = &[
    ("xaddall", "xadd"),
    ("xaddmulti", "xadd"),
    ("xextend", "xclaim"),
    ("xgroup|cancel", "xack"),
    ("xgroup|canceljobs", "xgroup|cancel"),
    ("xgroup|canceljobs", "xack"),
    ("xgroup|complete", "xack"),
    ("xgroup|holds", "xrange"),
    ("xgroup|jobs", "xrange"),
    ("xgroup|pause", "xgroup|setpolicy"),
    ("xgroup|reasons", "xpending"),
    ("xgroup|redrivejobs", "xgroup|redrive"),
    ("xgroup|resume", "xgroup|setpolicy"),
    ("xgroup|save", "xack"),
    ("xgroup|state", "xpending"),
    ("xschedule", "xadd"),
    ("xscheduled", "xrange"),
    ("xunschedule", "xdel"),
];

static COMMANDS: LazyLock<BTreeMap<&str, Command>> = LazyLock::new(|| {
    let commands = TABLE.iter().flat_map(|&(categories, keys, names)| {
        names.split(' ').map(move |name| Command {
            name,
            categories: categories.split(' ').collect(),
            keys,
            relative: RELATIVES.iter().find(|(newer, _)| *newer == name).map(|(_, older)| *older),
        })
    });
    commands.map(|command| (command.name, command)).collect()
});

/// A command or subcommand.
#[derive(Debug)]
pub struct Command {
    /// The command's name in lower case, such as `xadd` or `xgroup|create`.
    pub name: &'static str,
    pub categories: Vec<&'static str>,
    /// Whether the command reads or writes its keys, unless an option or the key's position says
    /// otherwise.
    pub keys: Permission,
    /// An older command that gives the same power. ACL rules that name it also cover this command.
    pub(crate) relative: Option<&'static str>,
}

impl Command {
    /// The command with this name in lower case.
    pub fn named(name: &str) -> Option<&'static Self> {
        COMMANDS.get(name)
    }

    /// All commands, by name.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        COMMANDS.values()
    }
}

/// Whether `name` is `container` or one of its subcommands.
pub(crate) fn is_within(name: &str, container: &str) -> bool {
    name.strip_prefix(container).is_some_and(|rest| rest.is_empty() || rest.starts_with('|'))
}
