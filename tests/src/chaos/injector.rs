//! The cluster with everything that the faults need: namespaces, proxies, clocks and disks. Faults that the machine doesn't
//! allow are reported and left out.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use base::{Clock, SystemClock};
use resp::Value;

use super::fault::{Action, DiskMethods, Fault, Kind};
use super::load;
use crate::cluster::{Cluster, Environment, Options};
use crate::machine::clock::Clocks;
use crate::machine::disk::Disk;
use crate::machine::namespaces::Namespaces;
use crate::machine::proxy::{Direction, Proxy, Rule};
use crate::machine::syscalls::{self, Injected};
use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// Size of a node's disk: enough for an hour.
const DISK_BYTES: u64 = 2 << 30;
/// Free space on a full disk: less than the limit below which appends are refused.
const DISK_LEFT: u64 = 4 << 20;
/// Configuration of nodes with such disks.
const SMALL: &str = "[limits]\ndisk_free_min = \"32MiB\"\n[journal]\nsegment_bytes = \"4MiB\"\n\
                     ballast_bytes = \"16MiB\"\nkept_bytes = \"16MiB\"\n";
/// A node whose sync failed ends within this.
const END_WAIT: Duration = Duration::from_secs(10);
/// A slow link delivers 2 KiB per interval.
const THROTTLED_PAUSE: Duration = Duration::from_millis(15);
/// Interval of checks of a node's clock, and its tolerance in seconds.
const CHECK_EVERY: Duration = Duration::from_millis(200);
const CLOCK_ROOM: u64 = 3;
/// Interval in which links are broken again and again.
const BREAK_EVERY: Duration = Duration::from_millis(300);
const SLOW_SYNC: Duration = Duration::from_millis(300);
const SLOW_WRITES_PER_SECOND: u32 = 20;
/// Exit code of a node with damaged data.
const UNTRUSTED: i32 = 2;
/// Exit code of a node after an error of the machine, such as a failed sync.
const REFUSED: i32 = 3;
/// Message of a node that ends with `REFUSED` because of a panic.
pub const PANICKED: &str = "a part of this node panicked";

/// The cluster and the means of its faults. They are dropped in this order, the nodes first.
pub(super) struct Injector {
    pub(super) cluster: Cluster,
    disks: Vec<Disk>,
    proxies: Vec<Proxy>,
    clocks: Option<Clocks>,
    namespaces: Option<Namespaces>,
    /// Available kinds of faults.
    pub(super) kinds: Vec<Kind>,
    pub(super) methods: DiskMethods,
    /// Requested kinds that are not available, or only in part, with the reason.
    pub(super) skipped: BTreeMap<Kind, String>,
}

impl Drop for Injector {
    fn drop(&mut self) {
        self.cluster.nodes.clear();
        self.disks.clear();
    }
}

impl Injector {
    /// Starts a cluster that allows as many of `kinds` as possible.
    pub(super) fn start(options: &Options, kinds: &[Kind]) -> anyhow::Result<Self> {
        let mut skipped = BTreeMap::new();
        let wants = |some: &[Kind]| kinds.iter().any(|kind| some.contains(kind));
        let nodes = usize::try_from(options.nodes)?;
        let namespaces = wants(&[Kind::Partition, Kind::OneWay])
            .then(|| Namespaces::make(nodes))
            .and_then(|made| keep(made, &[Kind::Partition, Kind::OneWay], &mut skipped));
        let clocks = wants(&[Kind::Clock])
            .then(Clocks::find)
            .and_then(|found| keep(found, &[Kind::Clock], &mut skipped));
        let mut proxies = Vec::new();
        let gated = wants(&[Kind::Delay, Kind::Cut]);
        let mut options = options.clone();
        if namespaces.is_some() {
            options.extra += "[security]\ninsecure = true\n";
        }
        if wants(&[Kind::Full, Kind::Eio, Kind::Slow]) {
            options.extra += SMALL;
        }
        let cluster = Cluster::prepare_with(&options, |index, port| {
            let mut environment = Environment::default();
            if let Some(namespaces) = &namespaces {
                environment.host = namespaces.host(index);
                environment.wrapper = namespaces.wrapper(index);
            }
            if let Some(clocks) = &clocks {
                environment.variables = clocks.variables(index)?;
            }
            if gated {
                let gate = namespaces.as_ref().map_or("127.0.0.1".into(), |it| it.gate(index));
                let proxy = Proxy::start(&gate, format!("{}:{port}", environment.host))?;
                environment.peer_address = Some(proxy.address());
                proxies.push(proxy);
            }
            Ok(environment)
        })?;
        let kinds = kinds.iter().copied().filter(|kind| !skipped.contains_key(kind)).collect();
        let mut injector = Self {
            cluster,
            disks: Vec::new(),
            proxies,
            clocks,
            namespaces,
            kinds,
            methods: DiskMethods::default(),
            skipped,
        };
        injector.add_disks();
        anyhow::ensure!(!injector.kinds.is_empty(), "none of these faults can be done here");
        injector.cluster.nodes.iter_mut().try_for_each(|node| node.start())?;
        injector.cluster.wait_ready(HANG_LIMIT)?;
        Ok(injector)
    }

