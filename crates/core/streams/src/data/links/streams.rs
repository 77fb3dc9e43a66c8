//! The dead-letter streams of a stream, and when its links need upkeep.

use std::collections::BTreeSet;
use std::ops::Bound;

use base::EntryId;
use bytes::Bytes;

use super::{Copies, LetterIndex, Links};
use crate::api::letters::{Renaming, Renamings};
use crate::data::groups::group::Group;
use crate::data::stream::Stream;

impl Group {
    /// The dead-letter stream of the policy, and that of the group's newest letter.
    pub(crate) fn letter_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.dead_letter_key().into_iter().chain(self.meta.last_dead_letter.iter().map(|it| &it.0))
    }
}

static NO_RENAMINGS: Renamings = Renamings(Vec::new());

impl Stream {
    pub(crate) fn links(&self) -> Option<&Links> {
        self.meta.links.as_deref()
    }

    pub(crate) fn links_mut(&mut self) -> &mut Links {
        self.meta.change().links.get_or_insert_default()
    }

    pub(crate) fn renamings(&self) -> &Renamings {
        self.links().map_or(&NO_RENAMINGS, |it| &it.renamings)
    }

    pub(crate) fn former_streams(&self) -> impl Iterator<Item = (&Bytes, &EntryId)> {
        self.links().into_iter().flat_map(|it| &it.former_streams)
    }

    /// The keys that may have dead letters of one group, or of any.
    pub(crate) fn letter_keys(&self, name: Option<&Bytes>) -> BTreeSet<Bytes> {
        let bound = name.map_or(Bound::Unbounded, Bound::Included);
        let named =
            self.groups.range::<Bytes, _>((bound, bound)).flat_map(|(_, it)| it.letter_keys());
        let all = named.chain(self.former_streams().map(|(key, _)| key));
        all.filter(|key| **key != self.key).cloned().collect()
    }

    /// The renamings that still concern a letter.
    pub(crate) fn live_renamings(&self) -> impl Iterator<Item = &Renaming> {
        let first_id = self.first_id();
        self.renamings().0.iter().filter(move |it| self.meta.length > 0 && it.up_to >= first_id)
    }

    /// When the leader should next propose [`TidyLinks`](crate::command::StreamCommand::TidyLinks).
    pub(crate) fn links_due_ms(&self) -> Option<u64> {
        let links = self.links()?;
        let has_work =
            |index: &LetterIndex| self.first_unindexed().is_some() || index.needs_sweep(self);
        let of_index = links.index.as_ref().is_some_and(has_work).then_some(0);
        of_index.or(links.copies.as_ref().map(Copies::sweep_due_ms))
    }

    /// Whether the leader has to look after the links. Any append or deletion may make work in an index.
    pub(crate) fn links_need_upkeep(&self) -> bool {
        self.links().is_some_and(|it| it.lists().next().is_some())
    }
}
