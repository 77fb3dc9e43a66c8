//! The table of configuration keys: for each its name, allowed values, default and description.
//! The parser, its error messages and docs/reference/configuration.md read this table, so a key cannot exist
//! without its line on that page.

mod by_name;

pub(super) use by_name::{ENROLMENT, KUBERNETES};

use Allowed::{
    Choice, Flag, Id, ListenAddress, Names, Number, NumberPair, Path, PublicAddress, Size, Text,
};
use Fallback::{Computed, Default, DefaultNumber, Required};

pub(super) const KIB: u64 = 1024;
pub(super) const MIB: u64 = 1024 * KIB;
pub(super) const GIB: u64 = 1024 * MIB;
pub(super) const TIB: u64 = 1024 * GIB;

/// The most shards with which a cluster forms: beyond this many, heartbeats alone keep a small
/// machine busy. Splits can add more.
pub const FORMING_SHARDS_MAX: u64 = 256;

/// With one shard, transactions, RENAME and COPY work on any keys, as they do in Redis. Further
/// shards pay only with more cores or nodes, and a split can add them later.
pub const SHARDS_DEFAULT: u64 = 1;

/// A configuration file.
pub(super) struct FileSpec {
    pub(super) name: &'static str,
    pub(super) sections: &'static [&'static SectionSpec],
}

/// A section of a configuration file.
pub(crate) struct SectionSpec {
    pub(super) name: &'static str,
    /// Whether the section is written `[[name]]`. Then it may appear several times, and no environment
    /// variable can set its keys.
    pub(super) is_list: bool,
    pub(super) doc: &'static str,
    pub(super) keys: &'static [KeySpec],
}

/// A key of a section.
pub(super) struct KeySpec {
    pub(super) name: &'static str,
    pub(super) allowed: Allowed,
    pub(super) fallback: Fallback,
    /// The key's description for docs/reference/configuration.md, in Markdown.
    pub(super) doc: &'static str,
}

/// The values that a key takes. Bounds are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Allowed {
    Text,
    /// A list of texts without spaces. A variable separates them by commas.
    Names,
    Path,
    Flag,
    Id,
    Number(u64, u64),
    /// `[low, high]`, with both in the bounds.
    NumberPair(u64, u64),
    /// Bytes, as a number or as text such as `64MiB`.
    Size(u64, u64),
    Choice(&'static [&'static str]),
    /// `IP:PORT` of this machine.
    ListenAddress,
    /// `HOST:PORT` as others reach it.
    PublicAddress,
}

