//! Keys of any type in the model: expiry, and queries about keys.

use bytes::Bytes;
use streams::command::{Command, ExpireCondition, ExpireTime, KeyCommand};
use streams::error::Refusal;
use streams::query::{KeyAttribute, Query};
use streams::reply::{Entry, Reply};

use super::{Answer, Model, Stream};

/// The most keys that one tick removes.
const TICK: usize = 1000;

pub(crate) fn is_there(now: u64, stream: Option<&Stream>) -> bool {
    stream.is_some_and(|stream| stream.expires.is_none_or(|last| now <= last))
}

impl Model {
    pub(crate) fn run_expiry(&mut self, command: &Command) -> Reply<Entry> {
        let done = match command {
            Command::Key(KeyCommand::Expire { key, time, condition }) => {
                self.expire(key, *time, *condition)
            }
            Command::Key(KeyCommand::Persist { key }) => {
                self.keys.get_mut(key).is_some_and(|stream| stream.expires.take().is_some())
            }
            _ => return self.tick(),
        };
        Reply::Count(u64::from(done))
    }

    fn expire(&mut self, key: &Bytes, time: ExpireTime, condition: ExpireCondition) -> bool {
        let Some(stream) = self.keys.get_mut(key) else { return false };
        let at = match time {
            ExpireTime::InMs(ms) => i128::from(self.now) + i128::from(ms),
            ExpireTime::AtMs(ms) => i128::from(ms),
        };
        // No expiry counts as later than any expiry.
        let before = stream.expires.map_or(i128::MAX, i128::from);
        let has = stream.expires.is_some();
        let set = match condition {
            ExpireCondition::Always => true,
            ExpireCondition::WithoutExpiry => !has,
            ExpireCondition::WithExpiry => has,
            ExpireCondition::Later => at > before,
            ExpireCondition::Earlier => at < before,
            ExpireCondition::WithExpiryEarlier => has && at < before,
        };
        if set && at <= i128::from(self.now) {
            self.keys.remove(key);
        } else if set {
            stream.expires = Some(u64::try_from(at).unwrap());
        }
        set
    }

    fn tick(&mut self) -> Reply<Entry> {
        let before = self.keys.len();
        self.keys.retain(|_, stream| is_there(self.now, Some(stream)));
        let removed = before - self.keys.len();
        assert!(removed < TICK, "random sequences have few keys");
        Reply::Count(removed as u64)
    }

    pub(crate) fn run_names(&mut self, command: &Command) -> Answer {
        let (key, to) = match command {
            Command::Key(KeyCommand::Rename { key, to, .. } | KeyCommand::Copy { key, to, .. }) => {
                (key, to)
            }
            _ => {
                self.keys.clear();
                return Ok(Reply::Ok);
            }
        };
        let Some(stream) = self.keys.get(key).cloned() else {
            let copies = matches!(command, Command::Key(KeyCommand::Copy { .. }));
            return if copies { Ok(Reply::Count(0)) } else { Err(Refusal::NoKey) };
        };
        let taken = self.keys.contains_key(to);
        match command {
            Command::Key(
                KeyCommand::Rename { only_new: true, .. } | KeyCommand::Copy { replace: false, .. },
            ) if taken => {
                return Ok(Reply::Count(0));
            }
            Command::Key(KeyCommand::Rename { .. }) => drop(self.keys.remove(key)),
            _ => {}
        }
        self.keys.insert(to.clone(), stream);
        Ok(match command {
            Command::Key(KeyCommand::Rename { only_new: false, .. }) => Reply::Ok,
            _ => Reply::Count(1),
        })
    }

    pub(crate) fn ask_key(&self, now: u64, query: &Query) -> Answer {
        Ok(match query {
            Query::Keys { pattern } => {
                // Random queries have prefixes only.
                let prefix = pattern.strip_suffix(b"*").expect("a prefix");
                let found = self.keys.keys().filter(|key| key.starts_with(prefix));
                Reply::Keys(found.cloned().collect())
            }
            Query::Lifetime { key, absolute, in_ms } => {
                let lifetime = match self.keys.get(key).map(|stream| stream.expires) {
                    None => -2,
                    Some(None) => -1,
                    Some(Some(last)) => {
                        let ms = if *absolute { last } else { last - now };
                        let lifetime = if *in_ms { ms } else { (ms + 500) / 1000 };
                        i64::try_from(lifetime).unwrap()
                    }
                };
                Reply::Signed(lifetime)
            }
            Query::Object { key, .. } if !self.keys.contains_key(key) => Reply::NoKey,
            Query::Object { attribute, .. } => match attribute {
                KeyAttribute::Encoding => Reply::Text(Bytes::from_static(b"stream")),
                KeyAttribute::References => Reply::Count(1),
                KeyAttribute::IdleTime => Reply::Count(0),
                KeyAttribute::Frequency => return Err(Refusal::NoFrequency),
                KeyAttribute::Bytes => panic!("an estimate"),
            },
            _ => panic!("not a query about keys: {query:?}"),
        })
    }
}
