//! Finds the dead letters of a group by their own ids, or by the ids of their jobs.

use std::collections::{BTreeMap, BTreeSet};

use base::EntryId;
use bytes::Bytes;
use futures::future::try_join_all;
use streams::{DeadLetterMetadata, Texts};

use super::call::GroupCall;
use crate::failure::{CallFailure, Code};
use crate::range::Cursor;

impl GroupCall {
    /// The ids of the group's dead letters in the stream `dead` that `ids` name. An id counts as that of a job only if
    /// no dead letter of the group has it. Fails if an id names none.
    pub(super) async fn find_letters(
        &self,
        dead: &Bytes,
        ids: &[EntryId],
    ) -> Result<Vec<EntryId>, CallFailure> {
        let entries = try_join_all(ids.iter().map(|id| self.backend.entry(dead, *id))).await?;
        let is_letter =
            |fields: &Option<Texts>| fields.as_ref().and_then(|it| self.job_of(it)).is_some();
        let jobs = BTreeSet::from_iter(
            ids.iter().zip(&entries).filter(|(_, it)| !is_letter(it)).map(|(id, _)| *id),
        );
        let letters = self.letters_of_jobs(dead, &jobs).await?;
        let letter_of = |id: &EntryId| match letters.get(id) {
            _ if !jobs.contains(id) => Ok(*id),
            Some(letter) => Ok(*letter),
            None => {
                let message = format!(
                    "the group has no dead letter with the id {id}, and none of a job with that id"
                );
                Err(CallFailure::refused(Code::NotFound, "DEAD_LETTER_NOT_FOUND", message))
            }
        };
        ids.iter().map(letter_of).collect()
    }

    /// The newest dead letter of each job. Reads the dead-letter stream backwards, until it has found them all.
    async fn letters_of_jobs(
        &self,
        dead: &Bytes,
        jobs: &BTreeSet<EntryId>,
    ) -> Result<BTreeMap<EntryId, EntryId>, CallFailure> {
        let mut letters = BTreeMap::new();
        let mut cursor = Cursor::back_from(dead.clone(), None);
        while letters.len() < jobs.len() {
            let page = cursor.read(&self.backend).await?;
            if page.is_empty() {
                break;
            }
            for entry in page {
                if let Some(job) = entry
                    .fields
                    .as_ref()
                    .and_then(|it| self.job_of(it))
                    .filter(|id| jobs.contains(id))
                {
                    letters.entry(job).or_insert(entry.id);
                }
            }
        }
        Ok(letters)
    }

    /// The id of the job, if these are the fields of one of the group's dead letters.
    fn job_of(&self, fields: &Texts) -> Option<EntryId> {
        self.origin_of(fields).map(|it| it.id)
    }

    /// The metadata, if these are the fields of one of the group's dead letters.
    pub(super) fn origin_of(&self, fields: &Texts) -> Option<DeadLetterMetadata> {
        DeadLetterMetadata::of(fields).filter(|it| it.stream == self.key && it.group == self.group)
    }
}
