//! Turns a node's regular measurements, and the bulletins of its peers, into its view of health. The limits
//! here are the defaults, which grow with the election timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use base::planted::{Bug, is_planted};
use base::{NodeId, ShardId, TimeoutScale, majority_of};

use super::processor::Processor;
use super::shedding::{Outages, Shedding};
use super::view::Health;
use super::vitals::{Bulletin, DiskFault, LinkFault, SAMPLE_EVERY, Service, Vitals};

/// A connection that delivers no byte for this long is faulty. The peer sends something with each sample,
/// and TCP sends a lost packet again three times meanwhile.
const LINK_LIMIT: Duration = Duration::from_millis(2500);

/// A link that has worked may be closed for this long before it is faulty, as while a proxy restarts.
const RECONNECT_TIME: Duration = Duration::from_millis(1500);

/// A peer's vitals are forgotten at this age.
const VITALS_KEPT: Duration = Duration::from_secs(4);

/// A journal that makes no progress for this long is a disk fault. The limit is far above the longest sync
/// that was measured.
const JOURNAL_LIMIT: Duration = Duration::from_secs(2);
const STORE_LIMIT: Duration = Duration::from_secs(15);

/// A disk fault ends this long after it was last seen, so that a disk which finishes a sync now and then stays
/// faulty.
const DISK_FAULT_KEPT: Duration = Duration::from_secs(3);

/// What a node measures every [`SAMPLE_EVERY`].
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// Every other member, with `None` if it is not connected.
    pub links: BTreeMap<NodeId, Option<LinkSample>>,
    /// A number that changes as the journal makes progress; `None` if nothing waits for the journal.
    pub journal: Option<u64>,
    /// A number that changes as the store makes progress; `None` unless the store is so far behind that the
    /// node accepts no log entries.
    pub store: Option<u64>,
    /// How long a task took to get a turn on the node's threads.
    pub wait: Duration,
    /// The processor time used since the last sample.
    pub used: Duration,
    pub shards: Vec<ShardSample>,
    /// The node's lease on the users has ended, so it serves nobody.
    pub lacks_users: bool,
    /// A long log entry is being applied, which holds up one replica after the other.
    pub is_held_up: bool,
    pub is_in_service: bool,
    pub is_resting: bool,
}

/// What has arrived from a connected peer.
#[derive(Clone, Debug, Default)]
pub struct LinkSample {
    /// The bytes so far on each of the two connections; `None` if the peer sends no regular beats on them.
    pub received: Option<[u64; 2]>,
    /// The newest bulletin that has arrived since the last sample.
    pub bulletin: Option<Bulletin>,
    /// Since the last sample, a beat has arrived that needs the largest packets.
    pub has_large_beat: bool,
}

#[derive(Clone, Debug)]
pub struct ShardSample {
    pub shard: ShardId,
    /// The node to which this one sends the shard's requests.
    pub leader: Option<NodeId>,
    pub voters: Vec<NodeId>,
}

/// Remembers what is needed of earlier samples.
#[derive(Debug)]
pub struct Observer {
    scale: TimeoutScale,
    health: Health,
    links: BTreeMap<NodeId, LinkState>,
    /// The age of each peer's vitals.
    ages: BTreeMap<NodeId, Duration>,
    journal: Standstill,
    store: Standstill,
    /// The last fault, and the time since it was last seen.
    disk: Option<(DiskFault, Duration)>,
    processor: Processor,
    outages: Outages,
}

impl Observer {
    pub fn new(me: NodeId, scale: TimeoutScale) -> Self {
        Self {
            scale,
            health: Health { me, ..Health::default() },
            links: BTreeMap::new(),
            ages: BTreeMap::new(),
            journal: Standstill::default(),
            store: Standstill::default(),
            disk: None,
            processor: Processor::new(scale),
            outages: Outages::default(),
        }
    }

    pub fn health(&self) -> &Health {
        &self.health
    }

    /// For how long the journal or the store has had work, and has made no progress at all.
    pub fn disk_standstill(&self) -> Duration {
        self.journal.time.max(self.store.time)
    }

    /// Updates the view, and returns the clients that the node should send away.
    pub fn observe(&mut self, sample: &Sample) -> Shedding {
        let me = self.health.me;
        self.health.members = sample.links.keys().copied().chain([me]).collect();
        self.read_bulletins(sample);
        let peer_waits_ms: Vec<u16> = self.health.vitals.values().map(|it| it.wait_ms).collect();
        self.processor.observe(sample.wait, sample.used, &peer_waits_ms);
        let own = Vitals {
            links: self.judge_links(sample),
            disk: self.judge_disk(sample),
            wait_ms: self.processor.long_wait_ms(),
            is_slow: self.processor.is_slow(),
            is_resting: sample.is_resting,
            ..Vitals::default()
        };
        self.health.vitals.insert(me, own);

        self.own().unserved = self.unserved(sample);
        let is_cut_off = self.is_cut_off(sample);
        let passed = if sample.is_held_up { Duration::ZERO } else { SAMPLE_EVERY };
        let shedding = self.outages.observe(&self.health, is_cut_off, passed, self.scale);
        self.own().service = if shedding.has_better_peer(&self.health) {
            Service::ServesLess
        } else if sample.is_in_service {
            Service::Ready
        } else {
            Service::Unready
        };
        shedding
    }