/// What applies where a key is absent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fallback {
    /// The key has no default: a configuration without it is refused.
    Required,
    /// The key defaults to this value, written as in an environment variable.
    Default(&'static str),
    DefaultNumber(u64),
    /// The code that reads the configuration computes the default. The text describes it in words.
    Computed(&'static str),
}

const fn key(
    name: &'static str,
    allowed: Allowed,
    fallback: Fallback,
    doc: &'static str,
) -> KeySpec {
    KeySpec { name, allowed, fallback, doc }
}

pub(super) static CLUSTER_FILE: FileSpec =
    FileSpec { name: "cluster.toml", sections: &[&CLUSTER, &RAFT, &MEMBER, &ENROLMENT] };

pub(super) static NODE_FILE: FileSpec = FileSpec {
    name: "node-N.toml",
    sections: &[
        &NODE,
        &LISTEN,
        &LIMITS,
        &JOURNAL,
        &CHECKPOINT,
        &ARCHIVE,
        &READ,
        &WEB,
        &SECURITY,
        &LOG,
        &KUBERNETES,
    ],
};

pub(super) static CLUSTER: SectionSpec = SectionSpec {
    name: "cluster",
    is_list: false,
    doc: "Peers refuse each other if `name` differs, and before the cluster has formed also if \
          `shards` does.",
    keys: &[
        key("name", Text, Required, "Names the cluster. Not empty."),
        key(
            "sentinel_names",
            Names,
            Computed("none"),
            "More names by which [Sentinel's clients](redis.md#sentinel) find the \
             cluster. `name` and `mymaster` always work. Each node reads them when it starts.",
        ),
        key(
            "shards",
            Number(1, FORMING_SHARDS_MAX),
            DefaultNumber(SHARDS_DEFAULT),
            "Raft groups that share the keys: see [how many to choose](../operations/scaling.md#how-many-shards). \
             Read when the cluster forms. `weir shards split` adds more, and shards are never merged.",
        ),
        key(
            "replicas",
            Number(1, topology::meta::REPLICAS_MAX),
            DefaultNumber(3),
            "The nodes that keep each shard, an odd number. With 3 a shard survives the loss of one \
             node, with 5 of two. Read when the cluster forms; `weir node replicas` changes it.",
        ),
    ],
};

pub(super) static RAFT: SectionSpec = SectionSpec {
    name: "raft",
    is_list: false,
    doc: "Timing of leader elections. May differ between nodes during a rolling restart.",
    keys: &[
        // A follower answers a heartbeat after its sync. While every shard wrote checkpoints,
        // 99.97 % of the syncs took less than 25 ms, so four intervals without an answer mean a
        // lost leader. The election timeouts follow from it.
        key(
            "heartbeat_ms",
            Number(10, 10_000),
            DefaultNumber(100),
            "Interval of the leader's heartbeats. Above 300 ms of round trip between nodes, set it \
             to at least a third of the round trip.",
        ),
        key(
            "election_ms",
            NumberPair(20, 60_000),
            Computed("4 and 8 times `heartbeat_ms`"),
            "Shortest and longest election timeout. The shortest must be at least twice \
             `heartbeat_ms`; the longest must exceed twice the round trip plus 1.2 times \
             `heartbeat_ms`. Above 800, the longest also lengthens the limits for stalls and for \
             connections between nodes in proportion.",
        ),
    ],
};

pub(super) static MEMBER: SectionSpec = SectionSpec {
    name: "node",
    is_list: true,
    doc: "One for each node that forms the cluster, and for each that joins later. The addresses \
          are those by which other nodes and clients reach the node. A member whose own entry has \
          [other addresses](../operations/scaling.md#change-a-nodes-addresses) than before tells the cluster.",
    keys: &[
        key("id", Id, Required, "Unique in the cluster, and never used again."),
        key("peer", PublicAddress, Required, "For the other nodes."),
        key("resp", PublicAddress, Required, "For Redis clients."),
        key("resp_cluster", PublicAddress, Required, "For cluster-aware Redis clients."),
        key("grpc", PublicAddress, Required, "For gRPC clients and `weir` commands."),
        key(
            "outside_resp",
            PublicAddress,
            Computed("`resp`"),
            "The address told to clients that connect through `listen.outside_resp`, such as a \
             published port of a container. Each node reads it from its own file.",
        ),
        key(
            "outside_resp_cluster",
            PublicAddress,
            Computed("`resp_cluster`"),
            "The same for clients that connect through `listen.outside_resp_cluster`.",
        ),
        key(
            "outside_grpc",
            PublicAddress,
            Computed("`grpc`"),
            "The same for clients that connect through `listen.outside_grpc`.",
        ),
    ],
};

pub(super) static NODE: SectionSpec = SectionSpec {
    name: "node",
    is_list: false,
    doc: "The identity of this node, and its threads.",
    keys: &[
        key("id", Id, Required, "The id of this node's `[[node]]`. Not with `[enrolment]`."),
        key("name", Text, Computed("the host name"), "With `[enrolment]`: this node's name."),
        key(
            "zone",
            Text,
            Computed("none"),
            "The machines that may fail together with this one, such as `eu-west-1a` or `rack-7`. \
             The replicas of a shard are [spread over zones](../operations/scaling.md#spread-over-zones).",
        ),
        key("cluster", Path, Default("cluster.toml"), "The cluster's file."),
        key(
            "data_dir",
            Path,
            Required,
            "The data directory. One node uses it alone. Never start a node from an old copy of it.",
        ),
        key(
            "threads",
            Number(1, 256),
            Computed("half of the cores, 1 to 8"),
            "The threads among which shards and the connections of clients are divided. A shard uses only one. From 4 on, the links to other nodes get half as many threads of their own.",
        ),
    ],
};

pub(super) static LISTEN: SectionSpec = SectionSpec {
    name: "listen",
    is_list: false,
    doc: "The addresses on which this node listens. On other addresses than loopback, `peer` \
          needs `security.peer_cert` and `security.require`, and the other ports need \
          `security.password_file`. `security.insecure = true` lifts both rules.",
    keys: &[
        key("resp", ListenAddress, Default("127.0.0.1:6379"), "Redis clients. Serves every key."),
        key(
            "resp_cluster",
            ListenAddress,
            Default("127.0.0.1:6380"),
            "Cluster-aware Redis clients. Answers `MOVED` for keys led by other nodes.",
        ),
        key("grpc", ListenAddress, Default("127.0.0.1:6381"), "The gRPC API."),
        key("peer", ListenAddress, Default("127.0.0.1:6382"), "The other nodes."),
        key(
            "http",
            ListenAddress,
            Default("127.0.0.1:6383"),
            "`/metrics`, `/healthz` and `/readyz`; with `web.enabled` the console and the API.",
        ),
        key(
            "outside_resp",
            ListenAddress,
            Computed("closed"),
            "A second port for Redis clients. Those that ask Sentinel's questions are told the \
             nodes' `outside_resp` addresses.",
        ),
        key(
            "outside_resp_cluster",
            ListenAddress,
            Computed("closed"),
            "A second port for cluster-aware clients. They are told the nodes' \
             `outside_resp_cluster` addresses.",
        ),
        key(
            "outside_grpc",
            ListenAddress,
            Computed("closed"),
            "A second port for gRPC clients. They are told the nodes' `outside_grpc` addresses.",
        ),
    ],
};

pub(super) static LIMITS: SectionSpec = SectionSpec {
    name: "limits",
    is_list: false,
    doc: "What this node may use.",
    keys: &[
        key(
            "memory",
            Size(crate::memory::BYTES_MIN, crate::memory::BYTES_MAX),
            Computed("half of a container's limit, or else 1 GiB"),
            "Caches, buffers and queues together. A value that does not fit the limit of the process is \
             lowered, with a warning. The process takes more: see \
             [limits](limits.md#memory).",
        ),
        key(
            "process_memory",
            Size(crate::memory::PROCESS_BYTES_MIN, crate::memory::BYTES_MAX),
            Computed("the limit of the container or of systemd, or else the machine's memory"),
            "What the whole process may take. The node refuses writes that would need more: see \
             [limits](limits.md#memory). Set it if the node shares its machine.",
        ),
        // gRPC clients accept messages of 4 MiB by default.
        key(
            "entry_bytes_max",
            Size(KIB, 64 * MIB),
            Default("3MiB"),
            "The largest entry. gRPC clients read entries of the default size without settings of \
             their own.",
        ),
        key(
            "disk_free_min",
            Size(0, 64 * TIB),
            Computed("a tenth of the volume, at most 2 GiB"),
            "Below this much free disk, appends are answered `-DISKFULL`.",
        ),
        key(
            "move_bytes_per_second",
            Size(MIB, TIB),
            Default("64MiB"),
            "The rate at which this node copies shards that move to it. Repairs, and the replacement \
             of a lost node, are not limited.",
        ),
        key(
            "request_timeout_ms",
            Number(100, 600_000),
            DefaultNumber(10_000),
            "After this time a write is answered `-UNKNOWN` or `-CLUSTERDOWN`.",
        ),
        key(
            "connections_max",
            Number(1, 1_000_000),
            DefaultNumber(10_000),
            "Connections of Redis clients (`CONFIG GET maxclients`), and as many each over gRPC \
             and HTTP.",
        ),
        key(
            "output_bytes_max",
            Size(64 * KIB, TIB),
            Default("64MiB"),
            "Unread replies of one connection. One reply may be larger, but a client above this that \
             reads nothing for a second is disconnected.",
        ),
    ],
};

pub(super) static JOURNAL: SectionSpec = SectionSpec {
    name: "journal",
    is_list: false,
    doc: "The node's Raft log on disk. On volumes below 8 GiB the defaults are smaller.",
    keys: &[
        key("segment_bytes", Size(MIB, GIB), Computed("`\"64MiB\"`"), "The size of a file."),
        key(
            "ballast_bytes",
            Size(0, 16 * GIB),
            Computed("`\"64MiB\"`"),
            "A file that is deleted when the disk is full, so that the node can still write.",
        ),
        key(
            "kept_bytes",
            Size(0, TIB),
            Computed("`\"256MiB\"`"),
            "Entries kept for followers that were briefly away. A follower that needs older ones \
             gets a snapshot.",
        ),
    ],
};

pub(super) static CHECKPOINT: SectionSpec = SectionSpec {
    name: "checkpoint",
    is_list: false,
    doc: "When a shard's state is written to the store.",
    keys: &[key(
        "dirty_bytes",
        Size(64 * KIB, GIB),
        Default("8MiB"),
        "Changed or deleted bytes of a shard that start a checkpoint. More makes a restart apply more.",
    )],
};

pub(super) static ARCHIVE: SectionSpec = SectionSpec {
    name: "archive",
    is_list: false,
    doc: "When older entries leave the store for compressed files. Nodes may differ in this.",
    keys: &[
        key(
            "enabled",
            Flag,
            Default("true"),
            "`false` keeps all further entries in the store, which suits [a few GiB](limits.md#history).",
        ),
        key(
            "after_bytes",
            Size(64 * KIB, 4 * GIB),
            Default("512MiB"),
            "The store's budget: entries go to the archive beyond it, or if they would fill it within two \
             minutes. More makes a start take longer.",
        ),
    ],
};

pub(super) static WEB: SectionSpec = SectionSpec {
    name: "web",
    is_list: false,
    doc: "The [console](../operations/console.md) and the [HTTP API](http.md), on the port `listen.http`.",
    keys: &[
        key(
            "enabled",
            Flag,
            Default("false"),
            "`true` serves both. They have the users of the other ports.",
        ),
        key(
            "hosts",
            Names,
            Computed("none"),
            "More host names under which browsers reach this node, such as that of a proxy. Needed \
             for [users without a password](security.md#browsers).",
        ),
        key(
            "origins",
            Names,
            Computed("none"),
            "The origins whose [pages may use the HTTP API](../guides/browsers.md#allow-your-origin), such as \
             `https://shop.example.com`.",
        ),
    ],
};

pub(super) static READ: SectionSpec = SectionSpec {
    name: "read",
    is_list: false,
    doc: "How reads are kept from being stale.",
    keys: &[key(
        "reads",
        Choice(&["quorum", "lease"]),
        Default("quorum"),
        "`quorum`: the leader asks a majority before it reads. `lease`: it trusts its lease, which \
         is safe only on machines that are never suspended: see [guarantees](guarantees.md#reads).",
    )],
};

pub(super) static SECURITY: SectionSpec = SectionSpec {
    name: "security",
    is_list: false,
    doc: "Who may use this node.",
    keys: &[
        key(
            "insecure",
            Flag,
            Default("false"),
            "`true` lets the node listen on other addresses than loopback without authentication.",
        ),
        key(
            "share_database",
            Flag,
            Default("false"),
            "`true` lets a Redis client that has asked for another database use the keys of database 0, as Laravel's cache does.",
        ),
        key(
            "password_file",
            Path,
            Computed("no password"),
            "Passwords of `default`, one a line, 4,096 bytes at most. Read again on SIGHUP \
             and when it changes. Refused where others may read it.",
        ),
        key(
            "client_cert",
            Path,
            Computed("no TLS"),
            "The certificate that the RESP, gRPC and HTTP ports show to clients. All TLS files are \
             PEM, and are read again on SIGHUP and when they change.",
        ),
        key(
            "client_key",
            Path,
            Computed("no TLS"),
            "The key of `client_cert`. Refused where others may read it.",
        ),
        key(
            "client_ca",
            Path,
            Computed("clients need no certificate"),
            "RESP and gRPC clients with TLS must show a certificate of one of these authorities.",
        ),
        key("peer_ca", Path, Computed("no TLS"), "The authorities of the nodes' `peer_cert`."),
        key(
            "peer_cert",
            Path,
            Computed("no TLS"),
            "The certificate that this node shows to its peers, as a server and as a client. For \
             node 3 it has the DNS name `node-3.peer.weir`, for nodes by name `*.peer.weir`.",
        ),
        key(
            "peer_key",
            Path,
            Computed("no TLS"),
            "The key of `peer_cert`. Refused where others may read it.",
        ),
        key(
            "require",
            Flag,
            Default("false"),
            "`true`: ports with a certificate refuse connections without TLS. Otherwise they accept \
             both kinds.",
        ),
    ],
};

pub(super) static LOG: SectionSpec = SectionSpec {
    name: "log",
    is_list: false,
    doc: "The program's log, on standard error.",
    keys: &[
        key(
            "level",
            Choice(&["error", "warn", "info", "debug"]),
            Default("info"),
            "The least severe messages that are written.",
        ),
        key("format", Choice(&["text", "json"]), Default("text"), "One line a message in both."),
        key(
            "audit_file",
            Path,
            Computed("only in the log"),
            "A file to which the audit log is appended as lines of JSON. The program's log has these \
             lines, too, at every `level`.",
        ),
    ],
};

impl Allowed {
    /// The least and the greatest number.
    pub(super) fn bounds(self) -> (u64, u64) {
        match self {
            Number(min, max) | NumberPair(min, max) | Size(min, max) => (min, max),
            Id => (1, u64::MAX / 2),
            _ => (0, u64::MAX),
        }
    }
}

impl SectionSpec {
    /// The section's heading as it is written in the file: `[name]`, or `[[name]]` for a list.
    pub(super) fn heading(&self) -> String {
        if self.is_list { format!("[[{}]]", self.name) } else { format!("[{}]", self.name) }
    }

    pub(super) fn key(&self, name: &str) -> Option<&'static KeySpec> {
        self.keys.iter().find(|key| key.name == name)
    }
}

/// Where a misplaced key or section of `file` belongs, in words.
pub(super) fn home(name: &str, is_section: bool, file: &FileSpec) -> Option<String> {
    let other = if file.name == NODE_FILE.name { &CLUSTER_FILE } else { &NODE_FILE };
    let is_it = |section: &&&SectionSpec| !section.is_list && section.name == name;
    if is_section && other.sections.iter().any(|section| is_it(&section)) {
        return Some(format!("`[{name}]` belongs in {}", other.name));
    }
    let of = |file: &FileSpec| {
        file.sections.iter().find(|section| section.key(name).is_some()).map(|it| it.heading())
    };
    let elsewhere = || of(other).map(|section| format!("{section} in {}", other.name));
    Some(format!("`{name}` belongs under {}", of(file).or_else(elsewhere)?))
}
