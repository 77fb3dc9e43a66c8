//! Detects whether an address is a node's port for another protocol. It connects only to the
//! address in question.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use node_config::Listen;
use tls::Connector;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{http, running};

/// A probe's timeout is the command's timeout divided by this, and at least [`REPLY_TIMEOUT_MIN`]. The protocol
/// of a port that answers later stays unknown.
const TIMEOUT_PART: u32 = 16;
const REPLY_TIMEOUT_MIN: Duration = Duration::from_millis(300);

/// The first bytes of a gRPC connection: HTTP/2's preface and an empty SETTINGS frame.
const GRPC_OPENING: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";

/// The protocol of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Port {
    Redis,
    RedisCluster,
    Grpc,
    Peers,
    Http,
}

impl Port {
    /// Whether a client that wants the port `wanted` can use this one. Redis clients can use both
    /// Redis ports.
    fn serves(self, wanted: Self) -> bool {
        self == wanted || (self == Self::RedisCluster && wanted == Self::Redis)
    }
}

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Redis => "Redis",
            Self::RedisCluster => "Redis Cluster",
            Self::Grpc => "gRPC",
            Self::Peers => "peer",
            Self::Http => "HTTP",
        })
    }
}

/// Says why a server at `address` cannot be used: its protocol or its TLS is not the expected one.
/// `command_timeout` is the time that the command would wait for that server.
pub(crate) async fn obstacle(
    address: &str,
    wanted: Port,
    tls: Option<&Connector>,
    command_timeout: Duration,
) -> Option<String> {
    let limit = REPLY_TIMEOUT_MIN.max(command_timeout / TIMEOUT_PART);
    match wrong_port(address, wanted, limit).await {
        None => timeout(limit, wrong_tls(address, tls)).await.ok()?,
        found => found,
    }
}

async fn wrong_tls(address: &str, tls: Option<&Connector>) -> Option<String> {
    let exchange = async {
        let mut stream = Connector::dial(tls, address).await?;
        stream.write_all(GRPC_OPENING).await?;
        let mut reply = Vec::with_capacity(256);
        stream.read_buf(&mut reply).await.map(|_| reply)
    };
    match exchange.await {
        Ok(reply) => String::from_utf8_lossy(&reply).contains(tls::REFUSAL).then(|| {
            format!("{address} requires TLS: name its authority with --tls-ca FILE or WEIR_TLS_CA")
        }),
        Err(error) if tls::is_plain_reply(&error) => {
            Some(format!("{address} has no TLS: leave out --tls-ca, and unset WEIR_TLS_CA"))
        }
        Err(error) if let Some(why) = tls::explain_handshake(&error) => {
            Some(format!("TLS with {address} fails: {why}"))
        }
        // rustls reports its own errors as invalid data.
        Err(error) if error.kind() == std::io::ErrorKind::InvalidData => Some(format!(
            "TLS with {address} fails: {error}; check --tls-ca, --tls-cert, and that the node has a \
             certificate for this host"
        )),
        Err(_) => None,
    }
}

/// Returns an error text such as `127.0.0.1:6379 is the Redis port; gRPC is 6381` if `address` is
/// known to be a port for another protocol.
async fn wrong_port(address: &str, wanted: Port, limit: Duration) -> Option<String> {
    if let Some(listen) = running::listening_at(address) {
        let port = address.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok())?;
        let listeners = ports_of(&listen);
        let actual = listeners.iter().find(|(_, address)| address.port() == port)?.0;
        let right = listeners.iter().find(|(protocol, _)| *protocol == wanted)?.1.port();
        return (!actual.serves(wanted))
            .then(|| format!("{address} is the {actual} port; {wanted} is {right}"));
    }
    let actual = probe(address, limit).await.filter(|actual| !actual.serves(wanted))?;
    Some(format!(
        "{address} is a port for {actual}, not for {wanted}: see [listen] in the node's configuration"
    ))
}

fn ports_of(listen: &Listen) -> [(Port, SocketAddr); 5] {
    [
        (Port::Redis, listen.resp),
        (Port::RedisCluster, listen.resp_cluster),
        (Port::Grpc, listen.grpc),
        (Port::Peers, listen.peer),
        (Port::Http, listen.http),
    ]
}

/// Detects the protocol of a port by its reply to a gRPC client. The port for peers also looks like
/// gRPC.
async fn probe(address: &str, limit: Duration) -> Option<Port> {
    let opening = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(GRPC_OPENING).await?;
        let mut first = [0; 4];
        stream.read_exact(&mut first).await.map(|_| first)
    };
    match timeout(limit, opening).await.ok()?.ok()? {
        [b'-' | b'+', ..] => Some(Port::Redis),
        [b'H', b'T', b'T', b'P'] => Some(Port::Http),
        // A SETTINGS frame. A node's HTTP port speaks HTTP/2, too, but only that port has
        // `/healthz`. A proxy in front of gRPC may answer HTTP/1.1 requests, but not this one.
        [0, _, _, 4] => match timeout(limit, http::get(address, "/healthz", None)).await {
            Ok(Ok(response)) if response.status == 200 => Some(Port::Http),
            _ => Some(Port::Grpc),
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// The error text for a port that sends `reply` on every connection.
    async fn text_for(reply: &'static [u8]) -> Option<String> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let serve = async {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                stream.read_exact(&mut [0; 16]).await.unwrap();
                stream.write_all(reply).await.unwrap();
            }
        };
        tokio::select! {
            () = serve => None,
            text = wrong_port(&address, Port::Grpc, Duration::MAX) => {
                text.map(|text| text.replace(&address, "here"))
            }
        }
    }

    #[tokio::test]
    async fn the_protocol_is_detected_without_access_to_the_process() {
        let redis = text_for(b"-ERR unknown command 'PRI'\r\n").await;
        assert_eq!(
            redis.unwrap(),
            "here is a port for Redis, not for gRPC: see [listen] in the node's configuration"
        );
        let http = text_for(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
        assert_eq!(
            http.unwrap(),
            "here is a port for HTTP, not for gRPC: see [listen] in the node's configuration"
        );
        assert_eq!(text_for(b"\0\0\0\x04\0\0\0\0\0").await, None);
        assert_eq!(text_for(b"SSH-2.0-x\r\n").await, None);
    }
}
