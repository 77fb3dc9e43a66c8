//! The part of an entry's page that shows its state in each group, as XGROUP STATE has it. For a user who may not ask for it, the state is
//! inferred from other queries.

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use port_common::failure::CallFailure;
use port_common::group::GroupCall;
use port_common::range::Cursor;
use port_common::rights::Operation;
use streams::controls::Holds;
use streams::jobs::{End, Job, JobName, JobResult, JobState, WaitsFor};
use streams::query::Query;
use streams::reply::{GroupStatus, Reply};
use streams::{DeadLetterMetadata, Texts};

use super::Subject;
use crate::console::pages::group::lag;
use crate::console::pages::holds;
use crate::console::scan::scan;
use crate::console::view::link::Link;
use crate::console::view::routes::Action;
use crate::console::view::table::{Column, table};
use crate::console::view::{fields, form, parts, sentences, units};

/// The most groups for which the page shows the entry's state. Each may take a search of its dead letters.
const GROUPS_MAX: u64 = 10;

const GROUP_COLUMNS: [Column; 2] = [Column::text("Group"), Column::text("The entry")];

/// The result of searching for the entry's dead letter.
enum Letter {
    Found(Link),
    /// The search was not allowed, or has not finished. The link repeats it.
    Perhaps(Link),
    Missing,
}

