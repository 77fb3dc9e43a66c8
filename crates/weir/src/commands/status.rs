//! `weir status`: shows the nodes, the shards and the problems. Each node reports its own replicas.

mod problems;
mod resources;
pub(super) mod survey;
pub(super) mod surveyor;

use std::collections::BTreeMap;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytesize::ByteSize;
use serde::{Serialize, Serializer};
use shard_api::assessment::{Assessment, assess};
use shard_api::problem::{ProblemKind, ProblemRecord, agreed_clock_ms, lag_text};
use weir_client::{Node, Shard, ShardCopy, Split};

use self::resources::ResourcesView;
use self::survey::{Silence, Survey, copy_note, shard_id, state_of};
use self::surveyor::Surveyor;
use super::cluster::Choice;
use crate::command_error::CommandError;
use crate::runtime::block_on;
use crate::{cli, out};

pub(crate) fn run(args: &cli::Status) -> Result<(), CommandError> {
    let view = block_on(async {
        let surveyor = Surveyor::connect(&args.cluster, Choice::First).await?;
        let mut survey = surveyor.survey().await?;
        surveyor.relay(&mut survey).await;
        surveyor.diagnose(&mut survey).await;
        Ok(View::new(&survey))
    })?;
    if args.json {
        let line = serde_json::to_string(&view).expect("strings and numbers are valid JSON");
        out::print(line);
    } else {
        view.print();
    }
    Ok(())
}

/// Describes a split that is under way.
pub(super) fn split_note(split: &Split) -> String {
    let Split { shard, new_shard, slot, stage, .. } = split;
    format!("shard {shard} is being split at slot {slot}, for the new shard {new_shard}: {stage}")
}

fn split_json<S: Serializer>(split: &Option<Split>, to: S) -> Result<S::Ok, S::Error> {
    let object = |it: &Split| {
        serde_json::json!({
            "shard": it.shard,
            "new_shard": it.new_shard,
            "slot": it.slot,
            "stage": it.stage,
            "copied_bytes": it.copied_bytes,
        })
    };
    split.as_ref().map(object).serialize(to)
}

fn copies_json<S: Serializer>(copies: &[(u64, ShardCopy)], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(copies.iter().map(|(node, it)| {
        serde_json::json!({
            "node": node,
            "from": it.from_node_id,
            "bytes": it.bytes,
            "bytes_per_second": it.bytes_per_second,
        })
    }))
}

fn problems_text(count: usize) -> String {
    format!("{count} problem{}", if count == 1 { "" } else { "s" })
}

/// The command's output. Its JSON keys are part of the interface.
#[derive(Debug, Serialize)]
struct View {
    cluster: String,
    ready: bool,
    problems: Vec<ProblemRecord>,
    nodes: Vec<NodeView>,
    shards: Vec<ShardView>,
    /// The id of the next node to join.
    node_id_next: u64,
    /// The format that the cluster uses.
    format: u32,
    /// The newest format that every answering node knows.
    format_known: u32,
    /// The split that is under way.
    #[serde(serialize_with = "split_json")]
    split: Option<Split>,
    /// The zone whose nodes lead while they can.
    leader_zone: Option<String>,
}

#[derive(Debug, Serialize)]
struct NodeView {
    id: u64,
    resp: String,
    resp_cluster: String,
    grpc: String,
    peer: String,
    zone: Option<String>,
    answered: bool,
    /// Why this machine has no answer from the node itself.
    #[serde(skip)]
    silence: Option<Silence>,
    refuses_password: bool,
    /// The node says that it is ready, and its disk is not full.
    ready: bool,
    #[serde(skip)]
    is_disk_full: bool,
    /// How many of the problems name this node.
    #[serde(skip)]
    problems: usize,
    leads: usize,
    /// `joining`, `active`, `standby`, `drained`, `leaving` or `lost`.
    membership: String,
    /// `None` if the node is no standby, or is not known to have caught up.
    standby_lag_seconds: Option<f64>,
    version: Option<String>,
    /// The difference to the clock of the node that the command connected to.
    clock_offset_ms: Option<i64>,
    /// The difference to the time on which a majority of the clocks agrees.
    clock_error_ms: Option<i64>,
    /// The nodes that it must reach before shards can have leaders, as text.
    waits_for: Option<String>,
    /// `None` if the node did not answer.
    archive: Option<ArchiveView>,
    /// `None` if the node did not answer.
    resources: Option<ResourcesView>,
}