    /// What to tell a peer. Only vitals that come straight from their node are passed on, so none circulate.
    pub fn bulletin_for(&self, peer: NodeId) -> Bulletin {
        let Health { me, vitals, .. } = &self.health;
        let misses = |by: &NodeId, of| {
            vitals.get(by).and_then(|it| it.links.get(of)) == Some(&LinkFault::Silent)
        };
        let wanted = vitals
            .iter()
            .filter(|(node, _)| *node == me || (misses(&peer, node) && !misses(me, node)));
        Bulletin(wanted.map(|(node, vitals)| (*node, vitals.clone())).collect())
    }

    fn own(&mut self) -> &mut Vitals {
        self.health.vitals.entry(self.health.me).or_default()
    }

    /// Takes over the vitals in the sample's bulletins. Afterwards `health` has only the recent vitals of
    /// peers, and not those of this node.
    fn read_bulletins(&mut self, sample: &Sample) {
        self.ages.values_mut().for_each(|age| *age += SAMPLE_EVERY);
        let bulletins = sample.links.values().flatten().filter_map(|it| it.bulletin.as_ref());
        for (node, vitals) in bulletins.flat_map(|it| &it.0) {
            self.health.vitals.insert(*node, vitals.clone());
            self.ages.insert(*node, Duration::ZERO);
        }
        let kept = self.scale.apply(VITALS_KEPT);
        self.ages.retain(|node, age| *age < kept && sample.links.contains_key(node));
        self.health.vitals.retain(|node, _| self.ages.contains_key(node));
    }

    fn judge_links(&mut self, sample: &Sample) -> BTreeMap<NodeId, LinkFault> {
        self.links.retain(|peer, _| sample.links.contains_key(peer));
        let judge = |(peer, link): (&NodeId, &Option<LinkSample>)| {
            Some((*peer, self.links.entry(*peer).or_default().judge(link.as_ref(), self.scale)?))
        };
        sample.links.iter().filter_map(judge).collect()
    }

    fn judge_disk(&mut self, sample: &Sample) -> Option<DiskFault> {
        let journal = self.journal.observe(sample.journal);
        let store = self.store.observe(sample.store);
        self.disk = if journal >= self.scale.apply(JOURNAL_LIMIT) {
            Some((DiskFault::Journal, Duration::ZERO))
        } else if store >= self.scale.apply(STORE_LIMIT) {
            Some((DiskFault::Store, Duration::ZERO))
        } else {
            let aged = self.disk.map(|(fault, age)| (fault, age + SAMPLE_EVERY));
            aged.filter(|(_, age)| *age <= self.scale.apply(DISK_FAULT_KEPT))
        };
        self.disk.map(|(fault, _)| fault)
    }

    fn unserved(&self, sample: &Sample) -> BTreeSet<ShardId> {
        let is_served = |it: &ShardSample| {
            let works = |leader| self.health.is_served_by(leader, &it.voters);
            !sample.lacks_users && it.leader.is_some_and(works)
        };
        sample
            .shards
            .iter()
            .filter(|it| !it.shard.is_meta() && !is_served(it))
            .map(|it| it.shard)
            .collect()
    }

    fn is_cut_off(&self, sample: &Sample) -> bool {
        sample.shards.iter().find(|it| it.shard.is_meta()).is_none_or(|meta| {
            let reached = meta.voters.iter().filter(|it| self.health.reaches(self.health.me, **it));
            reached.count() < majority_of(meta.voters.len())
        })
    }
}

/// For how long a number has been the same.
#[derive(Debug, Default)]
struct Standstill {
    value: Option<u64>,
    time: Duration,
}

impl Standstill {
    /// Records a sample, and returns for how long the value has been unchanged. A `value` of `None` means that
    /// no change is expected, and resets the time.
    fn observe(&mut self, value: Option<u64>) -> Duration {
        let stands = value.is_some() && value == self.value;
        self.time = if stands { self.time + SAMPLE_EVERY } else { Duration::ZERO };
        self.value = value;
        self.time
    }
}

#[derive(Debug, Default)]
struct LinkState {
    connections: [Standstill; 2],
    /// Whether one of the link's connections has stalled. Stays set until a large beat arrives, because a new
    /// connection over the same path would stall again.
    has_stalled: bool,
    /// What is left of [`RECONNECT_TIME`] since bytes last arrived.
    time_to_reconnect: Duration,
}

impl LinkState {
    fn judge(&mut self, sample: Option<&LinkSample>, scale: TimeoutScale) -> Option<LinkFault> {
        let received = sample.and_then(|it| it.received);
        let [one, other] = [0, 1].map(|at| self.connections[at].observe(received.map(|it| it[at])));
        let Some(sample) = sample else {
            let may_return = !self.has_stalled && !self.time_to_reconnect.is_zero();
            self.time_to_reconnect = self.time_to_reconnect.saturating_sub(SAMPLE_EVERY);
            return (!may_return).then_some(LinkFault::Silent);
        };
        self.time_to_reconnect = scale.apply(RECONNECT_TIME).saturating_sub(one.max(other));
        if one.max(other) < scale.apply(LINK_LIMIT) {
            self.has_stalled &= !sample.has_large_beat;
        } else if one.min(other) <= SAMPLE_EVERY {
            self.has_stalled = !is_planted(Bug::StallUnseen);
        } else {
            return Some(LinkFault::Silent);
        }
        self.has_stalled.then_some(LinkFault::Stalled)
    }
}