    /// Uses the cluster that `weir dev --restart` runs in this directory. Its processes can only be killed and paused, since
    /// other faults need preparations before their start.
    pub(super) fn attach(dir: &Path, kinds: &[Kind]) -> anyhow::Result<Self> {
        let mut cluster = Cluster::of_dev(dir)?;
        let (kinds, others): (Vec<Kind>, Vec<Kind>) =
            kinds.iter().partition(|kind| [Kind::Kill, Kind::Pause].contains(kind));
        anyhow::ensure!(
            !kinds.is_empty(),
            "a cluster that runs already can only be killed and paused"
        );
        let why = "not on a cluster that runs already";
        let skipped = others.into_iter().map(|kind| (kind, why.to_owned())).collect();
        cluster.wait_ready(HANG_LIMIT)?;
        load::remove(&cluster.nodes[0].resp())?;
        Ok(Self {
            cluster,
            disks: Vec::new(),
            proxies: Vec::new(),
            clocks: None,
            namespaces: None,
            kinds,
            methods: DiskMethods::default(),
            skipped,
        })
    }

    /// Prepares the disk faults. Syncs can fail or be slow in two ways, disks can be full in one. All ways are tried before
    /// the run, which would end with a fault that fails.
    fn add_disks(&mut self) {
        if !self.kinds.iter().any(|kind| [Kind::Full, Kind::Eio, Kind::Slow].contains(kind)) {
            return;
        }
        let made = self.make_disks();
        let slowed = match &made {
            Ok(()) => self.disks.iter().try_for_each(slow_down_once),
            Err(error) => Err(anyhow!("{error:#}")),
        };
        let traced = syscalls::check();
        self.methods =
            DiskMethods { disks: made.is_ok(), throttle: slowed.is_ok(), calls: traced.is_ok() };
        self.leave_out(Kind::Full, &[&made]);
        self.leave_out(Kind::Eio, &[&made, &traced]);
        self.leave_out(Kind::Slow, &[&slowed, &traced]);
    }

    /// Gives each node a disk of its own, or none of them.
    fn make_disks(&mut self) -> anyhow::Result<()> {
        let mut disks = Vec::new();
        for index in 0..self.cluster.nodes.len() {
            let below = self.cluster.dir().join(format!("disk-{}", index + 1));
            disks.push(Disk::make(&below, &self.cluster.data_dir(index), DISK_BYTES)?);
        }
        self.disks = disks;
        Ok(())
    }

    /// Reports the unavailable methods of a kind, and removes the kind if none is left.
    fn leave_out(&mut self, kind: Kind, methods: &[&anyhow::Result<()>]) {
        let errors = methods.iter().filter_map(|method| method.as_ref().err());
        let missing: Vec<String> = errors.map(|error| format!("{error:#}")).collect();
        if missing.is_empty() || !self.kinds.contains(&kind) {
            return;
        }
        let is_lost = missing.len() == methods.len();
        let part = if is_lost { "" } else { "in part: " };
        self.skipped.insert(kind, format!("{part}{}", missing.join("; ")));
        self.kinds.retain(|other| !is_lost || *other != kind);
    }