#[derive(Debug, Serialize)]
struct ArchiveView {
    files: u64,
    bytes_on_disk: u64,
    entries_bytes: u64,
    to_move_bytes: u64,
}

#[derive(Debug, Serialize)]
struct ShardView {
    #[serde(skip)]
    id: ShardId,
    shard: String,
    leader: Option<u64>,
    /// For how long no leader has been known; `None` if there is one.
    leaderless_ms: Option<u64>,
    term: u64,
    voters: Vec<u64>,
    /// The voters after a move; empty if the shard stays where it is.
    moving_to: Vec<u64>,
    /// The nodes that are receiving the shard, for a move or a repair.
    #[serde(serialize_with = "copies_json")]
    copies: Vec<(u64, ShardCopy)>,
    replicas: Vec<ReplicaView>,
    /// Replicas with the same applied index have different states, which is a bug.
    differ: bool,
}

#[derive(Debug, Serialize)]
struct ReplicaView {
    node: u64,
    term: u64,
    last: u64,
    committed: u64,
    applied: u64,
    synced: u64,
    checkpoint: u64,
    /// The entries that this replica lacks, according to its leader or to the most advanced
    /// replica.
    behind: u64,
    state_hash: String,
}

/// Combines the answers about each shard.
fn shard_views(survey: &Survey) -> Vec<ShardView> {
    let mut replicas: BTreeMap<(bool, u32), Vec<(u64, &Shard)>> = BTreeMap::new();
    for (node, status) in survey.answers() {
        for shard in &status.shards {
            replicas.entry((!shard.meta, shard.id)).or_default().push((node, shard));
        }
    }
    let mut shards: BTreeMap<_, _> =
        replicas.iter().map(|(key, of)| (*key, ShardView::new(of))).collect();
    for placed in &survey.first.placements {
        let id = shard_id(placed.shard, placed.meta);
        let unanswered = || ShardView {
            id,
            shard: id.to_string(),
            leader: placed.leader,
            voters: placed.voters.clone(),
            ..ShardView::new(&[])
        };
        shards
            .entry((!placed.meta, placed.shard))
            .or_insert_with(unanswered)
            .moving_to
            .clone_from(&placed.moving_to);
    }
    for (node, diagnosis) in &survey.diagnoses {
        for copy in &diagnosis.copies {
            let shard = shards.get_mut(&(!copy.meta, copy.shard));
            shard.into_iter().for_each(|shard| shard.copies.push((*node, *copy)));
        }
    }
    shards.into_values().collect()
}

impl View {
    fn new(survey: &Survey) -> Self {
        let first = &survey.first;
        let answers = survey.answers();
        let shards = shard_views(survey);
        let reports = problems::reports_of(survey, &shards);
        let Assessment { problems, ready, .. } = assess(&reports);
        let clocks = reports.clock_offsets_ms;
        let agreed_ms = agreed_clock_ms(&clocks);
        let view = |node: &Node| {
            let answer = answers.get(&node.id);
            let relayed = survey.relayed.get(&node.id);
            let own = || problems.iter().filter(|it| it.node == Some(NodeId(node.id)));
            let is_disk_full = own().any(|it| it.kind == ProblemKind::DiskFull);
            let clock = clocks.iter().find(|(id, _)| *id == NodeId(node.id));
            NodeView {
                id: node.id,
                resp: node.resp.clone(),
                resp_cluster: node.resp_cluster.clone(),
                grpc: node.grpc.clone(),
                peer: node.peer.clone(),
                zone: survey.zone_of(node.id).map(str::to_owned),
                answered: answer.is_some() || relayed.is_some(),
                silence: survey.silent.get(&node.id).cloned(),
                refuses_password: survey.silent.get(&node.id) == Some(&Silence::Password),
                membership: state_of(first, node.id).unwrap_or("active").to_owned(),
                standby_lag_seconds: survey.lag_of(node.id).map(|lag| lag.as_secs_f64()),
                ready: ready.contains(&NodeId(node.id)),
                is_disk_full,
                problems: own().count(),
                leads: shards.iter().filter(|shard| shard.leader == Some(node.id)).count(),
                version: answer.map(|it| &it.version).or(relayed.map(|it| &it.version)).cloned(),
                clock_offset_ms: node.clock_offset_ms,
                clock_error_ms: clock.zip(agreed_ms).map(|((_, ms), agreed)| ms - agreed),
                waits_for: answer.and_then(|answer| answer.waits_for.clone()),
                archive: ArchiveView::of(survey, node.id),
                resources: survey
                    .diagnoses
                    .get(&node.id)
                    .and_then(|it| it.resources)
                    .map(ResourcesView::of),
            }
        };
        let nodes: Vec<NodeView> = first.nodes.iter().map(view).collect();
        let format_known = answers.values().map(|answer| answer.format_known).min();
        Self {
            cluster: first.cluster_id.clone(),
            ready: !nodes.is_empty() && nodes.iter().all(|node| node.ready),
            problems: problems.iter().map(|it| it.in_full()).collect(),
            nodes,
            shards,
            node_id_next: first.node_id_next,
            format: first.format,
            format_known: format_known.unwrap_or(first.format_known),
            split: first.split.clone(),
            leader_zone: first.leader_zone.clone(),
        }
    }

