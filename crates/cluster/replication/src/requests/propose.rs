//! Proposes a shard's commands at its leader. Queued runs (a gateway's consecutively numbered commands)
//! share one log entry, up to a limit in bytes. The entry is encoded once, and `Pace` decides when it
//! is proposed. No run is answered before its entry is committed and applied here. Group reads that
//! find nothing need no log entry: see [`EmptyReads`]. Standing reads, which blocked clients have left
//! with the leader, join the log entry that appends stream entries for them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use base::planted::{Bug, is_planted};
use futures::StreamExt;
use futures::future::OptionFuture;
use futures::stream::FuturesOrdered;
use openraft::errors::{ClientWriteError, ForwardReason, ForwardToLeader};
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use replica::runtime::types::{Proposal, RunReply, TypeConfig};
use shard_api::format::InUse;
use streams::command::Command;
use streams::{Batch, Rules, SessionId};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::group::typed::DataGroup;
use crate::peers::clock::LeaderClock;
use crate::peers::memory::MemoryGauge;
use crate::peers::router::Router;
use crate::peers::router::fence::FenceGate;
use crate::requests::block_check::BlockCheck;
use crate::requests::empty_reads::EmptyReads;
use crate::requests::memory_check::MemoryCheck;
use crate::requests::outages::OutageWatch;
use crate::requests::pace::{InFlightMax, Pace, Waiting};
use crate::requests::queued::{QueuedRun, RequestError};
use crate::requests::waits::server::WaitServer;

/// The most log entries of a shard in flight at once. With one, the disk would be idle while the
/// next entry is built; with many, entries would be small. The budget of [`MemoryCheck`] relies on this number.
const ENTRIES_IN_FLIGHT_MAX: InFlightMax = InFlightMax { saturated: 3, unsaturated: 3 };

/// Bytes of commands in one log entry, which limits what a follower receives at once. The last run
/// may exceed it.
const ENTRY_BYTES: usize = 1 << 20;

/// Longest pause before the next attempt, without a lease or while queued runs must wait.
const RETRY: Duration = Duration::from_millis(20);

/// How often refused log entries are proposed again before their gateways look for another leader.
const ATTEMPTS: u32 = 25;

/// Proposes the commands of one shard.
pub struct Proposer {
    group: DataGroup,
    clock: Arc<LeaderClock>,
    arriving: mpsc::UnboundedReceiver<QueuedRun>,
    waiting: VecDeque<QueuedRun>,
    pace: Pace,
    /// How many runs of each session are queued or in flight.
    unapplied: BTreeMap<SessionId, usize>,
    empty_reads: EmptyReads,
    waits: WaitServer,
    block_check: BlockCheck,
    memory: Arc<MemoryGauge>,
    format: InUse,
    fence: Arc<FenceGate>,
    outages: OutageWatch,
    /// The version of `apply`'s behaviour that the shard is known to use already.
    rules: Rules,
    refusals: u32,
}

/// What each log entry is checked against.
pub struct Checks {
    pub blocks: BlockCheck,
    pub memory: Arc<MemoryGauge>,
}

type Written = Result<ClientWriteResult<TypeConfig>, oneshot::error::RecvError>;

impl Proposer {
    pub fn new(
        group: DataGroup,
        clock: Arc<LeaderClock>,
        arriving: mpsc::UnboundedReceiver<QueuedRun>,
        empty_reads: EmptyReads,
        waits: WaitServer,
        checks: Checks,
        router: Arc<Router>,
    ) -> Self {
        Self {
            group,
            clock,
            arriving,
            waiting: VecDeque::new(),
            pace: Pace::new(ENTRIES_IN_FLIGHT_MAX),
            unapplied: BTreeMap::new(),
            empty_reads,
            waits,
            block_check: checks.blocks,
            memory: checks.memory,
            format: router.format.clone(),
            fence: router.fence.clone(),
            outages: OutageWatch::new(router),
            rules: Rules::default(),
            refusals: 0,
        }
    }

    /// The watch whose outages the proposer writes to the log. The proposer runs only when there are
    /// commands, so the upkeep task must call `OutageWatch::look` regularly.
    pub fn outages(&self) -> OutageWatch {
        self.outages.clone()
    }

