//! Commands on strings, those of lock scripts included. Each checks everything before it changes
//! anything.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::api::error::{Refusal, Stop, StringRefusal};
use crate::api::event::Event;
use crate::api::key::{ExpireCondition, ExpireTime};
use crate::api::limits::{NAME_BYTES_MAX, STRING_BYTES_MAX};
use crate::api::reply::Reply;
use crate::api::string::{Condition, Expiry, Extension, SetReply, StringCommand};
use crate::data::values::charges::Charges;
use crate::data::values::string::integer;

use super::context::{ApplyContext, Outcome};

impl ApplyContext<'_> {
    pub(super) fn run_on_strings(&mut self, command: &StringCommand) -> Outcome {
        match command {
            StringCommand::Set { pairs, condition, expiry, reply } => {
                self.set_strings(pairs, condition, *expiry, *reply)
            }
            StringCommand::GetExpire { key, expiry } => {
                let reply = self.get(key)?;
                match expiry {
                    Expiry::Keep => {}
                    Expiry::Remove => drop(self.persist(key)?),
                    Expiry::Set(time) => drop(self.expire(key, *time, ExpireCondition::Always)?),
                }
                Ok(reply)
            }
            StringCommand::GetDelete { key } => {
                let reply = self.get(key)?;
                self.delete_keys(std::slice::from_ref(key))?;
                Ok(reply)
            }
            StringCommand::Append { key, suffix } => self.append(key, suffix),
            StringCommand::Increment { key, by } => self.increment(key, *by),
            StringCommand::DeleteIf { key, condition } => {
                let value = self.string(key).map_err(|_| StringRefusal::ConditionOnStream)?;
                if condition.is_met_by(value) {
                    self.delete_keys(std::slice::from_ref(key))
                } else {
                    Ok(Reply::Count(0))
                }
            }
            StringCommand::Unlock { keys, owner } => self.unlock(keys, owner),
            StringCommand::ExtendLock { key, owner, ms, extension } => {
                self.extend_lock(key, owner, *ms, *extension)
            }
            StringCommand::LockLifetime { key, owner } => {
                let is_owned = self.string(key)? == Some(owner);
                Ok(Reply::Signed(self.lifetime_ms(key).filter(|_| is_owned).unwrap_or(0)))
            }
        }
    }

    fn set_strings(
        &mut self,
        pairs: &[(Bytes, Bytes)],
        condition: &Condition,
        expiry: Expiry,
        reply: SetReply,
    ) -> Outcome {
        let mut is_met = true;
        for (key, _) in pairs {
            is_met &= match condition {
                // NX replaces nothing, so a key of another type counts as any existing one.
                Condition::Missing => self.state.key(key).is_none(),
                _ => condition.is_met_by(self.string(key)?),
            };
        }
        let reply = match (reply, pairs.first()) {
            (SetReply::Previous, Some((key, _))) => self.get(key)?,
            (SetReply::Ok, _) if is_met => Reply::Ok,
            (SetReply::Ok | SetReply::Previous, _) => Reply::Nil,
            (SetReply::Flag, _) => Reply::Count(u64::from(is_met)),
            (SetReply::Count, _) => Reply::Count(if is_met { pairs.len() as u64 } else { 0 }),
        };
        if is_met {
            self.check_strings(pairs.iter().map(|(key, value)| (key, value.len())))?;
            for (key, value) in pairs {
                self.set_string(key, value, expiry)?;
            }
        }
        Ok(reply)
    }

    fn set_string(&mut self, key: &Bytes, value: &[u8], expiry: Expiry) -> Result<(), Stop> {
        if let Expiry::Set(time) = expiry
            && self.at_ms(time)? <= self.now_ms
        {
            return self.delete_keys(std::slice::from_ref(key)).map(drop);
        }
        // A copy: the argument is a slice of a whole batch.
        self.state.change_string(key, |_| Bytes::copy_from_slice(value));
        self.events.push(Event::StringSet { key: key.clone() });
        match expiry {
            Expiry::Keep => {}
            Expiry::Remove => self.state.set_expiry(key, None),
            Expiry::Set(time) => drop(self.expire(key, time, ExpireCondition::Always)?),
        }
        Ok(())
    }

    fn append(&mut self, key: &Bytes, suffix: &[u8]) -> Outcome {
        let length = self.string(key)?.map_or(0, Bytes::len) + suffix.len();
        self.check_strings([(key, length)])?;
        self.state.change_string(key, |value| {
            // Copies the value only if a reply shares it.
            let mut value = Vec::from(value);
            if value.capacity() < length {
                // The account of memory counts only the length, so the capacity must not double.
                value.reserve_exact(suffix.len() + value.len() / 4);
            }
            value.extend_from_slice(suffix);
            value.into()
        });
        self.events.push(Event::StringAppended { key: key.clone() });
        Ok(Reply::Count(length as u64))
    }

    fn increment(&mut self, key: &Bytes, by: i64) -> Outcome {
        let before = self.string(key)?.map_or(Some(0), |value| integer(value));
        let sum = before.ok_or(StringRefusal::NotInteger)?.checked_add(by);
        let sum = sum.ok_or(StringRefusal::Overflow)?;
        let text = sum.to_string();
        self.check_strings([(key, text.len())])?;
        self.state.change_string(key, |_| text.into());
        self.events.push(Event::Incremented { key: key.clone() });
        Ok(Reply::Signed(sum))
    }

    fn unlock(&mut self, keys: &[Bytes], owner: &Bytes) -> Outcome {
        let mut owned = Vec::new();
        for key in keys {
            if self.string(key)? == Some(owner) {
                owned.push(key.clone());
            }
        }
        self.delete_keys(&owned)
    }

    fn extend_lock(
        &mut self,
        key: &Bytes,
        owner: &Bytes,
        ms: i64,
        extension: Extension,
    ) -> Outcome {
        if self.string(key)? != Some(owner) {
            return Ok(Reply::Count(0));
        }
        let ms = match (extension, self.lifetime_ms(key)) {
            (Extension::Set, _) | (Extension::Replace, Some(_)) => ms,
            (Extension::Shorten, Some(left_ms)) if ms.saturating_add(left_ms) <= 0 => {
                return Ok(Reply::Count(1));
            }
            (Extension::Add | Extension::Shorten, Some(left_ms)) => ms.saturating_add(left_ms),
            (Extension::Replace | Extension::Add | Extension::Shorten, None) => {
                return Ok(Reply::Count(0));
            }
        };
        self.expire(key, ExpireTime::InMs(ms), ExpireCondition::Always)
    }

    /// Refuses to write strings with these keys and lengths if that would exceed a limit. The present
    /// values of the keys count as freed, because the strings replace them.
    pub(super) fn check_strings<'a>(
        &self,
        strings: impl IntoIterator<Item = (&'a Bytes, usize)>,
    ) -> Result<(), Stop> {
        // Of a key that is named twice, the last value stays.
        let strings: BTreeMap<&Bytes, usize> = strings.into_iter().collect();
        let mut added = Charges::default();
        let mut freed = Charges::default();
        for (key, length) in strings {
            if key.len() > NAME_BYTES_MAX {
                return Err(Refusal::NameTooLong.into());
            }
            if length > STRING_BYTES_MAX {
                return Err(StringRefusal::TooLong.into());
            }
            added = added + Charges::of_string(key, length);
            freed = freed + self.charges_of(key);
        }
        self.check_room(added, freed)
    }

    fn string(&self, key: &[u8]) -> Result<Option<&Bytes>, Refusal> {
        self.state.at(self.now_ms).string(key)
    }

    /// The reply to GET.
    fn get(&self, key: &[u8]) -> Outcome {
        Ok(self.string(key)?.cloned().map_or(Reply::NoKey, Reply::Text))
    }

    /// The time until a key expires; `None` if it never does.
    fn lifetime_ms(&self, key: &[u8]) -> Option<i64> {
        let left_ms = self.state.key(key)?.expires_ms.get()?.saturating_sub(self.now_ms);
        Some(i64::try_from(left_ms).unwrap_or(i64::MAX))
    }
}