impl Subject<'_> {
    pub(super) async fn groups(&self) -> Result<Markup, CallFailure> {
        let backend = self.visit.client.doing(Operation::ListGroups)?;
        let from = self.visit.name("groups").unwrap_or_default();
        let page = backend.groups(&self.key, from, GROUPS_MAX).await?;
        if page.items.is_empty() {
            return Ok(parts::empty("The stream has no consumer group.", None));
        }
        let mut rows = Vec::new();
        for group in &page.items {
            let name = &group.info.name;
            let link = Link::group(&self.key, name).with("from", self.id);
            let fate = match self.state_in(name).await? {
                Some(job) => self.stated_fate(group, &job).await?,
                None => self.inferred_fate(group).await?,
            };
            rows.push(html! {
                td { (parts::named_link(&link, name)) }
                td { (fate) }
            });
        }
        let first = Link::entry(&self.key, self.id);
        Ok(html! {
            (parts::groups_pager(&first, self.visit.params.has("groups"), page.next.as_deref()))
            (table(&GROUP_COLUMNS, rows))
        })
    }

    /// `None` if the visitor's permissions don't allow the query.
    async fn state_in(&self, group: &Bytes) -> Result<Option<Job>, CallFailure> {
        if !self.may(Operation::GetJobs) {
            return Ok(None);
        }
        let backend = self.visit.client.doing(Operation::GetJobs)?;
        let call =
            GroupCall { backend, key: self.key.clone(), group: group.clone(), deadline: None };
        call.job(JobName::Id(self.id)).await.map(Some)
    }

    async fn stated_fate(
        &self,
        group: &GroupStatus,
        Job { state, progress, .. }: &Job,
    ) -> Result<Markup, CallFailure> {
        let name = &group.info.name;
        let fate = match state {
            JobState::Waiting(WaitsFor::Job(pending)) => blocked(&self.key, *pending),
            JobState::Waiting(_) => {
                let holds = holds::read(self.visit, &self.key, name, 0).await?;
                if self.id > group.info.last_delivered_id {
                    not_delivered(group, &holds)
                } else {
                    in_line(&holds)
                }
            }
            JobState::Running { .. }
            | JobState::Retrying { .. }
            | JobState::Snoozed { .. }
            | JobState::Parked { .. } => self
                .pending_in(group, state.name())
                .await?
                .unwrap_or_else(|| html! { "It has just ended." }),
            JobState::Ended { end, ended_ms } => self.ended(group, end, *ended_ms).await?,
            // Only a job that is named by its request can be scheduled.
            JobState::Unknown | JobState::Scheduled { .. } => {
                self.dead_or(group, "acknowledged, cancelled", self.unknown()).await?
            }
        };
        let cancel = self.to(Action::CancelJob).name("group", name);
        Ok(html! {
            (fate)
            (fields::saved(progress.saved.as_ref()))
            @if state.is_open() && self.may(Operation::CancelJob) {
                div.actions { (form::button(&cancel, "Cancel")) }
            }
        })
    }

    async fn ended(
        &self,
        group: &GroupStatus,
        end: &End,
        ended_ms: Option<u64>,
    ) -> Result<Markup, CallFailure> {
        let when = ended_ms
            .map(|ms| format!(" It ended {}.", units::ago(self.visit.now_ms.saturating_sub(ms))));
        let when = when.unwrap_or_default();
        let reason = |reason: &Bytes| holds::reason(Some(reason).filter(|it| !it.is_empty()));
        Ok(match end {
            End::Done(result) => html! {
                span.tag.good { "done" } (when)
                @if *result == JobResult::Dropped { " Its result was dropped." }
                @if let Some(value) = result.value() {
                    div { span.muted { "Result: " } (fields::value_box(value)) }
                }
            },
            End::Dead { reason: why } => html! {
                span.tag.bad { "dead" } (when)
                @match self.find_letter(group).await? {
                    Letter::Found(letter) => { " " (open_letter(&letter)) }
                    Letter::Perhaps(search) => { " " a href=(search) { "Find the dead letter" } "." }
                    Letter::Missing => { " Its dead letter has been removed." }
                }
                (reason(why))
            },
            End::Cancelled { reason: why } => {
                html! { span.tag { "cancelled" } (when) (reason(why)) }
            }
        })
    }

    fn unknown(&self) -> Markup {
        html! {
            span.tag { "unknown" }
            @if self.entry.is_some() {
                " The group doesn't have it: it was acknowledged, cancelled or skipped. A group with KEEPOUTCOMES remembers which."
            } @else {
                " The group knows nothing of this id."
            }
        }
    }

    /// Says why the entry is pending in a group, if it is.
    async fn pending_in(
        &self,
        group: &GroupStatus,
        tag: &str,
    ) -> Result<Option<Markup>, CallFailure> {
        let backend = self.visit.client.doing(Operation::ListPending)?;
        let pending = backend.pending(&self.key, &group.info.name, self.id, 1).await?;
        let Some(entry) = pending.first().filter(|it| it.id == self.id) else { return Ok(None) };
        let reasons = backend.reasons(&self.key, &group.info.name, &[self.id]).await?;
        Ok(Some(html! {
            span.tag.warn { (tag) } " " (sentences::waiting(entry, group))
            (holds::reason(reasons.get(&self.id)))
        }))
    }

    /// Says whether the entry is pending in a group, waiting, blocked, dead or done.
    async fn inferred_fate(&self, group: &GroupStatus) -> Result<Markup, CallFailure> {
        if let Some(pending) = self.pending_in(group, "pending").await? {
            return Ok(pending);
        }
        if self.entry.is_none() && self.may(Operation::Range) {
            return self.dead_or(group, "acknowledged, removed", self.unknown()).await;
        }
        let name = &group.info.name;
        let holds = holds::read(self.visit, &self.key, name, 0).await?;
        if self.id > group.info.last_delivered_id {
            return Ok(not_delivered(group, &holds));
        }
        match self.blocked_in(group, &holds).await? {
            Some(blocked) => Ok(blocked),
            None => self.dead_or(group, "acknowledged", done()).await,
        }
    }

    /// Says why the entry is blocked in a group, if it is.
    async fn blocked_in(
        &self,
        group: &GroupStatus,
        holds: &Holds,
    ) -> Result<Option<Markup>, CallFailure> {
        let query =
            Query::Blocker { key: self.key.clone(), group: group.info.name.clone(), id: self.id };
        let Reply::Ids(pending) =
            self.visit.client.doing(Operation::ListPending)?.read(query).await?
        else {
            return Ok(None);
        };
        Ok(Some(pending.first().map_or_else(|| in_line(holds), |id| blocked(&self.key, *id))))
    }

    /// Says that the entry is dead if it has a dead letter, and `otherwise` if it has none. `others` names what else may
    /// have happened, for a search that can't be finished.
    async fn dead_or(
        &self,
        group: &GroupStatus,
        others: &str,
        otherwise: Markup,
    ) -> Result<Markup, CallFailure> {
        Ok(match self.find_letter(group).await? {
            Letter::Found(letter) => html! { span.tag.bad { "dead" } " " (open_letter(&letter)) },
            Letter::Perhaps(search) => html! {
                "It is not pending: " (others) ", or " a href=(search) { "a dead letter" } "."
            },
            Letter::Missing => otherwise,
        })
    }

    async fn find_letter(&self, group: &GroupStatus) -> Result<Letter, CallFailure> {
        let backend = self.visit.client.doing(Operation::GetJobs)?;
        let found = backend.whereabouts(&self.key, Some(&group.info.name), vec![self.id]).await?;
        Ok(match found.and_then(|it| it.letters?.pop()) {
            Some(Some(letter)) => Letter::Found(Link::entry(&letter.key, letter.id)),
            Some(None) => Letter::Missing,
            None => self.search_letter(group).await?,
        })
    }

    /// Searches a group's dead letters for the entry, while they are not indexed.
    async fn search_letter(&self, group: &GroupStatus) -> Result<Letter, CallFailure> {
        let Some(key) = dead_letter_key(group) else { return Ok(Letter::Missing) };
        let perhaps = Letter::Perhaps(
            Link::dead_letters_of(key, &self.key, &group.info.name)
                .with("q", format!("weir-id={}", self.id)),
        );
        if !self.visit.client.may_use(Operation::RangeBack, key) {
            return Ok(perhaps);
        }
        let is_its_metadata = |it: DeadLetterMetadata| {
            it.stream == self.key && it.id == self.id && it.group == group.info.name
        };
        let is_its_letter =
            |_, letter: &Texts| DeadLetterMetadata::of(letter).is_some_and(is_its_metadata);
        let backend = self.visit.client.doing(Operation::RangeBack)?;
        let scanned =
            scan(&backend, Cursor::back_from(key.clone(), None), 1, is_its_letter).await?;
        Ok(match (scanned.found.first(), scanned.next) {
            (Some((letter, _)), _) => Letter::Found(Link::entry(key, letter)),
            (None, Some(_)) => perhaps,
            (None, None) => Letter::Missing,
        })
    }
}

