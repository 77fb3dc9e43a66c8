//! Replies that arrive after the client has cancelled their call. The node is a plain socket that
//! writes HTTP/2 frames.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use super::{entry, in_time};
use crate::Client;

const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const ACK: u8 = 1;
const CANCEL: [u8; 4] = [0, 0, 0, 8];
const END_STREAM_AND_HEADERS: u8 = 5;

/// More cancelled calls than h2 tolerates replies to by default: it ignores replies to recently
/// cancelled calls, and closes the connection after 1,024 others.
const CANCELLED_CALLS: usize = 1300;

fn write(stream: &mut TcpStream, kind: u8, flags: u8, head: [u8; 4], payload: &[u8]) {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let frame = [&length[1..], &[kind, flags], &head, payload].concat();
    // The test drops its client after the first answer, while other calls are still being answered.
    if let Err(error) = stream.write_all(&frame) {
        assert!(
            matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset),
            "{error}"
        );
    }
}

/// Ends a call with `:status 200` and `grpc-status`, without a message.
fn answer(stream: &mut TcpStream, call: [u8; 4], status: u8) {
    let payload =
        [&[0x88, 0x00, 11][..], b"grpc-status", &[2, b'0' + status / 10, b'0' + status % 10]];
    write(stream, HEADERS, END_STREAM_AND_HEADERS, call, &payload.concat());
}

/// Answers each call after the client has cancelled it, and then one that is still open. The status
/// is `UNIMPLEMENTED`, which the client does not retry.
fn serve(mut stream: TcpStream) {
    stream.read_exact(&mut [0; 24]).unwrap();
    write(&mut stream, SETTINGS, 0, [0; 4], b"");
    let mut cancelled = 0;
    let mut head = [0; 9];
    while stream.read_exact(&mut head).is_ok() {
        let [a, b, c, kind, flags, call @ ..] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
        stream.read_exact(&mut payload).unwrap();
        match kind {
            SETTINGS | PING if flags & ACK == 0 => {
                let payload = if kind == PING { &payload[..] } else { b"" };
                write(&mut stream, kind, ACK, [0; 4], payload);
            }
            HEADERS if cancelled >= CANCELLED_CALLS => answer(&mut stream, call, 12),
            // Any other code is the client's reaction to a late reply.
            RST_STREAM if payload == CANCEL => {
                cancelled += 1;
                answer(&mut stream, call, 12);
            }
            _ => {}
        }
    }
}

#[tokio::test]
async fn replies_to_cancelled_calls_never_close_the_connection() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let node = std::thread::spawn(move || {
        serve(listener.accept().unwrap().0);
        listener.set_nonblocking(true).unwrap();
        assert!(listener.accept().is_err(), "the client connected a second time");
    });
    let client = super::built(Client::builder([address]));
    // On one channel: the client's own methods open a new connection once calls have failed for a while.
    let chosen = client.chosen_node();
    let append = async |number| {
        let request = weir_proto::v1::AppendRequest::from(entry(number));
        tokio::time::timeout(Duration::from_millis(20), chosen.streams().append(request)).await
    };
    // Calls time out until the node has seen enough of them cancelled.
    let answer = in_time(async {
        loop {
            if let Some(answer) =
                futures::future::join_all((0..100).map(append)).await.into_iter().flatten().next()
            {
                break answer;
            }
        }
    });
    assert_eq!(answer.await.unwrap_err().code(), tonic::Code::Unimplemented);
    drop((client, chosen));
    in_time(tokio::task::spawn_blocking(|| node.join().unwrap())).await.unwrap();
}
