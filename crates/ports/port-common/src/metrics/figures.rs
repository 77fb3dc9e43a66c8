//! A node's figures for the console of any node. Between nodes they are JSON: a reader ignores what it
//! doesn't know, and takes 0 for what is missing.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shard_api::assessment::{Contact, Member, Report, Reports, Role};
use shard_api::health::LinkFault;
use shard_api::problem::{Problem, ProblemRecord};
use shard_api::{NodeStatus, PeerStatus, ShardStatus};

use super::busiest::{Busiest, NAME_BYTES_MAX};
use super::facts::{Facts, resident_bytes};
use super::groups::{Backlog, Groups};
use super::observations::{APPEND_LATENCY, APPENDS, CERTIFICATE_EXPIRY};
use super::subjects::Name;

/// A node's figures list up to this many groups that are farthest behind, plus up to this many other groups
/// with the most dead letters and lost entries.
const GROUPS_MAX: usize = 20;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    pub version: String,
    pub is_ready: bool,
    /// The shards whose replica on the node has caught up.
    pub caught_up: Vec<u16>,
    /// The shards in which the node grants no vote yet.
    pub quiet: Vec<u16>,
    /// The members to which the node has no connection.
    pub unreached: Vec<u64>,
    pub disk_free_bytes: u64,
    pub disk_size_bytes: u64,
    pub journal_bytes: u64,
    pub store_bytes: u64,
    pub archive_bytes: u64,
    pub resident_bytes: u64,
    /// What the shards hold and may hold.
    pub state_memory_bytes: (u64, u64),
    /// When the certificate expires, in seconds since 1970; 0 without certificates.
    pub certificate_expiry_s: u64,
    /// The number of appends through this node since its start. `append_latency` counts appends by
    /// latency bucket.
    pub appends: u64,
    pub append_latency: Vec<u64>,
    /// Keys with their appends a second through this node.
    pub busiest: Vec<(Vec<u8>, u64)>,
    /// The figures of the shards that the node leads.
    pub shards: Vec<ShardFigures>,
    pub groups: Vec<GroupFigures>,
    pub problems: Vec<ProblemRecord>,
    /// The shards that the node is copying, with the bytes so far and the bytes a second.
    pub copies: Vec<(u16, u64, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShardFigures {
    pub shard: u16,
    pub keys: u64,
    pub deliveries: u64,
    pub acknowledgements: u64,
    /// Each follower's node id, with the number of log entries that it is behind.
    pub lags: Vec<(u64, u64)>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupFigures {
    pub key: Vec<u8>,
    pub group: Vec<u8>,
    pub lag: u64,
    pub pending: u64,
    pub oldest_ms: u64,
    /// The length of the group's dead-letter stream.
    pub dead_letters: u64,
    /// The entries in it that this group has given up; `None` while they are being counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub own_dead_letters: Option<u64>,
    /// The entries that were ever removed before the group had handled them.
    pub lost: u64,
    /// The key of the group's dead-letter stream; empty if the group has none.
    pub dead_letter_key: Vec<u8>,
}

impl Figures {
    /// Collects this node's figures. `now` is a time of the monotonic clock.
    pub fn of(facts: &Facts, groups: &Groups, busiest: &Busiest, now: Duration) -> Self {
        let Facts { status, diagnosis, disk, .. } = facts;
        let copies = diagnosis.copies.iter();
        let is_unreached = |it: &&PeerStatus| {
            !it.connected
                || status.health.link_fault(status.node, it.node) == Some(LinkFault::Stalled)
        };
        let problems = diagnosis.problems.iter();
        let caught_up = status.shards.iter().filter(|it| it.is_caught_up());
        Self {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            is_ready: status.ready,
            caught_up: caught_up.map(|it| it.shard.0).collect(),
            quiet: status.shards.iter().filter(|it| it.is_quiet).map(|it| it.shard.0).collect(),
            unreached: status.peers.iter().filter(is_unreached).map(|it| it.node.0).collect(),
            disk_free_bytes: disk.free_bytes,
            disk_size_bytes: disk.size_bytes,
            journal_bytes: disk.journal_bytes,
            store_bytes: disk.store_bytes,
            archive_bytes: status.archive.bytes_on_disk,
            resident_bytes: resident_bytes(),
            state_memory_bytes: (
                diagnosis.resources.state_memory_bytes,
                diagnosis.resources.state_memory_limit_bytes,
            ),
            certificate_expiry_s: CERTIFICATE_EXPIRY.load(Ordering::Relaxed),
            appends: APPENDS.load(Ordering::Relaxed),
            append_latency: APPEND_LATENCY.read().0.into(),
            busiest: busiest.rates(now).into_iter().map(|(key, rate)| (key.into(), rate)).collect(),
            shards: facts.led().map(ShardFigures::of).collect(),
            groups: notable(groups),
            problems: problems.map(Problem::for_peer).collect(),
            copies: copies.map(|it| (it.shard.0, it.bytes, it.bytes_per_second)).collect(),
        }
    }

    /// Whether the node's shards have no further groups.
    pub fn has_all_groups(&self) -> bool {
        self.groups.len() < GROUPS_MAX
    }

    fn report(&self) -> Report {
        let problems = Vec::from_iter(self.problems.iter().cloned().map(Problem::from));
        let shards = |numbers: &Vec<u16>| numbers.iter().copied().map(ShardId).collect();
        Report {
            is_ready: self.is_ready,
            has_majority: self.is_ready,
            waits_for: None,
            unconnected: problems.iter().filter_map(Problem::unconnected_node).collect(),
            unreached: self.unreached.iter().copied().map(NodeId).collect(),
            caught_up: Some(shards(&self.caught_up)),
            quiet: shards(&self.quiet),
            problems,
        }
    }

    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("numbers, texts and lists are valid JSON").into()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }
}

/// The reports that a node has: its own status, and the figures of those that have answered it.
pub fn reports_of(status: &NodeStatus, figures: &BTreeMap<NodeId, Figures>) -> Reports {
    let member = |peer: &PeerStatus| {
        let contact = match (peer.connected, peer.leaving) {
            (false, _) => Contact::Disconnected,
            (true, true) => Contact::Stopping,
            (true, false) => Contact::Connected,
        };
        (peer.node, Member { role: Role::named(peer.state_name()), contact })
    };
    let mut by_node = BTreeMap::from_iter(figures.iter().map(|(node, it)| (*node, it.report())));
    let own = by_node.entry(status.node).or_default();
    own.is_ready = status.ready;
    own.waits_for = status.waits_for();
    own.has_majority = own.waits_for.is_none();
    let is_silent =
        |it: &&Problem| it.unconnected_node().is_some_and(|node| !figures.contains_key(&node));
    Reports {
        first: status.node,
        members: status.peers.iter().map(member).collect(),
        shards: status.all_shards(),
        differing: Vec::new(),
        wanted_replicas: status.replicas,
        is_fenced: status.is_fenced(),
        clock_offsets_ms: status.clock_offsets_ms(),
        findings: own.problems.iter().filter(is_silent).cloned().collect(),
        by_node,
    }
}

impl ShardFigures {
    fn of(shard: &ShardStatus) -> Self {
        Self {
            shard: shard.shard.0,
            keys: shard.keys,
            deliveries: shard.activity.deliveries,
            acknowledgements: shard.activity.acknowledgements,
            lags: shard.lag.iter().map(|(node, lag)| (node.0, *lag)).collect(),
        }
    }
}

impl GroupFigures {
    fn of(((key, group), backlog): (Name, Backlog)) -> Option<Self> {
        let Backlog {
            lag,
            pending,
            oldest_ms,
            dead_letters,
            own_dead_letters,
            dead_letter_key,
            ..
        } = backlog;
        let dead_letter_key = dead_letter_key.unwrap_or_default();
        if [&key, &group, &dead_letter_key].iter().any(|name| name.len() > NAME_BYTES_MAX) {
            return None;
        }
        Some(Self {
            key: key.into(),
            group: group.into(),
            lag,
            pending,
            oldest_ms,
            dead_letters,
            own_dead_letters,
            lost: backlog.lost,
            dead_letter_key: dead_letter_key.into(),
        })
    }

    /// The group's dead letters. Until they are counted, those of all groups that share its dead-letter stream.
    pub fn dead_letters_at_most(&self) -> u64 {
        self.own_dead_letters.unwrap_or(self.dead_letters)
    }

    fn failed_count(&self) -> u64 {
        self.dead_letters_at_most().saturating_add(self.lost)
    }

    /// Entries that the group has yet to read or to acknowledge.
    pub fn unhandled(&self) -> u64 {
        self.lag.saturating_add(self.pending)
    }
}

/// Selects the groups that are farthest behind, followed by the remaining groups with the most dead letters and lost entries.
fn notable(groups: &Groups) -> Vec<GroupFigures> {
    let mut all: Vec<_> = groups.named().into_iter().filter_map(GroupFigures::of).collect();
    all.sort_by_key(|it| Reverse(it.unhandled()));
    let mut others = all.split_off(all.len().min(GROUPS_MAX));
    others.retain(|it| it.failed_count() > 0);
    others.sort_by_key(|it| Reverse(it.failed_count()));
    all.extend(others.into_iter().take(GROUPS_MAX));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_of_other_versions_are_read_as_far_as_they_are_known() {
        let figures = Figures::decode(br#"{"appends": 18446744073709551615, "later": [1]}"#);
        assert_eq!(figures, Some(Figures { appends: u64::MAX, ..Figures::default() }));
        assert_eq!(Figures::decode(&figures.clone().unwrap().encode()), figures);
        assert_eq!(Figures::decode(b"\xff"), None);
    }
}
