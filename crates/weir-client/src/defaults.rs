//! Defaults by key prefix: the retention of many streams, and when idle ones are deleted.

use std::time::Duration;

use bytes::Bytes;
use weir_proto::v1;

use crate::call::method;
use crate::error::Effect;
use crate::policy::ms;
use crate::{Client, Error, IntoBytes, Retention, pages};

/// The default settings of the streams whose keys have a prefix. The longest matching prefix applies.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Defaults {
    /// The beginning of the keys to which the defaults apply.
    pub prefix: Bytes,
    /// The retention of the streams with this prefix, unless a stream has a retention of its own.
    pub retention: Retention,
    /// A stream is deleted after this long without an append.
    pub idle: Option<Duration>,
}

impl Defaults {
    /// Creates defaults for `prefix` that have no limits yet.
    pub fn of(prefix: impl IntoBytes) -> Self {
        Self { prefix: prefix.into_bytes(), retention: Retention::default(), idle: None }
    }

    /// Sets the retention of the streams.
    #[must_use]
    pub fn retention(self, retention: Retention) -> Self {
        Self { retention, ..self }
    }

    /// Deletes a stream after this long without an append.
    #[must_use]
    pub fn idle(self, idle: Duration) -> Self {
        Self { idle: Some(idle), ..self }
    }
}

impl Client {
    /// Replaces the defaults of a prefix. They also apply to the streams that exist, so the cluster may
    /// begin to remove entries and streams at once.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the change may have happened.
    pub async fn set_defaults(&self, defaults: Defaults) -> Result<(), Error> {
        let message = v1::SetDefaultsRequest { defaults: Some(defaults.into()) };
        self.idempotent(message, method!(streams, set_defaults)).await.map(drop)
    }

    /// Removes the defaults of a prefix, and returns whether it had any. Those of a shorter prefix then
    /// apply to its streams.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the change may have happened.
    pub async fn delete_defaults(&self, prefix: impl IntoBytes) -> Result<bool, Error> {
        let prefix_bytes = prefix.into_bytes();
        let message = v1::DeleteDefaultsRequest { prefix_bytes, ..Default::default() };
        Ok(self.unary(Effect::Write, message, method!(streams, delete_defaults)).await?.existed)
    }

    /// Returns the defaults of all prefixes, ordered by prefix.
    ///
    /// # Errors
    ///
    /// If no node answers, or the user may not list them.
    pub async fn defaults(&self) -> Result<Vec<Defaults>, Error> {
        let message = v1::ListDefaultsRequest {};
        let list = self.unary(Effect::Read, message, method!(streams, list_defaults)).await?;
        Ok(list.defaults.into_iter().map(Defaults::from).collect())
    }
}

impl From<Defaults> for v1::Defaults {
    fn from(defaults: Defaults) -> Self {
        Self {
            prefix: String::new(),
            prefix_bytes: defaults.prefix,
            retention: Some(defaults.retention.into()),
            idle_ms: defaults.idle.map(ms),
        }
    }
}

impl From<v1::Defaults> for Defaults {
    fn from(defaults: v1::Defaults) -> Self {
        Self {
            prefix: pages::name(defaults.prefix, defaults.prefix_bytes),
            retention: defaults.retention.unwrap_or_default().into(),
            idle: defaults.idle_ms.map(Duration::from_millis),
        }
    }
}
