//! The rows of the subcommands of the port's own commands.

use dialect::spec::Keys::{At, None as NoKeys};
use dialect::spec::flags::{ADMIN, AUDITED, FAST, MANAGES, NONE};
use dialect::spec::{DocGroup, ONLY_WEIR, doc};

use super::row::Handler::{Configure, Defaults, Local, Read, ReadSlot};
use super::row::{Row, help, row};
use crate::commands::{
    client, cluster, config, latency, object, pubsub, script, sentinel, server, slowlog, xdefaults,
};

#[rustfmt::skip]
pub(super) static CLIENT: &[Row] = &[
    row("CACHING", 3, NoKeys, NONE, Local(client::caching),
        &doc(DocGroup::Connection, "6.0.0", "O(1)", "Returns an error: Weir does not support client-side caching.")
            .with_syntax("YES|NO")
            .with_differences("after `CLIENT TRACKING ON OPTIN`, the command or transaction that follows YES is refused, too, so that a client which ignores the error caches nothing.")),
    row("GETNAME", 2, NoKeys, FAST, Local(client::get_name),
        &doc(DocGroup::Connection, "2.6.9", "O(1)", "Returns the name of this connection.")),
    row("GETREDIR", 2, NoKeys, FAST, Local(client::get_redirection),
        &doc(DocGroup::Connection, "6.0.0", "O(1)", "Returns -1: Weir does not support client-side caching.")),
    help(client::help),
    row("ID", 2, NoKeys, FAST, Local(client::id),
        &doc(DocGroup::Connection, "5.0.0", "O(1)", "Returns the id of this connection.")),
    row("INFO", 2, NoKeys, NONE, Local(client::info),
        &doc(DocGroup::Connection, "6.2.0", "O(1)", "Describes this connection.")),
    row("KILL", -3, NoKeys, AUDITED, Local(client::kill),
        &doc(DocGroup::Connection, "2.4.0", "O(N) in the number of connections", "Closes connections of this node.")
            .with_syntax("<ip:port> | [ID <id>] [ADDR <ip:port>] [LADDR <ip:port>] [TYPE <type>] [USER <name>] [MAXAGE <seconds>] [SKIPME yes|no]")
            .with_differences("only connections of this node are closed.")),
    row("LIST", -2, NoKeys, NONE, Local(client::list),
        &doc(DocGroup::Connection, "2.4.0", "O(N) in the number of connections", "Describes the connections of this node.")
            .with_syntax("[TYPE normal|master|replica|pubsub] [ID <id> ...]")
            .with_differences("only connections of this node are listed.")),
    row("NO-EVICT", 3, NoKeys, FAST, Local(client::on_off),
        &doc(DocGroup::Connection, "7.0.0", "O(1)", "Returns OK and does nothing: connections are never evicted.")
            .with_syntax("ON|OFF")),
    row("NO-TOUCH", 3, NoKeys, FAST, Local(client::on_off),
        &doc(DocGroup::Connection, "7.2.0", "O(1)", "Returns OK and does nothing: keys have no access times.")
            .with_syntax("ON|OFF")),
    row("PAUSE", -3, NoKeys, AUDITED, Local(client::pause),
        &doc(DocGroup::Connection, "3.0.0", "O(1)", "Holds back new requests to this node for a while, all of them or only writes.")
            .with_syntax("<milliseconds> [WRITE|ALL]")
            .with_differences("only this node is paused. CLIENT UNPAUSE is never held back.")),
    row("REPLY", 3, NoKeys, FAST, Local(client::reply),
        &doc(DocGroup::Connection, "3.2.0", "O(1)", "Turns replies to this connection on or off.")
            .with_syntax("ON|OFF|SKIP")),
    row("SETINFO", 4, NoKeys, FAST, Local(client::set_info),
        &doc(DocGroup::Connection, "7.2.0", "O(1)", "Sets the name or version of the client library, for CLIENT LIST.")
            .with_syntax("LIB-NAME|LIB-VER <text>")),
    row("SETNAME", 3, NoKeys, FAST, Local(client::set_name),
        &doc(DocGroup::Connection, "2.6.9", "O(1)", "Sets the name of this connection.")
            .with_syntax("<name>")),
    row("TRACKING", -3, NoKeys, NONE, Local(client::tracking),
        &doc(DocGroup::Connection, "6.0.0", "O(1)", "Accepts only OFF and ON OPTIN: Weir does not support client-side caching.")
            .with_syntax("ON|OFF ...")
            .with_differences("`ON OPTIN` is accepted for clients that send it at every connection, but no key is tracked. Any other form of ON returns an error.")),
    row("TRACKINGINFO", 2, NoKeys, NONE, Local(client::tracking_info),
        &doc(DocGroup::Connection, "6.2.0", "O(1)", "Reports that tracking is off: Weir does not support client-side caching.")),
    row("UNBLOCK", -3, NoKeys, AUDITED, Local(client::unblock),
        &doc(DocGroup::Connection, "5.0.0", "O(log N) in the number of connections", "Ends the blocking request of another connection.")
            .with_syntax("<id> [TIMEOUT|ERROR]")),
    row("UNPAUSE", 2, NoKeys, AUDITED, Local(client::unpause),
        &doc(DocGroup::Connection, "6.2.0", "O(N) in the number of connections", "Ends CLIENT PAUSE.")),
];

