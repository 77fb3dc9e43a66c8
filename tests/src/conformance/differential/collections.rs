//! Generates random sequences of commands on collections from a seed. None replaces a stream, which Weir
//! refuses on purpose, and none has a reply that is left to chance.

use super::forms::{Forms, KEYS};
use super::sequence::{Arg, Request};

const NAMES: &str = "a|b|c|d|e||10";
const VALUES: &str = "|0|1|-1|07|text|9223372036854775807|-9223372036854775808";
const RANKS: &str = "0|0|1|2|5|-1|-1|-2|-9|9223372036854775807|-9223372036854775808|x";
const SCORE_EDGES: &str = "-inf|-inf|+inf|inf|(inf|0|(0|1|(1|2.5|(-1|1e999|x|nan";
const NAME_EDGES: &str = "-|-|+|+|[|(|[a|(a|[c|(d|[e|c|+a";
/// Redis 7.0 writes 17 digits of scores that have no exact short form.
const SCORES: &str = "0|1|1|-1|2.5|+3|.5|1e3|1798600909831|inf|-inf|1e999|1e-999|nan|x|";
const INEXACT_SCORES: &str = "0.1|0.2|1e20|1.5e-9|123456.789|9007199254740993|-1e300";

/// Redis adds in binary, and so shows a rounding error unless these are exact there, too.
const DECIMALS: &str = "0|1|-1|2.5|-0.125|+3|.5|1e3|1E-0|x|nan|1 |";
const ITEMS: &str = "a|a|b|c|";
/// Redis 8.8 cuts the index of LSET to 32 bits, and so replaces an item that wasn't meant. Weir refuses it.
const INDEXES: &str = "0|0|1|2|5|-1|-1|-2|-9|2147483647|-2147483647";

/// `hash`, `set` and `sorted` mostly stand for a key of that type. Only `named` gets ranges of names: its scores are equal.
const FORMS: &[&str] = &[
    "HSET|HSETNX|HMSET hash name value",
    "HSET|HMSET hash name value name value",
    "HSET|HMSET hash name value name",
    "HINCRBY hash name value",
    "HINCRBYFLOAT hash f|g decimal",
    "HGET|HEXISTS|HSTRLEN|HDEL hash name",
    "HMGET|HDEL hash name name name",
    "HGETALL|HKEYS|HVALS|HLEN hash",
    "HSCAN hash 0 MATCH *|[a-c]|1*",
    "SADD|SADD|SREM|SMISMEMBER set name name name",
    "SISMEMBER set name",
    "SMEMBERS|SCARD set",
    "SDIFF|SINTER|SUNION near near near",
    "SPOP|SRANDMEMBER set 0|100|x",
    "SSCAN set 0 COUNT 100 MATCH *|[a-c]",
    "ZADD sorted score name",
    "ZADD sorted 1|2|3 name 1|2|3 name 1|2|3 name",
    "ZADD sorted NX|XX|GT|LT|CH|INCR score name",
    "ZADD sorted NX|XX|GT|LT NX|XX|GT|LT|CH|INCR score name",
    "ZADD sorted CH|INCR NX|XX|GT|LT 1|2|3 name 1|2|3 name",
    "ZADD sorted NX|1 score name",
    "ZINCRBY sorted score name",
    "ZSCORE|ZRANK|ZREVRANK|ZREM sorted name",
    "ZMSCORE|ZREM sorted name name",
    "ZCARD|ZPOPMIN|ZPOPMAX sorted",
    "ZPOPMIN|ZPOPMAX sorted 0|1|2|-1",
    "ZRANGE|ZREVRANGE|ZREMRANGEBYRANK sorted rank rank",
    "ZRANGE|ZREVRANGE sorted rank rank WITHSCORES|WITHSCORES|REV",
    "ZRANGE sorted 0 -1 WITHSCORES",
    "ZRANGE sorted 0 -1 LIMIT 1 1|-1",
    "ZCOUNT|ZRANGEBYSCORE|ZREVRANGEBYSCORE|ZREMRANGEBYSCORE sorted edge edge",
    "ZRANGEBYSCORE|ZREVRANGEBYSCORE sorted edge edge WITHSCORES LIMIT 0|1|2|-1 0|1|2|-1",
    "ZRANGE sorted edge edge BYSCORE REV|WITHSCORES|BYLEX LIMIT 0|1 2|-1",
    "ZSCAN sorted 0",
    "ZADD named 0 name 0 name 0 name",
    "ZLEXCOUNT|ZRANGEBYLEX|ZREVRANGEBYLEX|ZREMRANGEBYLEX named limit limit",
    "ZRANGEBYLEX|ZREVRANGEBYLEX named limit limit LIMIT 0|1|-1 1|2|-1",
    "ZRANGE named limit limit BYLEX REV|REV|WITHSCORES",
    "TYPE|PEXPIRETIME|GET|XLEN|INCR|DEL key",
    "PEXPIREAT key 4000000000000",
    "RENAME|RENAMENX|COPY key key",
];

