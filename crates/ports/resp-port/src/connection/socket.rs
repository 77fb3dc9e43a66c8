//! The transport of a connection: a TCP socket, or its stand-in in a simulation.

use std::future::Future;
use std::io;

use futures::FutureExt;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, Interest};
use tokio::net::TcpStream;

use crate::limits;

/// What a connection needs from its transport beyond reading and writing.
pub trait Socket: AsyncRead + AsyncWrite + Unpin + Send + 'static {
    /// Waits until a read may return something.
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Waits until a write may accept something.
    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Writes what fits at once; `WouldBlock` if nothing does. The next call then begins with the
    /// same bytes.
    fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize>;

    /// Whether the client has closed the connection, even if some of its input is unread.
    fn has_ended(&self) -> bool;

    /// Corks the socket, so that the last bytes written and the FIN are sent in one packet.
    fn hold_for_the_end(&self) -> io::Result<()>;
}

impl Socket for tls::Stream {
    fn readable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.readable()
    }

    fn writable(&self) -> impl Future<Output = io::Result<()>> + Send {
        self.socket().writable()
    }

    fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.try_write(bytes)
    }

    fn has_ended(&self) -> bool {
        let ready = self.socket().ready(Interest::READABLE).now_or_never();
        matches!(ready, Some(Ok(ready)) if ready.is_read_closed())
    }

    fn hold_for_the_end(&self) -> io::Result<()> {
        SockRef::from(self.socket()).set_tcp_cork(true)
    }
}

/// Turns on TCP keepalive, which detects clients that vanished without closing. They would
/// otherwise keep their connection for ever, and a blocked group read would deliver entries to
/// them.
pub(super) fn keep_alive(stream: &TcpStream) -> io::Result<()> {
    let keepalive = TcpKeepalive::new()
        .with_time(limits::KEEPALIVE_AFTER)
        .with_interval(limits::KEEPALIVE_AFTER / limits::KEEPALIVE_PROBES)
        .with_retries(limits::KEEPALIVE_PROBES);
    SockRef::from(stream).set_tcp_keepalive(&keepalive)
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn keep_alive_sets_redis_intervals() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        assert!(!SockRef::from(&stream).keepalive().unwrap());
        keep_alive(&stream).unwrap();
        let socket = SockRef::from(&stream);
        assert!(socket.keepalive().unwrap());
        assert_eq!(socket.tcp_keepalive_time().unwrap(), limits::KEEPALIVE_AFTER);
        drop(client);
    }
}
