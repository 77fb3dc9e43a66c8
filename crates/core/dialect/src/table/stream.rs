//! The rows of the commands on streams.

use super::row::Parser::{
    Container, Read, ReadGroup, ReadSelection, ReadStreams, Write, WriteSelection,
};
use super::row::{Row, row};
use crate::commands::{
    xack, xadd, xaddall, xautoclaim, xcfgset, xclaim, xdel, xdelex, xextend, xgroup, xgroup_jobs,
    xgroup_pause, xgroup_policy, xgroup_selections, xinfo, xlen, xnack, xpending, xrange, xread,
    xschedule, xsetid, xtrim,
};
use crate::spec::Keys::{At, None as NoKeys, Streams};
use crate::spec::flags::{BLOCKING, FAST, FAST_OOM, NONE, OOM};
use crate::spec::{DocGroup, Keys, ONLY_WEIR, doc};

#[rustfmt::skip]
pub(super) static ROWS: &[Row] = &[
    row("XACK", -4, At(1), FAST, Write(xack::parse),
        &doc(DocGroup::Stream, "5.0.0", "O(1) for each id", "Removes entries from the pending entries of a group.")
            .with_syntax("<key> <group> <id> [<id> ...]")),
    row("XACKDEL", -6, At(1), FAST, Write(xdelex::ack_delete),
        &doc(DocGroup::Stream, "8.2.0", "O(1) for each id; O(N) in the number of groups with DELREF or ACKED",
            "Acknowledges entries for a group and deletes them, atomically.")
            .with_syntax("<key> <group> IDS <count> <id> [<id> ...] [KEEPREF|DELREF|ACKED]")),
    row("XADD", -5, At(1), FAST_OOM, Write(xadd::parse),
        &doc(DocGroup::Stream, "5.0.0", "O(1), plus O(N) in the number of trimmed entries",
            "Appends an entry to a stream, and creates the stream if it does not exist.")
            .with_syntax("<key> [IFLAST <id>] [NOMKSTREAM] [KEEPREF|DELREF|ACKED] [IDMPAUTO <producer> | IDMP <producer> <request>] [MAXLEN|MINID [=|~] <threshold> [LIMIT <count>]] <*|ms-*|id> <field> <value> [<field> <value> ...]")
            .with_differences("an entry has at most `entry_bytes_max` bytes. Automatic ids come from the leader's clock, which never goes back. The requests of idempotent producers are remembered across failovers and restarts, within [limits](limits.md#streams).")),
    row("XADDALL", -6, At(1), OOM, Write(xaddall::parse),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(1) for each entry",
            "Appends up to 1,000 entries to a stream, all or none, and returns their consecutive ids. FIELDS counts the pairs of one entry. IFLAST and IDMP apply to all entries together.")
            .with_syntax("<key> [IFLAST <id>] [IDMP <producer> <request>] FIELDS <count> <field> <value> [<field> <value> ...] [FIELDS ...]")),
    row("XADDMULTI", -9, Keys::Counted { at: 1, step: 1 }, OOM, Write(xaddall::parse_multi),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(1) for each entry",
            "Appends up to 1,000 entries to up to 16 streams of one slot, all or none, and returns the ids of all entries in order. Each stream may have its own IFLAST, whose error then ends with its key.")
            .with_syntax("<numkeys> <key> [<key> ...] [IDMP <producer> <request>] TO <key> [IFLAST <id>] FIELDS <count> <field> <value> [...] [FIELDS ...] [TO ...]")),
    row("XAUTOCLAIM", -6, At(1), FAST, Write(xautoclaim::parse),
        &doc(DocGroup::Stream, "6.2.0", "O(1) if COUNT is small",
            "Transfers pending entries that have been idle for long to another consumer, starting at an id.")
            .with_syntax("<key> <group> <consumer> <min-idle-ms> <start> [COUNT <count>] [JUSTID]")),
    row("XCFGSET", -2, At(1), FAST, Write(xcfgset::parse),
        &doc(DocGroup::Stream, "8.6.0", "O(N) in the number of ids that no longer fit",
            "Sets for how long a stream remembers the ids of idempotent producers, and how many of each. Ids that it already remembers are kept, unlike in Redis. KEEP-MS, KEEP-BYTES and KEEP-LEN set the retention: the age, size and length beyond which the cluster removes the oldest entries by itself. 0 removes a limit.")
            .with_syntax("<key> [IDMP-DURATION <seconds>] [IDMP-MAXSIZE <requests>] [KEEP-MS <ms>] [KEEP-BYTES <bytes>] [KEEP-LEN <entries>]")
            .with_differences("requests that are remembered already are kept. KEEP-MS, KEEP-BYTES and KEEP-LEN are only in Weir. A stream without own settings uses `stream-idmp-duration` and `stream-idmp-maxsize`, whose defaults are their largest values.")),
    row("XCLAIM", -6, At(1), FAST, Write(xclaim::parse),
        &doc(DocGroup::Stream, "5.0.0", "O(log N) for each id", "Transfers the given pending entries to another consumer of the group.")
            .with_syntax("<key> <group> <consumer> <min-idle-ms> <id> [<id> ...] [IDLE <ms>] [TIME <unix-ms>] [RETRYCOUNT <count>] [FORCE] [JUSTID] [LASTID <id>]")
            .with_differences("a claim whose entries lie in more than 64 MiB of blocks is refused.")),
    row("XDEL", -3, At(1), FAST, Write(xdel::parse),
        &doc(DocGroup::Stream, "5.0.0", "O(1) for each id", "Deletes entries of a stream.")
            .with_syntax("<key> <id> [<id> ...]")),
    row("XDELEX", -5, At(1), FAST, Write(xdelex::delete),
        &doc(DocGroup::Stream, "8.2.0", "O(1) for each id; O(N) in the number of groups with DELREF or ACKED",
            "Deletes entries and reports the result for each. ACKED keeps entries that any group has yet to read or acknowledge.")
            .with_syntax("<key> IDS <count> <id> [<id> ...] [KEEPREF|DELREF|ACKED]")),
    row("XEXTEND", -7, At(1), FAST, Write(xextend::parse),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(1) for each id",
            "Starts ACKWAIT and the idle time anew for those of the entries that the consumer still owns, and returns their ids. It takes no entry from another consumer.")
            .with_syntax("<key> <group> <consumer> IDS <count> <id> [<id> ...]")),
    row("XGROUP", -2, NoKeys, NONE, Container { subcommands: XGROUP, help: xgroup::HELP },
        &doc(DocGroup::Stream, "5.0.0", "Depends on the subcommand", "Container for commands about groups.")),
    row("XINFO", -2, NoKeys, NONE, Container { subcommands: XINFO, help: xinfo::HELP },
        &doc(DocGroup::Stream, "5.0.0", "Depends on the subcommand", "Container for commands that describe streams.")),
    row("XLEN", 2, At(1), FAST, Read(xlen::parse),
        &doc(DocGroup::Stream, "5.0.0", "O(1)", "Returns the number of entries in a stream.")
            .with_syntax("<key>")),
    row("XNACK", -7, At(1), FAST, Write(xnack::parse),
        &doc(DocGroup::Stream, "8.8.0", "O(1) for each id",
            "Releases pending entries. They belong to no consumer until a reader with CLAIM gets them, before any others. A group with a policy delivers them by itself: after SILENT at once, after FAIL with the policy's delay or DELAY. After FATAL it gives them up.")
            .with_syntax("<key> <group> SILENT|FAIL|FATAL IDS <count> <id> [<id> ...] [RETRYCOUNT <count>] [FORCE] [DELAY <ms>] [REASON <text>]")
            .with_differences("DELAY needs a group with a policy. [REASON](groups.md#say-why-it-failed) is kept with the entry.")),
    row("XPENDING", -3, At(1), NONE, Read(xpending::parse),
        &doc(DocGroup::Stream, "5.0.0", "O(1) for the summary; O(N) in the number of returned entries",
            "Returns the pending entries of a group, as a summary or one by one.")
            .with_syntax("<key> <group> [[IDLE <ms>] <start> <end> <count> [<consumer>]]")
            .with_differences("a reply with more than 1,000,000 entries is refused.")),
    row("XRANGE", -4, At(1), NONE, Read(xrange::forward),
        &doc(DocGroup::Stream, "5.0.0", "O(N) in the number of returned entries", "Returns the entries between two ids, oldest first.")
            .with_syntax("<key> <start> <end> [COUNT <count>]")
            .with_differences("a range above 64 MiB is [sent as it is read](guarantees.md#whole-or-not-at-all), and refused in a transaction or script.")),
    row("XREAD", -4, Streams, BLOCKING, ReadStreams(xread::read),
        &doc(DocGroup::Stream, "5.0.0", "O(N) in the number of returned entries",
            "Returns the entries after an id, from one or more streams of any shards. Can block until there are any.")
            .with_syntax("[COUNT <count>] [MAXCOUNT <count>] [MAXSIZE <bytes>] [BLOCK <ms>] STREAMS <key> [<key> ...] <id|$|+> [<id|$|+> ...]")
            .with_differences("streams of several shards can be read together. A blocked client sees a change of the leader as a delay.")),
    row("XREADGROUP", -7, Streams, BLOCKING, ReadGroup(xread::read_group),
        &doc(DocGroup::Stream, "5.0.0", "O(N) in the number of returned entries",
            "Reads as a consumer of a group: new entries, or its own pending ones. Can block until there are new entries. Streams of different shards are read separately, each atomically.")
            .with_syntax("GROUP <group> <consumer> [COUNT <count>] [MAXCOUNT <count>] [MAXSIZE <bytes>] [BLOCK <ms>] [CLAIM <min-idle-ms>] [NOACK] STREAMS <key> [<key> ...] <id|>> [<id|>> ...]")
            .with_differences("deliveries, and the delivery counts of history reads, are on the disks of a majority before the reply. With MAXCOUNT or MAXSIZE, streams of several shards are read one after the other, in their order.")),
    row("XREVRANGE", -4, At(1), NONE, Read(xrange::reverse),
        &doc(DocGroup::Stream, "5.0.0", "O(N) in the number of returned entries", "Returns the entries between two ids, newest first.")
            .with_syntax("<key> <end> <start> [COUNT <count>]")
            .with_differences("a range above 64 MiB is [sent as it is read](guarantees.md#whole-or-not-at-all), and refused in a transaction or script.")),
    row("XSCHEDULE", -6, At(1), FAST_OOM, Write(xschedule::schedule),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(log N) in the number of scheduled entries",
            "Appends an entry when it is due, and returns the name under which it waits. An entry that waits under this name already stays, unless REPLACE is given. After IN or AT in capitals, `name` and `replace` in lower case are fields. MAXWAIT limits how long replacements put the entry off. IDMP makes the command safe to repeat, and names the job. It has no other option of XADD. With EVERY or CRON, which need NAME, it is appended again and again. NOOVERLAP skips its times while a group has yet to finish the last entry.")
            .with_syntax("<key> IN <ms>|AT <unix-ms>|EVERY <ms>|CRON <expression> [TZ <zone>] [NAME <name> [REPLACE [MAXWAIT <ms>]] [NOOVERLAP]|IDMP <producer> <request-id>] <field> <value> [<field> <value> ...]")),
    row("XSCHEDULED", -2, At(1), NONE, Read(xschedule::list),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of returned entries",
            "Returns a cursor for the next call or nil, and scheduled entries in the order in which they are due: each with its name, its due time in Unix milliseconds and its fields.")
            .with_syntax("<key> [AFTER <cursor>] [COUNT <count>]")),
    row("XSETID", -3, At(1), FAST_OOM, Write(xsetid::parse),
        &doc(DocGroup::Stream, "5.0.0", "O(1)", "Sets the last id of a stream, and optionally its counters. For tools that copy streams.")
            .with_syntax("<key> <id> [ENTRIESADDED <count>] [MAXDELETEDID <id>]")),
    row("XTRIM", -4, At(1), NONE, Write(xtrim::parse),
        &doc(DocGroup::Stream, "5.0.0", "O(N) in the number of removed entries; with ~ whole blocks only",
            "Removes the oldest entries of a stream, down to a length or up to an id.")
            .with_syntax("<key> MAXLEN|MINID [=|~] <threshold> [LIMIT <count>] [KEEPREF|DELREF|ACKED]")
            .with_differences("MINID keeps the entries that [ORDERBY](groups.md#order-by-key) has blocked in a group that has read up to that id.")),
    row("XUNSCHEDULE", 3, At(1), FAST, Write(xschedule::unschedule),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(log N) in the number of scheduled entries",
            "Cancels a scheduled entry. Returns 1, or 0 if no entry waits under the name.")
            .with_syntax("<key> <name>")),
];