    fn print(&self) {
        let is_unknown = |node: &NodeView| node.is_out_of_reach() && !node.answered;
        let not_ready = self.nodes.iter().filter(|node| !node.ready && !is_unknown(node)).count();
        let problems = problems_text(self.problems.len());
        let state = match (self.ready, self.problems.is_empty()) {
            (false, _) if not_ready == 0 => problems,
            (true, true) => "ready".to_owned(),
            (true, false) => problems,
            (false, _) => {
                format!("{not_ready} of {} nodes not ready, {problems}", self.nodes.len())
            }
        };
        out::print(format!(
            "cluster {}: {state}; the next node id is {}\n",
            self.cluster, self.node_id_next
        ));
        out::print(format!("{}\n", self.nodes_table()));
        let rows: Vec<Vec<String>> = self.shards.iter().flat_map(ShardView::rows).collect();
        let head = ["shard", "leader", "term", "node", "applied", "synced", "behind", "state hash"];
        out::print(out::table(&head, &rows));
        self.notes().iter().for_each(|line| out::print(format!("\n{line}")));
        // Last, so that the table of many shards does not push them out of sight.
        if !self.problems.is_empty() {
            out::print("\nproblems:");
            for ProblemRecord { node, cause, next_step, .. } in &self.problems {
                let subject = node.map_or("cluster".to_owned(), |node| format!("node {node}"));
                out::print(format!("  {subject}: {cause}\n    next: {next_step}"));
            }
        }
        for shard in self.shards.iter().filter(|shard| shard.differ) {
            out::error(&format!(
                "the replicas of shard {} have different states: please report this bug",
                shard.shard
            ));
        }
    }
}

impl View {
    /// The column of zones is there only if a node has one.
    fn nodes_table(&self) -> String {
        let mut head = vec!["node", "resp", "grpc", "peer", "state", "leads", "clock", "version"];
        let mut rows: Vec<Vec<String>> = self.nodes.iter().map(NodeView::row).collect();
        if self.nodes.iter().any(|node| node.zone.is_some()) {
            head.push("zone");
            for (row, node) in rows.iter_mut().zip(&self.nodes) {
                row.push(node.zone.as_deref().unwrap_or("-").to_owned());
            }
        }
        head.extend(["disk free", "shard memory"]);
        for (row, node) in rows.iter_mut().zip(&self.nodes) {
            row.extend(node.resources.unwrap_or_default().cells());
        }
        out::table(&head, &rows)
    }

