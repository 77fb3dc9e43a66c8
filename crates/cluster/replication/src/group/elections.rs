//! Starts an election as soon as a quorum has lost its leader. openraft's own timer waits for the
//! lease and then for one more timeout; it remains for every case that is not handled here.
//!
//! A follower that has lost its leader asks the other voters for their [`Account`]. All draw the
//! same conclusion, so only one campaigns.
//!
//! * If the leader is silent, the election is an ordinary one, and each voter checks the lease.
//! * If it is gone, the candidate transfers the leadership to itself. That is the only election
//!   whose votes openraft grants during a lease. It is for the next term, so it ends no lease but
//!   that of the leader who has announced that it needs none.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base::NodeId;
use base::planted::{Bug, is_planted};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::errors::Fatal;
use openraft::raft::TransferLeaderRequest;
use openraft_rt::{AsyncRuntime, Instant as _};
use replica::runtime::types::{TypeConfig, Vote, decode_vote, encode_vote};
use replica::runtime::{self, Runtime};
use tokio::time::{Instant, timeout_at};

use crate::group::error::ServeError;
use crate::group::loss::{Account, Accounts, Election, Loss, election};
use crate::group::shard::{LeaderContact, RaftGroup, Times};
use crate::peers::router::Router;
use crate::peers::router::call::{Content, Method};

/// How often a follower asks the other voters whether they have lost the leader too. Voters notice the loss at
/// slightly different times.
const ASK_EVERY: Duration = Duration::from_millis(10);

/// The first pause between inquiries after a peer is gone. It is short because all voters notice that at almost
/// the same time. The pause doubles up to [`ASK_EVERY`].
const ASK_AGAIN_FIRST: Duration = Duration::from_millis(1);

/// How long an inquiry that has a result waits for the remaining voters.
const STRAGGLERS_TIMEOUT: Duration = Duration::from_millis(20);

/// Watches the leader of one group, and starts an election when a quorum has lost it. Clones share the
/// count of elections started because the leader was gone.
#[derive(Clone)]
pub struct Elector {
    router: Arc<Router>,
    times: Times,
    quick_count: Arc<AtomicU64>,
}

/// A voter's view of the leader that it follows.
struct Following {
    vote: Vote,
    /// Time since the leader's last heartbeat or log entry.
    silence: Duration,
    account: Account,
}

impl Elector {
    pub(crate) fn new(router: Arc<Router>, times: Times) -> Self {
        Self { router, times, quick_count: Arc::default() }
    }

    /// How often this replica has campaigned because its leader was gone.
    pub(crate) fn quick_count(&self) -> u64 {
        self.quick_count.load(Ordering::Relaxed)
    }

    /// Whether a long log entry explains any silence of a leader.
    pub(crate) fn is_silence_expected(&self) -> bool {
        self.router.is_silence_expected()
    }

