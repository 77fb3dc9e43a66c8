//! The operator of the queue, who also causes its faults. It does one thing at a time, and only in a
//! cluster that is whole.

use std::sync::Arc;
use std::time::Duration;

use base::{Entropy, NodeId};
use checker::justice::{DeadLetter, Policy};
use checker::replies::count_of;
use resp::Value;
use tokio::time::{Instant, sleep};

use super::world::{ACK_WAITS_MS, GROUP, STREAM, World};
use crate::cluster::Cluster;

const DEAD_LETTERS: &str = "{jobs}:dead";

const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// Enough for one worker that holds one job at a time to handle the largest backlog.
const FINISH_TIMEOUT: Duration = Duration::from_secs(3000);

/// How long after a fault replies may still be late, and grace periods may last.
const AFTERMATH: Duration = Duration::from_millis(ACK_WAITS_MS[1] + 1000);

pub(super) struct Operator {
    cluster: Cluster,
    world: Arc<World>,
}

impl Operator {
    pub(super) async fn start(mut cluster: Cluster, world: &Arc<World>) -> Self {
        cluster.start_all().await;
        let operator = Self { cluster, world: world.clone() };
        operator.wait_until_whole().await;
        operator.ask(&[&format!("XGROUP CREATE {STREAM} {GROUP} 0 MKSTREAM")]).await;
        operator.change_policy().await;
        operator
    }

    pub(super) async fn act(&mut self) {
        self.world.sleep_below(2000).await;
        self.note_dead_letters().await;
        match self.world.entropy.below(24) {
            0..3 => self.change_policy().await,
            3..7 => self.redrive().await,
            7 => self.trim().await,
            8..12 => self.restart_in_turn().await,
            12 | 13 => self.cause_outage().await,
            _ => {}
        }
    }

    /// Lets the workers finish under a policy that gives bad jobs up. Returns the ids of the dead letters.
    pub(super) async fn finish(&mut self) -> Vec<String> {
        self.note_dead_letters().await;
        let last = self.world.history.lock().policies.last().and_then(|(_, it)| it.deliveries_max);
        let deliveries_max = last.or(Some(2));
        let policy = Policy {
            ack_wait_ms: ACK_WAITS_MS[0],
            deliveries_max,
            pending_max: None,
            is_fair: false,
            has_keys: false,
            start_within_ms: None,
        };
        self.set_policy(policy, "").await;
        let deadline = Instant::now() + FINISH_TIMEOUT;
        loop {
            let groups = self.ask(&[&format!("XINFO GROUPS {STREAM}")]).await;
            let group = &groups.as_items().expect("a list")[0];
            if ["pending", "lag"].map(|name| number_in(group, name)) == [Some(0); 2] {
                break;
            }
            assert!(Instant::now() < deadline, "jobs are left: {groups:?}");
            sleep(Duration::from_secs(1)).await;
        }
        let dead_letters = self.note_dead_letters().await;
        self.until("in the same state", Cluster::has_equal_replicas).await;
        dead_letters
    }

    async fn ask(&self, lines: &[&str]) -> Value {
        let reply = self.world.ask(lines).await.filter(|reply| reply.as_error().is_none());
        reply.unwrap_or_else(|| panic!("{lines:?} fails although there are no faults"))
    }

    async fn until(&self, what: &str, holds: impl Fn(&Cluster) -> bool) {
        let deadline = Instant::now() + READY_TIMEOUT;
        while !holds(&self.cluster) {
            self.cluster.wait_longer(what, deadline).await;
        }
    }

    async fn wait_until_whole(&self) {
        *self.world.processes.lock() = self.cluster.processes().cloned().collect();
        self.until("ready", Cluster::is_ready).await;
    }

    async fn change_policy(&self) {
        let world = &self.world;
        let keys = world.one_of(&["", "", "ORDERBY key", "FAIRBY key", "FAIRBY key PERKEY 4"]);
        let policy = Policy {
            ack_wait_ms: world.one_of(&ACK_WAITS_MS),
            deliveries_max: world.one_of(&[None, Some(1), Some(2), Some(2), Some(3), Some(3)]),
            pending_max: world.one_of(&[None, None, Some(2), Some(10)]),
            is_fair: keys.starts_with("FAIRBY"),
            has_keys: !keys.is_empty(),
            start_within_ms: world
                .has_outcomes()
                .then(|| world.one_of(&[None, Some(1000)]))
                .flatten(),
        };
        let delays = world.one_of(&["", "", "BACKOFF 0,500", "BACKOFF 2000 JITTER 20"]);
        let rate = world.one_of(&["", "", "RATE 10 500"]);
        // The keys 1 to 5 are levels, and all others count as 3.
        let may_have_levels = world.has_outcomes() && !keys.starts_with("ORDERBY");
        let levels = if may_have_levels { world.one_of(&["", "PRIORITYBY key"]) } else { "" };
        let may_replace =
            world.has_outcomes() && keys.starts_with("ORDERBY") && policy.start_within_ms.is_none();
        let replacing =
            if may_replace { world.one_of(&["", "NEWESTWINS", "NEWESTWINS"]) } else { "" };
        self.set_policy(
            policy,
            &format!("{keys} {levels} {replacing} {delays} {rate} MAXBACKLOG 150"),
        )
        .await;
    }

