//! Keeps a log entry within the memory of its shard's voters. A replica must apply a committed entry. If it
//! lacks the memory for that, the kernel kills its node, and does so again when the node replays its log.

use streams::command::{Command, DeliveryCommand};
use streams::{CommandRun, Headroom};

use crate::group::typed::DataGroup;
use crate::peers::memory::MemoryGauge;

/// Checks the runs of one log entry, before the leader proposes it.
pub(crate) struct MemoryCheck<'a> {
    group: &'a DataGroup,
    headroom: Headroom,
    /// The approximate memory that the commands checked so far add to the state.
    bytes: u64,
}

impl<'a> MemoryCheck<'a> {
    pub(crate) fn new(group: &'a DataGroup, gauge: &MemoryGauge) -> Self {
        Self { group, headroom: gauge.headroom(|| group.voters()), bytes: 0 }
    }

    /// Whether the commands checked so far exceed the log entry's memory budget. Further commands should then
    /// wait for the next log entry.
    pub(crate) fn is_spent(&self) -> bool {
        self.bytes > self.headroom.log_entry_bytes
    }

    /// Shortens the claims of a run to what its gateway can take. A node without a replica can't do that itself.
    pub(crate) fn limit_claims(&self, run: &mut CommandRun) {
        let Some(memory) = &run.reply_memory else { return };
        for (sequence, command) in (run.first..).zip(&mut run.commands) {
            if let Command::Delivery(DeliveryCommand::AutoClaim(claim)) = command
                && let Some(bytes_max) = memory.limit_of(sequence)
            {
                self.group.replica.with(|data| data.state().limit_claim(claim, bytes_max));
            }
        }
    }

    /// Sets the memory restrictions of a run's commands, and truncates the run once the log entry's memory
    /// budget is exceeded. The gateway gets no reply to the removed commands, and sends them again.
    pub(crate) fn restrict(&mut self, run: &mut CommandRun) {
        run.restrictions.clear();
        let mut admitted_count = 0;
        self.group.replica.with(|data| {
            for (sequence, command) in (run.first..).zip(&run.commands) {
                let verdict = data.state().judge(command, &self.headroom);
                run.restrictions.extend(verdict.restriction.map(|it| (sequence, it)));
                self.bytes += verdict.bytes;
                admitted_count += 1;
                if self.is_spent() {
                    break;
                }
            }
        });
        run.commands.truncate(admitted_count);
    }
}
