//! A plain RESP client.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use resp::{ReplyParser, Value, write_request};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// How long a test waits for something that must happen.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Client {
    pub(crate) stream: TcpStream,
    parser: ReplyParser,
    input: BytesMut,
}

impl Client {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        Self { stream, parser: ReplyParser::new(), input: BytesMut::new() }
    }

    pub(crate) async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.stream.write_all(bytes.as_ref()).await.unwrap();
    }

    /// Sends bytes, and ignores an error: the server may close the connection before it has read
    /// all.
    pub(crate) async fn send_ignoring_errors(&mut self, bytes: impl AsRef<[u8]>) {
        drop(self.stream.write_all(bytes.as_ref()).await);
    }

    /// The next reply; `None` if the server closed the connection.
    pub(crate) async fn reply(&mut self) -> Option<Value> {
        let reply = async {
            loop {
                if let Some(value) = self.parser.next(&mut self.input).expect("RESP") {
                    return Some(value);
                }
                match self.stream.read_buf(&mut self.input).await {
                    Ok(0) | Err(_) => return None,
                    Ok(_) => {}
                }
            }
        };
        tokio::time::timeout(TIMEOUT, reply).await.expect("the reply must arrive in time")
    }

    /// The next reply as text; `closed` if the server closed the connection.
    pub(crate) async fn reply_text(&mut self) -> String {
        self.reply().await.map_or_else(|| "closed".to_owned(), |value| value.to_string())
    }

    /// Sends words as a RESP array, and returns the reply as text.
    pub(crate) async fn call(&mut self, words: &str) -> String {
        self.send(request(words)).await;
        self.reply_text().await
    }

    /// Sends an inline request, which may have quotes, and returns the reply as text.
    pub(crate) async fn call_inline(&mut self, line: &str) -> String {
        self.send(format!("{line}\r\n")).await;
        self.reply_text().await
    }
}

/// Encodes words as a RESP array.
pub(crate) fn request(words: &str) -> BytesMut {
    let mut bytes = BytesMut::new();
    write_request(&mut bytes, &words.split(' ').collect::<Vec<_>>());
    bytes
}
