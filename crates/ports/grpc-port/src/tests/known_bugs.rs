//! Published vulnerabilities of HTTP/2 and gRPC servers, one test for each. A client that sends
//! invalid frames as fast as it can loses its own connection, and other clients are still served.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::time::Instant;

use super::{STEP_MAX, TestServer, append, in_time};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const CONTINUATION: u8 = 9;
const END_HEADERS: u8 = 4;

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// The header block of an `Append` call, without use of the dynamic table.
fn headers() -> Vec<u8> {
    let literal = |name: &[u8], value: &str| {
        [name, &[u8::try_from(value.len()).unwrap()], value.as_bytes()].concat()
    };
    let parts = [
        // POST, http
        vec![0x83, 0x86],
        literal(&[0x04], "/weir.v1.Streams/Append"),
        literal(&[0x01], "localhost"),
        literal(&[0x0f, 0x10], "application/grpc"),
        literal(b"\x00\x02te", "trailers"),
    ];
    parts.concat()
}

/// Opens an HTTP/2 connection. Whatever the server sends on it is read and discarded.
async fn connect(server: &TestServer) -> OwnedWriteHalf {
    let stream = TcpStream::connect(&server.address).await.unwrap();
    let (mut reader, mut writer) = stream.into_split();
    tokio::spawn(async move {
        let mut bytes = vec![0; 1 << 16];
        while reader.read(&mut bytes).await.is_ok_and(|read| read > 0) {}
    });
    writer.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    writer.write_all(&frame(SETTINGS, 0, 0, b"")).await.unwrap();
    writer
}

/// Sends frames made by `next` until the server closes the connection. Another client must be
/// served meanwhile.
async fn flood(server: &TestServer, next: impl Fn(u32) -> Vec<u8>) {
    let mut writer = connect(server).await;
    let mut other = server.streams().await;
    let began = Instant::now();
    for number in 0.. {
        let bytes: Vec<u8> = (0..64).flat_map(|index| next(number * 64 + index)).collect();
        let written: io::Result<()> = in_time(writer.write_all(&bytes)).await;
        if written.is_err() {
            break;
        }
        assert!(began.elapsed() < STEP_MAX, "the connection is still open");
        if number % 64 == 0 {
            in_time(other.append(append("s", "v"))).await.unwrap();
        }
    }
    in_time(other.append(append("s", "v"))).await.unwrap();
}

/// Rapid reset: calls that are cancelled at once cost the server unlimited work.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn cve_2023_44487_a_client_that_rapidly_cancels_its_calls_is_disconnected() {
    let server = TestServer::start().await;
    let ended = flood(&server, |number| {
        let stream = 2 * number + 1;
        let cancel = 8u32.to_be_bytes();
        let call = frame(HEADERS, END_HEADERS, stream, &headers());
        [call, frame(RST_STREAM, 0, stream, &cancel)].concat()
    });
    ended.await;
}

/// A header block that never ends takes unlimited memory.
#[tokio::test]
async fn rustsec_2024_0332_an_endless_header_block_closes_the_connection() {
    let server = TestServer::start().await;
    let ended = flood(&server, |number| match number {
        0 => frame(HEADERS, 0, 1, &headers()),
        _ => {
            frame(CONTINUATION, 0, 1, &[b"\x00\x01a\x7f\x80\x01".as_slice(), &[b'a'; 255]].concat())
        }
    });
    ended.await;
}

/// Empty DATA frames are buffered without limit.
#[tokio::test]
async fn rustsec_2026_0258_endless_empty_data_frames_close_the_connection() {
    let server = TestServer::start().await;
    let ended = flood(&server, |number| match number {
        0 => frame(HEADERS, END_HEADERS, 1, &headers()),
        _ => frame(DATA, 0, 1, b""),
    });
    ended.await;
}

/// A connection that breaks before it is accepted ends the accept loop.
#[tokio::test]
async fn rustsec_2024_0376_connections_that_break_at_once_do_not_stop_the_server() {
    let server = TestServer::start().await;
    for number in 0..200 {
        let stream = TcpStream::connect(&server.address).await.unwrap();
        if number % 2 == 0 {
            // Closes with a reset, perhaps before the server accepts the connection.
            socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO)).unwrap();
        } else {
            drop(stream.try_write(b"\x16\x03\x01 no HTTP/2 at all\r\n\r\n"));
        }
    }
    let mut other = server.streams().await;
    in_time(other.append(append("s", "v"))).await.unwrap();
    assert!(!server.served.is_finished(), "the server has stopped");
}