    /// Injects a fault and heals it. Returns whether it had an effect. A second node is killed after a third of the fault's
    /// length, when the fault has taken effect.
    pub(super) fn inject(&mut self, fault: &Fault) -> anyhow::Result<bool> {
        let nodes = &self.cluster.nodes;
        let killer = fault.killed.map(|node| (node, nodes[node].kill_later(fault.length / 3)));
        let done = self.inject_one(fault);
        if let Some((node, killer)) = killer {
            killer.join().map_err(|_| anyhow!("whoever kills panicked"))?;
            self.cluster.nodes[node].reap();
            self.cluster.nodes[node].start()?;
        }
        done
    }

    fn inject_one(&mut self, fault: &Fault) -> anyhow::Result<bool> {
        let index = fault.node;
        match fault.action {
            Action::Kill => {
                self.cluster.nodes[index].kill();
                wait::pause(fault.length);
                self.cluster.nodes[index].start()?;
            }
            Action::Stop => {
                self.cluster.nodes[index].stop()?;
                wait::pause(fault.length);
                self.cluster.nodes[index].start()?;
            }
            Action::KillAll => {
                self.cluster.nodes.iter_mut().for_each(|node| node.kill());
                self.cluster.nodes.iter_mut().try_for_each(|node| node.start())?;
            }
            Action::Pause => {
                self.cluster.nodes[index].freeze();
                wait::pause(fault.length);
                self.cluster.nodes[index].thaw();
            }
            Action::Jump { seconds, all } => return self.jump(fault, seconds, all),
            Action::Isolate
            | Action::Split { .. }
            | Action::DropIncoming
            | Action::DropOutgoing => self.partition(fault)?,
            Action::Delay { .. }
            | Action::ThrottleLinks
            | Action::CloseLinks
            | Action::BreakLinksRepeatedly
            | Action::StallLinks => {
                self.disturb_links(fault);
            }
            Action::FailSync | Action::BreakDisk => return self.fail_disk(fault),
            Action::FillDisk | Action::SlowSyncs | Action::ThrottleDisk => {
                self.fill_or_slow_disk(fault)?
            }
        }
        Ok(true)
    }

    /// Returns whether the node has seen the jump. A static program never does, since libfaketime needs dynamic linking.
    fn jump(&self, fault: &Fault, seconds: i64, all: bool) -> anyhow::Result<bool> {
        let Some(clocks) = &self.clocks else { return Ok(false) };
        let whose = if all { 0..self.cluster.nodes.len() } else { fault.node..fault.node + 1 };
        let set = |to| whose.clone().try_for_each(|index| clocks.set(index, to));
        set(seconds)?;
        let end = wait::now() + fault.length;
        let mut had_effect = false;
        while wait::now() < end {
            had_effect = had_effect
                || self
                    .offset_seconds(fault.node)
                    .is_some_and(|by| by.abs_diff(seconds) <= CLOCK_ROOM);
            wait::pause(CHECK_EVERY.min(end.saturating_sub(wait::now())));
        }
        set(0)?;
        Ok(had_effect)
    }

    /// Seconds by which a node's clock is ahead of the machine's, if the node answers.
    fn offset_seconds(&self, index: usize) -> Option<i64> {
        let Ok(Value::Array(time)) = self.cluster.nodes[index].client().ok()?.call(&["TIME"])
        else {
            return None;
        };
        let Some(Value::Bulk(seconds)) = time.first() else { return None };
        let seconds: i64 = std::str::from_utf8(seconds).ok()?.parse().ok()?;
        Some(seconds - i64::try_from(SystemClock.wall_ms() / 1000).ok()?)
    }

    fn partition(&self, fault: &Fault) -> anyhow::Result<()> {
        let Some(namespaces) = &self.namespaces else { return Ok(()) };
        let node = fault.node;
        let others = (0..self.cluster.nodes.len()).filter(|other| *other != node);
        let links: Vec<(usize, usize)> = match fault.action {
            Action::Split { other } => vec![(node, other), (other, node)],
            Action::DropIncoming => others.map(|other| (other, node)).collect(),
            Action::DropOutgoing => others.map(|other| (node, other)).collect(),
            _ => others.flat_map(|other| [(node, other), (other, node)]).collect(),
        };
        let gated = !self.proxies.is_empty();
        let blocked = links.iter().try_for_each(|(from, to)| namespaces.block(*from, *to, gated));
        wait::pause(fault.length);
        namespaces.heal().and(blocked)
    }

