//! A cluster with a power cut in each round of writes, and a comparison of all data after each. Dropping it ends processes, mounts
//! and images.

use std::time::Duration;

use crate::cluster::{Cluster, Options, edit};
use crate::mounted::{Mounted, ROOMY_BYTES, Skipped};
use crate::timeouts::HANG_LIMIT;
use crate::wait;
use crate::writers::{self, Plan, Writers};
use anyhow::{Context, Result, ensure};
use base::{Entropy, SeededEntropy};
use checker::history::{Op, ReadEntry};

use crate::power_cut::activity::{Activity, is_installing};
use crate::power_cut::cluster::{ClusterArguments, Cut, Moment, ensure_written};

const NODES: usize = 3;
const WRITERS: usize = 6;
const WRITER_PAUSE: Duration = Duration::from_millis(10);
/// Small limits, for constant checkpoints, new segments and files of the archive, and so that a node that was away needs a snapshot.
const EXTRA: &str = "[checkpoint]\ndirty_bytes = \"64KiB\"\n[journal]\nsegment_bytes = \"1MiB\"\n\
                     ballast_bytes = \"16MiB\"\nkept_bytes = \"2MiB\"\n[limits]\n\
                     disk_free_min = \"64MiB\"\n[archive]\nafter_bytes = \"64KiB\"\n";
/// Appends before a cut.
const SOME: u64 = 30;
/// Appends that a node misses until it needs a snapshot: 6 MiB, more than its peers keep.
const MISSED: u64 = 500;
/// Most attempts to cut the power during the transfer of a snapshot.
const MISSES_MAX: usize = 5;
/// Time of such a transfer.
const INSTALL_MS: u64 = 100;

/// The entries of each stream of a round.
type Streams = Vec<Vec<ReadEntry>>;

/// A cluster on file systems of its own.
pub(crate) struct MountedCluster {
    // Dropped before its file systems are unmounted.
    cluster: Cluster,
    disks: Vec<Mounted>,
    bytes_max: u64,
    /// The previous round with its entries.
    previous: Option<(u64, Streams)>,
    removed: Option<u64>,
    /// Whether all nodes have been ready.
    formed: bool,
    /// Length of each node's log at its last start, in bytes.
    started: [usize; NODES],
    /// What the nodes were doing at the last cut.
    activity: Activity,
}

impl MountedCluster {
    pub(crate) fn begin(arguments: &ClusterArguments, fs: &str) -> Result<Result<Self, Skipped>> {
        let options = Options { shards: 3, extra: EXTRA.to_owned(), ..Options::default() };
        let mut cluster = Cluster::prepare(&options)?;
        let mut disks = Vec::new();
        for node in &mut cluster.nodes {
            let dir = arguments.dir.join(format!("{fs}-{}", node.id));
            match Mounted::make(fs, ROOMY_BYTES, &dir.with_extension("image"), &dir)? {
                Ok(mounted) => disks.push(mounted),
                Err(skipped) => return Ok(Err(skipped)),
            }
            let old = format!("\"node-{}\"", node.id);
            let new = format!("{:?}", dir.join("data"));
            edit(&node.file, |text| text.replace(&old, &new))?;
            if arguments.control {
                let strace = ["strace", "-f", "-qq", "--seccomp-bpf", "-o", "/dev/null"];
                let calls = ["-e", "trace=fdatasync,fsync", "-e"];
                let inject = ["inject=fdatasync,fsync:retval=0"];
                node.run_under(&[&strace[..], &calls, &inject].concat());
            }
        }
        Ok(Ok(Self {
            cluster,
            disks,
            bytes_max: arguments.bytes_max,
            previous: None,
            removed: None,
            formed: false,
            started: [0; NODES],
            activity: Activity::default(),
        }))
    }

    /// What the nodes were doing at the last cut.
    pub(crate) fn take_activity(&mut self) -> Activity {
        std::mem::take(&mut self.activity)
    }

    /// Number of installed snapshots so far, according to the nodes' logs.
    pub(crate) fn snapshots(&self) -> u64 {
        let installed = |text: String| text.matches("a snapshot is installed").count() as u64;
        self.cluster.nodes.iter().map(|node| installed(node.log_text())).sum()
    }

