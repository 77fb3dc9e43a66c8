//! What falls due without a client: expired keys, entries that consumer groups give up, and what
//! the retention of streams removes. The shard's leader searches for it and proposes it, so nothing
//! is removed except through the log. It may be late, and a repeated command changes nothing.

use std::sync::{Arc, Weak};
use std::time::Duration;

use streams::UpkeepPosition;
use streams::command::Command;
use streams::reply::Reply;

use crate::replica::machine::data::Data;
use crate::requests::gateway::handle::{Handle, Request};
use crate::requests::routing::Routing;
use crate::requests::shard::Shard;
use crate::transport::clock::LeaderClock;

/// Interval between searches; the same as in Redis.
const TICK: Duration = Duration::from_millis(100);

/// Runs until the shard ends.
pub(crate) async fn run(
    shard: Weak<Shard>,
    clock: Arc<LeaderClock>,
    gateway: Handle,
    routing: Arc<Routing>,
) {
    // A gateway must send nothing before the node knows how often its shard has been split.
    drop(routing.count().wait_for(|count| *count > 0).await);
    let mut position = UpkeepPosition::default();
    while let Some(due) = search(&shard, &clock, &mut position) {
        let mut has_progress = false;
        for command in due {
            let (request, answered) = Request::own(command);
            gateway.send(request);
            has_progress |=
                !matches!(answered.await, Ok(Ok(Reply::Count(0))) | Ok(Err(_)) | Err(_));
        }
        // More may be due than one command does, so search again at once. After a failure, or if
        // nothing was done, wait first.
        if !has_progress {
            tokio::time::sleep(TICK).await;
        }
    }
}

/// Commands for what is due, if this node leads the shard; `None` once the shard has ended.
fn search(
    shard: &Weak<Shard>,
    clock: &LeaderClock,
    position: &mut UpkeepPosition,
) -> Option<Vec<Command>> {
    let group = &shard.upgrade()?.group;
    if !group.leads() {
        return Some(Vec::new());
    }
    Some(group.replica.with::<Data, _>(|data| data.upkeep(|| clock.stamp(), position)))
}
