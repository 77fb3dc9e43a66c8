//! Looks up what a removal or a redrive selects, for its question.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::{CallFailure, if_found};
use port_common::rights::Operation;
use streams::{DeadLetterMetadata, Texts};

use super::question::Question;
use crate::console::reads::read_all;
use crate::console::view::{names, units};
use crate::console::visit::Visit;

/// The most groups of a stream that a preview looks at.
const GROUPS_MAX: u64 = 200;

/// The selected entries, and the groups that have given up the dead letters among them.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) entries_count: u64,
    /// The number of dead letters by stream and group.
    origins: BTreeMap<(Bytes, Bytes), u64>,
}

impl Selection {
    /// Those of the entries `ids` that exist.
    pub(super) async fn of_ids(
        backend: &Backend,
        key: &Bytes,
        ids: &[EntryId],
    ) -> Result<Self, CallFailure> {
        let origin = async |id| Ok(backend.entry(key, id).await?.map(|fields| origin_of(&fields)));
        let mut selection = Self::default();
        read_all(ids.iter().copied().map(origin).collect())
            .await?
            .into_iter()
            .flatten()
            .for_each(|it| selection.add_origin(it));
        Ok(selection)
    }

    pub(super) fn add(&mut self, fields: &Texts) {
        self.add_origin(origin_of(fields));
    }

    fn add_origin(&mut self, origin: Option<(Bytes, Bytes)>) {
        self.entries_count += 1;
        if let Some(origin) = origin {
            *self.origins.entry(origin).or_default() += 1;
        }
    }

    pub(super) fn letters_count(&self) -> u64 {
        self.origins.values().sum()
    }

    /// Adds the groups to a question, those with the most dead letters first.
    pub(super) fn name_origins(&self, question: Question) -> Question {
        let mut origins = Vec::from_iter(&self.origins);
        origins.sort_by_key(|(_, count)| Reverse(**count));
        let text = |((key, group), count): (&(Bytes, Bytes), &u64)| {
            format!("{} of {}: {}", names::short(group), names::short(key), units::count(*count))
        };
        question.listing("Given up by", origins.into_iter().map(text))
    }
}

fn origin_of(fields: &Texts) -> Option<(Bytes, Bytes)> {
    DeadLetterMetadata::of(fields).map(|it| (it.stream, it.group))
}

/// Adds the groups that have yet to finish an entry up to `last`, if the user may see them.
pub(super) async fn name_busy_groups(
    visit: &Visit<'_>,
    key: &Bytes,
    last: EntryId,
    question: Question,
) -> Result<Question, CallFailure> {
    if !visit.client.may_use(Operation::ListGroups, key) {
        return Ok(question);
    }
    let backend = visit.client.doing(Operation::ListGroups)?;
    let Some(page) = if_found(backend.groups(key, Bytes::new(), GROUPS_MAX).await)? else {
        return Ok(question);
    };
    let oldest = read_all(
        page.items.iter().map(|it| backend.oldest_unacknowledged(key, &it.info.name)).collect(),
    )
    .await?;
    let busy =
        page.items.iter().zip(oldest).filter(|(_, oldest)| oldest.is_some_and(|id| id <= last));
    let question = question.listing(
        "Groups with unfinished jobs up to there",
        busy.map(|(it, _)| names::short(&it.info.name)),
    );
    Ok(question.noting(
        page.next.map(|_| format!("Only the first {} groups were looked at.", page.items.len())),
    ))
}