#[rustfmt::skip]
pub(super) static CLUSTER: &[Row] = &[
    row("COUNTKEYSINSLOT", 3, NoKeys, NONE, ReadSlot(cluster::count_keys),
        &doc(DocGroup::Cluster, "3.0.0", "O(N) in the keys of its shard", "Returns the number of keys in a slot.")
            .with_syntax("<slot>")
            .with_differences("every node answers for every slot.")),
    row("GETKEYSINSLOT", 4, NoKeys, NONE, ReadSlot(cluster::get_keys),
        &doc(DocGroup::Cluster, "3.0.0", "O(N) in the keys of its shard", "Returns keys of a slot.")
            .with_syntax("<slot> <count>")
            .with_differences("every node answers for every slot.")),
    row("HELP", 2, NoKeys, NONE, Local(cluster::help),
        &doc(DocGroup::Cluster, "5.0.0", "O(1)", "Lists the subcommands.")),
    row("INFO", 2, NoKeys, NONE, Local(cluster::info),
        &doc(DocGroup::Cluster, "3.0.0", "O(N) in the number of shards", "Returns the state of the cluster.")),
    row("KEYSLOT", 3, NoKeys, NONE, Local(cluster::key_slot),
        &doc(DocGroup::Cluster, "3.0.0", "O(N) in the bytes of the key", "Returns the slot of a key.")
            .with_syntax("<key>")),
    row("LINKS", 2, NoKeys, NONE, Local(cluster::links),
        &doc(DocGroup::Cluster, "7.0.0", "O(N) in the number of nodes", "Lists this node's connections to other nodes.")),
    row("MYID", 2, NoKeys, NONE, Local(cluster::my_id),
        &doc(DocGroup::Cluster, "3.0.0", "O(1)", "Returns the id of this node.")),
    row("MYSHARDID", 2, NoKeys, NONE, Local(cluster::my_shard_id),
        &doc(DocGroup::Cluster, "7.2.0", "O(N) in the number of shards", "Returns the id of the first shard that this node leads.")),
    row("NODES", 2, NoKeys, NONE, Local(cluster::nodes),
        &doc(DocGroup::Cluster, "3.0.0", "O(N) in the number of shards", "Lists the nodes with the slots that they lead.")),
    row("SHARDS", 2, NoKeys, NONE, Local(cluster::shards),
        &doc(DocGroup::Cluster, "7.0.0", "O(N) in the number of shards", "Lists the shards with their slots and nodes.")),
    row("SLOTS", 2, NoKeys, NONE, Local(cluster::slots),
        &doc(DocGroup::Cluster, "3.0.0", "O(N) in the number of shards", "Lists ranges of slots with their nodes.")
            .with_differences("a node can lead some slots and follow for others. If no leader is reachable, the node names itself: it answers once there is a leader.")),
];

