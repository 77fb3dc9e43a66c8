//! `Selection`: the conditions that select entries to read or erase, or jobs to list, cancel or redrive.

use std::ops::RangeInclusive;
use std::time::SystemTime;

use weir_proto::v1;

use crate::policy::{ms, since_epoch};
use crate::{Detail, EntryId, Error};

/// Some jobs of a group, or some entries of a stream. The default has no condition.
///
/// Dead jobs are found among the group's dead letters, so a range or a time then concerns their death.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct Selection {
    /// It lacks the range, which is in `after` and `end`.
    message: v1::Selection,
    after: Option<EntryId>,
    end: Option<EntryId>,
    /// The first condition that was empty or came twice. Either would leave a wider selection than was meant.
    slip: Option<Slip>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Slip {
    Empty(&'static str),
    Twice(&'static str),
}

impl Selection {
    fn with(
        mut self,
        method: &'static str,
        field: fn(&mut v1::Selection) -> &mut String,
        text: String,
    ) -> Self {
        let is_empty = text.is_empty();
        let is_second = !std::mem::replace(field(&mut self.message), text).is_empty();
        self.slip = self
            .slip
            .or(is_empty.then_some(Slip::Empty(method)))
            .or(is_second.then_some(Slip::Twice(method)));
        self
    }

    /// Selects only the jobs in this state, by its [name](crate::JobState::name).
    pub fn state(self, name: impl Into<String>) -> Self {
        self.with("state", |it| &mut it.state, name.into())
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
    pub fn containing(self, text: impl Into<String>) -> Self {
        self.with("containing", |it| &mut it.filter, text.into())
    }

    /// Selects only entries with exactly the field `NAME=VALUE`, or with any field `NAME`.
    pub fn having(self, field: impl Into<String>) -> Self {
        self.with("having", |it| &mut it.having, field.into())
    }

    pub(crate) fn checked(self) -> Result<v1::Selection, Error> {
        if let Some(slip) = self.slip {
            return Err(Error::Invalid(Detail::new(match slip {
                Slip::Empty(method) => format!("an empty `{method}` would match every entry"),
                Slip::Twice(method) => format!("a selection takes only one `{method}`"),
            })));
        }
        Ok(v1::Selection {
            after: self.after.map(Into::into),
            end: self.end.map(Into::into),
            ..self.message
        })
    }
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

    #[test]
    fn a_second_condition_of_a_kind_never_replaces_the_first() {
        assert!(Selection::default().having("tenant=a").having("user=7").checked().is_err());
    }
}
