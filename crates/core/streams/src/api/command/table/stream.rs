//! The rows of the commands that configure a stream, or remove from it.

use base::Feature;

use crate::api::command::StreamCommand;
use crate::api::command::costs::{Adds, Reads, Visits, Work};
use crate::api::command::properties::{Properties, changes};
use crate::api::named_keys::Keys::One;

impl StreamCommand {
    pub(super) fn properties(&self) -> Properties<'_> {
        match self {
            Self::Configure { key, retention: None, .. } => changes(Feature::Streams, One(key)),
            Self::Configure { key, retention: Some(_), .. } => {
                changes(Feature::Policies, One(key)).adding(Adds::Retention(key))
            }
            Self::Trim { key, trim } => {
                changes(Feature::Streams, One(key)).trimming(key, trim, Reads::Trim(trim))
            }
            Self::DeleteEntries { key, ids, .. } => {
                changes(Feature::Streams, One(key)).changing(ids).reading(Reads::Entries(ids))
            }
            Self::SetId { key, .. } => {
                changes(Feature::Streams, One(key)).visiting(Visits::OwnKeys)
            }
            Self::Retain { key, retention, from } => {
                changes(Feature::Policies, One(key)).reading(Reads::Retained(retention, from))
            }
            Self::DeleteIdle { key } => changes(Feature::Defaults, One(key)),
            Self::ExpireOutcomes { key } => changes(Feature::Jobs, One(key)).working(Work::InReply),
            Self::ExpireIds { key } => changes(Feature::RulesV15, One(key)).working(Work::InReply),
        }
    }
}
