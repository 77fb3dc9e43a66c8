//! A minimal HTTP/1.1 GET for a node's monitoring pages.

use std::io;

use tls::Connector;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The largest response. A node's pages are shorter; something else may listen at the address.
const RESPONSE_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// The response to an HTTP GET.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: String,
}

/// Gets `path` from `address` (`HOST:PORT`). There is no timeout; the caller sets one.
pub(crate) async fn get(
    address: &str,
    path: &str,
    tls: Option<&Connector>,
) -> io::Result<Response> {
    let mut stream = Connector::dial(tls, address).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut text = String::new();
    stream.take(RESPONSE_BYTES_MAX).read_to_string(&mut text).await?;
    parse(&text).ok_or_else(|| io::Error::other("the server at this address does not speak HTTP"))
}

fn parse(text: &str) -> Option<Response> {
    let (head, body) = text.split_once("\r\n\r\n")?;
    let status = head.strip_prefix("HTTP/1.1 ")?.get(..3)?.parse().ok()?;
    Some(Response { status, body: body.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_has_a_status_and_a_body() {
        let response = parse("HTTP/1.1 503 Service Unavailable\r\nA: b\r\n\r\nforming\n").unwrap();
        assert_eq!(response, Response { status: 503, body: "forming\n".to_owned() });
        assert_eq!(parse("-ERR unknown command\r\n"), None);
    }
}