    /// Runs until the shard's group ends on this node.
    pub async fn run(mut self) {
        let mut in_flight = FuturesOrdered::new();
        let mut refused: Vec<QueuedRun> = Vec::new();
        loop {
            // Refused runs return to the front of the queue once all log entries behind them are
            // answered.
            if in_flight.is_empty() && !refused.is_empty() {
                self.put_back(std::mem::take(&mut refused)).await;
            }
            self.resume_polls();
            let must_wait = self.must_wait();
            if self.fence.check().is_err() {
                self.refuse_waiting();
            }
            let may_propose = !must_wait && refused.is_empty();
            while may_propose && self.pace.is_due(self.waiting_commands(), Instant::now()) {
                in_flight.push_back(self.propose().await);
            }
            let next_due =
                self.pace.interval_end().filter(|_| may_propose && !self.waiting.is_empty());
            tokio::select! {
                biased;
                Some((runs, written)) = in_flight.next(), if !in_flight.is_empty() => {
                    refused.extend(self.finish(runs, written));
                }
                () = tokio::time::sleep(RETRY), if must_wait => {}
                Some(()) = OptionFuture::from(next_due.map(tokio::time::sleep_until)) => {}
                reads = self.waits.next() => {
                    let Some(reads) = reads else { return };
                    reads.into_iter().for_each(|read| self.take(read));
                }
                run = self.arriving.recv() => {
                    let Some(run) = run else { return };
                    self.take(run);
                    while let Ok(run) = self.arriving.try_recv() {
                        self.take(run);
                    }
                }
                found = self.empty_reads.confirmed() => {
                    found.into_iter().for_each(|run| self.push(run));
                }
            }
        }
    }

    /// The queued commands, as far as they go into the next log entry.
    fn waiting_commands(&self) -> Waiting {
        Waiting::of(self.waiting.iter().map(|one| (one.run.commands.len(), one.bytes)))
    }

    /// Accepts a run. Group reads that find nothing need no log entry, but are answered only once the earlier runs
    /// of their gateway are applied.
    fn take(&mut self, run: QueuedRun) {
        let has_unapplied = self.unapplied.contains_key(&run.run.origin.session());
        let run = if has_unapplied {
            self.empty_reads.postpone(run)
        } else {
            self.empty_reads.accept(run)
        };
        if let Some(run) = run {
            self.push(run);
        }
    }

    /// Accepts the postponed group reads again whose gateways have nothing unapplied any more.
    fn resume_polls(&mut self) {
        let runs =
            self.empty_reads.take_postponed(|session| !self.unapplied.contains_key(&session));
        runs.into_iter().for_each(|run| self.take(run));
    }

    /// Queues a run behind everything that its gateway sent before.
    fn push(&mut self, run: QueuedRun) {
        let mut runs = self.empty_reads.remove(&run.run.origin);
        runs.push(run);
        let unapplied = self.unapplied.entry(runs[0].run.origin.session()).or_default();
        if *unapplied == 0 {
            runs[0].run.skips = self.empty_reads.skips(&runs[0].run);
        }
        *unapplied += runs.len();
        self.waiting.extend(runs);
    }

    /// Removes answered runs from the counts of unapplied ones.
    fn count_answered(&mut self, runs: &[QueuedRun]) {
        for run in runs {
            let session = run.run.origin.session();
            if let Some(count) = self.unapplied.get_mut(&session) {
                *count -= 1;
                if *count == 0 {
                    self.unapplied.remove(&session);
                }
            }
        }
    }

    /// Whether queued runs must wait, until checkpoints have caught up or this node knows whether its
    /// cluster is fenced. Meanwhile the gateways' budgets fill up, and clients receive an error that
    /// this node is overloaded.
    fn must_wait(&self) -> bool {
        !self.waiting.is_empty() && (self.group.replica.is_pressed() || self.fence.is_asking())
    }

    /// Refuses the queued runs of a fenced cluster. Every way into a shard's log leads through this
    /// queue: also upkeep, schedules, and the writes of nodes that have yet to learn of the fence.
    fn refuse_waiting(&mut self) {
        let runs = Vec::from(std::mem::take(&mut self.waiting));
        self.count_answered(&runs);
        fail(runs, RequestError::NotLeader(None));
        let polls = self.empty_reads.take_postponed(|_| true);
        fail(polls, RequestError::NotLeader(None));
    }

    /// The rules that the next log entry switches the shard to, as allowed by the cluster's format. Returns the
    /// default value if the shard already uses them.
    fn new_rules(&mut self) -> Rules {
        let allowed = Rules::of(self.format.get());
        if self.rules < allowed {
            self.rules = self.group.replica.with(|data| data.state().rules());
        }
        if self.rules < allowed { allowed } else { Rules::default() }
    }