#[rustfmt::skip]
static XGROUP: &[Row] = &[
    row("CANCEL", -5, At(2), NONE, Write(xgroup_jobs::cancel),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(log N) in the number of the group's jobs",
            "Ends a job of one group, unless it has ended. Returns the state in which it was, as XGROUP STATE does. If that is `running`, the work may still happen.")
            .with_syntax("<key> <group> <id>|IDMP <producer> <request-id> [REASON <text>]")),
    row("CANCELJOBS", -6, At(2), NONE, WriteSelection(xgroup_selections::cancel),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of examined entries, up to 20,000",
            "Cancels the next jobs that a selection matches. Returns a cursor for the next call or nil, and how many it has cancelled. With DRYRUN it only counts.")
            .with_syntax("<key> <group> [STATE <state>] [HAVING <field>[=<value>]] [CONTAINING <text>] [RANGE <start> <end>] [AFTER <cursor>] [REASON <text>] [DRYRUN]")),
    row("COMPLETE", -6, At(2), NONE, Write(xgroup_jobs::complete),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(log N) in the number of the group's outcomes",
            "Acknowledges one entry, as XACK does. A group with KEEPOUTCOMES keeps the result. With a consumer, only if that still owns the entry.")
            .with_syntax("<key> <group> [<consumer>] <id> <result>")),
    row("CREATE", -5, At(2), OOM, Write(xgroup::create),
        &doc(DocGroup::Stream, "5.0.0", "O(1)", "Creates a group that reads from an id on, or from the end with $.")
            .with_syntax("<key> <group> <id|$> [MKSTREAM] [ENTRIESREAD <count>]")),
    row("CREATECONSUMER", 5, At(2), OOM, Write(xgroup::create_consumer),
        &doc(DocGroup::Stream, "6.2.0", "O(1)", "Creates a consumer in a group. Reading creates it as well.")
            .with_syntax("<key> <group> <consumer>")),
    row("DELCONSUMER", 5, At(2), NONE, Write(xgroup::delete_consumer),
        &doc(DocGroup::Stream, "5.0.0", "O(N) in the number of the consumer's pending entries",
            "Deletes a consumer and its pending entries, which are never delivered again. A group with a policy delivers them to other consumers.")
            .with_syntax("<key> <group> <consumer>")),
    row("DESTROY", 4, At(2), NONE, Write(xgroup::destroy),
        &doc(DocGroup::Stream, "5.0.0", "O(N) in the number of pending entries",
            "Deletes a group with its consumers and pending entries.")
            .with_syntax("<key> <group>")),
    row("GETPOLICY", 4, At(2), NONE, Read(xgroup_policy::get),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(1)", "Returns the policy of a group, or nil if it has none.")
            .with_syntax("<key> <group>")),
    row("HOLDS", -4, At(2), NONE, Read(xgroup_pause::holds),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of keys that block entries",
            "Returns what holds a group back: its pause, the number of entries that are blocked by ORDERBY, and the keys that block most, each with its pending entry and its count. LARGEST adds the keys of FAIRBY with the most blocked entries.")
            .with_syntax("<key> <group> [COUNT <count>] [LARGEST]")),
    row("JOBS", -4, At(2), NONE, ReadSelection(xgroup_selections::jobs),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of examined entries, up to 20,000",
            "Returns a cursor for the next call or nil, and the next jobs that a selection matches: each with its id, its state and its fields.")
            .with_syntax("<key> <group> [STATE <state>] [HAVING <field>[=<value>]] [CONTAINING <text>] [RANGE <start> <end>] [AFTER <cursor>] [COUNT <count>]")),
    row("PAUSE", -4, At(2), NONE, Write(xgroup_pause::pause),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(1)",
            "Stops the deliveries of a group, for a time or until XGROUP RESUME. Its readers find nothing.")
            .with_syntax("<key> <group> [FOR <ms>]")),
    row("REASONS", -4, At(2), NONE, Read(xnack::reasons),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of returned reasons",
            "Returns the pending entries that were given back with a reason, each with its last one.")
            .with_syntax("<key> <group> [<start> <end>]")),
    row("REDRIVE", -6, At(2), OOM, Write(xgroup_policy::redrive),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(1) for each id",
            "Makes entries of a dead-letter stream pending again, for the groups that gave them up. ADDMISSING adds those anew that no longer exist; the stream's other groups skip them. With AFRESH, the jobs don't get their saved values back.")
            .with_syntax("<dead-letter-key> [ADDMISSING] [AFRESH] IDS <numids> <id> [<id> ...] | RANGE <start> <end>")),
    row("REDRIVEJOBS", -4, At(2), OOM, WriteSelection(xgroup_selections::redrive),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(N) in the number of examined dead letters, up to 20,000",
            "Redrives the next dead letters of a group that a selection matches. Returns a cursor for the next call or nil, how many it has redriven, and how many stay.")
            .with_syntax("<key> <group> [HAVING <field>[=<value>]] [CONTAINING <text>] [RANGE <start> <end>] [AFTER <cursor>] [ADDMISSING] [AFRESH]")),
    row("RESUME", 4, At(2), NONE, Write(xgroup_pause::resume),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(1)", "Ends the pause of a group.")
            .with_syntax("<key> <group>")),
    row("SAVE", 7, At(2), NONE, Write(xgroup_jobs::save),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(log N) in the number of the group's saved values",
            "Saves a value of up to 8 KiB for a job that the consumer owns, and extends its time as XEXTEND does. Returns 1, or 0 if the consumer has lost the job, or 2 if a full node has only extended it.")
            .with_syntax("<key> <group> <consumer> <id> <value>")),
    row("SETID", -5, At(2), NONE, Write(xgroup::set_id),
        &doc(DocGroup::Stream, "5.0.0", "O(1)", "Sets the last delivered id of a group.")
            .with_syntax("<key> <group> <id|$> [ENTRIESREAD <count>]")),
    row("SETPOLICY", -4, At(2), OOM, Write(xgroup_policy::set),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(1)",
            "Sets when a group delivers pending entries again, when it gives them up, and what holds deliveries back. Without options the group has no policy, as in Redis.")
            .with_syntax("<key> <group> [ACKWAIT <ms>] [BACKOFF <ms>[,<ms>...]] [[MAXDELIVER <n>] DEADLETTER <key>] [PROTECT|NOPROTECT] [ORDERBY <field>] [MAXPENDING <n>] [JITTER <percent>] [FAIRBY <field> [PERKEY <n>]] [RATE <n> <ms>] [MAXBACKLOG <n>] [PRIORITYBY <field>] [KEEPOUTCOMES <ms>] [STARTWITHIN <ms>|NEWESTWINS]")),
    row("STATE", -5, At(2), BLOCKING, ReadStreams(xgroup_jobs::state),
        &doc(DocGroup::Stream, ONLY_WEIR, "O(log N) in the number of the group's jobs",
            "Returns the state of a job: scheduled, waiting, running, retrying, parked, done, dead, cancelled or unknown, and its saved value. In a group with KEEPOUTCOMES, it can block until the job has ended, or with SEEN until it has another version.")
            .with_syntax("<key> <group> <id>|IDMP <producer> <request-id> [SEEN <version>] [BLOCK <ms>]")),
];

#[rustfmt::skip]
static XINFO: &[Row] = &[
    row("CONSUMERS", 4, At(2), NONE, Read(xinfo::consumers),
        &doc(DocGroup::Stream, "5.0.0", "O(1) for each consumer", "Lists the consumers of a group.")
            .with_syntax("<key> <group>")
            .with_differences("only the leader records the seen-time, so a failover resets it.")),
    row("GROUPS", 3, At(2), NONE, Read(xinfo::groups),
        &doc(DocGroup::Stream, "5.0.0", "O(1) for each group", "Lists the groups of a stream.")
            .with_syntax("<key>")
            .with_differences("the lag is always a number: Weir counts it where Redis returns nil. `compat-version 7.2` restores nil.")),
    row("STREAM", -3, At(2), NONE, Read(xinfo::stream),
        &doc(DocGroup::Stream, "5.0.0", "O(1); with FULL O(N) in the number of returned items",
            "Describes a stream; with FULL also its entries, groups and pending entries.")
            .with_syntax("<key> [FULL [COUNT <count>]]")
            .with_differences("a reply above the [limits of one read](limits.md#streams) is refused. `compat-version 7.2` returns the fields of that version.")),
];