    /// Lines about shards without a leader, moves, a split, nodes that wait for others, and an
    /// unfinished upgrade.
    fn notes(&self) -> Vec<String> {
        let leaderless = self.shards.iter().filter_map(|shard| {
            let duration = Duration::from_secs(shard.leaderless_ms? / 1000);
            Some(format!("shard {} has had no leader for {duration:?}", shard.shard))
        });
        let is_outside = self.nodes.iter().any(NodeView::is_out_of_reach);
        let outside = is_outside.then(|| {
            "this machine cannot reach the nodes at their own addresses, as through a port-forward, so \
             only the replicas of one node are shown"
                .to_owned()
        });
        // A cluster that is still forming has no format yet.
        let is_unfinished = self.format < self.format_known && self.ready && !is_outside;
        let upgrade = is_unfinished.then(|| {
            "every node runs a new version: run `weir upgrade finish` to enable its features"
                .to_owned()
        });
        let waiting = self.nodes.iter().filter_map(|node| {
            Some(format!("node {} is waiting for {}", node.id, node.waits_for.as_ref()?))
        });
        let ids = |nodes: &[u64]| nodes.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
        let placed = self.shards.iter().filter_map(|it| {
            if it.replicas.is_empty() && !is_outside {
                Some(format!(
                    "shard {} is on nodes {}, which do not answer",
                    it.shard,
                    ids(&it.voters)
                ))
            } else {
                (!it.moving_to.is_empty()).then(|| {
                    format!("shard {} is moving to nodes {}", it.shard, ids(&it.moving_to))
                })
            }
        });
        let split = self.split.iter().map(split_note);
        let copies = self.shards.iter().flat_map(|shard| &shard.copies);
        let copies = copies.map(|(node, copy)| copy_note(*node, copy));
        let archiving = self.nodes.iter().filter_map(|node| node.archive.as_ref()?.note(node.id));
        let of_shards = leaderless.chain(placed).chain(copies).chain(split);
        let zone = self.leader_zone.iter().map(|zone| format!("leaders prefer zone {zone}"));
        of_shards
            .chain(zone)
            .chain(archiving)
            .chain(waiting)
            .chain(outside)
            .chain(upgrade)
            .collect()
    }
}

impl ArchiveView {
    /// The least backlog of data to archive for which the status prints a note. Under load the store often
    /// exceeds its budget by a file or two, which is not worth reporting.
    const NOTED_BYTES: u64 = 256 << 20;

    fn of(survey: &Survey, node: u64) -> Option<Self> {
        let archive = survey.diagnoses.get(&node)?.archive?;
        Some(Self {
            files: archive.files,
            bytes_on_disk: archive.bytes_on_disk,
            entries_bytes: archive.entries_bytes,
            to_move_bytes: archive.to_move_bytes,
        })
    }

    fn note(&self, node: u64) -> Option<String> {
        let moved = ByteSize(self.entries_bytes);
        let left = ByteSize(self.to_move_bytes);
        (self.to_move_bytes >= Self::NOTED_BYTES).then(|| {
            format!("node {node} is moving history to its archive: {moved} are there, {left} to go")
        })
    }
}

impl NodeView {
    fn is_out_of_reach(&self) -> bool {
        self.silence == Some(Silence::OutOfReach)
    }

    fn row(&self) -> Vec<String> {
        let state = match (self.answered, self.ready) {
            (false, _) => match self.silence {
                Some(Silence::Password) => "wrong password".to_owned(),
                Some(Silence::OtherCluster(_)) => "other cluster".to_owned(),
                Some(Silence::OutOfReach) => "connected".to_owned(),
                _ => "no answer".to_owned(),
            },
            (true, false) if self.is_disk_full => "disk full".to_owned(),
            (true, false) => "not ready".to_owned(),
            (true, true) if self.problems > 0 => problems_text(self.problems),
            (true, true) => "ready".to_owned(),
        };
        let clock = self.clock_error_ms.map_or("-".to_owned(), |ms| format!("{ms:+} ms"));
        let version = self.version.clone().unwrap_or_else(|| "-".to_owned());
        vec![
            self.id.to_string(),
            self.resp.clone(),
            self.grpc.clone(),
            self.peer.clone(),
            match self.membership.as_str() {
                "active" => state,
                "standby" => format!(
                    "{state}, standby, {}",
                    lag_text(self.standby_lag_seconds.map(Duration::from_secs_f64))
                ),
                membership => format!("{state}, {membership}"),
            },
            self.leads.to_string(),
            clock,
            version,
        ]
    }
}