#[rustfmt::skip]
pub(super) static CONFIG: &[Row] = &[
    row("GET", -3, NoKeys, NONE, Local(config::get),
        &doc(DocGroup::Server, "2.0.0", "O(N) in the number of settings",
            "Returns the settings whose names match a pattern, under the names that Redis gives them.")
            .with_syntax("<pattern> [<pattern> ...]")
            .with_differences("settings without a meaning in Weir are missing.")),
    help(config::help),
    row("RESETSTAT", 2, NoKeys, AUDITED, Local(config::reset_statistics),
        &doc(DocGroup::Server, "2.0.0", "O(N) in the number of commands", "Sets the counters of INFO to zero at this node.")),
    row("REWRITE", 2, NoKeys, NONE, Local(config::rewrite),
        &doc(DocGroup::Server, "2.8.0", "O(1)",
            "Returns an error: settings are read from the node's configuration file, which Weir never writes.")
            .with_differences("it returns an error.")),
    row("SET", -4, NoKeys, AUDITED, Configure(config::set),
        &doc(DocGroup::Server, "2.0.0", "O(N) in the number of settings",
            "Changes settings. Those that decide how streams are stored or described apply to the whole cluster and are permanent; others apply to this node until it restarts.")
            .with_syntax("<name> <value> [<name> <value> ...]")
            .with_differences("`stream-node-max-entries` (at most 128), `stream-node-max-bytes` (at most 1 MiB), `stream-idmp-duration`, `stream-idmp-maxsize`, `shard-strings-max-bytes`, `shard-collections-max-bytes` and `compat-version` (`newest`, or `7.2` for the replies of that version) apply to the whole cluster and are permanent. All others apply to this node until it restarts. A setting that can't change may be set to its current value. A setting of the whole cluster is refused inside `MULTI`: send it before the transaction.")),
];

#[rustfmt::skip]
pub(super) static DEBUG: &[Row] = &[
    help(server::debug_help),
    row("SLEEP", 3, NoKeys, MANAGES, Local(server::debug_sleep),
        &doc(DocGroup::Server, "1.0.0", "O(1)", "Holds back all requests to this node for a while. Debug builds only.")
            .with_syntax("<seconds>")),
];

#[rustfmt::skip]
pub(super) static FUNCTION: &[Row] = &[
    row("FLUSH", -2, NoKeys, NONE, Local(server::function_flush),
        &doc(DocGroup::Server, "7.0.0", "O(1)", "Returns OK: there are no functions to delete.")
            .with_syntax("[ASYNC|SYNC]")),
    help(server::function_help),
    row("LIST", -2, NoKeys, NONE, Local(server::empty_list),
        &doc(DocGroup::Server, "7.0.0", "O(1)", "Returns an empty list.")
            .with_syntax("[LIBRARYNAME <pattern>] [WITHCODE]")),
];

#[rustfmt::skip]
pub(super) static LATENCY: &[Row] = &[
    row("DOCTOR", 2, NoKeys, ADMIN, Local(latency::doctor),
        &doc(DocGroup::Server, "2.8.13", "O(N) in the number of events", "Describes slow requests in plain text.")),
    help(latency::help),
    row("HISTOGRAM", -2, NoKeys, ADMIN, Local(latency::histogram),
        &doc(DocGroup::Server, "7.0.0", "O(N) in the number of commands", "Returns the distribution of execution times, by command.")
            .with_syntax("[<command> ...]")),
    row("HISTORY", 3, NoKeys, ADMIN, Local(latency::history),
        &doc(DocGroup::Server, "2.8.13", "O(1)", "Returns when an event was slow, and how long it took.")
            .with_syntax("<event>")),
    row("LATEST", 2, NoKeys, ADMIN, Local(latency::latest),
        &doc(DocGroup::Server, "2.8.13", "O(1)", "Returns the latest and the longest occurrence of each event.")),
    row("RESET", -2, NoKeys, MANAGES, Local(latency::reset),
        &doc(DocGroup::Server, "2.8.13", "O(1)", "Deletes the recorded events.")
            .with_syntax("[<event> ...]")),
];

