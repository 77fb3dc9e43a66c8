//! The rows of the commands that need the port's state, or that no script may call. [`dialect::table`] has the others.

use dialect::spec::Keys::{From, None as NoKeys};
use dialect::spec::flags::{ADMIN, BLOCKING, FAST, MANAGES, NO_AUTH, NONE};
use dialect::spec::{DocGroup, Keys, ONLY_WEIR, doc};

use super::row::Handler::{Container, Local, Script, Transaction, WaitReplicas};
use super::row::{Control, Row, row};
use super::subcommands;
use crate::commands::{cluster, connection, info, pubsub, script, server, wait};

const OF_SCRIPT: Keys = Keys::Counted { at: 2, step: 1 };

#[rustfmt::skip]
pub(super) static ROWS: &[Row] = &[
    row("ASKING", 1, NoKeys, FAST, Local(cluster::asking),
        &doc(DocGroup::Cluster, "3.0.0", "O(1)", "Does nothing: Weir never redirects with ASK, not even while a shard is split.")),
    row("AUTH", -2, NoKeys, NO_AUTH, Local(connection::auth),
        &doc(DocGroup::Connection, "1.0.0", "O(1)", "Authenticates the connection, as a user or as `default`.")
            .with_syntax("[<user>] <password>")),
    row("BGSAVE", -1, NoKeys, ADMIN, Local(server::save_in_background),
        &doc(DocGroup::Server, "1.0.0", "O(1)", "Reports that every acknowledged write is on disk already.")
            .with_syntax("[SCHEDULE]")),
    row("CLIENT", -2, NoKeys, NONE, Container(subcommands::CLIENT),
        &doc(DocGroup::Connection, "2.4.0", "Depends on the subcommand", "Container for commands about connections.")),
    row("CLUSTER", -2, NoKeys, NONE, Container(subcommands::CLUSTER),
        &doc(DocGroup::Cluster, "3.0.0", "Depends on the subcommand", "Container for commands about the cluster.")),
    row("CONFIG", -2, NoKeys, NONE, Container(subcommands::CONFIG),
        &doc(DocGroup::Server, "2.0.0", "Depends on the subcommand", "Container for commands about settings.")),
    row("DEBUG", -2, NoKeys, ADMIN, Container(subcommands::DEBUG),
        &doc(DocGroup::Server, "1.0.0", "O(1)", "Container for commands that tests of client libraries use. Release builds refuse them.")),
    row("DISCARD", 1, NoKeys, FAST, Transaction(Control::Discard),
        &doc(DocGroup::Transactions, "2.0.0", "O(N) in the number of queued requests",
            "Discards the queued requests and forgets the watched keys.")),
    row("ECHO", 2, NoKeys, FAST, Local(connection::echo),
        &doc(DocGroup::Connection, "1.0.0", "O(1)", "Returns the given message.")
            .with_syntax("<message>")),
    row("EVAL", -3, OF_SCRIPT, NONE, Script(script::eval),
        &doc(DocGroup::Scripting, "2.6.0", "Depends on the script", "Runs a Lua script as one atomic command.")
            .with_syntax("<script> <count> [<key> ...] [<argument> ...]")
            .with_differences("runs [a subset of Lua](scripts.md), on the keys of one shard.")),
    row("EVALSHA", -3, OF_SCRIPT, NONE, Script(script::eval_sha),
        &doc(DocGroup::Scripting, "2.6.0", "Depends on the script", "Runs a script that this node knows, by its SHA-1 hash.")
            .with_syntax("<sha1> <count> [<key> ...] [<argument> ...]")
            .with_differences("as `EVAL`. Each node has its own scripts.")),
    row("EVALSHA_RO", -3, OF_SCRIPT, NONE, Script(script::eval_sha_ro),
        &doc(DocGroup::Scripting, "7.0.0", "Depends on the script", "Runs a script that may only read, by its SHA-1 hash.")
            .with_syntax("<sha1> <count> [<key> ...] [<argument> ...]")
            .with_differences("as `EVAL_RO`.")),
    row("EVAL_RO", -3, OF_SCRIPT, NONE, Script(script::eval_ro),
        &doc(DocGroup::Scripting, "7.0.0", "Depends on the script", "Runs a Lua script that may only read.")
            .with_syntax("<script> <count> [<key> ...] [<argument> ...]")
            .with_differences("as `EVAL`. The leader runs it, and it takes a log entry.")),
    row("EXEC", 1, NoKeys, NONE, Transaction(Control::Exec),
        &doc(DocGroup::Transactions, "1.2.0", "Depends on the queued requests",
            "Executes the queued requests atomically, as one log entry of one shard. All keys must be in that shard.")),
    row("FUNCTION", -2, NoKeys, NONE, Container(subcommands::FUNCTION),
        &doc(DocGroup::Server, "7.0.0", "O(1)", "Container for commands about functions. Weir has none.")),
    row("HELLO", -1, NoKeys, NO_AUTH, Local(connection::hello),
        &doc(DocGroup::Connection, "6.0.0", "O(1)", "Selects RESP2 or RESP3; can also authenticate and name the connection.")
            .with_syntax("[2|3 [AUTH <user> <password>] [SETNAME <name>]]")),
    row("INFO", -1, NoKeys, NONE, Local(info::info),
        &doc(DocGroup::Server, "1.0.0", "O(1)", "Returns information and statistics about this node.")
            .with_syntax("[<section> ...]")
            .with_differences("the figures are those of this node. `used_memory` is the part of `maxmemory` (`limits.memory`) that can't be freed at once: pending requests and replies, and writes since the last checkpoint. `used_memory_rss` is the whole process. `state_memory` is what the shards hold, up to `state_memory_limit`. Other connected nodes are listed as replicas. Fields that Weir doesn't count are missing.")),
    row("LASTSAVE", 1, NoKeys, FAST, Local(server::last_save),
        &doc(DocGroup::Server, "1.0.0", "O(1)", "Returns the current time: every acknowledged write is on disk already.")),
    row("LATENCY", -2, NoKeys, NONE, Container(subcommands::LATENCY),
        &doc(DocGroup::Server, "2.8.13", "Depends on the subcommand", "Container for commands about slow requests.")),
    row("MEMORY", -2, NoKeys, NONE, Container(subcommands::MEMORY),
        &doc(DocGroup::Server, "4.0.0", "Depends on the subcommand", "Container for commands about memory.")),
    row("MODULE", -2, NoKeys, NONE, Container(subcommands::MODULE),
        &doc(DocGroup::Server, "4.0.0", "O(1)", "Container for commands about modules. Weir has none.")),
    row("MONITOR", 1, NoKeys, MANAGES, Local(server::monitor),
        &doc(DocGroup::Server, "1.0.0", "O(N) in the number of monitoring clients, for each request",
            "Streams every request to this node, without passwords.")
            .with_differences("it shows only requests to this node. A client that reads too slowly is closed.")),
    row("MULTI", 1, NoKeys, FAST, Transaction(Control::Multi),
        &doc(DocGroup::Transactions, "1.2.0", "O(1)", "Starts a transaction: later requests are queued until EXEC.")),
    row("OBJECT", -2, NoKeys, NONE, Container(subcommands::OBJECT),
        &doc(DocGroup::Generic, "2.2.3", "Depends on the subcommand", "Container for commands about the internals of keys.")),
    row("PING", -1, NoKeys, FAST, Local(connection::ping),
        &doc(DocGroup::Connection, "1.0.0", "O(1)", "Returns PONG, or the given message.")
            .with_syntax("[<message>]")),
    row("PSUBSCRIBE", -2, NoKeys, NONE, Local(pubsub::subscribe_by_pattern),
        &doc(DocGroup::PubSub, "2.0.0", "O(log N) in the number of subscriptions, for each pattern",
            "Subscribes to all channels that match a pattern.")
            .with_syntax("<pattern> [<pattern> ...]")
            .with_differences("messages arrive from every node.")),
    row("PUBLISH", 3, NoKeys, FAST, Local(pubsub::publish),
        &doc(DocGroup::PubSub, "2.0.0", "O(N) in the number of subscribers and patterns at each node",
            "Sends a message to the subscribers of a channel at every connected node. Returns the number of subscribers at this node.")
            .with_syntax("<channel> <message>")
            .with_differences("the channels of [Sentinel's events](../guides/coming-from-redis.md#sentinel) are refused. A message reaches subscribers at every node, and the reply counts those at this node.")),
    row("PUBSUB", -2, NoKeys, NONE, Container(subcommands::PUBSUB),
        &doc(DocGroup::PubSub, "2.8.0", "Depends on the subcommand",
            "Container for commands about subscriptions: at all nodes, or on the cluster port at this node.")),
    row("PUNSUBSCRIBE", -1, NoKeys, NONE, Local(pubsub::unsubscribe_by_pattern),
        &doc(DocGroup::PubSub, "2.0.0", "O(log N) in the number of subscriptions, for each pattern",
            "Ends subscriptions to patterns: the given ones, or all.")
            .with_syntax("[<pattern> ...]")),
    row("QUIT", -1, NoKeys, NO_AUTH, Local(connection::quit),
        &doc(DocGroup::Connection, "1.0.0", "O(1)", "Closes the connection after its replies are sent.")),
    row("READONLY", 1, NoKeys, FAST, Local(cluster::read_only),
        &doc(DocGroup::Cluster, "3.0.0", "O(1)", "Allows this node to answer reads from its own, possibly older, replica.")
            .with_differences("reads that may block are still answered by the leader.")),
    row("READWRITE", 1, NoKeys, FAST, Local(cluster::read_write),
        &doc(DocGroup::Cluster, "3.0.0", "O(1)", "Sends reads to the leaders again.")),
    row("RESET", 1, NoKeys, NO_AUTH, Local(connection::reset),
        &doc(DocGroup::Connection, "6.2.0", "O(1)", "Resets the connection to the state of a new one.")),
    row("ROLE", 1, NoKeys, FAST, Local(server::role),
        &doc(DocGroup::Server, "2.8.12", "O(N) in the number of nodes",
            "Reports this node as a master and the other connected nodes as its replicas.")),
    row("SAVE", 1, NoKeys, ADMIN, Local(server::save),
        &doc(DocGroup::Server, "1.0.0", "O(1)", "Returns OK: every acknowledged write is on disk already.")),
    row("SCRIPT", -2, NoKeys, NONE, Container(subcommands::SCRIPT),
        &doc(DocGroup::Scripting, "2.6.0", "Depends on the subcommand", "The scripts that this node knows.")),
    row("SELECT", 2, NoKeys, FAST, Local(connection::select),
        &doc(DocGroup::Connection, "1.0.0", "O(1)", "Selects database 0, the only one.")
            .with_syntax("0")
            .with_differences("there is one database. After the error for another one, commands on keys are refused until the connection selects 0.")),
    row("SENTINEL", -2, NoKeys, NONE, Container(subcommands::SENTINEL),
        &doc(DocGroup::Sentinel, "2.8.4", "O(N) in the number of shards", "Container for the questions of Sentinel's clients.")),
    row("SHUTDOWN", -1, NoKeys, MANAGES, Local(server::shut_down),
        &doc(DocGroup::Server, "1.0.0", "O(N) in the number of shards",
            "Stops this node as SIGTERM does. Other nodes take over its leaderships first.")
            .with_syntax("[NOSAVE|SAVE] [NOW] [FORCE]")
            .with_differences("there is nothing to save. The node first hands its leaderships over to other nodes.")),
    row("SLOWLOG", -2, NoKeys, NONE, Container(subcommands::SLOWLOG),
        &doc(DocGroup::Server, "2.2.12", "Depends on the subcommand", "Container for commands about the slow log.")),
    row("SPUBLISH", 3, NoKeys, FAST, Local(pubsub::publish),
        &doc(DocGroup::PubSub, "7.0.0", "O(N) in the number of subscribers at each node",
            "Sends a message to the subscribers of SSUBSCRIBE at every connected node.")
            .with_syntax("<channel> <message>")
            .with_differences("channels have no slots: the message reaches subscribers at every node.")),
    row("SSUBSCRIBE", -2, NoKeys, NONE, Local(pubsub::subscribe_sharded),
        &doc(DocGroup::PubSub, "7.0.0", "O(log N) in the number of subscriptions, for each channel",
            "Subscribes to channels of SPUBLISH, which are separate from those of PUBLISH.")
            .with_syntax("<channel> [<channel> ...]")
            .with_differences("channels have no slots: every node accepts the subscription.")),
    row("SUBSCRIBE", -2, NoKeys, NONE, Local(pubsub::subscribe),
        &doc(DocGroup::PubSub, "2.0.0", "O(log N) in the number of subscriptions, for each channel",
            "Subscribes to channels. Messages arrive from every node.")
            .with_syntax("<channel> [<channel> ...]")
            .with_differences("messages arrive from every node.")),
    row("SUNSUBSCRIBE", -1, NoKeys, NONE, Local(pubsub::unsubscribe_sharded),
        &doc(DocGroup::PubSub, "7.0.0", "O(log N) in the number of subscriptions, for each channel",
            "Ends subscriptions of SSUBSCRIBE: the given ones, or all.")
            .with_syntax("[<channel> ...]")),
    row("TIME", 1, NoKeys, FAST, Local(info::time),
        &doc(DocGroup::Server, "2.6.0", "O(1)", "Returns this node's clock: Unix time in seconds, and microseconds of that second.")),
    row("UNSUBSCRIBE", -1, NoKeys, NONE, Local(pubsub::unsubscribe),
        &doc(DocGroup::PubSub, "2.0.0", "O(log N) in the number of subscriptions, for each channel",
            "Ends subscriptions to channels: the given ones, or all.")
            .with_syntax("[<channel> ...]")),
    row("UNWATCH", 1, NoKeys, FAST, Transaction(Control::Unwatch),
        &doc(DocGroup::Transactions, "2.2.0", "O(1)", "Forgets the watched keys.")),
    row("WAIT", 3, NoKeys, BLOCKING, WaitReplicas(wait::wait),
        &doc(DocGroup::Connection, "3.0.0", "O(N) in the number of shards written to",
            "Waits until a number of followers have synced the writes of this connection, and returns how many have.")
            .with_syntax("<replicas> <milliseconds>")
            .with_differences("every acknowledged write is on the disks of a majority already. The reply counts the followers that have synced it.")),
    row("WAITAOF", 4, NoKeys, BLOCKING, WaitReplicas(wait::wait_aof),
        &doc(DocGroup::Connection, "7.2.0", "O(N) in the number of shards written to",
            "Waits as WAIT does, and also reports the leader's own disk.")
            .with_syntax("<0|1> <replicas> <milliseconds>")
            .with_differences("as WAIT; the leader's disk always has the writes.")),
    row("WATCH", -2, From(1), FAST, Transaction(Control::Watch),
        &doc(DocGroup::Transactions, "2.2.0", "O(1) for each key",
            "Makes the next EXEC fail if any of these keys changes before it, its groups and pending entries included. A change of the leader does not end the watch. All keys must be in one shard.")
            .with_syntax("<key> [<key> ...]")
            .with_differences("a key that did not exist, was created and was deleted again counts as unchanged.")),
    row("XDEFAULTS", -2, NoKeys, NONE, Container(subcommands::XDEFAULTS),
        &doc(DocGroup::Stream, ONLY_WEIR, "Depends on the subcommand",
            "Container for commands about the defaults of streams, by key prefix.")),
];
