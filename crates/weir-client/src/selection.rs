//! `Selection`: the conditions that select entries for an erasure, or jobs to list, cancel or redrive.

use std::ops::RangeInclusive;
use std::time::SystemTime;

use weir_proto::v1;

use crate::policy::{ms, since_epoch};
use crate::{Detail, EntryId, Error};

/// Some jobs of a group, or some entries of a stream. The default has no condition.
///
/// Dead jobs are found among the group's dead letters, so a range or a time then concerns their death.
#[derive(Clone, Debug, Default, PartialEq)]
#[must_use]
pub struct Selection {
    /// It lacks the range, which is in `after` and `end`.
    message: v1::Selection,
    after: Option<EntryId>,
    end: Option<EntryId>,
    /// A condition that is empty by a slip would leave a wider selection than was meant.
    has_empty_condition: bool,
}

impl Selection {
    /// Selects only the jobs in this state, by its [name](crate::JobState::name).
    pub fn state(mut self, name: impl Into<String>) -> Self {
        self.message.state = name.into();
        self.has_empty_condition |= self.message.state.is_empty();
        self
    }

    /// Selects only entries in this range. [`EntryId::MIN`] and [`EntryId::MAX`] set no condition.
    pub fn within(mut self, ids: RangeInclusive<EntryId>) -> Self {
        self.after = self.after.max(ids.start().previous());
        self.end =
            self.end.into_iter().chain([*ids.end()]).min().filter(|end| *end != EntryId::MAX);
        self
    }

    /// Selects only entries from this time on.
    pub fn since(self, time: SystemTime) -> Self {
        self.within(EntryId::new(ms(since_epoch(time)), 0)..=EntryId::MAX)
    }

    /// Selects only entries that contain this text, or that have the field `NAME=VALUE`.
    pub fn containing(mut self, text: impl Into<String>) -> Self {
        self.message.filter = text.into();
        self.has_empty_condition |= self.message.filter.is_empty();
        self
    }

    /// Selects only entries with exactly the field `NAME=VALUE`, or with any field `NAME`.
    pub fn having(mut self, field: impl Into<String>) -> Self {
        self.message.having = field.into();
        self.has_empty_condition |= self.message.having.is_empty();
        self
    }

    pub(crate) fn checked(self) -> Result<v1::Selection, Error> {
        if self.has_empty_condition {
            return Err(empty_condition());
        }
        Ok(v1::Selection {
            after: self.after.map(Into::into),
            end: self.end.map(Into::into),
            ..self.message
        })
    }
}

pub(crate) fn empty_condition() -> Error {
    Error::Invalid(Detail::new(
        "an empty list of ids, text, field or state would match every entry",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_further_range_never_widens_a_selection() {
        let id = |ms| EntryId::new(ms, 1);
        let selection = Selection::default().within(id(5)..=id(7)).within(EntryId::MIN..=id(9));
        assert_eq!(
            selection.since(SystemTime::UNIX_EPOCH),
            Selection::default().within(id(5)..=id(7))
        );
    }
}
