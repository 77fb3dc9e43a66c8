//! The dead-letter streams of a group, and the letters of its jobs in them.

use std::collections::BTreeMap;

use base::EntryId;
use bytes::Bytes;
use streams::DeadLetterMetadata;
use streams::letters::{LetterPlace, LetterStream, Renamings, Whereabouts};
use streams::reply::Entry;

use super::call::GroupCall;
use super::selection::{Place, Rest};
use crate::failure::{CallFailure, Code};
use crate::range::Cursor;
use crate::rights::Operation;

/// The rank of the dead-letter stream that the policy names. It comes last, since it has the newest letters.
const PRESENT_RANK: u64 = u64::MAX;

/// Where the jobs of a group are, as one step of a call has learnt it.
pub(super) struct Places {
    pub(super) found: Whereabouts,
    /// Whether the shard links streams to their letters. Until then, only the policy's dead-letter stream is known.
    pub(super) is_linked: bool,
}

/// Orders the dead-letter streams of a group, so that a page token can name one by a number.
fn rank_of(stream: &LetterStream) -> u64 {
    if stream.is_present { PRESENT_RANK } else { base::sum::crc32c(&stream.key).into() }
}

impl Places {
    /// The dead-letter stream in which a step looks.
    pub(super) fn letter_stream(&self, place: Place) -> Option<&LetterStream> {
        let rank = if let Place::Letters { rank } = place { rank } else { PRESENT_RANK };
        self.found
            .letter_streams
            .iter()
            .filter(|it| rank_of(it) >= rank)
            .min_by_key(|it| rank_of(it))
    }

    /// All letters in a range of ids, from the first dead-letter stream on.
    pub(super) fn all_letters(&self, start: EntryId, end: EntryId) -> Rest {
        let last_ids = self.found.letter_streams.iter().map(|it| it.last_id);
        Rest {
            place: Place::Letters { rank: 0 },
            start,
            end: last_ids.max().unwrap_or(EntryId::MIN).min(end),
        }
    }

    /// What follows a step in `stream`: the rest of that stream from `next` on, or else the next stream from `first` on.
    pub(super) fn after_step_in(
        &self,
        stream: &LetterStream,
        next: Option<EntryId>,
        first: EntryId,
        end: EntryId,
    ) -> Option<Rest> {
        let (rank, start) = match next {
            Some(next) => (rank_of(stream), next),
            None => (rank_of(stream).checked_add(1)?, first),
        };
        let rank = rank_of(self.letter_stream(Place::Letters { rank })?);
        Some(Rest { place: Place::Letters { rank }, start, end })
    }
}

impl Rest {
    /// The same rest for a selection of dead jobs, in the form that a node of the previous release understands if there is one.
    pub(super) fn of_dead(self) -> Self {
        let is_present = self.place == Place::Letters { rank: PRESENT_RANK };
        Self { place: if is_present { Place::Main } else { self.place }, ..self }
    }
}

impl GroupCall {
    /// Fails if the group doesn't exist.
    pub(super) async fn places(&self) -> Result<Places, CallFailure> {
        if let Some(mut found) =
            self.backend.whereabouts(&self.key, Some(&self.group), Vec::new()).await?
        {
            // A former dead-letter stream may be that of another group, so it must not lock the user out.
            found.letter_streams.retain(|it| it.is_present || self.backend.permit.may_use(&it.key));
            return Ok(Places { found, is_linked: true });
        }
        let policy = self.status().await?.policy.unwrap_or_default();
        let reader = self.backend.unrestricted();
        let mut found = Whereabouts {
            last_id: reader.last_id(&self.key).await?,
            keeps_outcomes: policy.keep_outcomes_ms.is_some(),
            ..Whereabouts::default()
        };
        if let Some(key) = policy.dead_letter_stream {
            let last_id = reader.last_id(&key).await?;
            found.letter_streams.push(LetterStream {
                key,
                last_id,
                renamings: Renamings::default(),
                is_present: true,
            });
        }
        Ok(Places { found, is_linked: false })
    }

    /// The newest dead letter of each job. Fails if a job has none.
    pub(super) async fn letters_of(
        &self,
        jobs: &[EntryId],
    ) -> Result<Vec<LetterPlace>, CallFailure> {
        let mut letters = Vec::new();
        while let left @ [_, ..] = &jobs[letters.len()..] {
            let found =
                self.backend.whereabouts(&self.key, Some(&self.group), left.to_vec()).await?;
            match found.and_then(|it| it.letters) {
                Some(indexed) => letters.extend(indexed),
                None => letters.extend(self.search_letters(left).await?),
            }
        }
        let missing = |id| {
            let message = format!(
                "the group has no dead letter of a job with the id {id}; a dead letter has that id in `weir-id`"
            );
            CallFailure::refused(Code::NotFound, "DEAD_LETTER_NOT_FOUND", message)
        };
        letters
            .into_iter()
            .zip(jobs)
            .map(|(letter, id)| letter.ok_or_else(|| missing(id)))
            .collect()
    }

    /// Reads the dead-letter streams backwards, until it has found a letter of each job. For letters that are not indexed yet.
    async fn search_letters(
        &self,
        jobs: &[EntryId],
    ) -> Result<Vec<Option<LetterPlace>>, CallFailure> {
        let mut letters = BTreeMap::from_iter(jobs.iter().map(|id| (*id, None)));
        for stream in self.places().await?.found.letter_streams {
            let mut cursor = Cursor::back_from(stream.key.clone(), None);
            while letters.values().any(Option::is_none)
                && let page @ [_, ..] =
                    &cursor.read(&self.backend.doing(Operation::Redrive)).await?[..]
            {
                for entry in page {
                    if let Some(letter) =
                        self.origin_of(&stream, entry).and_then(|it| letters.get_mut(&it.id))
                    {
                        letter.get_or_insert(LetterPlace { key: stream.key.clone(), id: entry.id });
                    }
                }
            }
        }
        Ok(jobs.iter().map(|id| letters[id].clone()).collect())
    }

    /// The metadata, if an entry of a dead-letter stream is one of the group's letters.
    pub(super) fn origin_of(
        &self,
        stream: &LetterStream,
        entry: &Entry,
    ) -> Option<DeadLetterMetadata> {
        let is_own = |stream_name: &Bytes| {
            stream.renamings.present_name(entry.id, stream_name.clone()) == self.key
        };
        DeadLetterMetadata::of(entry.fields.as_ref()?)
            .filter(|it| it.group == self.group && is_own(&it.stream))
    }
}
