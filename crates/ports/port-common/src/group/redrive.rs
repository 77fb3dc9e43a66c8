//! Redrives the dead letters of a group: by ids, or by a selection in steps.

use base::EntryId;
use bytes::Bytes;
use futures::future::join_all;
use streams::command::{Command, SettlementCommand};
use streams::jobs::StateKind;
use streams::limits::REDRIVE_ENTRIES_MAX;
use streams::policy::{RedriveOptions, RedriveRange, Redriven};
use streams::reply::Reply;

use super::call::GroupCall;
use super::letters::Places;
use super::selection::{JobSelection, Limit, Rest, Step, all_or_failure};
use crate::checks::at_most;
use crate::failure::{CallFailure, Code};

impl GroupCall {
    /// Redrives the jobs with these ids. Fails, and changes nothing, if one has no dead letter.
    pub async fn redrive(
        &self,
        ids: &[EntryId],
        options: RedriveOptions,
    ) -> Result<Redriven, CallFailure> {
        at_most("the number of ids", ids.len() as u64, REDRIVE_ENTRIES_MAX)?;
        self.places_to_redrive().await?;
        let letters = self.letters_of(ids).await?;
        self.redrive_ranges(letters.into_iter().map(|it| (it.key, it.id, it.id)).collect(), options)
            .await
    }

    /// Redrives the next dead letters that a selection matches. An empty one matches all.
    pub async fn redrive_jobs(
        &self,
        selection: &JobSelection,
        rest: Option<Rest>,
        options: RedriveOptions,
    ) -> Result<Step<Redriven>, CallFailure> {
        if let Some(state) = selection.state.filter(|it| *it != StateKind::Dead) {
            return Err(CallFailure::invalid(
                "BAD_STATE",
                format!("a job that is {} can't be redriven", state.name()),
            ));
        }
        let places = self.places_to_redrive().await?;
        let entries = &selection.entries;
        entries.check_plausible(places.all_letters(EntryId::MIN, EntryId::MAX).end)?;
        let rest = rest.unwrap_or_else(|| {
            places.extent(&JobSelection { state: Some(StateKind::Dead), ..selection.clone() })
        });
        let Some(stream) = places.letter_stream(rest.place) else {
            return Ok(Step { found: Redriven::default(), rest: None });
        };
        if entries.conditions.is_empty() {
            // The shard can select by a range itself.
            let Rest { start, end, .. } = rest.within(entries);
            let found =
                self.redrive_ranges(vec![(stream.key.clone(), start, end)], options).await?;
            let rest = places.after_step_in(
                stream,
                found.rest.map(|(next, _)| next),
                *entries.ids.start(),
                end,
            );
            return Ok(Step { found, rest: rest.map(Rest::of_dead) });
        }
        let limit = Limit { count: REDRIVE_ENTRIES_MAX as usize, bytes: usize::MAX };
        let Step { found, rest } = self.select_dead(&places, entries, rest, limit).await?;
        let letters =
            found.iter().map(|it| (stream.key.clone(), it.position, it.position)).collect();
        Ok(Step { found: self.redrive_ranges(letters, options).await?, rest })
    }

    /// Fails if the group neither has dead letters nor can make any.
    async fn places_to_redrive(&self) -> Result<Places, CallFailure> {
        let places = self.places().await?;
        if places.found.letter_streams.is_empty()
            && self.status().await?.policy.is_none_or(|it| it.dead_letter_stream.is_none())
        {
            let message = "the group has no dead-letter stream";
            return Err(CallFailure::refused(
                Code::FailedPrecondition,
                "NO_DEAD_LETTER_STREAM",
                message,
            ));
        }
        Ok(places)
    }

    /// Each range has its dead-letter stream, and its first and last id. The result has the rest of the last range.
    async fn redrive_ranges(
        &self,
        ranges: Vec<(Bytes, EntryId, EntryId)>,
        options: RedriveOptions,
    ) -> Result<Redriven, CallFailure> {
        let propose = |(key, start, end)| {
            let origin = Some((self.key.clone(), self.group.clone()));
            let range = RedriveRange { key, start, end, origin, options };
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
