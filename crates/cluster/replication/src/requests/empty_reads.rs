//! Answers group reads that find nothing, or no group, without a log entry: the leader only
//! confirms with a majority that it still leads. These reads have sequence numbers all the same, so
//! their gateway's next log entry declares the numbers as skipped ([`streams::State::skip`]).
//! A read that delivers a stream entry or creates a consumer is always proposed.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use base::NodeId;
use replica::runtime::types::RunReply;
use streams::command::{Command, DeliveryCommand, ReadGroup};
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{CommandRun, Origin, SessionId};

use crate::group::typed::DataGroup;
use crate::peers::clock::LeaderClock;
use crate::requests::answer::Answerer;
use crate::requests::barrier::Barrier;
use crate::requests::queued::{QueuedRun, RequestError};

/// Confirms with a majority that this node leads. Fails if it doesn't.
type Round = Pin<Box<dyn Future<Output = Result<(), RequestError>> + Send>>;

/// Holds runs of consumer group reads that found nothing in this node's applied state, until a majority
/// has confirmed that this node still leads.
pub struct EmptyReads {
    group: DataGroup,
    clock: Arc<LeaderClock>,
    barrier: Arc<Barrier>,
    round: Option<Round>,
    /// The runs that the current round confirms.
    confirming: Vec<QueuedRun>,
    /// Runs that arrived during the current round. They need another one, because its confirmation
    /// may be older than they are.
    waiting: Vec<QueuedRun>,
    /// Runs that wait until the earlier runs of their gateway are applied. If they were proposed instead, each would
    /// force the gateway's next poll into the log, too.
    postponed: Vec<QueuedRun>,
    /// For each gateway, its newest incarnation that was answered without the log, and a sequence
    /// number: all commands below it that the log lacks have been answered.
    answered_below: BTreeMap<NodeId, (Origin, u64)>,
}

impl EmptyReads {
    pub fn new(group: DataGroup, clock: Arc<LeaderClock>, barrier: Arc<Barrier>) -> Self {
        Self {
            group,
            clock,
            barrier,
            round: None,
            confirming: Vec::new(),
            waiting: Vec::new(),
            postponed: Vec::new(),
            answered_below: BTreeMap::new(),
        }
    }

    /// Keeps a run to answer it without a log entry, if its reads find nothing and all earlier runs of
    /// its gateway are applied or are kept here. Otherwise returns the run, which must be proposed.
    pub fn accept(&mut self, run: QueuedRun) -> Option<QueuedRun> {
        let is_its = |one: &&QueuedRun| one.run.origin == run.run.origin;
        let earlier = self.confirming.iter().chain(&self.waiting).filter(is_its);
        let before = earlier.map(|one| end(&one.run)).max();
        if self.empty_replies(&run.run, before.unwrap_or(0)).is_none() {
            return Some(run);
        }
        self.waiting.push(run);
        None
    }

    /// Keeps a run behind unapplied runs of its gateway, if its reads find nothing so far. Otherwise returns the run,
    /// which must be proposed.
    pub fn postpone(&mut self, run: QueuedRun) -> Option<QueuedRun> {
        if self.empty_replies(&run.run, run.run.first).is_none() {
            return Some(run);
        }
        self.postponed.push(run);
        None
    }

    /// Removes and returns the postponed runs of the chosen sessions, in order.
    pub fn take_postponed(&mut self, is_chosen: impl Fn(SessionId) -> bool) -> Vec<QueuedRun> {
        self.postponed.extract_if(.., |one| is_chosen(one.run.origin.session())).collect()
    }

    /// Removes and returns the waiting runs of a gateway, in order. They must be proposed before
    /// its next run.
    pub fn remove(&mut self, origin: &Origin) -> Vec<QueuedRun> {
        let is_its = |one: &mut QueuedRun| one.run.origin == *origin;
        let lists = [&mut self.confirming, &mut self.waiting, &mut self.postponed];
        lists.into_iter().flat_map(|runs| runs.extract_if(.., is_its)).collect()
    }