    async fn set_policy(&self, policy: Policy, others: &str) {
        let option =
            |name, value: Option<u64>| value.map(|it| format!("{name} {it}")).unwrap_or_default();
        let request = format!(
            "XGROUP SETPOLICY {STREAM} {GROUP} ACKWAIT {} DEADLETTER {DEAD_LETTERS} {} {} {} {} {others}",
            policy.ack_wait_ms,
            option("MAXDELIVER", policy.deliveries_max),
            option("MAXPENDING", policy.pending_max),
            option("STARTWITHIN", policy.start_within_ms),
            option("KEEPOUTCOMES", self.world.has_outcomes().then_some(86_400_000)),
        );
        self.world.trace.note(&request);
        self.world.history.lock().policies.push((self.world.now_ms(), policy));
        self.ask(&[&request]).await;
    }

    /// Returns the ids of the dead letters.
    async fn note_dead_letters(&self) -> Vec<String> {
        let reply = self.ask(&[&format!("XRANGE {DEAD_LETTERS} - +")]).await;
        let mut ids = Vec::new();
        for entry in reply.as_items().expect("a list") {
            let [id, fields] = entry.as_items().expect("an entry") else { panic!("{entry:?}") };
            let id = id.as_text().expect("an id").to_owned();
            let job = number_in(fields, "job").expect("a job has a number") as usize;
            // A job that was redriven, and is rejected by its id before its next delivery, has no consumer.
            let holder = number_in(fields, "weir-consumer").unwrap_or(0) as usize;
            let letter = DeadLetter { job, holder, seen_ms: self.world.now_ms() };
            self.world.history.lock().dead_letters.entry(id.clone()).or_insert(letter);
            ids.push(id);
        }
        ids
    }

    async fn redrive(&self) {
        let ids = self.note_dead_letters().await;
        if let Some(last) = ids.last() {
            self.world.trace.note(format_args!("{} dead letters are redriven", ids.len()));
            self.ask(&[&format!("XGROUP REDRIVE {DEAD_LETTERS} RANGE - {last}")]).await;
        }
    }

    async fn trim(&self) {
        self.world.trace.note("the stream is trimmed");
        self.world.history.lock().trims_ms.push(self.world.now_ms());
        let trim = format!("XTRIM {STREAM} MAXLEN {}", self.world.one_of(&[0, 3, 40]));
        let holds = format!("XGROUP HOLDS {STREAM} {GROUP}");
        let reply = self.ask(&["MULTI", &trim, &holds, &format!("XLEN {STREAM}"), "EXEC"]).await;
        let [_, holds, length] = reply.as_items().expect("a list") else { panic!("{reply:?}") };
        self.world
            .history
            .lock()
            .backlogs
            .extend(number_in(holds, "backlog").zip(count_of(length)));
    }

    /// Stops and starts one node after the other, as for an upgrade.
    async fn restart_in_turn(&mut self) {
        for id in self.cluster.all() {
            self.world.keep_workers_busy().await;
            self.world.trace.fault(format_args!("node {id} stops"));
            self.cluster.process(id).stop().await;
            self.cluster.kill(id);
            self.start_nodes(&[id]).await;
            self.world.sleep_below(1000).await;
        }
    }

    /// Cuts the power of one node or of all, or all connections between them.
    async fn cause_outage(&mut self) {
        self.world.keep_workers_busy().await;
        let from_ms = self.world.now_ms().saturating_sub(1000);
        let all = self.cluster.all();
        let crashed = self.world.one_of(&[&all[..], &all[..1], &all[1..2], &[]]);
        self.world.trace.fault(format_args!("outage, with a power cut of {crashed:?}"));
        crashed.iter().for_each(|id| self.cluster.crash(*id));
        if crashed.is_empty() {
            all.iter().for_each(|id| self.cluster.net.isolate(*id));
        }
        self.world.sleep_below(2 * ACK_WAITS_MS[1]).await;
        self.cluster.net.heal();
        self.start_nodes(crashed).await;
        sleep(AFTERMATH).await;
        self.world.history.lock().faults.push(from_ms..self.world.now_ms());
    }

    async fn start_nodes(&mut self, ids: &[NodeId]) {
        for id in ids {
            self.cluster.start(*id).await.expect("a node with undamaged data starts");
        }
        self.wait_until_whole().await;
    }
}

/// The number behind a name, in a list of names and values.
fn number_in(pairs: &Value, name: &str) -> Option<u64> {
    let pair = pairs.as_items()?.chunks(2).find(|pair| pair[0].as_text() == Some(name))?;
    count_of(&pair[1]).or_else(|| pair[1].as_text()?.parse().ok())
}
