//! Deleting a stream, now or later.

use bytes::Bytes;
use streams::command::{Command, ExpireCondition, ExpireTime, KeyCommand};
use streams::error::Refusal;

use crate::backend::Backend;
use crate::checks;
use crate::deadline::Deadline;
use crate::failure::{CallFailure, refusal_failure};

/// Ten years. A greater number is most likely a time since 1970.
const TTL_MS_MAX: u64 = 10 * 365 * 86_400_000;

impl Backend {
    /// Returns whether the stream existed.
    pub async fn delete_stream(
        &self,
        key: Bytes,
        deadline: Option<Deadline>,
    ) -> Result<bool, CallFailure> {
        Ok(self.count(Command::Key(KeyCommand::Delete { keys: vec![key] }), deadline).await? > 0)
    }

    /// Gives a stream a time to live. Fails for a missing stream, which would later be created without one.
    pub async fn expire_stream(
        &self,
        key: Bytes,
        ttl_ms: u64,
        deadline: Option<Deadline>,
    ) -> Result<(), CallFailure> {
        if ttl_ms == 0 {
            return Err(CallFailure::invalid("NO_TTL", "`ttl_ms` must be at least 1"));
        }
        checks::at_most("`ttl_ms`", ttl_ms, TTL_MS_MAX)?;
        let time = ExpireTime::InMs(ttl_ms.cast_signed());
        let expire = KeyCommand::Expire { key, time, condition: ExpireCondition::Always };
        match self.count(Command::Key(expire), deadline).await? {
            0 => Err(refusal_failure(&Refusal::NoKey)),
            _ => Ok(()),
        }
    }
}
