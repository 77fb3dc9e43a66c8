//! The rows of the commands that configure a stream, or remove from it.

use base::Feature;

use crate::api::command::StreamCommand;
use crate::api::command::costs::{Adds, Reads, Returns, Visits, Work};
use crate::api::command::properties::{Properties, changes};
use crate::api::erasure::{Erasable, Erasure};
use crate::api::limits::{ERASED_JOBS_MAX, EXPIRED_OUTCOMES_MAX, LINK_STEP_MAX};
use crate::api::named_keys::Keys::One;

impl StreamCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Configure { key, retention: None, .. } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing),
            Self::Configure { key, retention: Some(_), .. } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Retention(key), Visits::Nothing),
            Self::Trim { key, trim } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Nothing, Visits::Trim(key, trim))
                .trimming(key, trim, Reads::Trim(trim)),
            Self::DeleteEntries { key, ids, .. } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
                .changing(ids)
                .deleting(ids)
                .reading(Reads::Entries(ids)),
            Self::SetId { key, .. } => changes(Feature::Released, One(key)).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::OwnKeys,
            ),
            Self::Retain { key, retention, from } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
                .reading(Reads::Retained(retention, from)),
            Self::DeleteIdle { key } => changes(Feature::Released, One(key)).costing(
                Returns::Little,
                Adds::Nothing,
                Visits::Nothing,
            ),
            Self::ExpireOutcomes { key } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Pages(EXPIRED_OUTCOMES_MAX), Visits::Nothing)
                .working(Work::InReply),
            Self::TidyLinks { key } => changes(Feature::RulesV19, One(key))
                .costing(Returns::Little, Adds::Pages(2 * LINK_STEP_MAX), Visits::Nothing)
                .reading(Reads::Unindexed),
            Self::Erase(Erasure { key, of, ids, from_group }) => {
                let entries = if *of == Erasable::Scheduled { &[] } else { &ids[..] };
                changes(Feature::Released, One(key))
                    .costing(Returns::Little, Adds::Pages(2 * ERASED_JOBS_MAX), Visits::Nothing)
                    .with(from_group)
                    .changing(ids)
                    .deleting(entries)
                    .reading(Reads::Entries(entries))
            }
            Self::ExpireIds { key } => changes(Feature::Released, One(key))
                .costing(Returns::Little, Adds::Nothing, Visits::Nothing)
                .working(Work::InReply),
        }
    }
}