    /// Runs a round: writes, cuts, restarts, compares. Returns the number of acknowledged appends.
    pub(crate) fn cycle(&mut self, cut: Cut, round: u64, entropy: &SeededEntropy) -> Result<u64> {
        let addresses = self.cluster.nodes.iter().map(|node| node.resp()).collect();
        let plan = Plan {
            addresses,
            round,
            writers: WRITERS,
            sizes: self.bytes_max.into(),
            pause: WRITER_PAUSE,
            ..Plan::default()
        };
        let writers = Writers::start(&plan);
        if cut.moment == Moment::Alone {
            return self.alone(writers, round, entropy);
        }
        let targets = if cut.moment == Moment::Installing {
            self.freeze_installing(cut.all, &writers, entropy)?
        } else {
            let targets = self.targets(cut.all, entropy);
            match cut.moment {
                Moment::Forming => self.start(&[0, 1, 2])?,
                _ => writers.wait_more(SOME, HANG_LIMIT)?,
            }
            wait::pause(Duration::from_millis(entropy.below(1_500)));
            targets
        };
        self.cut(&targets)?;
        if !cut.all {
            wait::pause(Duration::from_millis(entropy.below(1_000)));
        }
        self.start(&targets)?;
        if cut.moment == Moment::Starting {
            wait::pause(Duration::from_millis(entropy.below(1_000)));
            self.cut(&targets)?;
            self.start(&targets)?;
        }
        writers.wait_more(SOME, HANG_LIMIT)?;
        let ops = writers.finish()?;
        self.cluster.wait_ready(HANG_LIMIT).with_context(|| self.cluster.describe())?;
        self.formed = true;
        self.judge(&ops, round)
    }

    /// Cuts a follower that has entries which node `behind` lacks, and keeps the leader away: the cut node must have them.
    fn alone(&mut self, writers: Writers, round: u64, entropy: &SeededEntropy) -> Result<u64> {
        writers.wait_more(SOME, HANG_LIMIT)?;
        let behind = usize::try_from(entropy.below(NODES as u64)).expect("few nodes");
        let cut = (behind + 1) % NODES;
        let away = (behind + 2) % NODES;
        self.cluster.nodes[behind].freeze();
        wait::pause(Duration::from_millis(200 + entropy.below(1_500)));
        // The cut comes first: while the leader ends, the other node could make up for a sync that it has skipped.
        self.cut(&[cut])?;
        self.cluster.nodes[away].kill();
        self.start(&[cut])?;
        self.cluster.nodes[behind].thaw();
        for node in [behind, cut] {
            self.cluster.nodes[node].wait_ready(HANG_LIMIT)?;
        }
        writers.wait_more(SOME, HANG_LIMIT)?;
        let ops = writers.finish()?;
        let entries = [behind, cut].into_iter().map(|node| self.read(node, round));
        writers::check(&ops, entries.collect::<Result<_>>()?, Vec::new())
            .context("with the third node away")?;
        self.start(&[away])?;
        self.cluster.wait_ready(HANG_LIMIT)?;
        self.judge(&ops, round)
    }

    /// Kills a node until it needs a snapshot, and starts it again.
    fn miss(&mut self, node: usize, writers: &Writers) -> Result<()> {
        self.cluster.nodes[node].kill();
        writers.wait_more(MISSED, HANG_LIMIT)?;
        self.start(&[node])
    }

    /// Pauses a node, or all, while it receives a snapshot. Returns the paused nodes. After too many failed attempts they are
    /// paused anyway; the table shows what each cut hit.
    fn freeze_installing(
        &mut self,
        all: bool,
        writers: &Writers,
        entropy: &SeededEntropy,
    ) -> Result<Vec<usize>> {
        let mut behind = usize::try_from(entropy.below(NODES as u64)).expect("few nodes");
        let mut targets = Vec::new();
        for _ in 0..MISSES_MAX {
            // A different node each time: the entries after a snapshot are kept for a while for the node that has it.
            behind = (behind + 1) % NODES;
            targets = if all { (0..NODES).collect() } else { vec![behind] };
            self.miss(behind, writers)?;
            while self.wait_installing(behind)? {
                wait::pause(Duration::from_millis(entropy.below(INSTALL_MS)));
                targets.iter().for_each(|node| self.cluster.nodes[*node].freeze());
                if is_installing(&self.log_since_start(behind)) {
                    return Ok(targets);
                }
                targets.iter().for_each(|node| self.cluster.nodes[*node].thaw());
            }
        }
        Ok(targets)
    }

