//! The leader's timer for scheduled entries. It sleeps until the next one is due, and proposes the
//! commands that append them. Every replica checks the time again, so a command that is repeated or
//! comes from a former leader does no harm.

use std::sync::{Arc, Weak};
use std::time::Duration;

use base::NodeId;
use futures::future::join_all;
use replica::machine::data::Data;
use streams::command::{Command, ScheduleCommand};
use streams::reply::{Entry, Reply};
use tokio::time::{sleep, timeout};

use crate::peers::clock::LeaderClock;
use crate::peers::memory::MemoryGauge;
use crate::requests::gateway::handle::{Handle, Request};
use crate::requests::routing::Routing;
use crate::requests::shard::Shard;

/// How often a shard with scheduled entries checks for what no log entry announces: that this node
/// leads, that disks and memory have room again, or that the clock was moved forward.
const CHECK: Duration = Duration::from_millis(100);

/// How often a shard without scheduled entries checks whether its replica has left this node.
const REST: Duration = Duration::from_secs(1);

/// The pause after commands that appended nothing, so that a failure is not repeated at full speed.
const RETRY: Duration = Duration::from_millis(20);

/// Tells whether a shard with these voters has disk space for appends.
pub(crate) type HasSpace = Box<dyn Fn(&[NodeId]) -> bool + Send + Sync>;

/// Appends the scheduled entries of one shard.
pub struct Timer {
    pub shard: Weak<Shard>,
    pub clock: Arc<LeaderClock>,
    pub has_space: HasSpace,
    pub memory: Arc<MemoryGauge>,
    pub gateway: Handle,
}

/// What the timer does next.
enum Next {
    Propose(Vec<Command>),
    /// Waits this long, unless the next due time changes.
    Wait(Duration),
}

impl Timer {
    /// Proposes scheduled entries as they become due, while this node leads. Returns when the shard
    /// ends.
    pub async fn run(self, routing: Arc<Routing>) {
        // A gateway must send nothing before the node knows how often its shard has been split.
        drop(routing.count().wait_for(|count| *count > 0).await);
        let changed = |shard: Arc<Shard>| shard.group.replica.with(Data::next_due_changed);
        let Some(changed) = self.shard.upgrade().map(changed) else { return };
        while let Some(next) = self.shard.upgrade().map(|shard| self.next(&shard)) {
            match next {
                Next::Propose(commands) => self.propose(commands).await,
                Next::Wait(pause) => drop(timeout(pause, changed.notified()).await),
            }
        }
    }

    fn next(&self, shard: &Shard) -> Next {
        let group = &shard.group;
        let next_ms = group.replica.with(|data| data.state().scheduled_next_ms());
        let Some(next_ms) = next_ms else { return Next::Wait(REST) };
        if !group.leads() {
            return Next::Wait(CHECK);
        }
        let stamp = self.clock.stamp();
        let headroom = self.memory.headroom(|| group.voters());
        let commands = group.replica.with(|data| {
            let has_room =
                |command: &Command| data.state().judge(command, &headroom).restriction.is_none();
            data.state().search_scheduled_among(stamp, has_room)
        });
        if commands.is_empty() {
            let until_due = Duration::from_millis(next_ms.saturating_sub(stamp.now_ms));
            let lacks_room = next_ms < stamp.now_ms;
            return Next::Wait(if lacks_room { CHECK } else { until_due.min(CHECK) });
        }
        // Appends wait for space, whoever makes them.
        if (self.has_space)(&group.voters()) { Next::Propose(commands) } else { Next::Wait(CHECK) }
    }

    async fn propose(&self, commands: Vec<Command>) {
        // All are sent before any is answered, so that they share a log entry.
        let replies = join_all(commands.into_iter().map(|command| self.append_due(command))).await;
        if !replies.iter().any(|reply| matches!(reply, Some(Reply::Count(1..)))) {
            sleep(RETRY).await;
        }
    }

    /// Proposes a command, and a second one if entries with CRON need their next times.
    async fn append_due(&self, command: Command) -> Option<Reply<Entry>> {
        let key = command.keys().next()?.clone();
        match self.send(command).await? {
            Reply::Crons(crons) => {
                self.send(Command::Schedule(ScheduleCommand::Due {
                    key,
                    times: crons.into_iter().map(Into::into).collect(),
                }))
                .await
            }
            reply => Some(reply),
        }
    }

    async fn send(&self, command: Command) -> Option<Reply<Entry>> {
        let (request, answered) = Request::own(command);
        self.gateway.send(request);
        answered.await.ok()?.ok()
    }
}
