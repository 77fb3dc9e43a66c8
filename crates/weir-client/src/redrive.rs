//! Gives dead letters back to the group that has given them up.

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use weir_proto::v1;

use crate::call::method;
use crate::error::Effect;
use crate::groups::about;
use crate::{ConsumerGroup, Detail, EntryId, Error, Selection, limits};

/// Which dead letters [`ConsumerGroup::redrive_with`] gives back, and how.
#[derive(Clone, Debug, PartialEq)]
#[must_use]
pub struct Redrive {
    letters: Letters,
    add_missing: bool,
    afresh: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Letters {
    Ids(Vec<EntryId>),
    /// With the token of the next page.
    Selected(Selection, Bytes),
    NoneLeft,
}

/// The result of a redrive, which makes dead letters pending again, or of one of its steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Redriven {
    /// The number of dead letters that were given back to their group.
    pub redriven: u64,
    /// Dead letters that stay, because their entries no longer exist.
    pub kept: u64,
}

impl Letters {
    fn are_done(&self) -> bool {
        match self {
            Self::Ids(ids) => ids.is_empty(),
            Self::Selected(..) => false,
            Self::NoneLeft => true,
        }
    }
}

impl Redrive {
    /// The dead letters of the jobs with these ids.
    pub fn ids(ids: impl IntoIterator<Item = EntryId>) -> Self {
        Self { letters: Letters::Ids(ids.into_iter().collect()), add_missing: false, afresh: false }
    }

    /// The dead letters that a selection matches now. One without a condition matches all.
    pub fn selection(selection: Selection) -> Self {
        Self { letters: Letters::Selected(selection, Bytes::new()), ..Self::ids([]) }
    }

    /// Appends entries anew that no longer exist. The stream's other groups skip those.
    pub fn add_missing(self, add_missing: bool) -> Self {
        Self { add_missing, ..self }
    }

    /// Makes the jobs begin without the values that they have saved.
    pub fn afresh(self, afresh: bool) -> Self {
        Self { afresh, ..self }
    }
}

impl ConsumerGroup {
    /// Makes dead letters pending again, by the ids of their jobs. `add_missing` appends
    /// entries anew that no longer exist; the stream's other groups skip those.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if a job has no dead letter. [`Error::Refused`] with the reason `LETTERS_KEPT`
    /// if some dead letters stay; the others were redriven. Many ids take several requests, and those before an error
    /// have taken effect.
    pub async fn redrive(&self, ids: &[EntryId], add_missing: bool) -> Result<Redriven, Error> {
        let mut steps =
            self.redrive_with(Redrive::ids(ids.iter().copied()).add_missing(add_missing));
        let mut sum = Redriven::default();
        while let Some(step) = steps.try_next().await? {
            sum += step;
        }
        Ok(sum)
    }

    /// [`ConsumerGroup::redrive_with`] for all dead letters that the group has now.
    pub fn redrive_all(&self, add_missing: bool) -> BoxStream<'static, Result<Redriven, Error>> {
        self.redrive_with(Redrive::selection(Selection::default()).add_missing(add_missing))
    }

    /// As [`ConsumerGroup::redrive`], with all options. Each item is one step, which runs when the item is requested. If some
    /// dead letters stay, an error follows the last step.
    pub fn redrive_with(&self, redrive: Redrive) -> BoxStream<'static, Result<Redriven, Error>> {
        let next = |(group, mut left, mut sum): (Self, Redrive, Redriven)| async move {
            if left.letters.are_done() {
                return sum.check_complete(left.add_missing).map(|()| None);
            }
            let step = group.redrive_step(&mut left).await?;
            sum += step;
            Ok(Some((step, (group, left, sum))))
        };
        stream::try_unfold((self.clone(), redrive, Redriven::default()), next).boxed()
    }

    /// Redrives the first letters, and removes them from `left`.
    async fn redrive_step(&self, left: &mut Redrive) -> Result<Redriven, Error> {
        let Redrive { add_missing, afresh, .. } = *left;
        let mut message = about!(self, RedriveRequest { add_missing, afresh });
        match &mut left.letters {
            Letters::Ids(ids) => {
                message.ids =
                    ids.drain(..ids.len().min(limits::REDRIVE_IDS)).map(Into::into).collect();
            }
            Letters::NoneLeft => {}
            Letters::Selected(selection, page_token) => {
                message.selection =
                    Some(selection.clone().checked()?).filter(|it| *it != v1::Selection::default());
                message.all = message.selection.is_none();
                message.page_token = page_token.clone();
            }
        }
        let step = self.client.unary(Effect::Write, message, method!(groups, redrive)).await?;
        match &mut left.letters {
            Letters::Ids(_) | Letters::NoneLeft => {}
            Letters::Selected(..) if step.next_page_token.is_empty() => {
                left.letters = Letters::NoneLeft
            }
            Letters::Selected(_, page_token) => *page_token = step.next_page_token,
        }
        Ok(Redriven { redriven: step.redriven, kept: step.kept })
    }
}

impl Redriven {
    fn check_complete(self, add_missing: bool) -> Result<(), Error> {
        let Self { redriven, kept } = self;
        let cause = match add_missing {
            _ if kept == 0 => return Ok(()),
            true => {
                "the group has no room for them, or they have no fields; try again when it has fewer waiting jobs"
            }
            false => "their entries no longer exist; `add_missing` appends those anew",
        };
        let message =
            format!("{redriven} dead letters were redriven, but {kept} stay, because {cause}");
        Err(Error::Refused(Detail::because("LETTERS_KEPT", message)))
    }
}

impl std::ops::AddAssign for Redriven {
    fn add_assign(&mut self, step: Self) {
        self.redriven += step.redriven;
        self.kept += step.kept;
    }
}
