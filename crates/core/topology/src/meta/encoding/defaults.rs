//! The encoding of defaults by key prefix.
//!
//! ```text
//! defaults  revision u64, count u32, by prefix: text, limits
//! limits    age ms, bytes, entries, idle ms; each 0 | 1 and u64
//! ```

use super::fields::{MetaFields, Writer, finish, open, read_all, read_bytes, read_optional};
use crate::defaults::{ClusterDefaults, PrefixLimits};
use crate::meta::Malformed;

impl PrefixLimits {
    /// Encodes only the limits, after a version number. Backups store them in this form.
    pub fn encode(self) -> Vec<u8> {
        let mut out = Writer::default();
        out.limits(self);
        out.0
    }

    /// Decodes the result of [`PrefixLimits::encode`].
    ///
    /// # Errors
    /// The bytes are anything else.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut from = open(bytes, "a prefix's defaults")?;
        let limits = read_limits(&mut from)?;
        finish(&from)?;
        Ok(limits)
    }
}

impl Writer {
    pub(super) fn defaults(&mut self, defaults: &ClusterDefaults) {
        self.u64(defaults.revision);
        self.count(defaults.by_prefix.len());
        for (prefix, limits) in &defaults.by_prefix {
            self.text(prefix);
            self.limits(*limits);
        }
    }

    pub(super) fn optional_limits(&mut self, limits: Option<PrefixLimits>) {
        self.u8(limits.is_some().into());
        if let Some(limits) = limits {
            self.limits(limits);
        }
    }

    fn limits(&mut self, limits: PrefixLimits) {
        let PrefixLimits { age_ms, bytes, entries, idle_ms } = limits;
        for limit in [age_ms, bytes, entries, idle_ms] {
            match limit {
                Some(limit) => self.tagged(1, limit),
                None => self.u8(0),
            }
        }
    }
}

pub(super) fn read_defaults(from: &mut MetaFields<'_>) -> Result<ClusterDefaults, Malformed> {
    let revision = from.u64()?;
    if revision == 0 {
        return Err(from.end_error());
    }
    let by_prefix = read_all(from, |from| Ok((read_bytes(from)?, read_limits(from)?)))?;
    Ok(ClusterDefaults { revision, by_prefix })
}

pub(super) fn read_limits(from: &mut MetaFields<'_>) -> Result<PrefixLimits, Malformed> {
    let mut limit = || read_optional(from, |from| from.u64());
    Ok(PrefixLimits { age_ms: limit()?, bytes: limit()?, entries: limit()?, idle_ms: limit()? })
}
