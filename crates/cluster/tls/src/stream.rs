//! A connection with or without TLS.

use std::io::{self, ErrorKind, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use base::NodeId;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

/// A connection with or without TLS.
#[derive(Debug)]
pub struct Stream(Kind);

#[derive(Debug)]
enum Kind {
    Plain(TcpStream),
    Encrypted {
        stream: Box<TlsStream<TcpStream>>,
        /// Bytes that [`Stream::try_write`] has encrypted and not yet reported as written.
        unreported: usize,
    },
}

/// The verified certificate of the other side.
#[derive(Clone, Debug)]
pub struct PeerCertificate(CertificateDer<'static>);

impl PeerCertificate {
    /// Whether the certificate is valid for the peer name of `node`.
    pub fn names(&self, node: NodeId) -> bool {
        crate::pem::names(&self.0, node)
    }
}

/// Calls a method of `AsyncRead` or `AsyncWrite` on the inner stream, whether plain or encrypted.
macro_rules! either {
    ($this:ident.$method:ident($($argument:expr),*)) => {
        match &mut $this.get_mut().0 {
            Kind::Plain(socket) => Pin::new(socket).$method($($argument),*),
            Kind::Encrypted { stream, .. } => Pin::new(stream).$method($($argument),*),
        }
    };
}

impl Stream {
    /// Whether the handshake has agreed on HTTP/2.
    pub fn is_http2(&self) -> bool {
        matches!(&self.0, Kind::Encrypted { stream, .. } if stream.get_ref().1.alpn_protocol() == Some(b"h2"))
    }

    /// A connection without TLS.
    pub fn plain(socket: TcpStream) -> Self {
        Self(Kind::Plain(socket))
    }

    pub(crate) fn encrypted(stream: TlsStream<TcpStream>) -> Self {
        Self(Kind::Encrypted { stream: Box::new(stream), unreported: 0 })
    }

    /// The socket, for its addresses and options.
    pub fn socket(&self) -> &TcpStream {
        match &self.0 {
            Kind::Plain(socket) => socket,
            Kind::Encrypted { stream, .. } => stream.get_ref().0,
        }
    }

    /// The certificate of the other side, if it has shown one.
    pub fn peer_certificate(&self) -> Option<PeerCertificate> {
        let Kind::Encrypted { stream, .. } = &self.0 else { return None };
        stream.get_ref().1.peer_certificates()?.first().cloned().map(PeerCertificate)
    }

    /// Waits until the connection may have data to read, or has reached its end.
    ///
    /// # Errors
    /// The socket has failed.
    pub async fn readable(&self) -> io::Result<()> {
        match &self.0 {
            // Decrypted bytes, or the end of the input, are waiting.
            Kind::Encrypted { stream, .. } if !stream.get_ref().1.wants_read() => Ok(()),
            _ => self.socket().readable().await,
        }
    }

    /// Writes without waiting. Bytes count as written only once the kernel has them, so no flush is
    /// needed. After `WouldBlock`, the next call must begin with the same bytes.
    ///
    /// # Errors
    /// `WouldBlock`, or the socket has failed.
    pub fn try_write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (stream, unreported) = match &mut self.0 {
            Kind::Plain(socket) => return socket.try_write(bytes),
            Kind::Encrypted { stream, unreported } => (stream, unreported),
        };
        let write = std::future::poll_fn(|context| {
            if *unreported == 0 {
                *unreported = ready!(Pin::new(&mut *stream).poll_write(context, bytes))?;
            }
            ready!(Pin::new(&mut *stream).poll_flush(context))?;
            Poll::Ready(Ok(std::mem::take(unreported)))
        });
        // Only a full socket may end the write, not the end of the task's budget in tokio.
        let write = std::pin::pin!(tokio::task::unconstrained(write));
        match write.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(written) => written,
            Poll::Pending => Err(ErrorKind::WouldBlock.into()),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(match ready!(either!(self.poll_read(context, buffer))) {
            // Many clients close without `close_notify`. RESP and HTTP detect a cut message
            // themselves.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(()),
            read => read,
        })
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        either!(self.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(self.poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self.poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self.poll_shutdown(context))
    }
}
