//! EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT, PERSIST, and the removal of expired keys. No command sees
//! an expired key: a command first removes the expired keys that it names, and a tick that the
//! leader proposes removes the others.

use bytes::Bytes;

use crate::api::command::{Command, ExpireCondition, ExpireTime};
use crate::api::error::Refusal;
use crate::api::event::Event;
use crate::api::reply::Reply;
use crate::shard::state::State;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn expire(
        &mut self,
        key: &Bytes,
        time: ExpireTime,
        condition: ExpireCondition,
    ) -> Outcome {
        let Some(found) = self.state.key(key) else { return Ok(Reply::Count(0)) };
        let at_ms = self.at_ms(time)?;
        if !is_met(condition, found.expires_ms.get(), at_ms) {
            return Ok(Reply::Count(0));
        }
        if at_ms <= self.now_ms {
            self.state.drop_expired(key);
            self.events.push(Event::Removed { key: key.clone() });
        } else {
            self.state.set_expiry(key, Some(at_ms));
            self.events.push(Event::ExpirySet { key: key.clone() });
        }
        Ok(Reply::Count(1))
    }

    /// Converts an expiry to a Unix time in milliseconds. Refuses an absolute time that [`Self::check_expiry`] refuses.
    pub(super) fn at_ms(&self, time: ExpireTime) -> Result<u64, Refusal> {
        let at_ms = time.unix_ms(self.now_ms);
        match time {
            ExpireTime::InMs(_) => Ok(at_ms),
            ExpireTime::AtMs(_) => self.check_expiry(at_ms).map(|()| at_ms),
        }
    }

    pub(super) fn persist(&mut self, key: &Bytes) -> Outcome {
        let has_expiry = self.state.key(key).is_some_and(|it| it.expires_ms.get().is_some());
        if has_expiry {
            self.state.set_expiry(key, None);
            self.events.push(Event::Persisted { key: key.clone() });
        }
        Ok(Reply::Count(u64::from(has_expiry)))
    }

    pub(super) fn expire_due(&mut self) -> Outcome {
        self.state.discard_restoring(|it| it.is_abandoned(self.now_ms));
        let due: Vec<Bytes> = self.state.next_expired(self.now_ms).collect();
        for key in &due {
            self.remove_expired(key);
        }
        Ok(Reply::Count(due.len() as u64))
    }

    /// Removes the expired keys that a command names.
    pub(crate) fn expire_named(&mut self, command: &Command) {
        if self.state.due(self.now_ms).next().is_none() {
            return;
        }
        for key in command.keys() {
            self.expire_key(key);
        }
    }

    /// Removes a key if it has expired.
    pub(crate) fn expire_key(&mut self, key: &Bytes) {
        if self.state.listed(key).is_some_and(|listed| listed.is_expired(self.now_ms)) {
            self.remove_expired(key);
        }
    }

    fn remove_expired(&mut self, key: &Bytes) {
        self.state.drop_expired(key);
        self.events.push(Event::Expired { key: key.clone() });
    }
}

impl State {
    fn drop_expired(&mut self, key: &[u8]) {
        let scheduled_before = self.indexes.timers.count();
        self.drop_key(key);
        let dropped = scheduled_before - self.indexes.timers.count();
        if dropped > 0 {
            self.count(|it| {
                it.expired_scheduled.count += dropped;
                it.expired_scheduled.last_key = Bytes::copy_from_slice(key);
            });
        }
    }
}

fn is_met(condition: ExpireCondition, before_ms: Option<u64>, at_ms: u64) -> bool {
    match condition {
        ExpireCondition::Always => true,
        ExpireCondition::WithoutExpiry => before_ms.is_none(),
        ExpireCondition::WithExpiry => before_ms.is_some(),
        ExpireCondition::Later => before_ms.is_some_and(|before| at_ms > before),
        ExpireCondition::Earlier => before_ms.is_none_or(|before| at_ms < before),
        ExpireCondition::WithExpiryEarlier => before_ms.is_some_and(|before| at_ms < before),
    }
}
