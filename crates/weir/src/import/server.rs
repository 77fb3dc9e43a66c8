//! A connection to one of the two servers, and the requests that both get. It retries nothing: the
//! user runs the import again.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use base::EntryId;
use bytes::Bytes;
use resp::Value;
use resp_load::Connection;
use tls::Connector;

use super::cursor::PAGE_ITEMS_MAX;
use super::error::{ErrorReply, ImportError, Side};
use super::reply::{self, Entry, Groups, Item, Malformed, Stream};

/// Longer than a node's request timeout: only a server that is gone doesn't reply in this time.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The keys that a server looks at for one page of a scan, which takes it about a millisecond.
pub(super) const SCAN_COUNT: &[u8] = b"1000";

/// The words of a request.
pub(super) type Request = Vec<Bytes>;

pub(super) fn request(words: &[&[u8]]) -> Request {
    words.iter().map(|word| Bytes::copy_from_slice(word)).collect()
}

/// An id or a number as a word of a request.
pub(super) fn word(value: impl ToString) -> Bytes {
    value.to_string().into()
}

/// How a server is reached.
pub(crate) struct Endpoint {
    pub(crate) address: String,
    pub(crate) user: Option<String>,
    pub(crate) password: Option<String>,
    pub(crate) tls: Option<Connector>,
}

/// What a server has under a key.
pub(super) enum Key {
    Missing,
    Stream(Stream),
    OtherType,
}

/// A connection that has logged in. After an error other than [`ImportError::Refused`] of a single
/// request it must not be used again.
pub(crate) struct Server {
    side: Side,
    connection: Connection,
    /// The keys that [`Self::readable_keys`] has left out.
    pub(crate) denied_keys: BTreeSet<Bytes>,
}

impl Server {
    pub(crate) async fn open(side: Side, endpoint: &Endpoint) -> Result<Self, ImportError> {
        let Endpoint { address, user, password, tls } = endpoint;
        let connection =
            in_time(Connection::open_with(address, tls.as_ref())).await.map_err(|source| {
                ImportError::Unreachable { side, address: address.clone(), source }
            })?;
        let mut server = Self { side, connection, denied_keys: BTreeSet::new() };
        if user.is_some() || password.is_some() {
            let mut login = vec!["AUTH"];
            login.extend(user.as_deref());
            login.push(password.as_deref().unwrap_or_default());
            server.connection.queue(&login);
            if let Some(text) = server.reply().await?.as_error() {
                return Err(ImportError::Password { side, source: ErrorReply::new(text) });
            }
        }
        Ok(server)
    }

    /// Sends a request that must succeed.
    pub(super) async fn call(&mut self, words: &[&[u8]]) -> Result<Value, ImportError> {
        self.connection.queue(words);
        let reply = self.reply().await?;
        self.check(words, &reply)?;
        Ok(reply)
    }

    /// Sends a request that the user may not be allowed to run. `None` if it is refused permanently.
    pub(super) async fn try_call(&mut self, words: &[&[u8]]) -> Result<Option<Value>, ImportError> {
        match self.call(words).await {
            Err(ImportError::Refused { source, .. }) if !source.is_temporary() => Ok(None),
            reply => reply.map(Some),
        }
    }

    /// Sends a request that must succeed, and parses its reply.
    pub(super) async fn query<T>(
        &mut self,
        words: &[&[u8]],
        parse: fn(&Value) -> Result<T, Malformed>,
    ) -> Result<T, ImportError> {
        let reply = self.call(words).await?;
        parse(&reply).map_err(|source| ImportError::Malformed { side: self.side, source })
    }

    /// Sends requests together, all of which must succeed. One that fails does not stop the rest.
    pub(super) async fn call_all(&mut self, requests: &[Request]) -> Result<(), ImportError> {
        for request in requests {
            self.connection.queue(request);
        }
        for request in requests {
            let reply = self.reply().await?;
            self.check(request, &reply)?;
        }
        Ok(())
    }

    /// Sends requests together, and returns their replies, which may be errors.
    pub(super) async fn replies_to(
        &mut self,
        requests: &[Request],
    ) -> Result<Vec<Value>, ImportError> {
        requests.iter().for_each(|request| self.connection.queue(request));
        let mut replies = Vec::new();
        for _ in requests {
            replies.push(self.reply().await?);
        }
        Ok(replies)
    }

    /// Runs requests as one transaction, once the server has queued each of them. All must succeed,
    /// but as in Redis, one that fails during the execution does not stop the rest.
    pub(super) async fn transact(&mut self, requests: &[Request]) -> Result<(), ImportError> {
        self.call(&[b"MULTI"]).await?;
        self.call_all(requests).await?;
        let replies = self.query(&[b"EXEC"], |reply| reply::items(reply).map(Vec::from)).await?;
        for (request, reply) in requests.iter().zip(&replies) {
            self.check(request, reply)?;
        }
        Ok(())
    }

    /// Waits for the next reply, and sends the queued requests meanwhile.
    async fn reply(&mut self) -> Result<Value, ImportError> {
        let reply = in_time(self.connection.reply()).await;
        reply.map_err(|source| ImportError::Disconnected { side: self.side, source })
    }

