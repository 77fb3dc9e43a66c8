//! The faults, their random choice, and their descriptions.

use std::fmt;
use std::time::Duration;

use base::{Entropy, SeededEntropy};

/// A kind of fault, as named on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, clap::ValueEnum)]
pub enum Kind {
    /// SIGKILL for a node, or for all at once.
    Kill,
    /// A node that is paused with SIGSTOP.
    Pause,
    /// A node that is stopped with SIGTERM.
    Stop,
    /// A node without links to the others, or two nodes without a link between them.
    Partition,
    /// A node that receives nothing, or whose packets are dropped.
    OneWay,
    /// Links with high latency or low throughput.
    Delay,
    /// Links that break, or stay open and deliver nothing.
    Cut,
    /// A wall clock that jumps by up to an hour and back.
    Clock,
    /// A sync that fails, by an injected error or by a disk whose blocks can not be written.
    Eio,
    /// A full disk.
    Full,
    /// A disk with slow syncs.
    Slow,
}

/// Longest time until a killed node is started again, so that elections happen without it.
const AWAY_MS_MAX: u64 = 3_000;
/// Shortest and longest time of other faults: shorter and longer than an election.
const LASTS_MS: (u64, u64) = (1_000, 5_000);
/// Longest jump of a clock, in either direction.
const JUMP_S_MAX: u64 = 3_600;

/// During one of this many faults, a second node is killed if a majority remains.
const OVERLAP_EVERY: u64 = 3;

/// A fault with its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) action: Action,
    pub(super) node: usize,
    /// Whether the node leads most shards at that time.
    pub(super) leads: bool,
    /// Length of the fault, or time until a killed or stopped node is started again.
    pub(super) length: Duration,
    /// A second node that is killed during the fault and started after it.
    pub(super) killed: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Kill,
    KillAll,
    Pause,
    Stop,
    Isolate,
    Split { other: usize },
    DropIncoming,
    DropOutgoing,
    Delay { latency: Duration },
    ThrottleLinks,
    CloseLinks,
    BreakLinksRepeatedly,
    StallLinks,
    Jump { seconds: i64, all: bool },
    FailSync,
    BreakDisk,
    FillDisk,
    SlowSyncs,
    ThrottleDisk,
}

/// A fault that happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PastFault {
    pub(super) fault: Fault,
    pub(super) at: Duration,
    /// When all nodes were ready again.
    pub(super) healed: Duration,
    /// Whether it had an effect: after a disk fault no write may have failed.
    pub(super) had_effect: bool,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 11] = [
        Self::Kill,
        Self::Pause,
        Self::Stop,
        Self::Partition,
        Self::OneWay,
        Self::Delay,
        Self::Cut,
        Self::Clock,
        Self::Eio,
        Self::Full,
        Self::Slow,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Stop => "stop",
            Self::Partition => "partition",
            Self::OneWay => "one-way",
            Self::Delay => "delay",
            Self::Cut => "cut",
            Self::Clock => "clock",
            Self::Eio => "eio",
            Self::Full => "full",
            Self::Slow => "slow",
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Action {
    /// Number of nodes that are unavailable during the fault; none if it has no length.
    fn takes(self) -> Option<usize> {
        match self {
            Self::Kill
            | Self::KillAll
            | Self::Stop
            | Self::FailSync
            | Self::BreakDisk
            | Self::FillDisk => None,
            Self::Delay { .. } | Self::ThrottleLinks | Self::SlowSyncs | Self::ThrottleDisk => {
                Some(0)
            }
            Self::Jump { .. } => Some(0),
            Self::Pause
            | Self::Isolate
            | Self::DropIncoming
            | Self::DropOutgoing
            | Self::Split { .. } => Some(1),
            Self::CloseLinks | Self::BreakLinksRepeatedly | Self::StallLinks => Some(1),
        }
    }

    pub(super) fn kind(self) -> Kind {
        match self {
            Self::Kill | Self::KillAll => Kind::Kill,
            Self::Pause => Kind::Pause,
            Self::Stop => Kind::Stop,
            Self::Isolate | Self::Split { .. } => Kind::Partition,
            Self::DropIncoming | Self::DropOutgoing => Kind::OneWay,
            Self::Delay { .. } | Self::ThrottleLinks => Kind::Delay,
            Self::CloseLinks | Self::BreakLinksRepeatedly | Self::StallLinks => Kind::Cut,
            Self::Jump { .. } => Kind::Clock,
            Self::FailSync | Self::BreakDisk => Kind::Eio,
            Self::FillDisk => Kind::Full,
            Self::SlowSyncs | Self::ThrottleDisk => Kind::Slow,
        }
    }
}

impl Fault {
    /// Number of processes that it kills in a cluster of this size.
    pub(super) fn kills(&self, nodes: usize) -> usize {
        let beside = usize::from(self.killed.is_some());
        beside
            + match self.action {
                Action::Kill => 1,
                Action::KillAll => nodes,
                _ => 0,
            }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe(f)?;
        let killed = self.killed.map(|node| format!(", and kill -9 node {} meanwhile", node + 1));
        f.write_str(&killed.unwrap_or_default())
    }
}

impl Fault {
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.leads { " (the leader of most shards)" } else { "" };
        let node = format!("node {}{role}", self.node + 1);
        let length = self.length.as_secs_f64();
        match self.action {
            Action::Kill => write!(f, "kill -9 {node}, away {length:.1} s"),
            Action::KillAll => f.write_str("kill -9 all nodes"),
            Action::Pause => write!(f, "freeze {node} for {length:.1} s"),
            Action::Stop => write!(f, "stop {node}, away {length:.1} s"),
            Action::Isolate => write!(f, "cut {node} off from the others for {length:.1} s"),
            Action::Split { other } => {
                write!(f, "cut the way between {node} and node {} for {length:.1} s", other + 1)
            }
            Action::DropIncoming => write!(f, "{node} hears nobody for {length:.1} s"),
            Action::DropOutgoing => write!(f, "nobody hears {node} for {length:.1} s"),
            Action::Delay { latency } => {
                let latency = latency.as_millis();
                write!(f, "{latency} ms each way on links to {node} for {length:.1} s")
            }
            Action::ThrottleLinks => write!(f, "links to {node} crawl for {length:.1} s"),
            Action::CloseLinks => write!(f, "links to {node} break for {length:.1} s"),
            Action::BreakLinksRepeatedly => {
                write!(f, "links to {node} break again and again for {length:.1} s")
            }
            Action::StallLinks => write!(f, "links to {node} carry nothing for {length:.1} s"),
            Action::Jump { seconds, all } => {
                let whose = if all { "all nodes".to_owned() } else { node };
                write!(f, "the clock of {whose} jumps by {seconds} s for {length:.1} s")
            }
            Action::FailSync => write!(f, "the next sync of {node} fails"),
            Action::BreakDisk => write!(f, "the disk of {node} returns EIO"),
            Action::FillDisk => write!(f, "the disk of {node} is full for {length:.1} s"),
            Action::SlowSyncs => write!(f, "syncs of {node} take long for {length:.1} s"),
            Action::ThrottleDisk => write!(f, "the disk of {node} is slow for {length:.1} s"),
        }
    }
}

