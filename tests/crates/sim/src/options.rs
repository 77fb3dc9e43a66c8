//! Derives a simulation's options from its seed: the cluster's size, its clients and its faults.

use std::fmt;
use std::time::Duration;

use base::{Entropy, NodeId};
use shard_api::Zone;
use shards::Reads;

use crate::faults::Kind;

/// One of this many seeds has a standby. Each promotion runs a cluster of its own, which takes time.
const STANDBY_EVERY: u64 = 9;

/// The last two of this many seeds have vacuums. Those purge the logs, so that other seeds must cover a follower that catches
/// up from far behind.
const VACUUMS_EVERY: u64 = 7;

/// Options of one simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Options {
    pub(crate) seed: u64,
    /// How long faults are injected, in simulated time.
    pub(crate) faults_for: Duration,
    pub(crate) nodes: u64,
    /// The replicas of each data shard.
    pub(crate) replicas: u64,
    /// The number of zones; 0 if the nodes have none.
    pub(crate) zones: u64,
    pub(crate) shards: u16,
    pub(crate) clients: usize,
    /// Number of streams, each with its own workload.
    pub(crate) streams: usize,
    /// Longest time between two requests of a client.
    pub(crate) think_max: Duration,
    /// Most bytes of an entry beside its value.
    pub(crate) padding_max: u64,
    /// Shortest and longest time that a message takes.
    pub(crate) delay: (Duration, Duration),
    /// Longest time that a write and sync takes.
    pub(crate) disk: Duration,
    /// Bytes of the journal that are kept for absent followers.
    pub(crate) kept_bytes: u64,
    pub(crate) checkpoint_bytes: u64,
    /// The store's budget, with tiny files in the archive. With `None` nothing gets that far.
    pub(crate) archive_budget: Option<u64>,
    pub(crate) memory_bytes: u64,
    /// A node that has only [`SMALL_STATE_BYTES`] of memory for the states of its shards.
    pub(crate) small_node: Option<NodeId>,
    /// With fewer free bytes on disk, a node accepts no appends.
    pub(crate) disk_free_min: u64,
    pub(crate) ballast_bytes: u64,
    pub(crate) reads: Reads,
    /// The nodes up to this id have three times the default election timeouts.
    pub(crate) patient_nodes: u64,
    /// Longest time between two faults.
    pub(crate) faults_every: Duration,
    /// Kinds of faults to inject.
    pub(crate) kinds: Vec<Kind>,
}

pub(crate) const SMALL_STATE_BYTES: u64 = 1 << 20;

/// What a simulation judges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    /// Every reply, under faults that come and go.
    #[default]
    Safety,
    /// See [`crate::queue`].
    Queue,
    /// As `Queue`, with another judge.
    Outcomes,
    /// See [`crate::liveness`].
    Liveness,
}

impl Mode {
    /// The name of its flag, and the end of its name in the ledger.
    pub(crate) fn name(self) -> Option<&'static str> {
        match self {
            Self::Safety => None,
            Self::Queue => Some("queue"),
            Self::Outcomes => Some("outcomes"),
            Self::Liveness => Some("liveness"),
        }
    }
}

/// Options given on the command line for all simulations.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overrides {
    pub(crate) seconds: Option<u64>,
    pub(crate) mode: Mode,
    pub(crate) reads: Option<Reads>,
    pub(crate) kinds: Option<Vec<Kind>>,
}

impl Options {
    /// Draws the options of a seed. The simulation continues with the same entropy.
    pub(crate) fn draw(seed: u64, entropy: &dyn Entropy, chosen: &Overrides) -> Self {
        let one_of = |choices: &[u64]| choices[entropy.below(choices.len() as u64) as usize];
        let ms = Duration::from_millis;
        let clients = 8 + entropy.below(33);
        let nodes = one_of(&[3, 3, 3, 3, 4, 5, 5, 6, 7]);
        // The request rate of all clients together doesn't depend on their number. Each request
        // costs every node something, so larger clusters get fewer: a simulation of seven nodes
        // shall take no longer than one of three.
        let calls = one_of(&[300, 500, 900]) * 3 / nodes;
        let mut kinds: Vec<Kind> = Kind::ALL
            .iter()
            .copied()
            .filter(|it| {
                !Kind::WITH_STANDBY.contains(it) && *it != Kind::Vacuum && entropy.below(3) > 0
            })
            .collect();
        if seed.is_multiple_of(STANDBY_EVERY) {
            kinds.extend(Kind::WITH_STANDBY);
        }
        kinds.extend((seed % VACUUMS_EVERY >= VACUUMS_EVERY - 2).then_some(Kind::Vacuum));
        if kinds.is_empty() {
            kinds = Kind::ALL.to_vec();
        }
        Self {
            seed,
            nodes,
            replicas: if nodes >= 5 { one_of(&[3, 5]) } else { 3 },
            zones: [0, 3, 3, 2, 4][(seed % 5) as usize],
            shards: one_of(&[1, 2, 2, 3]) as u16,
            clients: clients as usize,
            streams: 7 + entropy.below(4) as usize,
            think_max: ms(2_000 * clients / calls),
            padding_max: one_of(&[8, 100, 500, 2_000]),
            delay: (ms(0), ms(one_of(&[1, 3, 10]))),
            disk: ms(one_of(&[0, 1, 3, 10])),
            kept_bytes: one_of(&[32, 128, 1024]) << 10,
            checkpoint_bytes: one_of(&[4, 16, 64]) << 10,
            archive_budget: [None, Some(0), Some(0), Some(64 << 10)][(seed % 4) as usize],
            memory_bytes: 1 << 30,
            small_node: None,
            disk_free_min: 32 << 10,
            ballast_bytes: 32 << 10,
            faults_every: ms(one_of(&[400, 800, 2_500])),
            faults_for: Duration::from_secs(chosen.seconds.unwrap_or(60)),
            reads: chosen.reads.unwrap_or_default(),
            patient_nodes: 0,
            kinds: chosen.kinds.clone().unwrap_or(kinds),
        }
    }

    pub(crate) fn has_standby(&self) -> bool {
        self.kinds.iter().any(|kind| Kind::WITH_STANDBY.contains(kind))
    }

    /// Two consecutive ids share a zone, so that a plan which goes by ids alone is a bad one.
    pub(crate) fn zone_of(&self, node: NodeId) -> Option<Zone> {
        let number = ((node.0 - 1) / 2).checked_rem(self.zones)?;
        Some(format!("zone-{number}").parse().expect("the name is valid"))
    }
}

impl fmt::Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds: Vec<&str> = self.kinds.iter().map(|kind| kind.name()).collect();
        write!(
            f,
            "seed {}: {} nodes in {} zones, {} replicas, {} shards, {} clients on {} streams, each with a request every \
             {:?} or \
             sooner, entries up to {} B; messages take {:?} to {:?}, syncs up to {:?}; {} KiB \
              of journal \
             kept, checkpoints at {} KiB, archive after {:?} B; reads = {:?}; faults for {:?}, every {:?} or sooner: {}",
            self.seed,
            self.nodes,
            self.zones,
            self.replicas,
            self.shards,
            self.clients,
            self.streams,
            self.think_max,
            self.padding_max,
            self.delay.0,
            self.delay.1,
            self.disk,
            self.kept_bytes >> 10,
            self.checkpoint_bytes >> 10,
            self.archive_budget,
            self.reads,
            self.faults_for,
            self.faults_every,
            kinds.join(", "),
        )
    }
}
