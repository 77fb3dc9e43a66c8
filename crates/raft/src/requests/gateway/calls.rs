//! Calls from a gateway to a shard's leader on another node. Each call is sent once: retries are up
//! to the gateway.

use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use streams::command::{Command, Stamp};
use streams::query::Query;
use streams::{Batch, CommandRun};

use super::codec;
use crate::api::limits::time_on_slowest_line;
use crate::requests::queued::{ReadOutcome, RequestError, RunOutcome};
use crate::transport::router::Router;
use crate::transport::router::call::{CallError, Content, Method};

/// How long a remote leader may take to answer a run before the run is sent again. The answer comes
/// after the commit, which takes as long as an election at worst. A large run gets more time: it
/// travels to the leader, and from there to a follower.
const CALL_TIMEOUT: Duration = Duration::from_secs(4);

/// Additional time for calls whose replies contain stream entries: several MiB may be in transit
/// over a slow line. A new leader or a lost connection ends the wait at once.
const ENTRIES_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends a run of about `bytes` bytes to the leader and returns its outcome.
pub(super) async fn call_run(
    router: Arc<Router>,
    leader: NodeId,
    shard: ShardId,
    run: CommandRun,
    bytes: usize,
) -> RunOutcome {
    let mut timeout = CALL_TIMEOUT + 2 * time_on_slowest_line(bytes);
    if run.commands.iter().any(may_return_entries) {
        timeout += ENTRIES_TIMEOUT;
    }
    let content = Batch { stamp: Stamp::default(), runs: vec![run] }.encode();
    let called = router.call(leader, shard, Method::Run, content, timeout).await;
    outcome_of(called)
}

fn may_return_entries(command: &Command) -> bool {
    match command {
        Command::String(command) => command.returns_value(),
        Command::ReadGroup(_)
        | Command::Fetch(_)
        | Command::Claim(_)
        | Command::AutoClaim(_)
        | Command::Transaction(_) => true,
        _ => false,
    }
}

/// Sends queries to the leader and returns the replies.
pub(super) async fn call_reads(
    router: Arc<Router>,
    leader: NodeId,
    shard: ShardId,
    queries: Vec<Query>,
) -> ReadOutcome {
    let content = codec::encode_queries(&queries);
    let called =
        router.call(leader, shard, Method::Read, content, CALL_TIMEOUT + ENTRIES_TIMEOUT).await;
    outcome_of(called)
}

fn outcome_of(called: Result<Content, CallError>) -> RunOutcome {
    match called {
        Ok(content) => {
            codec::decode_outcome(content.head).unwrap_or(Err(RequestError::OutcomeUnknown))
        }
        Err(CallError::NotSent(_) | CallError::Refused(_)) => Err(RequestError::NotLeader(None)),
        Err(CallError::Down | CallError::TimedOut) => Err(RequestError::OutcomeUnknown),
    }
}
