//! Lists and changes the cluster's defaults by key prefix. Every change is audited: it can delete all
//! streams of a prefix.

use base::ShardId;
use shard_api::defaults::{DefaultsChange, DefaultsError, InvalidDefaults};
use streams::defaults::PrefixDefaults;

use super::backend::Backend;
use super::failure::{CallFailure, Code, Effect, LazyStatus, propose_failure};
use super::rights::Step;

impl Backend {
    /// The defaults of all prefixes, sorted by prefix. The caller's permit is for
    /// [`Operation::ListDefaults`](super::rights::Operation::ListDefaults).
    pub async fn list_defaults(&self) -> Result<Vec<PrefixDefaults>, CallFailure> {
        let listed = self.shards.defaults().await;
        listed.map_err(|error| self.defaults_failure(&error, Effect::Read))
    }

    /// Sets or deletes the defaults of one prefix. Returns whether it had any before. The caller's
    /// permit is for [`Operation::SetDefaults`](super::rights::Operation::SetDefaults) or for
    /// [`Operation::DeleteDefaults`](super::rights::Operation::DeleteDefaults).
    pub async fn change_defaults(&self, change: DefaultsChange) -> Result<bool, CallFailure> {
        let line = self.permit.admit(Step::ChangeDefaults(&change))?.unwrap_or_default();
        let changed = async {
            let changed = self.shards.change_defaults(change).await;
            changed.map_err(|error| self.defaults_failure(&error, Effect::Write))
        };
        self.permit.audited(&line, changed).await
    }

    fn defaults_failure(&self, error: &DefaultsError, effect: Effect) -> CallFailure {
        match error {
            DefaultsError::Invalid(InvalidDefaults::TooManyPrefixes) => CallFailure::refused(
                Code::FailedPrecondition,
                "TOO_MANY_PREFIXES",
                error.to_string(),
            ),
            DefaultsError::Invalid(InvalidDefaults::LargeLimit) => {
                CallFailure::invalid("ABOVE_LIMIT", error.to_string())
            }
            DefaultsError::Invalid(
                InvalidDefaults::EmptyPrefix
                | InvalidDefaults::Pattern
                | InvalidDefaults::LongPrefix,
            ) => CallFailure::invalid("INVALID_PREFIX", error.to_string()),
            DefaultsError::Unanswered(error) => {
                propose_failure(error, effect, &LazyStatus::of(&self.shards), ShardId::META)
            }
        }
    }
}