#[rustfmt::skip]
pub(super) static MEMORY: &[Row] = &[
    row("DOCTOR", 2, NoKeys, NONE, Local(object::doctor),
        &doc(DocGroup::Server, "4.0.0", "O(1)", "Describes the use of memory in plain text.")),
    help(object::memory_help),
    row("USAGE", -3, At(2), NONE, Read(object::usage),
        &doc(DocGroup::Server, "4.0.0", "O(N) in the number of blocks and groups",
            "Estimates the size of a key in bytes. Of a stream it counts entries, groups and pending entries; most entries may be on disk only.")
            .with_syntax("<key> [SAMPLES <count>]")
            .with_differences("nothing is sampled.")),
];

#[rustfmt::skip]
pub(super) static MODULE: &[Row] = &[
    help(server::module_help),
    row("LIST", 2, NoKeys, ADMIN, Local(server::empty_list),
        &doc(DocGroup::Server, "4.0.0", "O(1)", "Returns an empty list.")),
];

#[rustfmt::skip]
pub(super) static OBJECT: &[Row] = &[
    row("ENCODING", 3, At(2), NONE, Read(object::encoding),
        &doc(DocGroup::Generic, "2.2.3", "O(1)", "Returns the encoding of a key, such as `stream`.")
            .with_syntax("<key>")
            .with_differences("the encoding follows from the value alone.")),
    row("FREQ", 3, At(2), NONE, Read(object::frequency),
        &doc(DocGroup::Generic, "4.0.0", "O(1)", "Returns an error, as Redis does without an LFU policy: keys have no access counters.")
            .with_syntax("<key>")),
    help(object::object_help),
    row("IDLETIME", 3, At(2), NONE, Read(object::idle_time),
        &doc(DocGroup::Generic, "2.2.3", "O(1)", "Returns 0 if the key exists: keys have no access times.")
            .with_syntax("<key>")),
    row("REFCOUNT", 3, At(2), NONE, Read(object::references),
        &doc(DocGroup::Generic, "2.2.3", "O(1)", "Returns 1 if the key exists.")
            .with_syntax("<key>")),
];

#[rustfmt::skip]
pub(super) static PUBSUB: &[Row] = &[
    row("CHANNELS", -2, NoKeys, NONE, Local(pubsub::channels),
        &doc(DocGroup::PubSub, "2.8.0", "O(N) in the number of channels", "Lists the channels with subscribers.")
            .with_syntax("[<pattern>]")),
    help(pubsub::help),
    row("NUMPAT", 2, NoKeys, NONE, Local(pubsub::count_patterns),
        &doc(DocGroup::PubSub, "2.8.0", "O(N) in the number of patterns", "Returns the number of patterns with subscribers.")),
    row("NUMSUB", -2, NoKeys, NONE, Local(pubsub::count_subscribers),
        &doc(DocGroup::PubSub, "2.8.0", "O(N) in the number of given channels",
            "Returns the number of subscribers of each channel, without those of patterns.")
            .with_syntax("[<channel> ...]")),
    row("SHARDCHANNELS", -2, NoKeys, NONE, Local(pubsub::channels),
        &doc(DocGroup::PubSub, "7.0.0", "O(N) in the number of channels", "Lists the channels of SSUBSCRIBE with subscribers.")
            .with_syntax("[<pattern>]")),
    row("SHARDNUMSUB", -2, NoKeys, NONE, Local(pubsub::count_subscribers),
        &doc(DocGroup::PubSub, "7.0.0", "O(N) in the number of given channels",
            "Returns the number of SSUBSCRIBE subscribers of each channel.")
            .with_syntax("[<channel> ...]")),
];

#[rustfmt::skip]
pub(super) static SCRIPT: &[Row] = &[
    row("EXISTS", -3, NoKeys, NONE, Local(script::exists),
        &doc(DocGroup::Scripting, "2.6.0", "O(1) for each hash", "Returns for each hash whether this node knows its script.")
            .with_syntax("<sha1> [<sha1> ...]")
            .with_differences("the [lock scripts](strings.md#locks) of released libraries exist without being loaded.")),
    row("FLUSH", -2, NoKeys, NONE, Local(script::flush),
        &doc(DocGroup::Scripting, "2.6.0", "O(N) in the number of scripts", "Forgets the scripts that were loaded at this node.")
            .with_syntax("[ASYNC|SYNC]")),
    help(script::help),
    row("LOAD", 3, NoKeys, NONE, Local(script::load),
        &doc(DocGroup::Scripting, "2.6.0", "O(N) in the length of the script", "Loads a script at this node, and returns its hash.")
            .with_syntax("<script>")
            .with_differences("refuses a script outside [the subset of Lua](scripts.md). A node keeps 1,024 scripts, and forgets those of `EVAL` first.")),
];

