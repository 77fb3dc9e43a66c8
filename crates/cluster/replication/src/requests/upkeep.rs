//! A shard's background work, which no client requests: expired keys, entries that consumer groups give
//! up, and what retention and defaults remove. The shard's leader searches for such work and proposes
//! commands for it, so nothing is removed except through the log. A command may be late, and a repeated
//! command changes nothing.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use replica::fetch::{Fetcher, Unanswered};
use replica::machine::Broken;
use replica::machine::data::Data;
use streams::command::Command;
use streams::reply::Reply;
use streams::{Rules, UpkeepPosition};

use crate::peers::clock::LeaderClock;
use crate::peers::router::Router;
use crate::requests::gateway::handle::{Handle, Request};
use crate::requests::outages::OutageWatch;
use crate::requests::routing::Routing;
use crate::requests::shard::Shard;

/// The longest pause between searches while work can become due; the same as in Redis.
const TICK: Duration = Duration::from_millis(100);

/// Visiting every stream once may take several searches. This is the longest total pause between those
/// searches. It bounds how long an entry outlives KEEP-MS.
const ROUND: Duration = Duration::from_secs(1);

/// The pause between searches while more streams must be checked against the defaults. It lets the shard serve
/// its clients.
const BREATH: Duration = Duration::from_millis(1);

/// The result of one search.
struct Due {
    commands: Vec<Command>,
    /// The time until the next search, if these commands change nothing.
    pause: Duration,
}

/// Searches for due background work and proposes it, while this node leads. Returns when the shard
/// ends.
pub async fn run(
    shard: Weak<Shard>,
    clock: Arc<LeaderClock>,
    gateway: Handle,
    routing: Arc<Routing>,
    router: Arc<Router>,
    outages: OutageWatch,
) {
    // A gateway must send nothing before the node knows how often its shard has been split.
    drop(routing.count().wait_for(|count| *count > 0).await);
    let mut position = UpkeepPosition::default();
    while let Some(due) =
        search(&shard, &clock, &outages, Rules::of(router.format.get()), &mut position).await
    {
        // All are sent before any is awaited, so that they share a log entry.
        let send = |command| {
            let (request, answered) = Request::own(command);
            gateway.send(request);
            answered
        };
        let outcomes = join_all(due.commands.into_iter().map(send)).await;
        let has_progress =
            outcomes.iter().any(|outcome| matches!(outcome, Ok(Ok(Reply::Count(1..)))));
        // More may be due than one search finds, so search again at once. After a failure, or if
        // nothing was done, wait first.
        if !has_progress {
            until_work_is_possible(&shard).await;
            tokio::time::sleep(router.until_multiple_of(due.pause)).await;
        }
    }
}

/// Waits while nothing in the shard can become due: only a log entry can change that. Returns at once if
/// the shard or its group has ended.
async fn until_work_is_possible(shard: &Weak<Shard>) {
    let Some(shard) = shard.upgrade() else { return };
    let mut applied = shard.group.raft.watch_apply_progress();
    // Read before the state, so that no log entry slips through between the two.
    let before = applied.get();
    if shard.group.replica.with(|data| data.may_need_upkeep()) {
        return;
    }
    drop(shard);
    applied.wait_until(|now| *now != before).await.ok();
}

/// What is due, if this node leads the shard; `None` once the shard has ended.
async fn search(
    shard: &Weak<Shard>,
    clock: &LeaderClock,
    outages: &OutageWatch,
    rules: Rules,
    position: &mut UpkeepPosition,
) -> Option<Due> {
    let shard = shard.upgrade()?;
    let replica = &shard.group.replica;
    if replica.with(|data| data.state().has_upkeep()) {
        outages.look(&shard.group, clock.stamp().now_ms);
    }
    if !shard.group.leads() {
        replica.with(Data::end_defaults_search);
        return Some(Due { commands: Vec::new(), pause: TICK });
    }
    if let Err(broken) = replica.with(|data| data.wake_due(|| clock.stamp())) {
        drop(replica.break_with(&broken));
        return None;
    }
    let start = position.clone();
    let mut search = |data: &mut Data| {
        // A search that has lacked a block or a page is repeated from the same place.
        position.clone_from(&start);
        let searches = u32::try_from(data.state().upkeep_searches()).unwrap_or(u32::MAX);
        let commands = data.upkeep(|| clock.stamp(), rules, position);
        Ok(Due { commands, pause: TICK.min(ROUND / searches.max(1)) })
    };
    let mut due = match Fetcher::new(replica).impatient().run(&[], &mut search).await {
        Ok(due) => due,
        Err(Unanswered::Closed) => return None,
        // Other streams must not wait. Without a fetcher, the search passes over what it can't read.
        Err(Unanswered::Broken(Broken::Store(store::Error::ArchiveDamaged { .. }))) => {
            replica.with(search).ok()?
        }
        Err(Unanswered::Broken(broken)) => {
            drop(replica.break_with(&broken));
            return None;
        }
    };
    // Outside of the fetcher, which would repeat it: this search moves on through its index.
    let by_defaults = replica.with(|data| data.search_defaults(|| clock.stamp()));
    due.commands.extend(by_defaults.commands);
    if by_defaults.has_more {
        due.pause = BREATH;
    }
    Some(due)
}