/// The available ways to make syncs fail or slow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct DiskMethods {
    /// Each node has a disk of its own, which can fail.
    pub(super) disks: bool,
    /// The nodes' disks can be throttled.
    pub(super) throttle: bool,
    /// System calls of nodes can be made to fail or delayed.
    pub(super) calls: bool,
}

/// The state that the next fault is chosen for.
pub(super) struct Choice<'a> {
    pub(super) kinds: &'a [Kind],
    pub(super) nodes: usize,
    /// The node that leads most shards.
    pub(super) leader: Option<usize>,
    pub(super) methods: DiskMethods,
}

impl Choice<'_> {
    /// Chooses a fault. Half of them hit the leader of most shards.
    pub(super) fn choose(&self, entropy: &SeededEntropy) -> Fault {
        let below = |bound: usize| {
            usize::try_from(entropy.below(bound.max(1) as u64)).expect("small bounds")
        };
        let kind = self.kinds[below(self.kinds.len())];
        let random = below(self.nodes);
        let node = self.leader.filter(|_| entropy.below(2) == 0).unwrap_or(random);
        let other = (node + 1 + below(self.nodes - 1)) % self.nodes;
        let lasts = LASTS_MS.0 + entropy.below(LASTS_MS.1 - LASTS_MS.0);
        let away = entropy.below(AWAY_MS_MAX);
        let action = self.action(kind, other, entropy);
        let has_ended = matches!(action, Action::Kill | Action::Stop);
        let length = Duration::from_millis(if has_ended { away } else { lasts });
        let overlaps = entropy.below(OVERLAP_EVERY) == 0;
        let killed =
            overlaps.then(|| self.killed_beside(action, node, below(self.nodes))).flatten();
        Fault { action, node, leads: self.leader == Some(node), length, killed }
    }

    /// Chooses a fault that hits the leader of most shards, and no other node.
    pub(super) fn choose_for_leader(&self, entropy: &SeededEntropy) -> Fault {
        loop {
            let fault = self.choose(entropy);
            if (fault.leads || self.leader.is_none()) && fault.action != Action::KillAll {
                return Fault { killed: None, ..fault };
            }
        }
    }

    /// A second node that can be killed during a fault of `node` while a majority remains; `random` if possible.
    fn killed_beside(&self, action: Action, node: usize, random: usize) -> Option<usize> {
        if !self.kinds.contains(&Kind::Kill) {
            return None;
        }
        // Once one of the two disconnected nodes is dead, all others reach each other.
        let (killed, lost) = match action {
            Action::Split { other } => (other, 1),
            _ => ((node + 1 + random % (self.nodes - 1)) % self.nodes, action.takes()? + 1),
        };
        (2 * lost < self.nodes).then_some(killed)
    }

    fn action(&self, kind: Kind, other: usize, entropy: &SeededEntropy) -> Action {
        let dice = entropy.below(10);
        // If only one of the two ways is available, it is used.
        let by_disk = dice < 5 || !self.methods.calls;
        match kind {
            Kind::Kill if dice == 0 => Action::KillAll,
            Kind::Kill => Action::Kill,
            Kind::Pause => Action::Pause,
            Kind::Stop => Action::Stop,
            Kind::Partition if dice < 7 => Action::Isolate,
            Kind::Partition => Action::Split { other },
            Kind::OneWay if dice < 5 => Action::DropIncoming,
            Kind::OneWay => Action::DropOutgoing,
            Kind::Delay if dice < 6 => {
                Action::Delay { latency: Duration::from_millis(5 + entropy.below(200)) }
            }
            Kind::Delay => Action::ThrottleLinks,
            Kind::Cut if dice < 4 => Action::CloseLinks,
            Kind::Cut if dice < 7 => Action::BreakLinksRepeatedly,
            Kind::Cut => Action::StallLinks,
            Kind::Clock => {
                let by = i64::try_from(1 + entropy.below(JUMP_S_MAX)).expect("an hour");
                let seconds = if entropy.below(2) == 0 { by } else { -by };
                Action::Jump { seconds, all: dice < 3 }
            }
            Kind::Eio if by_disk && self.methods.disks => Action::BreakDisk,
            Kind::Eio => Action::FailSync,
            Kind::Full => Action::FillDisk,
            Kind::Slow if by_disk && self.methods.throttle => Action::ThrottleDisk,
            Kind::Slow => Action::SlowSyncs,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL_METHODS: DiskMethods = DiskMethods { disks: true, throttle: true, calls: true };

    #[test]
    fn every_kind_is_chosen_and_half_of_the_faults_hit_the_leader() {
        for methods in [ALL_METHODS, DiskMethods { calls: true, ..DiskMethods::default() }] {
            let choice = Choice { kinds: &Kind::ALL, nodes: 3, leader: Some(1), methods };
            let entropy = SeededEntropy::new(5);
            let faults: Vec<Fault> = (0..1_000).map(|_| choice.choose(&entropy)).collect();
            for kind in Kind::ALL {
                assert!(faults.iter().any(|fault| fault.action.kind() == kind), "{kind}");
            }
            let led = faults.iter().filter(|fault| fault.leads).count();
            assert!((500..800).contains(&led), "{led} of 1000 hit the leader");
            assert!(faults.iter().all(|fault| fault.action != Action::Split { other: fault.node }));
        }
    }

    #[test]
    fn only_available_ways_are_chosen() {
        let acts = |methods: DiskMethods| {
            let choice =
                Choice { kinds: &[Kind::Eio, Kind::Slow], nodes: 3, leader: None, methods };
            let entropy = SeededEntropy::new(5);
            let acts: Vec<Action> = (0..100).map(|_| choice.choose(&entropy).action).collect();
            [Action::BreakDisk, Action::ThrottleDisk, Action::FailSync, Action::SlowSyncs]
                .map(|action| acts.contains(&action))
        };
        assert_eq!(acts(ALL_METHODS), [true, true, true, true]);
        assert_eq!(acts(DiskMethods { calls: false, ..ALL_METHODS }), [true, true, false, false]);
        assert_eq!(acts(DiskMethods { throttle: false, ..ALL_METHODS }), [true, false, true, true]);
        assert_eq!(
            acts(DiskMethods { calls: true, ..DiskMethods::default() }),
            [false, false, true, true]
        );
    }

    #[test]
    fn a_second_node_is_killed_only_if_a_majority_remains() {
        let faults = |nodes: usize, kinds: &[Kind]| {
            let choice = Choice { kinds, nodes, leader: Some(1), methods: ALL_METHODS };
            let entropy = SeededEntropy::new(5);
            let faults: Vec<Fault> = (0..1_000).map(|_| choice.choose(&entropy)).collect();
            faults.into_iter().filter(|fault| fault.killed.is_some()).collect::<Vec<_>>()
        };
        let three = faults(3, &Kind::ALL);
        let five = faults(5, &Kind::ALL);
        let kinds = |some: &[Fault]| {
            let kinds = some.iter().map(|fault| fault.action.kind());
            kinds.collect::<std::collections::BTreeSet<_>>().into_iter().collect::<Vec<_>>()
        };
        assert_eq!(kinds(&three), [Kind::Partition, Kind::Delay, Kind::Clock, Kind::Slow]);
        assert!(kinds(&five).contains(&Kind::Pause) && kinds(&five).contains(&Kind::OneWay));
        let cuts_off =
            |fault: &Fault| fault.action == Action::Isolate || fault.action == Action::Pause;
        assert!(!three.iter().any(cuts_off) && five.iter().any(cuts_off));
        let others = [&three[..], &five[..]].concat();
        assert!(others.iter().all(|fault| fault.killed != Some(fault.node)));
        assert_eq!(five[0].kills(5), 1);
        assert!(faults(5, &[Kind::Pause, Kind::Partition]).is_empty(), "nobody asked for kills");
    }
}