    /// Watches the leader, and campaigns when this node is the chosen candidate. Returns when the group
    /// ends.
    pub async fn run(self, group: RaftGroup) {
        let mut role = group.role_changes();
        let mut gone = self.router.gone.subscribe();
        let mut ask_again = ASK_EVERY;
        while let Ok(pause) = self.step(&group, ask_again).await {
            ask_again = (2 * ask_again).min(ASK_EVERY);
            let due = runtime::Instant::now() + pause;
            tokio::select! {
                biased;
                changed = role.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    self.router.report_outdated.notify_one();
                }
                Ok(()) = gone.changed() => ask_again = ASK_AGAIN_FIRST,
                () = Runtime::sleep_until(due) => {}
            }
            // This node stood still, and perhaps the leader with it. Its heartbeats come first.
            if due.elapsed() > self.times.heartbeat / 2 {
                Runtime::sleep(self.times.heartbeat).await;
            }
        }
    }

    /// Campaigns if it is this node's turn. Returns the time until the next step: `ask_again` if the
    /// inquiry must be repeated.
    async fn step(
        &self,
        group: &RaftGroup,
        ask_again: Duration,
    ) -> Result<Duration, Fatal<TypeConfig>> {
        let (timeout, lease) = self.times.election;
        let Some(following) = self.following(group).await? else { return Ok(timeout) };
        if self.is_left_to_timer(following.silence) {
            return Ok(timeout);
        }
        if following.account.loss.is_none() {
            return Ok(lease.saturating_sub(following.silence).max(ASK_EVERY));
        }
        let me = self.router.me().node;
        let election = self.inquire(group, &following).await;
        let Some(Election { loss, .. }) = election.filter(|it| it.candidate == me) else {
            return Ok(ask_again);
        };
        let Following { vote, account, .. } = following;
        // The leader may have returned during the inquiry.
        if self.account(group, vote).await? != account {
            return Ok(ask_again);
        }
        let shard = group.shard;
        let leader = vote.leader_id.voted_for;
        if loss == Loss::Gone && account.loss == Some(Loss::Gone) {
            tracing::info!(%shard, leader, "campaigning: a majority says that the leader is gone");
            self.quick_count.fetch_add(1, Ordering::Relaxed);
            // openraft ignores the request if its vote has changed.
            let request = TransferLeaderRequest::new(vote, me.0, None);
            drop(group.raft.handle_transfer_leader(request).await?);
        } else if following.silence > lease {
            tracing::info!(%shard, leader, "campaigning: the leader's lease has ended");
            let with_pre_vote = true;
            group.raft.trigger().elect(with_pre_vote).await?;
        } else {
            return Ok(ask_again);
        }
        Ok(timeout)
    }

    /// Whether openraft's election timer may have expired. This node then leaves the election to openraft.
    fn is_left_to_timer(&self, silence: Duration) -> bool {
        let (timeout, lease) = self.times.election;
        silence > lease + timeout
    }

    /// `None` unless this node follows a leader, and may vote.
    async fn following(&self, group: &RaftGroup) -> Result<Option<Following>, Fatal<TypeConfig>> {
        let me = self.router.me().node;
        if Instant::now() < group.quiet_until || !group.voters().contains(&me) {
            return Ok(None);
        }
        let Some(LeaderContact { vote, silence, last_log_id }) = group.leader_contact().await?
        else {
            return Ok(None);
        };
        let leader = NodeId(vote.leader_id.voted_for);
        if leader == me {
            return Ok(None);
        }
        let lease = self.times.election.1;
        let needs_no_lease = self.router.reads_by_quorum(leader, group.shard, vote.leader_id.term)
            || is_planted(Bug::LeasePassed);
        let loss = if self.router.peer(leader).is_gone && needs_no_lease {
            Some(Loss::Gone)
        } else {
            // A node that sends anything at all is only busy, and keeps openraft's longer time.
            let is_silent = silence > lease
                && self.router.unheard_for(leader) > lease / 2
                && !self.is_silence_expected();
            is_silent.then_some(Loss::Silent)
        };
        let may_lead = !self.router.is_leaving()
            && !self.is_left_to_timer(silence)
            && !self.router.health().should_abstain(&group.voters());
        let account = Account { loss, may_lead, last_log_id };
        Ok(Some(Following { vote, silence, account }))
    }

    /// Reports whether this node has lost the leader that was elected with `vote`. Reports no loss if this node
    /// does not follow that leader.
    async fn account(&self, group: &RaftGroup, vote: Vote) -> Result<Account, Fatal<TypeConfig>> {
        let following = self.following(group).await?.filter(|it| it.vote == vote);
        Ok(following.map(|it| it.account).unwrap_or_default())
    }

    /// Answers another voter's `Method::Loss` call, which asks whether this node has lost the leader
    /// too.
    pub(crate) async fn answer(
        &self,
        group: &RaftGroup,
        head: &[u8],
    ) -> Result<Content, ServeError> {
        Ok(self.account(group, decode_vote(head)?).await?.encode().into())
    }

    /// Asks the other followers whether they have lost the leader. Returns the election that their replies
    /// justify, if any.
    async fn inquire(&self, group: &RaftGroup, following: &Following) -> Option<Election> {
        let me = self.router.me().node;
        let leader = NodeId(following.vote.leader_id.voted_for);
        let mut others = group.voters();
        others.retain(|voter| *voter != leader && self.router.is_steady(*voter));
        let ask = async |voter| (voter, self.ask(group, voter, &following.vote).await);
        let mut calls: FuturesUnordered<_> = others.into_iter().map(ask).collect();
        let mut accounts = Accounts::from([(me, following.account)]);
        let mut found = None;
        let mut deadline = Instant::now() + self.times.election.0;
        while let Ok(Some((voter, account))) = timeout_at(deadline, calls.next()).await {
            accounts.insert(voter, account);
            found = election(&accounts, group.shard, |nodes| group.is_quorum(nodes));
            if found.is_some() || account.loss.is_none() {
                deadline = deadline.min(Instant::now() + STRAGGLERS_TIMEOUT);
            }
        }
        found
    }

    /// Asks `voter` whether it has lost the leader. A voter without a valid reply counts as still having the
    /// leader.
    async fn ask(&self, group: &RaftGroup, voter: NodeId, vote: &Vote) -> Account {
        let timeout = self.times.election.0;
        let call = self.router.call(voter, group.shard, Method::Loss, encode_vote(vote), timeout);
        call.await.ok().and_then(|reply| Account::decode(&reply.head).ok()).unwrap_or_default()
    }
}