impl ShardView {
    /// Combines the reports about a shard's replicas. The leader is that of the newest term.
    fn new(replicas: &[(u64, &Shard)]) -> Self {
        let newest = replicas.iter().max_by_key(|(_, shard)| (shard.term, shard.leader.is_some()));
        let shard = newest.map(|(_, shard)| *shard).cloned().unwrap_or_default();
        let leader = replicas.iter().find(|(node, _)| Some(*node) == shard.leader);
        let last = leader.map(|(_, shard)| shard.last_index);
        let last = last.or_else(|| replicas.iter().map(|(_, shard)| shard.last_index).max());
        let lags = leader.map_or(&[] as &[_], |(_, shard)| shard.lags.as_slice());
        let behind = |node: u64, of: &Shard| {
            let lag = lags.iter().find(|lag| lag.node_id == node).map(|lag| lag.entries);
            lag.unwrap_or_else(|| last.unwrap_or_default().saturating_sub(of.last_index))
        };
        let id = shard_id(shard.id, shard.meta);
        Self {
            id,
            shard: id.to_string(),
            leader: shard.leader,
            leaderless_ms: match shard.leader {
                Some(_) => None,
                // The node that knew a leader last has the right duration.
                None => replicas.iter().filter_map(|(_, of)| of.leaderless_ms).min(),
            },
            term: shard.term,
            voters: shard.voters,
            moving_to: Vec::new(),
            copies: Vec::new(),
            differ: differ(replicas),
            replicas: replicas
                .iter()
                .map(|(node, of)| ReplicaView {
                    node: *node,
                    term: of.term,
                    last: of.last_index,
                    committed: of.committed_index,
                    applied: of.applied_index,
                    synced: of.synced_index,
                    checkpoint: of.checkpoint_index,
                    behind: behind(*node, of),
                    state_hash: format!("{:016x}", of.state_hash),
                })
                .collect(),
        }
    }

    fn rows(&self) -> Vec<Vec<String>> {
        let leader = self.leader.map_or("none".to_owned(), |leader| leader.to_string());
        let row = |(index, replica): (usize, &ReplicaView)| {
            let head = [self.shard.clone(), leader.clone(), self.term.to_string()];
            let head = if index == 0 { head } else { Default::default() };
            let numbers = [replica.node, replica.applied, replica.synced, replica.behind];
            let numbers = numbers.map(|number| number.to_string());
            head.into_iter().chain(numbers).chain([replica.state_hash.clone()]).collect()
        };
        self.replicas.iter().enumerate().map(row).collect()
    }
}

fn differ(replicas: &[(u64, &Shard)]) -> bool {
    replicas.iter().any(|(_, one)| {
        replicas.iter().any(|(_, other)| {
            one.applied_index == other.applied_index && one.state_hash != other.state_hash
        })
    })
}

#[cfg(test)]
mod tests {
    use weir_client::NodeStatus;

    use super::*;

    fn replica(term: u64, leader: Option<u64>, last: u64, hash: u64) -> Shard {
        let positions = Shard { last_index: last, applied_index: last, ..Shard::default() };
        Shard { id: 3, term, leader, state_hash: hash, ..positions }
    }

    #[test]
    fn leader_and_lag_come_from_the_newest_term() {
        let old = replica(4, Some(1), 90, 7);
        let new = replica(5, Some(2), 100, 8);
        let view = ShardView::new(&[(1, &old), (2, &new)]);
        assert_eq!((view.leader, view.term, view.differ), (Some(2), 5, false));
        assert_eq!(view.replicas.iter().map(|of| of.behind).collect::<Vec<_>>(), [10, 0]);
        assert_eq!(view.rows()[1][..3], ["", "", ""]);
    }

    #[test]
    fn the_notes_name_shards_without_a_leader_and_the_nodes_that_are_waited_for() {
        let shard = Shard { leaderless_ms: Some(12_345), ..replica(5, None, 90, 7) };
        let node = |id| Node { id, ..Node::default() };
        let alone = NodeStatus {
            node_id: 1,
            nodes: vec![node(1), node(2), node(3)],
            shards: vec![shard],
            waits_for: Some("1 of the nodes 2, 3".to_owned()),
            ..NodeStatus::default()
        };
        let view = View::new(&Survey { first: alone, ..Survey::default() });
        let notes =
            ["shard 3 has had no leader for 12s", "node 1 is waiting for 1 of the nodes 2, 3"];
        assert_eq!(view.notes(), notes);
        assert_eq!(view.shards[0].rows()[0][..2], ["3", "none"]);
    }

    #[test]
    fn replicas_with_the_same_applied_index_must_have_the_same_hash() {
        let one = replica(5, Some(1), 90, 7);
        let other = replica(5, Some(1), 90, 8);
        assert!(ShardView::new(&[(1, &one), (2, &other)]).differ);
    }
}
