//! A selection of a group's jobs, and how far its steps have come. The node keeps nothing between two steps: each returns what is left.

use base::EntryId;
use bytes::Bytes;
use streams::Texts;
use streams::jobs::{Job, StateKind};

use crate::failure::{CallFailure, Outcome};
use crate::search::Matching;
use crate::token;

/// Some jobs of a group.
#[derive(Clone, Debug)]
pub struct JobSelection {
    pub entries: Matching,
    /// Without it, a list has all jobs that have an id and are not unknown, and a cancellation ends the open ones.
    pub state: Option<StateKind>,
}

/// What the next steps have to examine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rest {
    pub place: Place,
    pub start: EntryId,
    /// The last id that existed at the first step.
    pub end: EntryId,
}

/// Where a step looks for jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// The group's stream or, for dead jobs, the dead-letter stream of its policy.
    Main,
    /// The scheduled entries whose positions have a `seq` up to this. `start` is a position, and `end` is for the place that follows.
    Scheduled { sequence_max: u64 },
    /// The same, once a cancellation has found that it can remove all their matches.
    Unscheduling { sequence_max: u64 },
    /// The first dead-letter stream with this rank or a higher one.
    Letters { rank: u64 },
}

const SCHEDULED: u64 = 1;
const LETTERS: u64 = 2;
const UNSCHEDULING: u64 = 3;

/// The result of one step.
#[derive(Debug)]
pub struct Step<T> {
    pub found: T,
    /// `None` after the last step.
    pub rest: Option<Rest>,
}

#[derive(Debug)]
pub struct SelectedJob {
    pub job: Job,
    pub fields: Texts,
    /// Where the job was found: the id of its entry or of its dead letter, or the position of its scheduled entry.
    pub position: EntryId,
    /// Whether it is a scheduled entry that repeats.
    pub(super) repeats: bool,
}

/// Where a step ends at the latest, beside the limit on the entries that it examines.
#[derive(Clone, Copy)]
pub(super) struct Limit {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

impl Place {
    /// `None` unless the place is among the scheduled entries.
    pub(super) fn sequence_max(self) -> Option<u64> {
        match self {
            Self::Scheduled { sequence_max } | Self::Unscheduling { sequence_max } => {
                Some(sequence_max)
            }
            Self::Main | Self::Letters { .. } => None,
        }
    }
}

impl Rest {
    /// The text that a client sends back for the next step; empty after the last one.
    pub fn token(rest: Option<Self>) -> Bytes {
        let Some(Self { place, start, end }) = rest else { return Bytes::new() };
        let in_place =
            |kind, number| token::text([start.ms, start.seq, end.ms, end.seq, kind, number]);
        Bytes::from(match place {
            Place::Main => token::text([start.ms, start.seq, end.ms, end.seq]),
            Place::Scheduled { sequence_max } => in_place(SCHEDULED, sequence_max),
            Place::Unscheduling { sequence_max } => in_place(UNSCHEDULING, sequence_max),
            Place::Letters { rank } => in_place(LETTERS, rank),
        })
    }

    /// The inverse of [`Rest::token`].
    pub fn of_token(text: &[u8]) -> Result<Option<Self>, CallFailure> {
        let (place, [ms, seq, end_ms, end_seq]) =
            match (token::numbers(text), token::numbers::<6>(text)) {
                (Some(ids), _) => (Place::Main, ids),
                (_, Some([ids @ .., SCHEDULED, sequence_max])) => {
                    (Place::Scheduled { sequence_max }, ids)
                }
                (_, Some([ids @ .., UNSCHEDULING, sequence_max])) => {
                    (Place::Unscheduling { sequence_max }, ids)
                }
                (_, Some([ids @ .., LETTERS, rank])) => (Place::Letters { rank }, ids),
                _ if text.is_empty() => return Ok(None),
                _ => return Err(CallFailure::bad_page_token()),
            };
        Ok(Some(Self { place, start: EntryId::new(ms, seq), end: EntryId::new(end_ms, end_seq) }))
    }

    /// What is left of the same place behind an id.
    pub(super) fn after(self, id: EntryId) -> Option<Self> {
        id.next().filter(|start| *start <= self.end).map(|start| Self { start, ..self })
    }
}

/// The state for a selection; `None` for an empty name.
pub fn state_named(name: &str) -> Result<Option<StateKind>, CallFailure> {
    let found = StateKind::named(name.as_bytes());
    if found.is_none() && !name.is_empty() {
        let message =
            format!("`state` is \"{name:.100}\"; it must be one of {}", StateKind::names());
        return Err(CallFailure::invalid("BAD_STATE", message));
    }
    Ok(found)
}

/// The results of writes that were proposed together, or the first failure. That one says whether anything has changed.
pub(super) fn all_or_failure<T>(
    results: Vec<Result<T, CallFailure>>,
) -> Result<Vec<T>, CallFailure> {
    let is_all_refused =
        results.iter().all(|it| it.as_ref().is_err_and(|it| it.outcome() == Outcome::None));
    let all: Result<_, _> = results.into_iter().collect();
    all.map_err(|failure| if is_all_refused { failure } else { failure.after_changes() })
}
