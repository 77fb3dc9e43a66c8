//! Redis commands that Weir deliberately doesn't have, each with the reason that its error gives.

/// Why a command is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reason {
    OtherTypes,
    Blocking,
    FieldExpiry,
    SeveralSets,
    Scripts,
    OneDatabase,
    RawBytes,
    Replication,
    Modules,
    NoAclFile,
    FixedSlots,
    /// Replicas belong to shards: a node can lead some shards and follow for others.
    ShardReplicas,
    OnlyDiscovery,
    NoStatistics,
    Allocator,
    TestsOnly,
}

impl Reason {
    fn text(self) -> &'static str {
        match self {
            Self::OtherTypes => {
                "Weir has only streams and the basic commands for strings, hashes, sets, sorted sets and lists"
            }
            Self::Blocking => {
                "Weir blocks only on streams; wait with XREADGROUP and BLOCK, or poll with a pop that does not block"
            }
            Self::FieldExpiry => "in Weir only whole keys expire",
            Self::SeveralSets => {
                "across several sets, Weir has only SDIFF, SINTER, SUNION and ZRANGESTORE"
            }
            Self::Scripts => {
                "Weir has no functions, and cannot debug or kill scripts; send scripts with EVAL"
            }
            Self::OneDatabase => {
                "Weir has only database 0; keep applications apart by a prefix of their keys"
            }
            Self::RawBytes => "Weir does not import or export keys as raw bytes",
            Self::Replication => "nodes replicate automatically",
            Self::Modules => "Weir has no modules",
            Self::NoAclFile => "Weir keeps its users in the cluster, not in a file",
            Self::FixedSlots => {
                "the cluster forms itself, and only `weir shards split` moves slots"
            }
            Self::ShardReplicas => "shards have replicas, nodes do not; see CLUSTER SHARDS",
            Self::OnlyDiscovery => "nodes fail over by themselves, and only answer discovery",
            Self::NoStatistics => "Weir has no such statistics; see INFO and the metrics",
            Self::Allocator => "unused memory is freed automatically; see INFO memory",
            Self::TestsOnly => "Weir has no DEBUG command but SLEEP",
        }
    }
}

/// Commands by reason; upper case and sorted.
#[rustfmt::skip]
static COMMANDS: &[(Reason, &[&str])] = &[
    (Reason::OtherTypes, &[
        "ARCOUNT", "ARDEL", "ARDELRANGE", "ARGET", "ARGETRANGE", "ARGREP", "ARINFO", "ARINSERT",
        "ARLASTITEMS", "ARLEN", "ARMGET", "ARMSET", "ARNEXT", "AROP", "ARRING", "ARSCAN", "ARSEEK",
        "ARSET", "BITCOUNT", "BITFIELD", "BITFIELD_RO", "BITOP", "BITPOS", "GEOADD", "GEODIST",
        "GEOHASH", "GEOPOS", "GEORADIUS", "GEORADIUSBYMEMBER", "GEORADIUSBYMEMBER_RO",
        "GEORADIUS_RO", "GEOSEARCH", "GEOSEARCHSTORE", "GETBIT", "GETRANGE", "HGETDEL",
        "INCRBYFLOAT", "INCREX", "LCS", "LINSERT", "LMPOP", "LPOS", "PFADD", "PFCOUNT", "PFDEBUG",
        "PFMERGE", "PFSELFTEST", "SETBIT", "SETRANGE", "SORT", "SORT_RO", "SUBSTR", "VADD", "VCARD",
        "VDIM", "VEMB", "VGETATTR", "VINFO", "VISMEMBER", "VLINKS", "VRANDMEMBER", "VRANGE", "VREM",
        "VSETATTR", "VSIM",
    ]),
    (Reason::Blocking, &[
        "BLMOVE", "BLMPOP", "BLPOP", "BRPOP", "BRPOPLPUSH", "BZMPOP", "BZPOPMAX", "BZPOPMIN",
    ]),
    (Reason::FieldExpiry, &[
        "HEXPIRE", "HEXPIREAT", "HEXPIRETIME", "HGETEX", "HPERSIST", "HPEXPIRE", "HPEXPIREAT",
        "HPEXPIRETIME", "HPTTL", "HSETEX", "HTTL",
    ]),
    (Reason::SeveralSets, &[
        "SDIFFSTORE", "SINTERCARD", "SINTERSTORE", "SMOVE", "SUNIONSTORE", "ZDIFF", "ZDIFFSTORE",
        "ZINTER", "ZINTERCARD", "ZINTERSTORE", "ZMPOP", "ZUNION", "ZUNIONSTORE",
    ]),
    (Reason::Scripts, &["FCALL", "FCALL_RO"]),
    (Reason::OneDatabase, &["MOVE", "SWAPDB"]),
    (Reason::NoStatistics, &["HOTKEYS"]),
    (Reason::RawBytes, &["DUMP", "MIGRATE", "RESTORE", "RESTORE-ASKING"]),
    (Reason::Replication, &[
        "BGREWRITEAOF", "FAILOVER", "PSYNC", "REPLCONF", "REPLICAOF", "SLAVEOF", "SYNC",
    ]),
];