    /// Slows or breaks the links of a node. Each link goes through the proxy of its lower node, so the last node's links go
    /// through the proxies of all others.
    fn disturb_links(&self, fault: &Fault) {
        let is_last = fault.node + 1 == self.proxies.len();
        let whose = if is_last { 0..fault.node } else { fault.node..fault.node + 1 };
        let Some(proxies) = self.proxies.get(whose) else { return };
        let rule = match fault.action {
            Action::Delay { latency } => Rule { latency, ..Rule::default() },
            Action::ThrottleLinks => Rule { pause: THROTTLED_PAUSE, ..Rule::default() },
            Action::CloseLinks => Rule { shut: true, ..Rule::default() },
            Action::StallLinks => Rule { hold: Some(Direction::Both), ..Rule::default() },
            _ => Rule::default(),
        };
        proxies.iter().for_each(|proxy| proxy.set(rule));
        let end = wait::now() + fault.length;
        while fault.action == Action::BreakLinksRepeatedly && wait::now() < end {
            proxies.iter().for_each(Proxy::cut);
            wait::pause(BREAK_EVERY);
        }
        wait::pause(end.saturating_sub(wait::now()));
        proxies.iter().for_each(|proxy| proxy.set(Rule::default()));
    }

    /// Lets writes of a node fail. The node must end by itself with [`REFUSED`], and is then started again. Returns whether
    /// anything failed.
    fn fail_disk(&mut self, fault: &Fault) -> anyhow::Result<bool> {
        let node = &mut self.cluster.nodes[fault.node];
        let pid = node.pid().unwrap_or_default();
        let ended = if fault.action == Action::FailSync {
            let injected = Injected::fail_sync(pid)?;
            let code = node.wait_end(crate::timeouts::bound(END_WAIT));
            drop(injected);
            Some(code?)
        } else {
            let disk = &self.disks[fault.node];
            disk.break_writes()?;
            // If the node writes only to allocated blocks, nothing fails, and it is killed.
            let code = node.wait_end(END_WAIT).ok();
            node.kill();
            disk.repair()?;
            code
        };
        if let Some(code) = ended {
            // A failed disk has lost writes, which the node may read as damage before a sync fails.
            let is_damage = fault.action == Action::BreakDisk && code == Some(UNTRUSTED);
            let is_panic = node.own_line().contains(PANICKED);
            let line = node.last_line();
            anyhow::ensure!(
                (is_damage || code == Some(REFUSED)) && !is_panic,
                "node {} ended with {code:?} after a failed sync: {line}",
                node.id
            );
        }
        node.start()?;
        Ok(ended.is_some())
    }

    fn fill_or_slow_disk(&self, fault: &Fault) -> anyhow::Result<()> {
        let node = &self.cluster.nodes[fault.node];
        match (fault.action, self.disks.get(fault.node)) {
            (Action::FillDisk, Some(disk)) => disk.fill(DISK_LEFT).and_then(|()| {
                wait::pause(fault.length);
                disk.empty()
            }),
            (Action::ThrottleDisk, Some(disk)) => {
                let set = disk.throttle(Some(SLOW_WRITES_PER_SECOND));
                wait::pause(fault.length);
                set.and(disk.throttle(None))
            }
            _ => Injected::delay_syncs(node.pid().unwrap_or_default(), SLOW_SYNC).map(|injected| {
                wait::pause(fault.length);
                drop(injected);
            }),
        }
    }
}

/// Throttles a disk for a moment, to check that this works.
fn slow_down_once(disk: &Disk) -> anyhow::Result<()> {
    disk.throttle(Some(SLOW_WRITES_PER_SECOND)).and_then(|()| disk.throttle(None))
}

/// Returns the value, or notes the reason for these kinds.
fn keep<T>(
    made: anyhow::Result<T>,
    kinds: &[Kind],
    skipped: &mut BTreeMap<Kind, String>,
) -> Option<T> {
    if let Err(why) = &made {
        skipped.extend(kinds.iter().map(|kind| (*kind, format!("{why:#}"))));
    }
    made.ok()
}