    /// Waits until the next check of this node's leadership completes, and answers the runs that still
    /// find nothing. Returns the runs that find something by now, which must be proposed. Cancel safe.
    pub async fn confirmed(&mut self) -> Vec<QueuedRun> {
        if self.round.is_none() {
            if self.waiting.is_empty() {
                std::future::pending().await
            }
            self.confirming = std::mem::take(&mut self.waiting);
            let barrier = self.barrier.clone();
            self.round = Some(Box::pin(async move { barrier.pass().await.map(drop) }));
        }
        let confirmed = match &mut self.round {
            Some(round) => round.await,
            None => Ok(()),
        };
        self.round = None;
        let confirming = std::mem::take(&mut self.confirming);
        if let Err(failed) = confirmed {
            confirming.into_iter().for_each(|one| drop(one.answer.send(Err(failed.clone()))));
            return Vec::new();
        }
        let mut found: Vec<QueuedRun> = Vec::new();
        for one in confirming {
            let is_behind = found.iter().any(|other| other.run.origin == one.run.origin);
            let empty_replies = if is_behind { None } else { self.empty_replies(&one.run, 0) };
            let Some(replies) = empty_replies else {
                found.push(one);
                continue;
            };
            self.answered_below.insert(one.run.origin.node, (one.run.origin, end(&one.run)));
            drop(one.answer.send(Ok(replies.into_iter().map(RunReply::Given).collect())));
        }
        // The later runs of these gateways must enter the log behind them.
        let later = Vec::from_iter(found.iter().flat_map(|one| self.remove(&one.run.origin)));
        found.extend(later);
        found
    }

    /// The replies to a run that consists of group reads which would neither deliver nor create
    /// anything; `None` for any other run. Also `None` if sequence numbers before the run are
    /// missing (all below `before` are present), or if the run was applied before: its replies are
    /// kept.
    fn empty_replies(&self, run: &CommandRun, before: u64) -> Option<Vec<Reply<Entry>>> {
        // The number of a read session must be used up in the log: another leader may still propose it.
        if run.origin.read_session.is_some() {
            return None;
        }
        let reads = run.commands.iter().map(|command| match command {
            Command::Delivery(DeliveryCommand::Read(read)) => Some(Cow::Borrowed(read)),
            Command::Delivery(DeliveryCommand::Fetch(fetch)) => Some(Cow::Owned(fetch.as_read())),
            _ => None,
        });
        let reads: Vec<Cow<'_, ReadGroup>> = reads.collect::<Option<_>>()?;
        let last_applied = self.last_applied(run);
        let first_missing = self.answered(run).max(before).max(last_applied + 1);
        if run.first <= last_applied || run.first > first_missing {
            return None;
        }
        let answerer =
            Answerer { group: &self.group, stamp: self.clock.stamp(), splits: run.splits };
        // This may load an evicted stream. Waiting for it elsewhere would let later runs overtake.
        let ask = |read: &Cow<'_, ReadGroup>| {
            answerer.blocking(&Query::WouldDeliver(ReadGroup::clone(read))).ok()
        };
        let answered: Vec<Reply<Entry>> = reads.iter().map(ask).collect::<Option<_>>()?;
        let reply = |(read, found)| match found {
            Reply::Count(0) => Some(Reply::empty_group_read(read)),
            Reply::Refused(Refusal::Misplaced | Refusal::ShardSplit) => None,
            Reply::Refused(refusal) => Some(Reply::Refused(refusal)),
            _ => None,
        };
        reads.iter().map(Cow::as_ref).zip(answered).map(reply).collect()
    }

    /// Whether a run that is about to be proposed skips sequence numbers. Everything that its
    /// gateway sent before must be applied.
    pub fn skips(&self, run: &CommandRun) -> bool {
        run.first <= self.answered(run) && run.first > self.last_applied(run) + 1
    }

    /// The run's gateway has the replies to all commands below this number, or they are in transit.
    fn answered(&self, run: &CommandRun) -> u64 {
        let known = self.answered_below.get(&run.origin.node);
        let known = known.filter(|(origin, _)| *origin == run.origin);
        known.map_or(0, |(_, number)| *number).max(run.lowest_unanswered)
    }

    /// The highest applied sequence number of the run's gateway.
    fn last_applied(&self, run: &CommandRun) -> u64 {
        self.group.replica.with(|data| data.last_applied(&run.origin)).unwrap_or(0)
    }
}

/// Whether a reply may have been given without a log entry.
pub(crate) fn may_lack_log_entry(reply: &Reply<Entry>) -> bool {
    match reply {
        Reply::Nil | Reply::Refused(_) => true,
        Reply::Streams(_) | Reply::Deliveries(_) => !reply.has_entries(),
        _ => false,
    }
}

/// The sequence number after the last command of a run.
fn end(run: &CommandRun) -> u64 {
    run.first + run.commands.len() as u64
}