    /// Waits until a node receives a snapshot. Returns false if it is ready without one.
    fn wait_installing(&mut self, node: usize) -> Result<bool> {
        wait::until("a snapshot", HANG_LIMIT, || {
            let comes = is_installing(&self.log_since_start(node));
            if comes { Ok(true) } else { self.cluster.nodes[node].ready().map(|()| false) }
        })
    }

    /// The log of a node since its last start.
    fn log_since_start(&self, node: usize) -> String {
        self.cluster.nodes[node].log_text().split_off(self.started[node])
    }

    /// All nodes, or one of them, which is the leader of most shards half of the time.
    fn targets(&self, all: bool, entropy: &SeededEntropy) -> Vec<usize> {
        if all {
            return (0..NODES).collect();
        }
        let random = usize::try_from(entropy.below(NODES as u64)).expect("few nodes");
        let leader = self.cluster.leader_now().filter(|_| entropy.below(2) == 0);
        vec![leader.unwrap_or(random)]
    }

    fn start(&mut self, nodes: &[usize]) -> Result<()> {
        nodes.iter().try_for_each(|&node| {
            self.started[node] = self.cluster.nodes[node].log_text().len();
            self.cluster.nodes[node].start()
        })
    }

    /// Pauses nodes, cuts their power, and mounts their file systems again.
    fn cut(&mut self, nodes: &[usize]) -> Result<()> {
        let forming = !self.formed && self.cluster.check_ready().is_err();
        nodes.iter().for_each(|node| self.cluster.nodes[*node].freeze());
        self.activity =
            self.activity.or(Activity { forming: forming.into(), ..Activity::default() });
        for &node in nodes {
            let activity = Activity::observe(
                &self.disks[node].dir().join("data"),
                &self.log_since_start(node),
            );
            self.activity = self.activity.or(activity);
        }
        nodes.iter().try_for_each(|node| self.disks[*node].cut())?;
        nodes.iter().for_each(|node| self.cluster.nodes[*node].kill());
        nodes.iter().try_for_each(|node| self.disks[*node].mount_again())
    }

    /// Checks that all acknowledged entries are there once, in order and equal on all nodes, that the previous round is unchanged,
    /// and that deleted streams stay deleted.
    fn judge(&mut self, ops: &[Op], round: u64) -> Result<u64> {
        self.cluster.wait_equal(HANG_LIMIT).with_context(|| self.cluster.describe())?;
        let entries = (0..NODES).map(|node| self.read(node, round)).collect::<Result<Vec<_>>>()?;
        let hashes = self.cluster.wait_level(HANG_LIMIT)?;
        writers::check(ops, entries.clone(), hashes)?;
        if let Some(removed) = self.removed {
            let back: usize = self.read(0, removed)?.iter().map(Vec::len).sum();
            ensure!(back == 0, "{back} entries of round {removed} came back");
        }
        if let Some((before, streams)) = self.previous.take() {
            ensure!(self.read(1, before)? == streams, "round {before} is not as it was");
            writers::remove(&self.cluster.nodes[2].resp(), before)?;
            self.removed = Some(before);
        }
        self.previous = entries.into_iter().next().map(|streams| (round, streams));
        ensure_written(writers::acknowledged(ops))
    }

    fn read(&self, node: usize, round: u64) -> Result<Streams> {
        let node = &self.cluster.nodes[node];
        let streams = writers::read_all(&node.resp(), round, self.bytes_max, HANG_LIMIT);
        streams.with_context(|| format!("node {}", node.id))
    }

    /// Ends the processes, and unmounts and removes the images.
    pub(crate) fn end(mut self) -> Result<()> {
        self.cluster.nodes.iter_mut().for_each(|node| node.kill());
        let images: Vec<_> = self.disks.iter().map(|it| it.dir().with_extension("image")).collect();
        drop(self);
        images.iter().try_for_each(|image| Ok(std::fs::remove_file(image)?))
    }
}
