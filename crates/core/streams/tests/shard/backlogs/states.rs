//! The kinds of large state. Each has the stream `s`, whose ids count from 1, and its group `g`.

use std::collections::BTreeMap;
use std::sync::Arc;

use base::EntryId;
use bytes::Bytes;
use streams::command::{Add, AddId, Command, ShardCommand, Stamp};
use streams::id::{BlockKey, PageKey, PageNumber, StreamNumber};
use streams::reply::Reply;
use streams::schedule::TimetableKey;
use streams::{Block, Blocks, IndexPage, NoBlocks, State, Texts};

use crate::script::command;
use crate::stored::Stored;

/// What a state has many of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Many {
    Jobs,
    Tenants,
    Groups,
    Consumers,
}

impl Many {
    pub(super) fn count(self, size: u64) -> u64 {
        match self {
            Self::Jobs | Self::Tenants => size,
            Self::Groups | Self::Consumers => size / 10,
        }
    }
}

pub(super) struct Backlog {
    pub(super) name: &'static str,
    pub(super) many: Many,
    policy: &'static str,
    /// The commands that follow the appends. One that begins with `each 10` is repeated for each ten of the
    /// many, with their numbers for `N`. `later` lets the deliveries time out, except those after `meanwhile`.
    lines: &'static [&'static str],
}

const FETCH_ALL: &str = "each 1000 fetch s g c0 1000 call 1";
const READ_AHEAD: &str = "each 5000 xreadgroup group g c0 count 500 streams s >";
const LAST_OF_TWO: &str = "ackwait 1000 maxdeliver 2 deadletter {s}d";

const fn jobs(name: &'static str, policy: &'static str, lines: &'static [&'static str]) -> Backlog {
    Backlog { name, many: Many::Jobs, policy, lines }
}

pub(super) const BACKLOGS: &[Backlog] = &[
    jobs("unread", "ackwait 1000 fairby k maxbacklog 99999999", &[]),
    jobs("pending without a policy", "", &[FETCH_ALL]),
    jobs("pending", "ackwait 1000 protect", &[FETCH_ALL, "xretain s keepms 1"]),
    jobs(
        "trimmed and timed out",
        "ackwait 1000",
        &[FETCH_ALL, "xtrim s maxlen 50", "later", "xgroup patch s g max-pending maxpending 500"],
    ),
    jobs(
        "timed out, with all places taken",
        "ackwait 1000",
        &[FETCH_ALL, "later", "fetch s g c0 5", "xgroup patch s g max-pending maxpending 5"],
    ),
    jobs(
        "timed out, with FAIRBY and MAXPENDING",
        "ackwait 1000 fairby k",
        &["each 100 fetch s g c0 1000", "later", "xgroup patch s g max-pending maxpending 500"],
    ),
    jobs(
        "suspects of many calls",
        LAST_OF_TWO,
        &[
            "each 5 fetch s g c0 5 call 0",
            "xadd s * k a",
            "meanwhile",
            "fetch s g busy 1 call 9999999",
            "later",
        ],
    ),
    jobs("delayed", "backoff 60000 jitter 50", &[FETCH_ALL, "each 1000 xnack s g fail N"]),
    jobs(
        "snoozed and due",
        "ackwait 1000",
        &[
            FETCH_ALL,
            "each 1000 xnack s g silent N delay 5",
            "later",
            "xgroup patch s g max-pending maxpending 5",
        ],
    ),
    jobs("scheduled and due", "", &["each 1 xschedule s in 500 name nN k a", "later"]),
    jobs("blocked by ORDERBY", "ackwait 1000 orderby k", &[READ_AHEAD]),
    jobs("blocked by NEWESTWINS", "ackwait 1000 orderby k newestwins", &[READ_AHEAD]),
    jobs("late", "orderby k startwithin 500", &["each 5000 fetch s g c0 500", "later"]),
    jobs("blocked by FAIRBY", "ackwait 1000 fairby k perkey 2", &[READ_AHEAD]),
    Backlog {
        many: Many::Tenants,
        ..jobs(
            "tenants",
            "ackwait 1000 fairby k",
            &["fetch s g c0 500", "each 5000 fetch s g c0 1"],
        )
    },
    Backlog {
        many: Many::Consumers,
        ..jobs(
            "consumers",
            "ackwait 1000",
            &["fetch s g c0 100", "each 1 xgroup createconsumer s g cN"],
        )
    },
    Backlog {
        many: Many::Groups,
        ..jobs("groups", "", &["xretain s keeplen 9999", "each 1 xgroup create s gN 0"])
    },
    Backlog {
        many: Many::Groups,
        ..jobs(
            "idle groups with a policy",
            "protect",
            &["xretain s keeplen 5", "each 1 ensure s gN 0 ackwait 1000 protect"],
        )
    },
    Backlog {
        many: Many::Groups,
        ..jobs(
            "busy groups",
            "ackwait 1000",
            &["each 1 ensure s gN 900 ackwait 1000", "each 1 fetch s gN c0 1", "xtrim s minid 2"],
        )
    },
];

