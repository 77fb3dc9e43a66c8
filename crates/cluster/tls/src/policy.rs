//! The accepting side: a port tells TLS from plain connections by their first byte, so that clients
//! and peers can change over one by one.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::credentials::Credentials;
use crate::stream::Stream;

/// The type of a TLS handshake record (RFC 8446, 5.1). No RESP or HTTP request begins with it.
const HANDSHAKE: u8 = 22;

/// Two round trips around the world, with room for a busy node.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long and how much a refused client may still send. A socket that is closed with unread input
/// is reset, and the client would not see the refusal.
const LINGER_TIMEOUT: Duration = Duration::from_millis(500);
const LINGER_BYTES_MAX: u64 = 64 << 10;

/// The text that a plain connection receives where TLS is required.
pub const REFUSAL: &str = "this port requires TLS";

static FAILED_HANDSHAKES: AtomicU64 = AtomicU64::new(0);

/// The protocol of a port.
#[derive(Clone, Copy, Debug)]
pub enum Protocol {
    Resp,
    Grpc,
    Http,
}

/// Which connections a port accepts.
#[derive(Clone, Debug, Default)]
pub enum Policy {
    #[default]
    Plain,
    Both(Credentials),
    Required(Credentials),
}

impl Policy {
    /// The port's certificate, if it has one.
    pub fn credentials(&self) -> Option<&Credentials> {
        match self {
            Self::Plain => None,
            Self::Both(credentials) | Self::Required(credentials) => Some(credentials),
        }
    }

    /// Whether plain connections are refused.
    pub fn is_required(&self) -> bool {
        matches!(self, Self::Required(_))
    }

    /// Runs the handshake, if the client begins one. The caller limits the wait for the first byte.
    ///
    /// # Errors
    /// The handshake fails, or it is required and the client begins none.
    pub async fn accept(&self, socket: TcpStream, protocol: Protocol) -> io::Result<Stream> {
        let Some(credentials) = self.credentials() else { return Ok(Stream::plain(socket)) };
        let mut first = [0];
        // A client that leaves without a word, such as a probe of the port, has failed in nothing.
        let has_spoken = socket.peek(&mut first).await? > 0;
        let count_failure = || FAILED_HANDSHAKES.fetch_add(has_spoken.into(), Ordering::Relaxed);
        if first != [HANDSHAKE] {
            if !self.is_required() {
                return Ok(Stream::plain(socket));
            }
            count_failure();
            drop(timeout(LINGER_TIMEOUT, refuse(socket, protocol)).await);
            return Err(io::Error::other(REFUSAL));
        }
        let loaded = credentials.loaded();
        let config = match protocol {
            Protocol::Resp => &loaded.resp,
            Protocol::Grpc => &loaded.grpc,
            Protocol::Http => &loaded.http,
        };
        // Boxed, because its state would enlarge the task of every connection, plain ones too.
        let handshake = Box::pin(TlsAcceptor::from(Arc::clone(config)).accept(socket));
        let ended = timeout(HANDSHAKE_TIMEOUT, handshake).await;
        if !matches!(ended, Ok(Ok(_))) {
            count_failure();
        }
        Ok(Stream::encrypted(ended??.into()))
    }
}

/// How many connections this process has refused because their TLS handshake failed, or was required and
/// missing.
pub fn failed_handshakes() -> u64 {
    FAILED_HANDSHAKES.load(Ordering::Relaxed)
}

/// Tells a client without TLS why it is refused, in its own protocol.
async fn refuse(mut socket: TcpStream, protocol: Protocol) -> io::Result<u64> {
    let refusal = match protocol {
        Protocol::Resp => format!("-ERR {REFUSAL}\r\n").into_bytes(),
        Protocol::Http => {
            format!("HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n{REFUSAL}\n").into_bytes()
        }
        Protocol::Grpc => {
            // RFC 9113: an empty SETTINGS frame, then GOAWAY with the last stream 0, the code
            // INADEQUATE_SECURITY and a text.
            let length = u8::try_from(8 + REFUSAL.len()).expect("the text is short");
            let settings = [0, 0, 0, 4, 0, 0, 0, 0, 0];
            let go_away = [0, 0, length, 7, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 12];
            [&settings[..], &go_away, REFUSAL.as_bytes()].concat()
        }
    };
    socket.write_all(&refusal).await?;
    socket.shutdown().await?;
    tokio::io::copy(&mut socket.take(LINGER_BYTES_MAX), &mut tokio::io::sink()).await
}