#[rustfmt::skip]
pub(super) static SENTINEL: &[Row] = &[
    row("GET-MASTER-ADDR-BY-NAME", 3, NoKeys, NONE, Local(sentinel::address),
        &doc(DocGroup::Sentinel, "2.8.4", "O(N) in the number of shards", "Returns the address of a node that can serve.")
            .with_syntax("<name>")
            .with_differences("a node names itself while it can serve: see [Sentinel](../guides/coming-from-redis.md#sentinel).")),
    help(sentinel::help),
    row("MASTER", 3, NoKeys, NONE, Local(sentinel::master),
        &doc(DocGroup::Sentinel, "2.8.4", "O(N) in the number of shards", "Describes a node that can serve as the master.")
            .with_syntax("<name>")
            .with_differences("fields about Sentinel's own monitoring are missing.")),
    row("MASTERS", 2, NoKeys, NONE, Local(sentinel::masters),
        &doc(DocGroup::Sentinel, "2.8.4", "O(N) in the number of shards", "Describes the master once for each of its names.")),
    row("REPLICAS", 3, NoKeys, NONE, Local(sentinel::replicas),
        &doc(DocGroup::Sentinel, "5.0.0", "O(N) in the number of shards", "Lists all nodes but the master as replicas.")
            .with_syntax("<name>")
            .with_differences("these nodes accept writes, too, and call themselves masters.")),
    row("SENTINELS", 3, NoKeys, NONE, Local(sentinel::sentinels),
        &doc(DocGroup::Sentinel, "2.8.4", "O(N) in the number of shards", "Lists the other nodes as sentinels.")
            .with_syntax("<name>")),
    row("SLAVES", 3, NoKeys, NONE, Local(sentinel::replicas),
        &doc(DocGroup::Sentinel, "2.8.0", "O(N) in the number of shards", "The earlier name of SENTINEL REPLICAS.")
            .with_syntax("<name>")),
];

#[rustfmt::skip]
pub(super) static SLOWLOG: &[Row] = &[
    row("GET", -2, NoKeys, ADMIN, Local(slowlog::get),
        &doc(DocGroup::Server, "2.2.12", "O(N) in the number of returned entries", "Returns the newest entries of the slow log.")
            .with_syntax("[<count>]")
            .with_differences("times include the wait for the disks of a majority. The consecutive XADDs of a pipeline that are stored together have one entry, that of the first.")),
    help(slowlog::help),
    row("LEN", 2, NoKeys, ADMIN, Local(slowlog::count),
        &doc(DocGroup::Server, "2.2.12", "O(1)", "Returns the number of entries in the slow log.")),
    row("RESET", 2, NoKeys, MANAGES, Local(slowlog::reset),
        &doc(DocGroup::Server, "2.2.12", "O(N) in the number of entries", "Deletes all entries of the slow log.")),
];

#[rustfmt::skip]
pub(super) static XDEFAULTS: &[Row] = &[
    row("DEL", 3, NoKeys, MANAGES, Defaults(xdefaults::delete),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of prefixes",
            "Deletes the defaults of a prefix, and returns 1 if it had any.")
            .with_syntax("<prefix>")),
    help(xdefaults::help),
    row("LIST", 2, NoKeys, ADMIN, Defaults(xdefaults::list),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of prefixes",
            "Returns the defaults of each prefix, as the arguments of XDEFAULTS SET.")),
    row("SET", -3, NoKeys, MANAGES, Defaults(xdefaults::set),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of prefixes; the streams follow in the background",
            "Replaces the defaults of a prefix, for present and future streams. KEEP-MS, KEEP-BYTES and KEEP-LEN are the retention of those that have none of their own. IDLE-MS deletes a stream after so long without an append. The longest prefix of a key counts, so one without options exempts its keys.")
            .with_syntax("<prefix> [KEEP-MS <ms>] [KEEP-BYTES <bytes>] [KEEP-LEN <entries>] [IDLE-MS <ms>]")),
];
