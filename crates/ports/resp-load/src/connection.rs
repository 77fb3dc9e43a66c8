//! A RESP connection with pipelining.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::{Poll, ready};

use bytes::BytesMut;
use resp::{ReplyParser, Value, write_request};
use tls::Connector;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{Link, Step};

/// The buffer space for each read. It holds many small replies or a large part of a big one.
const READ_BYTES: usize = 64 * 1024;

/// The client side of a RESP connection.
pub struct Connection {
    stream: tls::Stream,
    input: BytesMut,
    output: BytesMut,
    parser: ReplyParser,
}

impl Connection {
    /// Connects to `HOST:PORT`.
    ///
    /// # Errors
    /// The connection attempt failed.
    pub async fn open(address: &str) -> io::Result<Self> {
        Self::open_with(address, None).await
    }

    /// Connects to `HOST:PORT`, with TLS if there is a connector.
    ///
    /// # Errors
    /// The connection attempt or the handshake failed.
    pub async fn open_with(address: &str, tls: Option<&Connector>) -> io::Result<Self> {
        let stream = Connector::dial(tls, address).await?;
        Ok(Self {
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
            parser: ReplyParser::new(),
        })
    }

    /// Makes the connection count the items of further replies instead of building their values: see
    /// [`ReplyParser::shallow`]. Call this only between replies.
    #[must_use]
    pub fn shallow(self) -> Self {
        Self { parser: ReplyParser::shallow(), ..self }
    }

    /// Queues a request for [`Connection::flush`].
    pub fn queue<A: AsRef<[u8]>>(&mut self, args: &[A]) {
        write_request(&mut self.output, args);
    }

    /// Sends all queued requests.
    ///
    /// # Errors
    /// The connection broke.
    pub async fn flush(&mut self) -> io::Result<()> {
        let sent = self.stream.write_all(&self.output).await;
        self.output.clear();
        sent?;
        self.stream.flush().await
    }

    /// Waits for the next reply.
    ///
    /// # Errors
    /// The connection broke, or the reply is malformed.
    pub async fn reply(&mut self) -> io::Result<Value> {
        loop {
            if let Some(value) = self.buffered_reply()? {
                return Ok(value);
            }
            self.exchange().await?;
        }
    }

    /// Sends a request and waits for its reply.
    ///
    /// # Errors
    /// The connection broke, or the reply is malformed.
    pub async fn call<A: AsRef<[u8]>>(&mut self, args: &[A]) -> io::Result<Value> {
        self.queue(args);
        self.flush().await?;
        self.reply().await
    }
}

impl Link for Connection {
    fn queue(&mut self, step: &Step) {
        self.output.extend_from_slice(&step.bytes);
    }

    async fn exchange(&mut self) -> io::Result<()> {
        self.input.reserve(READ_BYTES);
        poll_fn(|context| {
            if !self.output.is_empty()
                && let Poll::Ready(sent) =
                    pin!(self.stream.write_buf(&mut self.output)).poll(context)
            {
                return Poll::Ready(sent.map(drop));
            }
            // TLS may still hold the end of the last write.
            let _: Poll<()> = pin!(self.stream.flush()).poll(context)?;
            Poll::Ready(match ready!(pin!(self.stream.read_buf(&mut self.input)).poll(context))? {
                0 => Err(io::ErrorKind::UnexpectedEof.into()),
                _ => Ok(()),
            })
        })
        .await
    }

    fn buffered_reply(&mut self) -> io::Result<Option<Value>> {
        self.parser.next(&mut self.input).map_err(io::Error::other)
    }
}