/// The group's dead-letter stream, unless that is empty.
fn dead_letter_key(group: &GroupStatus) -> Option<&Bytes> {
    group.policy.as_ref()?.dead_letter_stream.as_ref().filter(|_| group.dead_letters_count > 0)
}

fn not_delivered(group: &GroupStatus, holds: &Holds) -> Markup {
    html! {
        span.tag { "waiting" } " The group is " (units::entries(lag(group))) " behind"
        @if group.info.consumers_count == 0 { ", and has no consumer" }
        "." (holds::delay(holds))
    }
}

fn blocked(key: &[u8], pending: EntryId) -> Markup {
    html! {
        span.tag.warn { "blocked" } " It waits behind entry "
        a.name href=(Link::entry(key, pending)) { (pending) }
        ", which has the same key and is pending."
    }
}

fn in_line(holds: &Holds) -> Markup {
    html! {
        span.tag { "waiting" } " It waits for a worker, behind any earlier entries of its key."
        @if !holds.blocked_by_level.is_empty() { " Higher levels go first." }
        @if let Some(usage) = holds.quotas.filter(|it| it.keys_in_line > 1 && holds.blocked_by_level.is_empty()) {
            " " (units::count(usage.keys_in_line)) " keys take turns."
        }
        (holds::delay(holds))
    }
}

fn open_letter(letter: &Link) -> Markup {
    html! { a href=(letter) { "Open the dead letter" } "." }
}

/// Renders the state of an entry that the group has read past, and that is neither pending nor a dead letter.
fn done() -> Markup {
    html! { span.tag.good { "done" } " It was acknowledged, or the group has skipped it." }
}