impl Backlog {
    pub(super) fn build(&self, size: u64) -> (State, CachedBlocks) {
        let mut shard = Stored::default();
        let mut apply = |now_ms, command: &Command| {
            let reply = shard.state.apply(&NoBlocks, Stamp { now_ms }, command).unwrap().reply;
            assert!(!matches!(reply, Reply::Refused(_)), "{}: {reply:?}", self.name);
        };
        let (entries_count, keys_count) = match self.many {
            Many::Jobs => (size, 100),
            Many::Tenants => (size, size),
            Many::Groups | Many::Consumers => (1000, 100),
        };
        for number in 1..=entries_count {
            let fields = Texts::of(["k", &(number % keys_count).to_string()]);
            let id = AddId::Exact(EntryId::new(number, 0));
            apply(size, &Command::Add(Add { key: "s".into(), id, fields, ..Add::default() }));
        }
        apply(size, &command("xgroup create s g 0"));
        apply(size, &command(&format!("xgroup setpolicy s g {}", self.policy)));
        for line in self.lines {
            match line.strip_prefix("each ").and_then(|rest| rest.split_once(' ')) {
                None if *line == "meanwhile" => {
                    apply(size + 500, &Command::Shard(ShardCommand::ExpireDue))
                }
                None if *line == "later" => {
                    apply(size + 1200, &Command::Shard(ShardCommand::ExpireDue))
                }
                None => apply(size, &command(line)),
                Some((step, line)) => {
                    let numbers =
                        Vec::from_iter((1..=self.many.count(size)).map(|it| it.to_string()));
                    for numbers in numbers.chunks(step.parse().unwrap()) {
                        apply(size, &command(&line.replace('N', &numbers.join(" "))));
                    }
                }
            }
        }
        shard.evict();
        (std::mem::take(&mut shard.state), CachedBlocks::of(&shard))
    }
}

/// A store whose blocks and pages are decoded once, as in a node's cache.
pub(super) struct CachedBlocks {
    blocks: BTreeMap<BlockKey, Arc<Block>>,
    pages: BTreeMap<(StreamNumber, PageNumber), Arc<IndexPage>>,
    parts: BTreeMap<Bytes, Bytes>,
}

impl CachedBlocks {
    pub(super) fn of(store: &Stored) -> Self {
        let blocks = store.parts.keys().filter_map(|key| streams::block_of_part(key));
        let pages = store
            .parts
            .iter()
            .filter_map(|(key, value)| Some((streams::page_of_part(key)?, value)));
        Self {
            blocks: blocks.map(|key| (key, store.block(key).unwrap())).collect(),
            pages: pages
                .map(|(number, value)| (number, IndexPage::decode(value).unwrap().into()))
                .collect(),
            parts: store.parts.clone(),
        }
    }
}

impl Blocks for CachedBlocks {
    fn block(&self, key: BlockKey) -> Option<Arc<Block>> {
        self.blocks.get(&key).cloned()
    }

    fn timetable_part(&self, key: TimetableKey) -> Option<Bytes> {
        // A copy, so that a request which keeps the part is seen to take its memory.
        self.parts.get(&streams::timetable_part_key(key)).map(|it| Bytes::copy_from_slice(it))
    }

    fn stream_parts(&self, _: StreamNumber) -> Option<Vec<(Bytes, Bytes)>> {
        None
    }

    fn index_page(&self, key: PageKey) -> Option<Arc<IndexPage>> {
        self.pages.get(&(key.stream, key.page)).cloned()
    }
}