    fn check(&self, words: &[impl AsRef<[u8]>], reply: &Value) -> Result<(), ImportError> {
        let Some(text) = reply.as_error() else { return Ok(()) };
        // The user's values stay out of the message.
        let named_count = match words[0].as_ref() {
            b"SET" | b"HSET" | b"HDEL" | b"SADD" | b"SREM" | b"ZADD" | b"ZREM" => 2,
            b"XADD" => 3,
            _ => words.len(),
        };
        let named = words[..named_count].iter();
        let words: Vec<_> = named.map(|it| it.as_ref().escape_ascii().to_string()).collect();
        let request = reply::shortened(words.join(" "));
        Err(ImportError::Refused { side: self.side, request, source: ErrorReply::new(text) })
    }

    /// The keys of a type that match a pattern, sorted.
    pub(super) async fn keys(
        &mut self,
        of_type: &str,
        pattern: &str,
    ) -> Result<Vec<Bytes>, ImportError> {
        let filter = [b"TYPE", of_type.as_bytes(), b"MATCH", pattern.as_bytes()];
        let mut keys = Vec::new();
        let mut cursor = word(0);
        loop {
            let words = [&[b"SCAN", &cursor[..]][..], &filter, &[b"COUNT", SCAN_COUNT]].concat();
            let (next, found) = self.query(&words, reply::scanned).await?;
            keys.extend(found);
            if next == "0" {
                // A scan may return a key twice.
                keys.sort_unstable();
                keys.dedup();
                return Ok(keys);
            }
            cursor = next;
        }
    }

    /// The sorted keys of a type that match `pattern` and that the user may read. Redis also lists unreadable
    /// keys; these are added to `denied_keys`.
    pub(super) async fn readable_keys(
        &mut self,
        of_type: &str,
        pattern: &str,
    ) -> Result<Vec<Bytes>, ImportError> {
        let mut readable = Vec::new();
        for page in self.keys(of_type, pattern).await?.chunks(PAGE_ITEMS_MAX) {
            for key in page {
                // TYPE would also pass with the right to write only.
                match of_type {
                    "stream" => self.connection.queue(&[b"XREVRANGE", &key[..], b"0-1", b"0-1"]),
                    "hash" => self.connection.queue(&[b"HGET", &key[..], b""]),
                    "set" => self.connection.queue(&[b"SRANDMEMBER", &key[..], b"0"]),
                    "zset" => self.connection.queue(&[b"ZSCORE", &key[..], b""]),
                    _ => self.connection.queue(&[b"GETRANGE", &key[..], b"0", b"0"]),
                }
            }
            for key in page {
                let error = self.reply().await?.as_error().map(ErrorReply::new);
                if error.is_some_and(|error| error.denies_key()) {
                    self.denied_keys.insert(key.clone());
                } else {
                    readable.push(key.clone());
                }
            }
        }
        Ok(readable)
    }

    /// The `MAXDELIVER` of a group. A Redis has no such thing.
    pub(super) async fn deliveries_max(
        &mut self,
        key: &[u8],
        group: &[u8],
    ) -> Result<Option<i64>, ImportError> {
        let policy = self.try_call(&[b"XGROUP", b"GETPOLICY", key, group]).await?;
        Ok(policy.and_then(|policy| reply::field(&policy, "max-deliver")?.as_integer()))
    }

    pub(super) async fn key(&mut self, key: &[u8]) -> Result<Key, ImportError> {
        let of_type = self.query(&[b"TYPE", key], reply::bytes).await?;
        Ok(match of_type.as_ref() {
            b"none" => Key::Missing,
            b"stream" => Key::Stream(self.query(&[b"XINFO", b"STREAM", key], reply::stream).await?),
            _ => Key::OtherType,
        })
    }

    /// Reads the summary of the stream at `key`; `None` if the key is missing or has another type.
    pub(super) async fn stream(&mut self, key: &[u8]) -> Result<Option<Stream>, ImportError> {
        Ok(match self.key(key).await? {
            Key::Stream(stream) => Some(stream),
            Key::Missing | Key::OtherType => None,
        })
    }

    /// The first entry between two ids, both inclusive.
    pub(super) async fn first_entry(
        &mut self,
        key: &[u8],
        from: EntryId,
        to: EntryId,
    ) -> Result<Option<Entry>, ImportError> {
        let parse = |page: &Value| reply::items(page)?.first().map(Entry::parse).transpose();
        self.query(&[b"XRANGE", key, &word(from), &word(to), b"COUNT", b"1"], parse).await
    }

    pub(super) async fn groups(&mut self, key: &[u8]) -> Result<Groups, ImportError> {
        self.query(&[b"XINFO", b"GROUPS", key], reply::groups).await
    }

    pub(super) async fn consumers(
        &mut self,
        key: &[u8],
        group: &[u8],
    ) -> Result<BTreeSet<Bytes>, ImportError> {
        let parse = |rows: &Value| reply::items(rows)?.iter().map(reply::name).collect();
        self.query(&[b"XINFO", b"CONSUMERS", key, group], parse).await
    }
}

async fn in_time<T>(work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    match tokio::time::timeout(TIMEOUT, work).await {
        Ok(result) => result,
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}
