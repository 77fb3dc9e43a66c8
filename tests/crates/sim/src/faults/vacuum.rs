//! An operator who writes secrets, erases them and vacuums, without regard to faults; and the search for what is left of them.

use std::time::Duration;

use base::{Entropy, EntryId, NodeId};
use bytes::Bytes;
use checker::remains::{contains, decompressed};
use shard_api::{ClusterView, Management, NodeVacuum, Shards, VacuumId, VacuumStage};
use shards::ShardService;
use store::Store;
use streams::Texts;
use streams::command::{Add, Command, StreamCommand};
use streams::erasure::{Erasable, Erasure};
use streams::limits::ERASED_IDS_MAX;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use tokio::time::{Instant, sleep, timeout};

use super::archive;
use super::files::data_files;
use crate::cluster::Cluster;

pub(crate) const KEY: Bytes = Bytes::from_static(b"secrets");
const SECRET: &str = "SECRET";
const PUBLIC: &str = "public";

/// An operator gives up after this time.
const PATIENCE: Duration = Duration::from_secs(15);

/// Time allowed for a vacuum without faults.
const VACUUM_TIMEOUT: Duration = Duration::from_secs(120);

const ASK_EVERY: Duration = Duration::from_millis(100);

/// Has an operator work through a node.
pub(super) fn request(cluster: &Cluster, one: NodeId) {
    let gate = cluster.process(one).gate;
    let node = cluster.node(one);
    let id = VacuumId(cluster.entropy.next_u64());
    let count = cluster.entropy.below(60);
    cluster.trace.fault(format!("{one} is asked to erase and to vacuum"));
    let work = async move {
        erase(&node).await;
        write(&node, count).await;
        while !node.vacuum(id).await.is_ok_and(|nodes| has_ended(&nodes)) {
            sleep(ASK_EVERY).await;
        }
    };
    tokio::spawn(gate.run(timeout(PATIENCE, work)));
}

fn has_ended(nodes: &[NodeVacuum]) -> bool {
    nodes.iter().all(|it| it.stage == VacuumStage::Done)
        || nodes.iter().any(|it| it.stage == VacuumStage::Failed)
}

/// Appends entries, of which single ones and whole blocks are secret. Each may fail.
pub(crate) async fn write(node: &ShardService, count: u64) {
    let append = |number: u64| {
        let word = if number.is_multiple_of(3) || (20..40).contains(&(number % 60)) {
            SECRET
        } else {
            PUBLIC
        };
        let fields = Texts::of([Bytes::from_static(b"text"), word.repeat(80).into()]);
        node.write(node.shard_of(&KEY), Command::Add(Add { key: KEY, fields, ..Add::default() }))
    };
    futures::future::join_all((0..count).map(append)).await;
}

/// All entries; `None` if the read fails.
async fn read(node: &ShardService) -> Option<Vec<Entry>> {
    let all = Query::Range {
        key: KEY,
        start: EntryId::MIN,
        end: EntryId::MAX,
        count: None,
        reverse: false,
        trimmed_up_to: None,
    };
    match node.read(node.shard_of(&KEY), all).await {
        Ok(Reply::Entries(entries)) => Some(entries),
        _ => None,
    }
}

/// Erases the secret entries, and returns the others; `None` if a request fails.
pub(crate) async fn erase(node: &ShardService) -> Option<Vec<Entry>> {
    let has = |entry: &Entry, word| {
        entry.fields.iter().flat_map(Texts::iter).any(|text| contains(text, word))
    };
    let (secret, others): (Vec<_>, Vec<_>) =
        read(node).await?.into_iter().partition(|it| has(it, SECRET));
    assert!(others.iter().all(|it| has(it, PUBLIC)), "a live entry is blank");
    for entries in secret.chunks(ERASED_IDS_MAX) {
        let ids = entries.iter().map(|entry| entry.id).collect();
        let erasure = Erasure { key: KEY, of: Erasable::Entries, ids, from_group: Bytes::new() };
        let reply =
            node.write(node.shard_of(&KEY), Command::Stream(StreamCommand::Erase(erasure))).await;
        matches!(reply, Ok(Reply::Erased(_))).then_some(())?;
    }
    Some(others)
}

impl Cluster {
    /// Keeps a vacuum going until `is_enough` holds for the progress of the nodes. No node may give up.
    pub(crate) async fn vacuum_until(&self, id: u64, is_enough: impl Fn(&[NodeVacuum]) -> bool) {
        let deadline = Instant::now() + VACUUM_TIMEOUT;
        loop {
            let process = self.processes().next().expect("a node runs");
            let nodes =
                process.gate.run(process.node.vacuum(VacuumId(id))).await.unwrap_or_default();
            assert!(
                Instant::now() < deadline && nodes.iter().all(|it| it.stage != VacuumStage::Failed),
                "{nodes:?}"
            );
            let working = nodes
                .iter()
                .filter(|it| (VacuumStage::Blocks..VacuumStage::Done).contains(&it.stage));
            assert!(working.count() <= 1, "{nodes:?}");
            if !nodes.is_empty() && is_enough(&nodes) {
                return;
            }
            sleep(ASK_EVERY).await;
        }
    }

    /// Completes a vacuum, and checks that every node has the `kept` entries and no secret.
    pub(crate) async fn finish_vacuum(&self, id: u64, kept: &[Entry]) {
        self.vacuum_until(id, has_ended).await;
        assert_eq!(self.places_with_secrets(), [""; 0]);
        for process in self.processes() {
            assert!(read(&process.node).await.is_some_and(|it| it == kept), "node {}", process.id);
        }
    }

    /// The files and stores of running nodes that contain a secret.
    pub(crate) fn places_with_secrets(&self) -> Vec<String> {
        let mut places = Vec::new();
        for (id, machine) in self.machines.iter().filter(|(_, it)| it.process.is_some()) {
            let files = [data_files(&machine.disk), archive::files(&machine.disk)].concat();
            let has_secret = |bytes: &[u8]| contains(&decompressed(bytes), SECRET);
            let files = files
                .iter()
                .filter(|file| has_secret(&machine.disk.bytes(file).expect("it was listed")));
            places.extend(files.map(|file| format!("node {id}: {}", file.display())));
            for shard in machine.store.shards() {
                let keys = machine
                    .store
                    .keys(shard, b"", None, usize::MAX)
                    .expect("the store has no fault");
                let part = |key| machine.store.get(shard, key).expect("the store has no fault");
                let parts = keys.iter().filter(|key| part(key).is_some_and(|it| has_secret(&it)));
                places.extend(parts.map(|key| format!("node {id}: shard {shard}, {key:?}")));
            }
        }
        places
    }

    /// Erases and vacuums once all faults have ended, and all operators have given up.
    pub(crate) async fn check_vacuum(&self) {
        sleep(PATIENCE).await;
        let node = &self.processes().next().expect("a node runs").node;
        write(node, 10).await;
        assert_ne!(self.places_with_secrets(), [""; 0]);
        let kept = erase(node).await.expect("an erasure fails although there are no faults");
        self.finish_vacuum(0, &kept).await;
    }
}
