//! Defaults by key prefix, as the client ports list and change them. No I/O.

use std::pin::Pin;

use bytes::Bytes;
use streams::defaults::{Defaults, PrefixDefaults};
use streams::policy::Retention;
use topology::{ClusterDefaults, MetaCommand, PrefixLimits};
pub use topology::{DEFAULTS_PREFIX_BYTES_MAX, DEFAULTS_PREFIXES_MAX};

use crate::answer::ProposeError;

/// The greatest limit: RESP has no greater integer.
const LIMIT_MAX: u64 = i64::MAX as u64;

/// The pending result of a request about the defaults.
pub type PendingDefaults<T> = Pin<Box<dyn Future<Output = Result<T, DefaultsError>> + Send>>;

/// A change of the defaults of one prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DefaultsChange {
    /// Replaces all defaults of the prefix. A limit of 0 is no limit. A prefix without limits
    /// exempts its keys from the defaults of a shorter one.
    Set(PrefixDefaults),
    Delete(Bytes),
}

/// Why a request about the defaults has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DefaultsError {
    /// Nothing was changed. The client must correct its request.
    #[error(transparent)]
    Invalid(#[from] InvalidDefaults),
    #[error(transparent)]
    Unanswered(#[from] ProposeError),
}

/// Why defaults can't be set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidDefaults {
    /// The prefix is empty. It is refused so that a variable that a script forgot to set can't delete
    /// every stream.
    #[error("the prefix is empty, and would cover every stream")]
    EmptyPrefix,
    #[error("a prefix is not a pattern; leave out the * at its end")]
    Pattern,
    #[error("a prefix may have at most {DEFAULTS_PREFIX_BYTES_MAX} bytes")]
    LongPrefix,
    #[error("a limit may be at most {LIMIT_MAX}")]
    LargeLimit,
    #[error("at most {DEFAULTS_PREFIXES_MAX} prefixes may have defaults; delete one first")]
    TooManyPrefixes,
}

impl DefaultsChange {
    /// The prefix whose defaults change.
    pub fn prefix(&self) -> &Bytes {
        match self {
            Self::Set(defaults) => &defaults.prefix,
            Self::Delete(prefix) => prefix,
        }
    }

    /// Checks the change, as far as that is possible without the present defaults.
    ///
    /// # Errors
    /// The prefix or a limit is invalid.
    pub fn check(&self) -> Result<(), InvalidDefaults> {
        if self.prefix().len() > DEFAULTS_PREFIX_BYTES_MAX {
            return Err(InvalidDefaults::LongPrefix);
        }
        let Self::Set(PrefixDefaults { prefix, retention, idle_ms }) = self else { return Ok(()) };
        if prefix.is_empty() {
            return Err(InvalidDefaults::EmptyPrefix);
        }
        if prefix.ends_with(b"*") {
            return Err(InvalidDefaults::Pattern);
        }
        let limits = [retention.age_ms, retention.bytes, retention.entries, *idle_ms];
        if limits.into_iter().flatten().any(|limit| limit > LIMIT_MAX) {
            return Err(InvalidDefaults::LargeLimit);
        }
        Ok(())
    }

    /// The command that makes this change to `present`.
    ///
    /// # Errors
    /// The change is invalid, or there is no room for its prefix.
    pub fn command(&self, present: &ClusterDefaults) -> Result<MetaCommand, InvalidDefaults> {
        self.check()?;
        let limits = match self {
            Self::Set(defaults) if present.has_room_for(&defaults.prefix) => Some(limits(defaults)),
            Self::Set(_) => return Err(InvalidDefaults::TooManyPrefixes),
            Self::Delete(_) => None,
        };
        let prefix = self.prefix().to_vec();
        Ok(MetaCommand::ChangeDefaults { based_on: present.revision, prefix, limits })
    }
}

fn limits(defaults: &PrefixDefaults) -> PrefixLimits {
    let unless_zero = |limit: Option<u64>| limit.filter(|limit| *limit > 0);
    PrefixLimits {
        age_ms: unless_zero(defaults.retention.age_ms),
        bytes: unless_zero(defaults.retention.bytes),
        entries: unless_zero(defaults.retention.entries),
        idle_ms: unless_zero(defaults.idle_ms),
    }
}

/// Converts the defaults that the meta group stores to the form that a shard applies.
pub fn of(stored: &ClusterDefaults) -> Defaults {
    let prefixes = stored.by_prefix.iter().map(|(prefix, limits)| of_prefix(prefix, *limits));
    Defaults { revision: stored.revision, prefixes: prefixes.collect() }
}

/// Converts a shard's defaults to the form that the meta group stores: the reverse of [`of`].
pub fn stored(defaults: &Defaults) -> ClusterDefaults {
    let by_prefix = defaults.prefixes.iter().map(|it| (it.prefix.to_vec(), limits(it)));
    ClusterDefaults { revision: defaults.revision, by_prefix: by_prefix.collect() }
}

fn of_prefix(prefix: &[u8], limits: PrefixLimits) -> PrefixDefaults {
    let PrefixLimits { age_ms, bytes, entries, idle_ms } = limits;
    let retention = Retention { age_ms, bytes, entries };
    PrefixDefaults { prefix: Bytes::copy_from_slice(prefix), retention, idle_ms }
}

/// The meta group's defaults for a backup: each prefix with its encoded limits.
pub fn backed_up(stored: &ClusterDefaults) -> Vec<(Bytes, Bytes)> {
    let all = stored.by_prefix.iter();
    all.map(|(prefix, limits)| (prefix.clone().into(), limits.encode().into())).collect()
}

/// The change that restores one prefix of [`backed_up`]; `None` if it is invalid.
pub fn restored(prefix: &[u8], limits: &[u8]) -> Option<DefaultsChange> {
    let change = DefaultsChange::Set(of_prefix(prefix, PrefixLimits::decode(limits).ok()?));
    change.check().is_ok().then_some(change)
}
