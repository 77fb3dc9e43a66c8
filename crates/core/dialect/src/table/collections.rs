//! The rows of the commands on hashes, lists, sets and sorted sets.

use super::row::Parser::{Read, Write};
use super::row::{Row, row};
use crate::commands::{hash, list, members, sorted, zrange};
use crate::spec::Keys::{At, Both, From};
use crate::spec::flags::{FAST, FAST_OOM, NONE, OOM};
use crate::spec::{DocGroup, doc};

#[rustfmt::skip]
pub(super) static ROWS: &[Row] = &[
    row("HDEL", -3, At(1), FAST, Write(hash::remove),
        &doc(DocGroup::Hash, "2.0.0", "O(log N) for each field", "Removes fields from a hash, and returns their number.")
            .with_syntax("<key> <field> [<field> ...]")),
    row("HEXISTS", 3, At(1), FAST, Read(hash::exists),
        &doc(DocGroup::Hash, "2.0.0", "O(log N)", "Returns whether a hash has a field.")
            .with_syntax("<key> <field>")),
    row("HGET", 3, At(1), FAST, Read(hash::get),
        &doc(DocGroup::Hash, "2.0.0", "O(log N)", "Returns the value of a field.")
            .with_syntax("<key> <field>")),
    row("HGETALL", 2, At(1), NONE, Read(hash::get_all),
        &doc(DocGroup::Hash, "2.0.0", "O(N log N)", "Returns all fields and values, in the order in which they were added.")
            .with_syntax("<key>")),
    row("HINCRBY", 4, At(1), FAST_OOM, Write(hash::increment),
        &doc(DocGroup::Hash, "2.0.0", "O(log N)", "Adds a number to the integer in a field. A missing field counts as 0.")
            .with_syntax("<key> <field> <increment>")),
    row("HINCRBYFLOAT", 4, At(1), FAST_OOM, Write(hash::increment_decimal),
        &doc(DocGroup::Hash, "2.6.0", "O(log N)", "Adds a number with decimal places to a field. A missing field counts as 0.")
            .with_syntax("<key> <field> <increment>")
            .with_differences("the sum is exact in 17 decimal places, where Redis may round in binary. Numbers must be between -1.7e21 and 1.7e21.")),
    row("HKEYS", 2, At(1), NONE, Read(hash::fields),
        &doc(DocGroup::Hash, "2.0.0", "O(N log N)", "Returns all fields of a hash.")
            .with_syntax("<key>")),
    row("HLEN", 2, At(1), FAST, Read(hash::length),
        &doc(DocGroup::Hash, "2.0.0", "O(1)", "Returns the number of fields in a hash.")
            .with_syntax("<key>")),
    row("HMGET", -3, At(1), FAST, Read(hash::get_many),
        &doc(DocGroup::Hash, "2.0.0", "O(log N) for each field", "Returns the values of several fields.")
            .with_syntax("<key> <field> [<field> ...]")),
    row("HMSET", -4, At(1), FAST_OOM, Write(hash::set_confirmed),
        &doc(DocGroup::Hash, "2.0.0", "O(log N) for each field", "Sets fields of a hash, and returns OK.")
            .with_syntax("<key> <field> <value> [<field> <value> ...]")),
    row("HRANDFIELD", -2, At(1), NONE, Read(hash::sample),
        &doc(DocGroup::Hash, "6.2.0", "O(log N) for each field", "Returns random fields. With a negative count they may repeat.")
            .with_syntax("<key> [<count> [WITHVALUES]]")
            .with_differences("scripts cannot call it.")),
    row("HSCAN", -3, At(1), NONE, Read(hash::scan),
        &doc(DocGroup::Hash, "2.8.0", "O(log N) for each field", "Iterates over the fields and values of a hash.")
            .with_syntax("<key> <cursor> [MATCH <pattern>] [COUNT <count>] [NOVALUES]")
            .with_differences("a step examines 128 to 1,000 fields, whatever COUNT says.")),
    row("HSET", -4, At(1), FAST_OOM, Write(hash::set),
        &doc(DocGroup::Hash, "2.0.0", "O(log N) for each field", "Sets fields of a hash, and returns the number of new ones.")
            .with_syntax("<key> <field> <value> [<field> <value> ...]")
            .with_differences("hashes have [limits](collections.md#limits).")),
    row("HSETNX", 4, At(1), FAST_OOM, Write(hash::set_if_missing),
        &doc(DocGroup::Hash, "2.0.0", "O(log N)", "Sets a field unless it exists.")
            .with_syntax("<key> <field> <value>")),
    row("HSTRLEN", 3, At(1), FAST, Read(hash::value_length),
        &doc(DocGroup::Hash, "3.2.0", "O(log N)", "Returns the length of a field's value in bytes.")
            .with_syntax("<key> <field>")),
    row("HVALS", 2, At(1), NONE, Read(hash::values),
        &doc(DocGroup::Hash, "2.0.0", "O(N log N)", "Returns all values of a hash.")
            .with_syntax("<key>")),
    row("LINDEX", 3, At(1), NONE, Read(list::item),
        &doc(DocGroup::List, "1.0.0", "O(log N)", "Returns the item with an index. A negative index counts from the right.")
            .with_syntax("<key> <index>")),
    row("LLEN", 2, At(1), FAST, Read(list::length),
        &doc(DocGroup::List, "1.0.0", "O(1)", "Returns the number of items in a list.")
            .with_syntax("<key>")),
    row("LMOVE", 5, Both(1), OOM, Write(list::move_item),
        &doc(DocGroup::List, "6.2.0", "O(log N)", "Moves an item from an end of one list to an end of another, and returns it.")
            .with_syntax("<source> <destination> LEFT|RIGHT LEFT|RIGHT")
            .with_differences("both keys must be in one shard.")),
    row("LPOP", -2, At(1), FAST, Write(list::pop_left),
        &doc(DocGroup::List, "1.0.0", "O(log N) for each item", "Removes items from the left end of a list, and returns them.")
            .with_syntax("<key> [<count>]")),
    row("LPUSH", -3, At(1), FAST_OOM, Write(list::push),
        &doc(DocGroup::List, "1.0.0", "O(log N) for each item", "Adds items at the left end of a list, and returns its length.")
            .with_syntax("<key> <item> [<item> ...]")
            .with_differences("lists have [limits](collections.md#limits).")),
    row("LPUSHX", -3, At(1), FAST_OOM, Write(list::push),
        &doc(DocGroup::List, "2.2.0", "O(log N) for each item", "Adds items at the left end of a list, if the list exists.")
            .with_syntax("<key> <item> [<item> ...]")),
    row("LRANGE", 4, At(1), NONE, Read(list::range),
        &doc(DocGroup::List, "1.0.0", "O(log N) for each item", "Returns the items between two indexes, both included.")
            .with_syntax("<key> <first> <last>")),
    row("LREM", 4, At(1), NONE, Write(list::remove),
        &doc(DocGroup::List, "1.0.0", "O(N log N)", "Removes the items that are equal to a value, and returns their number.")
            .with_syntax("<key> <count> <item>")),
    row("LSET", 4, At(1), OOM, Write(list::set),
        &doc(DocGroup::List, "1.0.0", "O(log N)", "Replaces the item with an index.")
            .with_syntax("<key> <index> <item>")),
    row("LTRIM", 4, At(1), NONE, Write(list::trim),
        &doc(DocGroup::List, "1.0.0", "O(log N) for each removed item", "Removes all items except those between two indexes.")
            .with_syntax("<key> <first> <last>")),
    row("RPOP", -2, At(1), FAST, Write(list::pop_right),
        &doc(DocGroup::List, "1.0.0", "O(log N) for each item", "Removes items from the right end of a list, and returns them.")
            .with_syntax("<key> [<count>]")),
    row("RPOPLPUSH", 3, Both(1), OOM, Write(list::move_last),
        &doc(DocGroup::List, "1.2.0", "O(log N)", "Moves an item from the right end of one list to the left end of another.")
            .with_syntax("<source> <destination>")
            .with_differences("both keys must be in one shard.")),
    row("RPUSH", -3, At(1), FAST_OOM, Write(list::push),
        &doc(DocGroup::List, "1.0.0", "O(log N) for each item", "Adds items at the right end of a list, and returns its length.")
            .with_syntax("<key> <item> [<item> ...]")
            .with_differences("lists have [limits](collections.md#limits).")),
    row("RPUSHX", -3, At(1), FAST_OOM, Write(list::push),
        &doc(DocGroup::List, "2.2.0", "O(log N) for each item", "Adds items at the right end of a list, if the list exists.")
            .with_syntax("<key> <item> [<item> ...]")),
    row("SADD", -3, At(1), FAST_OOM, Write(members::add),
        &doc(DocGroup::Set, "1.0.0", "O(log N) for each member", "Adds members to a set, and returns the number of new ones.")
            .with_syntax("<key> <member> [<member> ...]")
            .with_differences("sets have [limits](collections.md#limits).")),
    row("SCARD", 2, At(1), FAST, Read(members::length),
        &doc(DocGroup::Set, "1.0.0", "O(1)", "Returns the number of members in a set.")
            .with_syntax("<key>")),
    row("SDIFF", -2, From(1), NONE, Read(members::difference),
        &doc(DocGroup::Set, "1.0.0", "O(N log N) for N members in all sets", "Returns the members of the first set that no other has.")
            .with_syntax("<key> [<key> ...]")
            .with_differences("all keys must be in one shard.")),
    row("SINTER", -2, From(1), NONE, Read(members::common),
        &doc(DocGroup::Set, "1.0.0", "O(N log N) for N members in all sets", "Returns the members that all sets have.")
            .with_syntax("<key> [<key> ...]")
            .with_differences("all keys must be in one shard.")),
    row("SISMEMBER", 3, At(1), FAST, Read(members::has),
        &doc(DocGroup::Set, "1.0.0", "O(log N)", "Returns whether a set has a member.")
            .with_syntax("<key> <member>")),
    row("SMEMBERS", 2, At(1), NONE, Read(members::members),
        &doc(DocGroup::Set, "1.0.0", "O(N log N)", "Returns all members of a set, in the order in which they were added.")
            .with_syntax("<key>")),
    row("SMISMEMBER", -3, At(1), FAST, Read(members::has_each),
        &doc(DocGroup::Set, "6.2.0", "O(log N) for each member", "Returns for each member whether a set has it.")
            .with_syntax("<key> <member> [<member> ...]")),
    row("SPOP", -2, At(1), FAST, Write(members::pop),
        &doc(DocGroup::Set, "1.0.0", "O(log N) for each member", "Removes random members from a set, and returns them.")
            .with_syntax("<key> [<count>]")),
    row("SRANDMEMBER", -2, At(1), NONE, Read(members::sample),
        &doc(DocGroup::Set, "1.0.0", "O(log N) for each member",
            "Returns random members of a set. With a negative count they may repeat.")
            .with_syntax("<key> [<count>]")
            .with_differences("scripts cannot call it.")),
    row("SREM", -3, At(1), FAST, Write(members::remove),
        &doc(DocGroup::Set, "1.0.0", "O(log N) for each member", "Removes members from a set, and returns their number.")
            .with_syntax("<key> <member> [<member> ...]")),
    row("SSCAN", -3, At(1), NONE, Read(members::scan),
        &doc(DocGroup::Set, "2.8.0", "O(log N) for each member", "Iterates over the members of a set.")
            .with_syntax("<key> <cursor> [MATCH <pattern>] [COUNT <count>]")
            .with_differences("a step examines 128 to 1,000 members, whatever COUNT says.")),
    row("SUNION", -2, From(1), NONE, Read(members::union),
        &doc(DocGroup::Set, "1.0.0", "O(N log N) for N members in all sets", "Returns the members that any of the sets has.")
            .with_syntax("<key> [<key> ...]")
            .with_differences("all keys must be in one shard.")),
    row("ZADD", -4, At(1), FAST_OOM, Write(sorted::add),
        &doc(DocGroup::SortedSet, "1.2.0", "O(log N) for each member", "Adds members to a sorted set, or changes their scores.")
            .with_syntax("<key> [NX|XX] [GT|LT] [CH] [INCR] <score> <member> [<score> <member> ...]")
            .with_differences("sorted sets have [limits](collections.md#limits). A score is decimal, and `-0` is `0`.")),
    row("ZCARD", 2, At(1), FAST, Read(sorted::length),
        &doc(DocGroup::SortedSet, "1.2.0", "O(1)", "Returns the number of members in a sorted set.")
            .with_syntax("<key>")),
    row("ZCOUNT", 4, At(1), FAST, Read(zrange::count_by_score),
        &doc(DocGroup::SortedSet, "2.0.0", "O(log N)", "Returns the number of members within a range of scores.")
            .with_syntax("<key> <min> <max>")),
    row("ZINCRBY", 4, At(1), FAST_OOM, Write(sorted::increment),
        &doc(DocGroup::SortedSet, "1.2.0", "O(log N)", "Adds a number to a member's score. A missing member counts as 0.")
            .with_syntax("<key> <increment> <member>")),
    row("ZLEXCOUNT", 4, At(1), FAST, Read(zrange::count_by_name),
        &doc(DocGroup::SortedSet, "2.8.9", "O(log N)", "Returns the number of members within a range of names.")
            .with_syntax("<key> <min> <max>")
            .with_differences("if scores differ, the edges are looked up among the members with the lowest score.")),
    row("ZMSCORE", -3, At(1), FAST, Read(sorted::scores),
        &doc(DocGroup::SortedSet, "6.2.0", "O(log N) for each member", "Returns the scores of several members.")
            .with_syntax("<key> <member> [<member> ...]")),
    row("ZPOPMAX", -2, At(1), FAST, Write(sorted::pop_highest),
        &doc(DocGroup::SortedSet, "5.0.0", "O(log N) for each member", "Removes the members with the highest scores, and returns them.")
            .with_syntax("<key> [<count>]")),
    row("ZPOPMIN", -2, At(1), FAST, Write(sorted::pop_lowest),
        &doc(DocGroup::SortedSet, "5.0.0", "O(log N) for each member", "Removes the members with the lowest scores, and returns them.")
            .with_syntax("<key> [<count>]")),
    row("ZRANDMEMBER", -2, At(1), NONE, Read(sorted::sample),
        &doc(DocGroup::SortedSet, "6.2.0", "O(log N) for each member",
            "Returns random members of a sorted set. With a negative count they may repeat.")
            .with_syntax("<key> [<count> [WITHSCORES]]")
            .with_differences("scripts cannot call it.")),
    row("ZRANGE", -4, At(1), NONE, Read(zrange::any),
        &doc(DocGroup::SortedSet, "1.2.0", "O(log N + M) for M members", "Returns the members within a range of ranks, scores or names.")
            .with_syntax("<key> <start> <stop> [BYSCORE|BYLEX] [REV] [LIMIT <offset> <count>] [WITHSCORES]")),
    row("ZRANGEBYLEX", -4, At(1), NONE, Read(zrange::by_name),
        &doc(DocGroup::SortedSet, "2.8.9", "O(log N + M) for M members", "Returns the members within a range of names.")
            .with_syntax("<key> <min> <max> [LIMIT <offset> <count>]")
            .with_differences("if scores differ, the edges are looked up among the members with the lowest score.")),
    row("ZRANGEBYSCORE", -4, At(1), NONE, Read(zrange::by_score),
        &doc(DocGroup::SortedSet, "1.0.5", "O(log N + M) for M members", "Returns the members within a range of scores.")
            .with_syntax("<key> <min> <max> [WITHSCORES] [LIMIT <offset> <count>]")),
    row("ZRANGESTORE", -5, Both(1), OOM, Write(zrange::store),
        &doc(DocGroup::SortedSet, "6.2.0", "O(log N) for each member",
            "Replaces a sorted set by a range of another, and returns its size.")
            .with_syntax("<destination> <source> <start> <stop> [BYSCORE|BYLEX] [REV] [LIMIT <offset> <count>]")
            .with_differences("both keys must be in one shard. A key of another type is not replaced: the reply is WRONGTYPE.")),
    row("ZRANK", -3, At(1), FAST, Read(sorted::rank),
        &doc(DocGroup::SortedSet, "2.0.0", "O(log N)", "Returns the rank of a member, from the lowest score.")
            .with_syntax("<key> <member> [WITHSCORE]")),
    row("ZREM", -3, At(1), FAST, Write(sorted::remove),
        &doc(DocGroup::SortedSet, "1.2.0", "O(log N) for each member", "Removes members from a sorted set, and returns their number.")
            .with_syntax("<key> <member> [<member> ...]")),
    row("ZREMRANGEBYLEX", 4, At(1), NONE, Write(zrange::remove_by_name),
        &doc(DocGroup::SortedSet, "2.8.9", "O(log N) for each member", "Removes the members within a range of names.")
            .with_syntax("<key> <min> <max>")
            .with_differences("if scores differ, the edges are looked up among the members with the lowest score.")),
    row("ZREMRANGEBYRANK", 4, At(1), NONE, Write(zrange::remove_by_rank),
        &doc(DocGroup::SortedSet, "2.0.0", "O(log N) for each member", "Removes the members within a range of ranks.")
            .with_syntax("<key> <start> <stop>")),
    row("ZREMRANGEBYSCORE", 4, At(1), NONE, Write(zrange::remove_by_score),
        &doc(DocGroup::SortedSet, "1.2.0", "O(log N) for each member", "Removes the members within a range of scores.")
            .with_syntax("<key> <min> <max>")),
    row("ZREVRANGE", -4, At(1), NONE, Read(zrange::reverse_by_rank),
        &doc(DocGroup::SortedSet, "1.2.0", "O(log N + M) for M members",
            "Returns the members within a range of ranks, from the highest score.")
            .with_syntax("<key> <start> <stop> [WITHSCORES]")),
    row("ZREVRANGEBYLEX", -4, At(1), NONE, Read(zrange::reverse_by_name),
        &doc(DocGroup::SortedSet, "2.8.9", "O(log N + M) for M members",
            "Returns the members within a range of names, in descending order.")
            .with_syntax("<key> <max> <min> [LIMIT <offset> <count>]")
            .with_differences("if scores differ, the edges are looked up among the members with the lowest score.")),
    row("ZREVRANGEBYSCORE", -4, At(1), NONE, Read(zrange::reverse_by_score),
        &doc(DocGroup::SortedSet, "2.2.0", "O(log N + M) for M members",
            "Returns the members within a range of scores, from the highest.")
            .with_syntax("<key> <max> <min> [WITHSCORES] [LIMIT <offset> <count>]")),
    row("ZREVRANK", -3, At(1), FAST, Read(sorted::reverse_rank),
        &doc(DocGroup::SortedSet, "2.0.0", "O(log N)", "Returns the rank of a member, from the highest score.")
            .with_syntax("<key> <member> [WITHSCORE]")),
    row("ZSCAN", -3, At(1), NONE, Read(sorted::scan),
        &doc(DocGroup::SortedSet, "2.8.0", "O(log N) for each member", "Iterates over the members and scores of a sorted set.")
            .with_syntax("<key> <cursor> [MATCH <pattern>] [COUNT <count>]")
            .with_differences("a step examines 128 to 1,000 members, whatever COUNT says.")),
    row("ZSCORE", 3, At(1), FAST, Read(sorted::score),
        &doc(DocGroup::SortedSet, "1.2.0", "O(log N)", "Returns the score of a member.")
            .with_syntax("<key> <member>")),
];
