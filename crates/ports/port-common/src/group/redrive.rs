//! Redrives the dead letters of a group: by ids, or by a selection in steps.

use base::EntryId;
use bytes::Bytes;
use futures::future::join_all;
use streams::command::{Command, SettlementCommand};
use streams::limits::REDRIVE_ENTRIES_MAX;
use streams::policy::{RedriveOptions, RedriveRange, Redriven};
use streams::reply::Reply;

use super::call::GroupCall;
use super::selected::{DEAD, JobSelection, Limit, Rest, Step, all_or_failure};
use crate::checks::at_most;
use crate::failure::{CallFailure, Code};

impl GroupCall {
    /// `ids` are those of dead letters, or of their jobs.
    pub async fn redrive(
        &self,
        ids: &[EntryId],
        options: RedriveOptions,
    ) -> Result<Redriven, CallFailure> {
        at_most("the number of ids", ids.len() as u64, REDRIVE_ENTRIES_MAX)?;
        let dead = self.dead_letter_stream().await?;
        let letters = self.find_letters(&dead, ids).await?;
        self.redrive_ranges(&dead, letters.into_iter().map(|id| (id, id)).collect(), options).await
    }

    /// Redrives the next dead letters that a selection matches. An empty one matches all.
    pub async fn redrive_jobs(
        &self,
        selection: &JobSelection,
        rest: Option<Rest>,
        options: RedriveOptions,
    ) -> Result<Step<Redriven>, CallFailure> {
        if let Some(state) = selection.state.filter(|it| *it != DEAD) {
            return Err(CallFailure::invalid(
                "BAD_STATE",
                format!("a job that is {state} can't be redriven"),
            ));
        }
        let dead = self.dead_letter_stream().await?;
        let entries = &selection.entries;
        if entries.conditions.is_empty() {
            // The shard can select by a range itself.
            let range = rest.map_or(entries.ids.clone().into_inner(), |it| (it.start, it.end));
            let found = self.redrive_ranges(&dead, vec![range], options).await?;
            return Ok(Step { found, rest: found.rest.map(|(start, end)| Rest { start, end }) });
        }
        let limit = Limit { count: REDRIVE_ENTRIES_MAX as usize, bytes: usize::MAX };
        let Step { found, rest } = self.select_dead(entries, rest, limit).await?;
        let letters = found.iter().filter_map(|it| it.letter_id).map(|id| (id, id)).collect();
        Ok(Step { found: self.redrive_ranges(&dead, letters, options).await?, rest })
    }

    pub(super) async fn dead_letter_stream(&self) -> Result<Bytes, CallFailure> {
        let dead = self.status().await?.policy.and_then(|policy| policy.dead_letter_stream);
        dead.ok_or_else(|| {
            let message = "the group has no dead-letter stream";
            CallFailure::refused(Code::FailedPrecondition, "NO_DEAD_LETTER_STREAM", message)
        })
    }

    /// The result has the rest of the last range.
    async fn redrive_ranges(
        &self,
        dead: &Bytes,
        ranges: Vec<(EntryId, EntryId)>,
        options: RedriveOptions,
    ) -> Result<Redriven, CallFailure> {
        let propose = |(start, end)| {
            let origin = Some((self.key.clone(), self.group.clone()));
            let range = RedriveRange { key: dead.clone(), start, end, origin, options };
            self.backend
                .write(Command::Settlement(SettlementCommand::RedriveRange(range)), self.deadline)
        };
        let replies = all_or_failure(join_all(ranges.into_iter().map(propose)).await)?;
        replies.into_iter().try_fold(Redriven::default(), |sum, reply| match reply {
            Reply::Redriven(step) => Ok(Redriven {
                done: sum.done + step.done,
                kept: sum.kept + step.kept,
                rest: step.rest,
            }),
            _ => Err(CallFailure::unexpected_reply("a redrive")),
        })
    }
}