    /// Builds a log entry from queued runs and passes it to openraft.
    async fn propose(&mut self) -> impl Future<Output = (Vec<QueuedRun>, Written)> + Send + use<> {
        let mut runs = Vec::new();
        let mut bytes = 0;
        let mut memory = MemoryCheck::new(&self.group, &self.memory);
        while bytes < ENTRY_BYTES && !memory.is_spent() {
            let Some(mut waiting) = self.waiting.pop_front() else { break };
            memory.limit_claims(&mut waiting.run);
            memory.restrict(&mut waiting.run);
            bytes += waiting.bytes;
            runs.push(waiting);
        }
        self.pace.sent(runs.iter().map(|one| one.run.commands.len()).sum(), Instant::now());
        for mut read in self.waits.reads_behind(&runs) {
            memory.restrict(&mut read.run);
            *self.unapplied.entry(read.run.origin.session()).or_default() += 1;
            runs.push(read);
        }
        // The batch borrows the runs: they are needed again if the log entry is refused.
        let lent = runs.iter_mut().map(|one| std::mem::take(&mut one.run)).collect();
        let stamp = self.clock.stamp();
        let outage = self.outages.unlogged(&self.group, stamp.now_ms);
        let mut batch = Batch { stamp, rules: self.new_rules(), outage, runs: lent };
        batch.runs.iter_mut().for_each(|run| self.group.slots.check(&mut run.commands));
        fill_cron_times(&mut batch);
        self.block_check.refuse_lost(&mut batch).await;
        if is_planted(Bug::TrimBeforeCommit) {
            self.group.replica.with(|data| data.trim_early(&batch));
        }
        self.tell_followers(&batch);
        let proposal = Proposal(batch.encode());
        runs.iter_mut().zip(batch.runs).for_each(|(one, run)| one.run = run);
        let (responder, written) = ProgressResponder::complete_only();
        // If openraft's core has ended, the responder is dropped, and `written` returns an error.
        drop(self.group.raft.client_write_ff(proposal, Some(responder)).await);
        async move { (runs, written.await) }
    }

    /// Lets the followers whose readers wait for a key of the batch get its log entry and its commit at once.
    fn tell_followers(&self, batch: &Batch) {
        let InFlightMax { saturated, unsaturated } = ENTRIES_IN_FLIGHT_MAX;
        // The log may still lack the entries that are in flight.
        let index_max = self.group.replica.last_index() + saturated.max(unsaturated) as u64;
        let keys = || batch.runs.iter().flat_map(|run| &run.commands).flat_map(Command::keys);
        self.group.followers.note_proposal(keys, index_max);
    }

    /// Answers the runs of a log entry. Returns those that must be proposed again.
    fn finish(&mut self, runs: Vec<QueuedRun>, written: Written) -> Vec<QueuedRun> {
        self.block_check.finished();
        self.pace.answered(Instant::now());
        match written {
            Ok(Ok(response)) => {
                self.refusals = 0;
                self.count_answered(&runs);
                answer(runs, Arc::unwrap_or_clone(response.data.0).runs);
                Vec::new()
            }
            Ok(Err(ClientWriteError::ForwardToLeader(forward))) => {
                if forward.reason == ForwardReason::LeaseExpired && self.refusals < ATTEMPTS {
                    return runs;
                }
                self.count_answered(&runs);
                fail(runs, RequestError::NotLeader(leader_of(&forward)));
                Vec::new()
            }
            // A change of leaders discarded the log entry, or openraft's core has ended: the entry
            // may be in the log.
            Ok(Err(_)) | Err(_) => {
                self.count_answered(&runs);
                fail(runs, RequestError::OutcomeUnknown);
                Vec::new()
            }
        }
    }

    async fn put_back(&mut self, refused: Vec<QueuedRun>) {
        self.refusals += 1;
        refused.into_iter().rev().for_each(|one| self.waiting.push_front(one));
        // A new leader has no lease until the first replies arrive, usually within milliseconds.
        drop(tokio::time::timeout(RETRY, self.group.lease_renewed()).await);
    }
}

fn leader_of(forward: &ForwardToLeader<TypeConfig>) -> Option<NodeId> {
    forward.leader_id.map(NodeId)
}

fn fail(runs: Vec<QueuedRun>, failed: RequestError) {
    for one in runs {
        drop(one.answer.send(Err(failed.clone())));
    }
}

/// Sends each run the replies to its commands.
fn answer(runs: Vec<QueuedRun>, replies: Vec<Vec<RunReply>>) {
    let mut replies = replies.into_iter();
    for one in runs {
        drop(one.answer.send(replies.next().ok_or(RequestError::OutcomeUnknown)));
    }
}

/// Writes the next times of cron expressions into the log entry, so that no replica has to work them out.
fn fill_cron_times(batch: &mut Batch) {
    let now_ms = batch.stamp.now_ms;
    for command in batch.runs.iter_mut().flat_map(|run| &mut run.commands) {
        command.visit_cron_times(&mut |time| {
            let cron = &time.cron;
            let next_ms = calendar::next_ms(cron, now_ms);
            if let Err(error) = &next_ms {
                tracing::warn!(?cron, %error, "cannot work out the next time of a scheduled entry");
            }
            time.next_ms = next_ms.ok();
        });
    }
}