/// Subcommands by container and reason; upper case and sorted.
#[rustfmt::skip]
static SUBCOMMANDS: &[(&str, Reason, &[&str])] = &[
    ("ACL", Reason::NoAclFile, &[
        "LOAD",
    ]),
    ("CLUSTER", Reason::FixedSlots, &[
        "ADDSLOTS", "ADDSLOTSRANGE", "BUMPEPOCH", "DELSLOTS", "DELSLOTSRANGE", "FAILOVER",
        "FLUSHSLOTS", "FORGET", "MEET", "MIGRATION", "REPLICATE", "RESET", "SAVECONFIG",
        "SET-CONFIG-EPOCH", "SETSLOT",
    ]),
    ("CLUSTER", Reason::ShardReplicas, &["REPLICAS", "SLAVES"]),
    ("CLUSTER", Reason::NoStatistics, &["COUNT-FAILURE-REPORTS", "SLOT-STATS"]),
    ("DEBUG", Reason::TestsOnly, &[
        "CHANGE-REPL-ID", "DIGEST", "DIGEST-VALUE", "ERROR", "HTSTATS", "HTSTATS-KEY", "JMAP",
        "LISTPACK", "LOADAOF", "LOG", "OBJECT", "OOM", "PANIC", "POPULATE", "PROTOCOL",
        "QUICKLIST-PACKED-THRESHOLD", "RELOAD", "REPLICATE", "RESTART", "SDSLEN", "SEGFAULT",
        "SET-ACTIVE-EXPIRE", "STREAMS-ENCODING", "STRINGMATCH-LEN", "STRUCTSIZE",
    ]),
    ("FUNCTION", Reason::Scripts, &["DELETE", "DUMP", "KILL", "LOAD", "RESTORE", "STATS"]),
    ("LATENCY", Reason::NoStatistics, &["GRAPH"]),
    ("MEMORY", Reason::Allocator, &["MALLOC-STATS", "PURGE", "STATS"]),
    ("MODULE", Reason::Modules, &["LOAD", "LOADEX", "UNLOAD"]),
    ("SCRIPT", Reason::Scripts, &["DEBUG", "KILL"]),
    ("SENTINEL", Reason::OnlyDiscovery, &[
        "CKQUORUM", "CONFIG", "DEBUG", "FAILOVER", "FLUSHCONFIG", "INFO-CACHE",
        "IS-MASTER-DOWN-BY-ADDR", "MONITOR", "MYID", "PENDING-SCRIPTS", "REMOVE", "RESET", "SET",
        "SIMULATE-FAILURE",
    ]),
];

/// How the commands of Redis's modules start.
static MODULE_PREFIXES: &[&str] =
    &["BF.", "CF.", "CMS.", "FT.", "GRAPH.", "JSON.", "TDIGEST.", "TOPK.", "TS."];

fn has(names: &[&str], name: &[u8]) -> bool {
    names.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
}

/// Why a command is missing. `None` if Redis doesn't have it either, as far as is known here.
pub(crate) fn reason(name: &[u8]) -> Option<&'static str> {
    let has_prefix = |known: &&str| {
        name.get(..known.len()).is_some_and(|prefix| prefix.eq_ignore_ascii_case(known.as_bytes()))
    };
    let found = COMMANDS.iter().find(|(_, names)| has(names, name)).map(|(reason, _)| *reason);
    found
        .or_else(|| MODULE_PREFIXES.iter().any(has_prefix).then_some(Reason::Modules))
        .map(Reason::text)
}

/// Why a subcommand of the command `container` is not supported; [`reason`] does this for commands.
pub(crate) fn reason_of_subcommand(container: &str, name: &[u8]) -> Option<&'static str> {
    let found = SUBCOMMANDS.iter().find(|(of, _, names)| *of == container && has(names, name));
    found.map(|(_, reason, _)| reason.text())
}

/// Why the command or subcommand with this path, such as `blpop` or `function|load`, is not supported.
pub(crate) fn reason_of_path(path: &str) -> Option<&'static str> {
    match path.split_once('|') {
        Some((container, name)) => {
            reason_of_subcommand(&container.to_ascii_uppercase(), name.as_bytes())
        }
        None => reason(path.as_bytes()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{all, lookup};

    #[test]
    fn names_are_sorted_and_no_command_is_both_supported_and_not() {
        for (_, names) in COMMANDS {
            assert!(names.windows(2).all(|pair| pair[0] < pair[1]), "{names:?}");
            for name in *names {
                assert!(lookup(all(), name.as_bytes()).is_none(), "{name} is in both");
            }
        }
        for (container, _, names) in SUBCOMMANDS {
            assert!(names.windows(2).all(|pair| pair[0] < pair[1]), "{names:?}");
            let subcommands = lookup(all(), container.as_bytes()).unwrap().subcommands();
            assert!(!subcommands.is_empty(), "{container} has no subcommands");
            for name in *names {
                assert!(
                    lookup(subcommands, name.as_bytes()).is_none(),
                    "{container} {name} is in both"
                );
            }
        }
    }
}