/// Lists have sequences of their own, in which any key that is no stream may be one.
const LIST_FORMS: &[&str] = &[
    "LPUSH|RPUSH|LPUSHX|RPUSHX list item",
    "LPUSH|RPUSH list item item item",
    "LPUSH|RPUSH|RPUSHX list item item item item item",
    "LPOP|RPOP|LLEN list",
    "LPOP|RPOP list 0|1|2|9|-1|x",
    "LPOP|RPOP list 1 1",
    "LINDEX list index",
    "LSET|LREM list index item",
    "LRANGE|LRANGE|LTRIM list rank rank",
    "LRANGE list 0 -1",
    // Weir moves items only within a shard. Each `key` has the same tag, but a `list` may not.
    "LMOVE key key LEFT|right|up LEFT|RIGHT",
    "RPOPLPUSH key key",
    "TYPE|PEXPIRETIME|GET|HLEN|DEL key",
    "PEXPIREAT key 4000000000000",
    "RENAME|RENAMENX|COPY key key",
];

/// What Redis 7.0 lacks.
const NEWER_FORMS: &[&str] = &[
    "ZRANK|ZREVRANK sorted name WITHSCORE|WITHSCORE|x",
    "HSCAN hash 0 NOVALUES",
    "ZADD|ZINCRBY sorted inexact name",
    "ZADD|ZINCRBY sorted inexact name",
];

/// A sequence of this many random commands. Those of even seeds use only what Redis 7.0 has.
pub(super) fn sequence(seed: u64, commands: usize) -> Vec<Request> {
    let forms = Forms::new(seed);
    let newer = if seed.is_multiple_of(2) { &[] } else { NEWER_FORMS };
    let all = if forms.one_in(3) { LIST_FORMS } else { &[FORMS, newer].concat() };
    forms.sequence(all, commands, |word| match word {
        "hash" | "set" | "sorted" | "list" if forms.one_in(40) => Arg::Key("a"),
        "hash" | "set" | "sorted" if forms.one_in(20) => Arg::Key(forms.pick(KEYS)),
        // Weir combines only sets of one shard.
        "near" if !forms.one_in(4) => Arg::Key(KEYS[1]),
        "key" | "list" | "near" => Arg::Key(forms.pick(KEYS)),
        "hash" => Arg::Key(KEYS[0]),
        "set" => Arg::Key(KEYS[1]),
        "sorted" => Arg::Key(KEYS[2]),
        "named" => Arg::Key("b"),
        "name" => forms.text(NAMES),
        "value" => forms.text(VALUES),
        "decimal" => forms.text(DECIMALS),
        "item" => forms.text(ITEMS),
        "index" => forms.text(INDEXES),
        "rank" => forms.text(RANKS),
        "edge" => forms.text(SCORE_EDGES),
        "limit" => forms.text(NAME_EDGES),
        "score" => forms.text(SCORES),
        "inexact" => forms.text(INEXACT_SCORES),
        words => forms.text(words),
    })
}
