//! The rows of the commands on strings, and on keys of any type.

use super::row::Parser::{Read, Write};
use super::row::{Row, row};
use crate::commands::{expire, keys, rename, scan, set, string};
use crate::spec::Keys::{At, Both, From, None as NoKeys, Pairs};
use crate::spec::flags::{AUDITED, FAST, FAST_OOM, NONE, OOM};
use crate::spec::{DocGroup, Keys, doc};

#[rustfmt::skip]
pub(super) static ROWS: &[Row] = &[
    row("APPEND", 3, At(1), FAST_OOM, Write(string::append),
        &doc(DocGroup::String, "2.0.0", "O(1)", "Appends to a string, and returns its new length.")
            .with_syntax("<key> <value>")),
    row("COPY", -3, Both(1), NONE, Write(rename::copy),
        &doc(DocGroup::Generic, "6.2.0", "O(N) in the number of blocks and pending entries",
            "Copies a key of up to 64 MiB, with the groups and pending entries of a stream. Both names must be in one shard.")
            .with_syntax("<source> <destination> [DB 0] [REPLACE]")
            .with_differences("a hash, set, sorted set or list does not replace a stream: the reply is WRONGTYPE.")),
    row("DBSIZE", 1, NoKeys, FAST, Read(keys::count),
        &doc(DocGroup::Server, "1.0.0", "O(1) for each shard", "Returns the number of keys in all shards.")),
    row("DECR", 2, At(1), FAST_OOM, Write(string::decrement),
        &doc(DocGroup::String, "1.0.0", "O(1)", "Subtracts 1 from an integer. A missing key counts as 0.")
            .with_syntax("<key>")),
    row("DECRBY", 3, At(1), FAST_OOM, Write(string::decrement),
        &doc(DocGroup::String, "1.0.0", "O(1)", "Subtracts a number from an integer. A missing key counts as 0.")
            .with_syntax("<key> <number>")),
    row("DEL", -2, From(1), NONE, Write(keys::remove),
        &doc(DocGroup::Generic, "1.0.0", "O(1) for each key",
            "Deletes keys. Each shard deletes its own keys atomically; several shards are not atomic together.")
            .with_syntax("<key> [<key> ...]")
            .with_differences("keys of several shards are deleted shard by shard, each atomically.")),
    row("DELEX", -2, At(1), FAST, Write(string::delete_if),
        &doc(DocGroup::String, "8.4.0", "O(1)", "Deletes a key if its value or its digest meets a condition.")
            .with_syntax("<key> [IFEQ <value>|IFNE <value>|IFDEQ <digest>|IFDNE <digest>]")),
    row("DIGEST", 2, At(1), FAST, Read(string::digest),
        &doc(DocGroup::String, "8.4.0", "O(N) in the length", "Returns the XXH3 hash of a string, in hexadecimal.")
            .with_syntax("<key>")),
    row("EXISTS", -2, From(1), FAST, Read(keys::exists),
        &doc(DocGroup::Generic, "1.0.0", "O(1) for each key",
            "Counts how many of the given keys exist. A key that is given twice counts twice.")
            .with_syntax("<key> [<key> ...]")),
    row("EXPIRE", -3, At(1), FAST, Write(expire::expire),
        &doc(DocGroup::Generic, "1.0.0", "O(1)", "Sets the time to live of a key in seconds.")
            .with_syntax("<key> <seconds> [NX|XX|GT|LT]")),
    row("EXPIREAT", -3, At(1), FAST, Write(expire::expire_at),
        &doc(DocGroup::Generic, "1.2.0", "O(1)", "Sets the expiry time of a key as a Unix time in seconds.")
            .with_syntax("<key> <unix-seconds> [NX|XX|GT|LT]")),
    row("EXPIRETIME", 2, At(1), FAST, Read(expire::time),
        &doc(DocGroup::Generic, "7.0.0", "O(1)",
            "Returns the expiry time of a key as a Unix time in seconds: -1 if it does not expire, -2 if it does not exist.")
            .with_syntax("<key>")),
    row("FLUSHALL", -1, NoKeys, AUDITED, Write(rename::flush),
        &doc(DocGroup::Server, "1.0.0", "O(N) in the number of keys",
            "Deletes all keys. Each shard deletes its own keys atomically; the contents are freed in the background.")
            .with_syntax("[ASYNC|SYNC]")),
    row("FLUSHDB", -1, NoKeys, AUDITED, Write(rename::flush),
        &doc(DocGroup::Server, "1.0.0", "O(N) in the number of keys",
            "Deletes all keys, exactly as FLUSHALL does: there is one database.")
            .with_syntax("[ASYNC|SYNC]")
            .with_differences("it is refused after a SELECT of another database, until the connection selects 0.")),
    row("GET", 2, At(1), FAST, Read(string::get),
        &doc(DocGroup::String, "1.0.0", "O(1)", "Returns a string.")
            .with_syntax("<key>")),
    row("GETDEL", 2, At(1), FAST, Write(string::get_delete),
        &doc(DocGroup::String, "6.2.0", "O(1)", "Returns a string and deletes it.")
            .with_syntax("<key>")),
    row("GETEX", -2, At(1), FAST, Write(string::get_expire),
        &doc(DocGroup::String, "6.2.0", "O(1)", "Returns a string and changes its expiry time.")
            .with_syntax("<key> [EX <seconds>|PX <ms>|EXAT <unix-seconds>|PXAT <unix-ms>|PERSIST]")),
    row("GETSET", 3, At(1), FAST_OOM, Write(set::swap),
        &doc(DocGroup::String, "1.0.0", "O(1)", "Sets a string, and returns its previous value.")
            .with_syntax("<key> <value>")),
    row("INCR", 2, At(1), FAST_OOM, Write(string::increment),
        &doc(DocGroup::String, "1.0.0", "O(1)", "Adds 1 to an integer. A missing key counts as 0.")
            .with_syntax("<key>")),
    row("INCRBY", 3, At(1), FAST_OOM, Write(string::increment),
        &doc(DocGroup::String, "1.0.0", "O(1)", "Adds a number to an integer. A missing key counts as 0.")
            .with_syntax("<key> <number>")),
    row("KEYS", 2, NoKeys, NONE, Read(scan::keys),
        &doc(DocGroup::Generic, "1.0.0", "O(N) in the number of keys",
            "Returns the keys that match a pattern. Shards answer separately, not at one moment.")
            .with_syntax("<pattern>")),
    row("MGET", -2, From(1), FAST, Read(string::get_many),
        &doc(DocGroup::String, "1.0.0", "O(1) for each key", "Returns several strings.")
            .with_syntax("<key> [<key> ...]")
            .with_differences("shards answer separately, not at one moment.")),
    row("MSET", -3, Pairs, OOM, Write(set::many),
        &doc(DocGroup::String, "1.0.1", "O(1) for each key", "Sets several strings atomically.")
            .with_syntax("<key> <value> [<key> <value> ...]")
            .with_differences("a key of another type is not replaced: the reply is WRONGTYPE. All keys must be in one shard.")),
    row("MSETEX", -4, Keys::Counted { at: 1, step: 2 }, OOM, Write(set::many_expiring),
        &doc(DocGroup::String, "8.4.0", "O(1) for each key",
            "Sets several strings atomically, with an optional condition and expiry time.")
            .with_syntax("<count> <key> <value> [<key> <value> ...] [NX|XX] [EX <seconds>|PX <ms>|EXAT <unix-seconds>|PXAT <unix-ms>|KEEPTTL]")
            .with_differences("a key of another type is not replaced: the reply is WRONGTYPE. All keys must be in one shard.")),
    row("MSETNX", -3, Pairs, OOM, Write(set::if_missing),
        &doc(DocGroup::String, "1.0.1", "O(1) for each key", "Sets several strings atomically, unless any of their keys exists.")
            .with_syntax("<key> <value> [<key> <value> ...]")
            .with_differences("all keys must be in one shard.")),
    row("PERSIST", 2, At(1), FAST, Write(expire::persist),
        &doc(DocGroup::Generic, "2.2.0", "O(1)", "Removes the expiry time of a key.")
            .with_syntax("<key>")),
    row("PEXPIRE", -3, At(1), FAST, Write(expire::expire_ms),
        &doc(DocGroup::Generic, "2.6.0", "O(1)", "Sets the time to live of a key in milliseconds.")
            .with_syntax("<key> <milliseconds> [NX|XX|GT|LT]")),
    row("PEXPIREAT", -3, At(1), FAST, Write(expire::expire_at_ms),
        &doc(DocGroup::Generic, "2.6.0", "O(1)", "Sets the expiry time of a key as a Unix time in milliseconds.")
            .with_syntax("<key> <unix-milliseconds> [NX|XX|GT|LT]")),
    row("PEXPIRETIME", 2, At(1), FAST, Read(expire::time_ms),
        &doc(DocGroup::Generic, "7.0.0", "O(1)",
            "Returns the expiry time of a key as a Unix time in milliseconds: -1 if it does not expire, -2 if it does not exist.")
            .with_syntax("<key>")),
    row("PSETEX", 4, At(1), OOM, Write(set::for_ms),
        &doc(DocGroup::String, "2.6.0", "O(1)", "Sets a string with a time to live in milliseconds.")
            .with_syntax("<key> <milliseconds> <value>")
            .with_differences("a key of another type is not replaced: the reply is WRONGTYPE.")),
    row("PTTL", 2, At(1), FAST, Read(expire::ttl_ms),
        &doc(DocGroup::Generic, "2.6.0", "O(1)",
            "Returns the time to live of a key in milliseconds: -1 if it does not expire, -2 if it does not exist.")
            .with_syntax("<key>")),
    row("RANDOMKEY", 1, NoKeys, NONE, Read(scan::random_key),
        &doc(DocGroup::Generic, "1.0.0", "O(1) for each shard", "Returns a random key.")),
    row("RENAME", 3, Both(1), NONE, Write(rename::rename),
        &doc(DocGroup::Generic, "1.0.0", "O(1)", "Renames a key and overwrites the destination. Both names must be in one shard.")
            .with_syntax("<key> <new-key>")
            .with_differences("a hash, set, sorted set or list does not replace a stream: the reply is WRONGTYPE.")),
    row("RENAMENX", 3, Both(1), FAST, Write(rename::rename_nx),
        &doc(DocGroup::Generic, "1.0.0", "O(1)", "Renames a key if the new name is free. Both names must be in one shard.")
            .with_syntax("<key> <new-key>")),
    row("SCAN", -2, NoKeys, NONE, Read(scan::scan),
        &doc(DocGroup::Generic, "2.8.0", "O(N) in COUNT",
            "Iterates over the keys, shard by shard. A key that exists during the whole iteration is returned; it is returned twice only if it was deleted and created again.")
            .with_syntax("<cursor> [MATCH <pattern>] [COUNT <count>] [TYPE <type>]")),
    row("SET", -3, At(1), OOM, Write(set::set),
        &doc(DocGroup::String, "1.0.0", "O(1)", "Sets a string, with an optional condition and expiry time.")
            .with_syntax("<key> <value> [NX|XX|IFEQ <value>|IFNE <value>|IFDEQ <digest>|IFDNE <digest>] [GET] [EX <seconds>|PX <ms>|EXAT <unix-seconds>|PXAT <unix-ms>|KEEPTTL]")
            .with_differences("a key of another type is not replaced: the reply is WRONGTYPE. Strings have [limits](strings.md#limits).")),
    row("SETEX", 4, At(1), OOM, Write(set::for_seconds),
        &doc(DocGroup::String, "2.0.0", "O(1)", "Sets a string with a time to live in seconds.")
            .with_syntax("<key> <seconds> <value>")
            .with_differences("a key of another type is not replaced: the reply is WRONGTYPE.")),
    row("SETNX", 3, At(1), FAST_OOM, Write(set::if_missing),
        &doc(DocGroup::String, "1.0.0", "O(1)", "Sets a string unless its key exists.")
            .with_syntax("<key> <value>")),
    row("STRLEN", 2, At(1), FAST, Read(string::length),
        &doc(DocGroup::String, "2.2.0", "O(1)", "Returns the length of a string in bytes.")
            .with_syntax("<key>")),
    row("TOUCH", -2, From(1), FAST, Read(keys::exists),
        &doc(DocGroup::Generic, "3.2.1", "O(1) for each key",
            "Counts how many of the given keys exist, as EXISTS does: keys have no access times.")
            .with_syntax("<key> [<key> ...]")),
    row("TTL", 2, At(1), FAST, Read(expire::ttl),
        &doc(DocGroup::Generic, "1.0.0", "O(1)",
            "Returns the time to live of a key in seconds: -1 if it does not expire, -2 if it does not exist.")
            .with_syntax("<key>")),
    row("TYPE", 2, At(1), FAST, Read(keys::type_of),
        &doc(DocGroup::Generic, "1.0.0", "O(1)",
            "Returns the type of a key: `stream`, `string`, `hash`, `list`, `set`, `zset`, or `none` if it does not exist.")
            .with_syntax("<key>")),
    row("UNLINK", -2, From(1), FAST, Write(keys::remove),
        &doc(DocGroup::Generic, "4.0.0", "O(1) for each key",
            "Deletes keys, exactly as DEL does: the contents are always freed in the background.")
            .with_syntax("<key> [<key> ...]")),
];
