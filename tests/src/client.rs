//! A blocking client that sends one request or one pipeline at a time, as most programs use Redis.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, ensure};
use bytes::BytesMut;
use resp::{ReplyParser, Value, write_request};

use crate::timeouts;

/// Longer than a node's default request timeout: only a node that is gone doesn't reply in this time.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);
const READ_BYTES: usize = 64 * 1024;
/// Requests of [`Client::ask_all`] that are sent together.
const TOGETHER: usize = 500;

/// A connection to one node.
pub struct Client {
    stream: TcpStream,
    input: BytesMut,
    parser: ReplyParser,
}

impl Client {
    /// Connects to `HOST:PORT`.
    ///
    /// # Errors
    /// The connection attempt failed.
    pub fn open(address: &str) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeouts::bound(REPLY_TIMEOUT)))?;
        Ok(Self { stream, input: BytesMut::new(), parser: ReplyParser::new() })
    }

    /// Whether the node has closed the connection. Only meaningful while no request is pending.
    pub fn is_closed(&self) -> bool {
        let mut byte = [0];
        if self.stream.set_nonblocking(true).is_err() {
            return true;
        }
        let peeked = self.stream.peek(&mut byte);
        let restored = self.stream.set_nonblocking(false);
        let idle = matches!(&peeked, Err(error) if error.kind() == io::ErrorKind::WouldBlock);
        !idle || restored.is_err()
    }

    /// Sends a request and returns its reply, which may be an error reply.
    ///
    /// # Errors
    /// The connection broke: the request may or may not have been executed.
    pub fn call<A: AsRef<[u8]>>(&mut self, args: &[A]) -> io::Result<Value> {
        let mut output = BytesMut::new();
        write_request(&mut output, args);
        self.send(&output)?;
        self.reply()
    }

    /// Sends a request, given as words with one space between them, that must succeed. Returns its reply.
    ///
    /// # Panics
    /// The connection broke, or the reply is an error.
    pub fn ask(&mut self, line: &str) -> Value {
        let reply = self.reply_to(line);
        assert!(reply.as_error().is_none(), "{}: {reply}", shortened(line));
        reply
    }

    /// Sends a request, given as words with one space between them. Returns its reply as text, also if it is an error.
    ///
    /// # Panics
    /// The connection broke.
    pub fn text(&mut self, line: &str) -> String {
        self.reply_to(line).to_string()
    }

    fn reply_to(&mut self, line: &str) -> Value {
        let reply = self.send_line(line).and_then(|()| self.reply());
        reply.unwrap_or_else(|error| panic!("{}: {error}", shortened(line)))
    }

    /// Sends a request, given as words with one space between them.
    ///
    /// # Errors
    /// The connection broke.
    pub fn send_line(&mut self, line: &str) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        write_request(&mut bytes, &line.split(' ').collect::<Vec<_>>());
        self.send(&bytes)
    }

    /// Sends requests that must succeed, given as words with one space between them, many of them together.
    ///
    /// # Errors
    /// The connection broke, or a reply is an error.
    pub fn ask_all(&mut self, lines: impl IntoIterator<Item = String>) -> anyhow::Result<()> {
        let mut lines = lines.into_iter().peekable();
        while lines.peek().is_some() {
            let together: Vec<String> = lines.by_ref().take(TOGETHER).collect();
            for (line, reply) in together.iter().zip(self.pipeline(&together)?) {
                ensure!(reply.as_error().is_none(), "{}: {reply}", shortened(line));
            }
        }
        Ok(())
    }

    /// Sends requests at once, and returns their replies.
    pub fn pipeline(&mut self, lines: &[String]) -> io::Result<Vec<Value>> {
        let mut requests = BytesMut::new();
        for line in lines {
            write_request(&mut requests, &line.split(' ').collect::<Vec<_>>());
        }
        self.send(&requests)?;
        lines.iter().map(|_| self.reply()).collect()
    }

    /// Reads a whole stream. `take` gets the replies, each with up to `count` entries.
    ///
    /// # Errors
    /// The connection broke, the reply is an error, or `take` fails.
    pub fn read_pages(
        &mut self,
        stream: &str,
        count: usize,
        mut take: impl FnMut(&Value) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut start = "-".to_owned();
        let count = count.to_string();
        loop {
            let reply = self.call(&["XRANGE", stream, &start, "+", "COUNT", &count])?;
            let page = reply.as_items().with_context(|| format!("{stream}: {reply}"))?;
            let Some(last) = page.last() else { return Ok(()) };
            let id = last.as_items().and_then(|entry| entry.first()?.as_text());
            start = format!("({}", id.with_context(|| format!("an entry: {last}"))?);
            take(&reply)?;
        }
    }

    /// Sends bytes as they are.
    ///
    /// # Errors
    /// The connection broke.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Waits for the next reply.
    ///
    /// # Errors
    /// The connection broke, or no reply came in time.
    pub fn reply(&mut self) -> io::Result<Value> {
        loop {
            if let Some(value) = self.parser.next(&mut self.input).map_err(io::Error::other)? {
                return Ok(value);
            }
            // On the stack: with a buffer in each of 10,000 clients, page faults take seconds.
            let mut received = [0; READ_BYTES];
            match self.stream.read(&mut received)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                bytes => self.input.extend_from_slice(&received[..bytes]),
            }
        }
    }
}

/// A request in a message: entries of a megabyte are cut.
fn shortened(line: &str) -> &str {
    line.get(..100).unwrap_or(line)
}

/// The items of a reply that is a list of texts.
///
/// # Panics
/// It is something else.
pub fn texts(reply: &Value) -> Vec<String> {
    let text = |item: &Value| item.as_text().expect("an item is a text").to_owned();
    reply.as_items().expect("the reply is a list").iter().map(text).collect()
}

/// Sends a GET over HTTP. Returns the status and the body.
///
/// # Errors
/// Nothing answers there, or the answer is not HTTP.
pub fn http_get(address: &str, path: &str) -> io::Result<(u16, String)> {
    http_request(address, "GET", path)
}

/// As [`http_get`], with any method and no body.
///
/// # Errors
/// As [`http_get`].
pub fn http_request(address: &str, method: &str, path: &str) -> io::Result<(u16, String)> {
    http_within(timeouts::bound(REPLY_TIMEOUT), address, method, path)
}

/// As [`http_get`], for a node that may hang. It gives up so soon that a busy machine can make it fail, so the caller must
/// try again.
///
/// # Errors
/// As [`http_get`].
pub(crate) fn http_probe(address: &str, path: &str) -> io::Result<(u16, String)> {
    http_within(Duration::from_secs(2), address, "GET", path)
}

fn http_within(
    limit: Duration,
    address: &str,
    method: &str,
    path: &str,
) -> io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(limit))?;
    write!(stream, "{method} {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let parsed = text
        .split_once("\r\n\r\n")
        .and_then(|(head, body)| Some((head.get(9..12)?.parse().ok()?, body.to_owned())));
    parsed.ok_or_else(|| io::Error::other("not HTTP"))
}
