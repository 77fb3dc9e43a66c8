//! A host with a few of Redis's commands for strings. It never stops a run.

use std::collections::BTreeMap;
use std::convert::Infallible;

use bytes::Bytes;

use crate::{Host, Value};

#[derive(Default)]
pub(crate) struct Strings {
    values: BTreeMap<Bytes, Bytes>,
    /// The words of every call so far.
    pub(crate) calls: Vec<Vec<Bytes>>,
}

impl Host for Strings {
    type Stop = Infallible;

    fn call(&mut self, words: Vec<Bytes>, _: &mut usize) -> Result<Value, Infallible> {
        let reply = match (&words[0][..], &words[1..]) {
            (b"echo", [text]) => Value::Bulk(text.clone()),
            (b"get", [key]) => self.get(key),
            (b"mget", keys @ [_, ..]) => {
                Value::Array(keys.iter().map(|key| self.get(key)).collect())
            }
            (b"set", [key, value]) => {
                self.values.insert(key.clone(), value.clone());
                Value::Status("OK".into())
            }
            (b"del", [key]) => Value::Integer(self.values.remove(key).is_some().into()),
            (b"incr", [key]) => self.increment(key),
            _ => Value::Error("ERR unknown command".into()),
        };
        self.calls.push(words);
        Ok(reply)
    }
}

impl Strings {
    fn get(&self, key: &Bytes) -> Value {
        self.values.get(key).cloned().map_or(Value::Nil, Value::Bulk)
    }

    fn increment(&mut self, key: &Bytes) -> Value {
        let text = self.values.get(key).map_or("0".into(), |it| String::from_utf8_lossy(it));
        let old = text.parse::<i64>().ok().filter(|old| old.to_string() == text);
        let Some(new) = old.and_then(|old| old.checked_add(1)) else {
            return Value::Error("ERR value is not an integer or out of range".into());
        };
        self.values.insert(key.clone(), new.to_string().into());
        Value::Integer(new)
    }
}
