//! Malformed, oversized and slow connections, and the end of a connection.

use resp::limits::{LINE_BYTES_MAX, UNAUTHENTICATED_BULK_BYTES_MAX};

use crate::client::{Client, request};
use crate::test_server::{ENTRY_BYTES_MAX, TestServer};

/// An XADD with a value of this size.
fn xadd_of(value_bytes: usize) -> Vec<u8> {
    let mut bytes = b"*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$1\r\n*\r\n$1\r\nf\r\n".to_vec();
    bytes.extend_from_slice(format!("${value_bytes}\r\n").as_bytes());
    bytes.resize(bytes.len() + value_bytes, b'x');
    bytes.extend_from_slice(b"\r\n");
    bytes
}

#[tokio::test]
async fn a_malformed_request_gets_its_error_and_closes_the_connection() {
    let server = TestServer::open();
    for (bytes, error) in [
        (&b"*x\r\n"[..], "invalid multibulk length"),
        (b"*1048577\r\n", "invalid multibulk length"),
        (b"*1\r\nx4\r\n", "expected '$', got 'x'"),
        (b"*1\r\n$-1\r\n", "invalid bulk length"),
        (b"*1\r\n$99999999999\r\n", "invalid bulk length"),
        (b"*1\r\n$4\r\nPINGxx", "invalid CRLF in request"),
        (b"set \"a b\r\n", "unbalanced quotes in request"),
        (&[b'a'; LINE_BYTES_MAX + 2], "too big inline request"),
        (&[b'*'; LINE_BYTES_MAX + 2], "too big mbulk count string"),
    ] {
        let mut client = server.client().await;
        // The valid request before it is answered.
        client.send(b"PING\r\n").await;
        client.send_ignoring_errors(bytes).await;
        assert_eq!(client.reply_text().await, "+PONG");
        assert_eq!(client.reply_text().await, format!("-ERR Protocol error: {error}"));
        assert_eq!(client.reply_text().await, "closed");
    }
    server.wait_until(|stats| stats.clients == 0).await;
}

#[tokio::test]
async fn an_incomplete_request_has_no_effect() {
    let server = TestServer::open();
    let whole = xadd_of(100);
    for cut in 1..whole.len() {
        let mut client = server.client().await;
        client.send(&whole[..cut]).await;
        drop(client);
    }
    server.wait_until(|stats| stats.clients == 0).await;
    assert_eq!(server.client().await.call("XLEN s").await, ":0");
}

#[tokio::test]
async fn requests_may_be_split_anywhere() {
    const REPLIES: [&str; 6] =
        ["'5-1'", ":1", "+PONG", "*1[*2['5-1', *2['f', 'a b']]]", ":1", ":0"];
    let bytes = [
        &b"*5\r\n$4\r\nXADD\r\n$1\r\ns\r\n$3\r\n5-1\r\n$1\r\nf\r\n$3\r\na b\r\n"[..],
        b"XLEN s\r\n*0\r\n\r\nPING\r\n",
        &request("XRANGE s - +"),
        &request("DEL s"),
        &request("EXISTS s"),
    ]
    .concat();
    let server = TestServer::open();
    for at in 0..bytes.len() {
        let mut client = server.client().await;
        client.send(&bytes[..at]).await;
        // Lets the server parse the first part alone.
        tokio::task::yield_now().await;
        client.send(&bytes[at..]).await;
        for reply in REPLIES {
            assert_eq!(client.reply_text().await, reply, "split at {at}");
        }
    }
}

/// A transaction must not be executed without one of its requests.
#[tokio::test]
async fn a_request_that_is_too_large_aborts_its_transaction() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.send(request(&format!("XLEN {}", "x".repeat(2_000_000)))).await;
    let reply = client.reply_text().await;
    let too_large = "-ERR the request is too large: an argument has at most 1114112 bytes, ";
    assert!(reply.starts_with(too_large) && reply.contains("entry_bytes_max"), "{reply}");
    for (command, reply) in [("MULTI", "+OK"), ("XADD s 1-1 f v", "+QUEUED")] {
        assert_eq!(client.call(command).await, reply);
    }
    client.send(xadd_of(2_000_000)).await;
    assert!(client.reply_text().await.starts_with("-ERR Elements are too large"));
    assert!(client.call("EXEC").await.starts_with("-EXECABORT "));
    assert_eq!(client.call("XLEN s").await, ":0");
}

#[tokio::test]
async fn an_entry_that_is_too_large_gets_an_error_with_the_limit() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let too_big = "-ERR Elements are too large to be stored: an entry has at most 65536 bytes, names and values \
                   together (limits.entry_bytes_max)";
    for bytes in [ENTRY_BYTES_MAX, 3_000_000, 40_000_000] {
        client.send(xadd_of(bytes)).await;
        assert_eq!(client.reply_text().await, too_big, "{bytes}");
    }
    client.send(xadd_of(ENTRY_BYTES_MAX - 1)).await;
    assert!(client.reply_text().await.starts_with("'1700000000000-"));
    assert_eq!(client.call("XLEN s").await, ":1");
    // An announced length above 512 MiB closes the connection at once.
    client.send(b"*1\r\n$536870913\r\n").await;
    assert_eq!(client.reply_text().await, "-ERR Protocol error: invalid bulk length");
    assert_eq!(client.reply_text().await, "closed");
}

#[tokio::test]
async fn an_unknown_command_gets_an_error_and_the_connection_stays_open() {
    let server = TestServer::open();
    let mut client = server.client().await;
    let unknown = "-ERR unknown command 'FOO', with args beginning with: 'bar' ";
    assert_eq!(client.call("FOO bar").await, unknown);
    let maintenance = "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip";
    let unknown = "-ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP.";
    assert_eq!(client.call(maintenance).await, unknown);
    // CVE-2025-67733: an echoed argument must not become a reply of its own.
    client.send(b"*1\r\n$9\r\nx\r\n+OK\r\n\r\r\n").await;
    assert_eq!(
        client.reply_text().await,
        "-ERR unknown command 'x  +OK   ', with args beginning with: "
    );
    assert_eq!(client.call("PING").await, "+PONG");
}

#[tokio::test]
async fn an_http_request_closes_the_connection() {
    let server = TestServer::open();
    for line in ["POST / HTTP/1.1", "Host: localhost"] {
        assert_eq!(server.client().await.call_inline(line).await, "closed");
    }
}

#[tokio::test]
async fn an_unauthenticated_client_has_small_limits() {
    let server = TestServer::open_with_password("secret");
    let noauth = "-NOAUTH Authentication required.";
    let mut client = server.client().await;
    for words in ["PING", "XADD s * a 1", "XLEN s", "INFO", "CONFIG GET *", "CLIENT LIST"] {
        assert_eq!(client.call(words).await, noauth);
    }
    assert!(client.call("HELLO 3").await.starts_with("-NOAUTH HELLO must be called"));
    let wrong = "-WRONGPASS invalid username-password pair or user is disabled.";
    assert_eq!(client.call("AUTH wrong").await, wrong);
    assert_eq!(client.call("AUTH somebody secret").await, wrong);
    assert_eq!(client.call("HELLO 3 AUTH default wrong").await, wrong);
    assert_eq!(client.call("RESET").await, "+RESET");
    assert_eq!(client.call("AUTH secret").await, "+OK");
    assert_eq!(client.call("XLEN s").await, ":0");
    assert_eq!(client.call("RESET").await, "+RESET");
    assert_eq!(client.call("XLEN s").await, noauth);
    let hello = client.call("HELLO 2 AUTH default secret SETNAME me").await;
    assert!(hello.starts_with("*14['server', 'weir'"), "{hello}");
    assert_eq!(client.call("CLIENT GETNAME").await, "'me'");

    // CVE-2021-32675: an announced length above the limit is refused at once.
    for (bytes, error) in [
        ("*11\r\n".to_owned(), "unauthenticated multibulk length"),
        (
            format!("*1\r\n${}\r\n", UNAUTHENTICATED_BULK_BYTES_MAX + 1),
            "unauthenticated bulk length",
        ),
    ] {
        let mut client = server.client().await;
        client.send(bytes).await;
        assert_eq!(client.reply_text().await, format!("-ERR Protocol error: {error}"));
        assert_eq!(client.reply_text().await, "closed");
    }
    // After AUTH, the larger limits apply to requests in the same packet.
    let mut client = server.client().await;
    let packet = [&request("AUTH secret")[..], &xadd_of(UNAUTHENTICATED_BULK_BYTES_MAX + 1)];
    client.send(packet.concat()).await;
    assert_eq!(client.reply_text().await, "+OK");
    assert!(client.reply_text().await.starts_with("'17"));
}

/// In Redis, the output for an unauthenticated client that read nothing had no limit.
#[tokio::test]
async fn cve_2025_21605_unread_output_stops_the_requests_of_an_unauthenticated_client() {
    /// More than the sockets' buffers hold in either direction.
    const SOCKETS_BYTES: u64 = 16 << 20;
    const ERROR_BYTES: u64 = "-NOAUTH Authentication required.\r\n".len() as u64;
    /// Replies to another client during which the server must read nothing more from this one.
    const IDLE_TURNS: u32 = 1_000;

    let server = TestServer::open_with_password("secret");
    let mut other = server.client().await;
    assert_eq!(other.call("AUTH secret").await, "+OK");
    let unauthenticated = server.client().await;
    let pings = b"PING\r\n".repeat(10_000);
    let mut sent = 0;
    let mut idle_turns = 0;
    let mut answered = 0;
    while idle_turns < IDLE_TURNS {
        assert_eq!(other.call("PING").await, "+PONG");
        let taken = unauthenticated.stream.try_write(&pings).unwrap_or(0);
        let errors = server.handle.stats().errors;
        idle_turns = if taken == 0 && errors == answered { idle_turns + 1 } else { 0 };
        sent += taken as u64;
        answered = errors;
        let unread = answered * ERROR_BYTES;
        assert!(unread < SOCKETS_BYTES, "{answered} errors were written, and none was read");
    }
    assert!(answered > 0 && sent > 0);
}

#[tokio::test]
async fn a_client_that_reads_nothing_is_closed_at_the_output_limit() {
    let server = TestServer::open_with(|options| options.output_bytes_max = 256 << 10);
    let mut client = server.client().await;
    for _ in 0..20 {
        client.send(xadd_of(ENTRY_BYTES_MAX - 1)).await;
        client.reply_text().await;
    }
    // More than the sockets' buffers and the limit together.
    client.send(request("XRANGE s - +").repeat(32)).await;
    server.wait_until(|stats| stats.output_closed == 1 && stats.clients == 0).await;
    assert_eq!(server.client().await.call("XLEN s").await, ":20");
}

/// Replies behind a pending answer count as unsent output; a megabyte of requests could otherwise
/// produce gigabytes of them.
#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn what_is_written_behind_a_slow_answer_has_a_bound() {
    const ASKED: usize = 500;
    let server = TestServer::open();
    let mut client = server.client().await;
    let mut other = server.client().await;
    let docs_bytes = client.call("COMMAND DOCS").await.len() as u64;
    server.shards.hold();
    let requests = [request("XADD s 5-1 a 1"), request("COMMAND DOCS").repeat(ASKED)[..].into()];
    client.send(requests.concat()).await;
    server.wait_for_held(1).await;
    let before = server.handle.stats().commands;
    for _ in 0..200 {
        assert_eq!(other.call("PING").await, "+PONG");
    }
    let taken = server.handle.stats().commands - before - 200;
    assert!(taken * docs_bytes < 8 << 20, "{taken} answers of {docs_bytes} bytes");
    server.shards.release();
    assert_eq!(client.reply_text().await, "'5-1'");
    for _ in 0..ASKED {
        assert_eq!(client.reply_text().await.len() as u64, docs_bytes);
    }
}

/// Closing the connection would lose entries that a group had already delivered.
#[tokio::test]
async fn one_answer_may_be_larger_than_all_that_may_lie_unread() {
    let server = TestServer::open_with(|options| options.output_bytes_max = 256 << 10);
    let mut client = server.client().await;
    for _ in 0..150 {
        client.send(xadd_of(ENTRY_BYTES_MAX - 1)).await;
        client.reply_text().await;
    }
    client.call("XGROUP CREATE s g 0").await;
    let command = ["XREADGROUP GROUP g c STREAMS s >", "XRANGE s - +", "XLEN s"].map(request);
    client.send(command.concat()).await;
    for _ in 0..2 {
        assert!(client.reply_text().await.len() > 150 * (ENTRY_BYTES_MAX - 1024));
    }
    assert_eq!(client.reply_text().await, ":150");
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_client_that_reads_late_gets_every_reply() {
    const PINGS: usize = 300_000;
    let server = TestServer::open();
    let client = server.client().await;
    let Client { stream, .. } = client;
    let (mut read, mut write) = stream.into_split();
    let writer = tokio::spawn(async move {
        use tokio::io::AsyncWriteExt;
        write.write_all(&b"PING\r\n".repeat(PINGS)).await.unwrap();
        write
    });
    // The server stops reading requests while output is unsent.
    for _ in 0..1000 {
        tokio::task::yield_now().await;
    }
    let mut bytes = 0;
    let mut buffer = vec![0; 1 << 16];
    while bytes < PINGS * b"+PONG\r\n".len() {
        let reading = tokio::io::AsyncReadExt::read(&mut read, &mut buffer);
        let got = tokio::time::timeout(crate::client::TIMEOUT, reading).await.unwrap().unwrap();
        assert!(got > 0, "closed after {bytes} bytes");
        bytes += got;
    }
    drop(writer.await.unwrap());
}

/// redis-py does that. After a closed connection it sends the whole pipeline again.
#[tokio::test]
async fn a_client_may_send_a_whole_pipeline_before_it_reads() {
    // More than the sockets' buffers hold.
    const ECHOES: usize = 6000;
    let server = TestServer::open();
    let mut client = server.client().await;
    let text = "x".repeat(4000);
    let sent = client.send(request(&format!("ECHO {text}")).repeat(ECHOES));
    tokio::time::timeout(crate::client::TIMEOUT, sent).await.expect("the node goes on reading");
    for _ in 0..ECHOES {
        assert!(client.reply_text().await.contains(&text));
    }
}

#[tokio::test]
async fn a_client_above_connections_max_gets_an_error() {
    let server = TestServer::open_with(|options| options.connections_max = 2);
    let mut first = server.client().await;
    assert_eq!(first.call("PING").await, "+PONG");
    let mut second = server.client().await;
    assert_eq!(second.call("PING").await, "+PONG");
    let mut third = server.client().await;
    assert_eq!(third.reply_text().await, "-ERR max number of clients reached");
    assert_eq!(third.reply_text().await, "closed");
    drop(second);
    server.wait_until(|stats| stats.clients == 1).await;
    assert_eq!(server.client().await.call("PING").await, "+PONG");
}

#[tokio::test]
async fn unauthenticated_clients_take_only_a_part_of_the_connections() {
    let server = TestServer::open_with(|options| {
        options.connections_max = 8;
        options.access = crate::test_server::access("secret");
    });
    let full = "-ERR max number of clients reached";
    let mut first = server.client().await;
    let mut second = server.client().await;
    server.wait_until(|stats| stats.clients == 2).await;
    assert_eq!(server.client().await.reply_text().await, full);
    // Authenticating, or disconnecting, makes room for another unauthenticated client.
    assert_eq!(first.call("AUTH secret").await, "+OK");
    let mut third = server.client().await;
    assert_eq!(third.call("AUTH secret").await, "+OK");
    assert_eq!(third.call("RESET").await, "+RESET");
    assert_eq!(server.client().await.reply_text().await, full);
    assert_eq!(second.call("QUIT").await, "+OK");
    server.wait_until(|stats| stats.clients == 2).await;
    assert_eq!(server.client().await.call("AUTH secret").await, "+OK");
}

#[tokio::test]
async fn quit_gets_a_reply_and_closes_the_connection() {
    let server = TestServer::open();
    let mut client = server.client().await;
    client.send(b"PING\r\nQUIT\r\nPING\r\n").await;
    assert_eq!(client.reply_text().await, "+PONG");
    assert_eq!(client.reply_text().await, "+OK");
    assert_eq!(client.reply_text().await, "closed");
}

#[tokio::test]
async fn a_client_that_closes_its_write_side_gets_the_remaining_replies() {
    let server = TestServer::open();
    server.shards.hold();
    let mut client = server.client().await;
    client.send(b"XADD s 5-1 a 1\r\n").await;
    tokio::io::AsyncWriteExt::shutdown(&mut client.stream).await.unwrap();
    server.wait_for_held(1).await;
    server.shards.release();
    assert_eq!(client.reply_text().await, "'5-1'");
    assert_eq!(client.reply_text().await, "closed");
}

#[tokio::test]
async fn a_stopping_port_answers_pending_requests() {
    let server = TestServer::open();
    server.shards.hold();
    let mut waiting = server.client().await;
    let mut idle = server.client().await;
    assert_eq!(idle.call("PING").await, "+PONG");
    waiting.send(request("XADD s 5-1 a 1")).await;
    server.wait_for_held(1).await;
    server.stop.cancel();
    assert_eq!(idle.reply_text().await, "closed");
    server.shards.release();
    assert_eq!(waiting.reply_text().await, "'5-1'");
    assert_eq!(waiting.reply_text().await, "closed");
    tokio::time::timeout(crate::client::TIMEOUT, server.running).await.unwrap().unwrap();
}

/// Otherwise a client could send its next request into a connection that is being closed, and would
/// not know whether it was executed.
#[tokio::test]
async fn a_draining_connection_closes_together_with_a_reply() {
    for _ in 0..20 {
        let server = TestServer::open();
        let address = server.address;
        let clients: Vec<_> = (0..4)
            .map(|_| tokio::task::spawn_blocking(move || send_pings_until_closed(address)))
            .collect();
        server.wait_until(|stats| stats.clients == 4 && stats.commands > 100).await;
        server.stop.cancel();
        for client in clients {
            client.await.unwrap();
        }
        tokio::time::timeout(crate::client::TIMEOUT, server.running).await.unwrap().unwrap();
    }
}

/// Sends one request after the other, and checks before each that the connection is still open.
fn send_pings_until_closed(address: std::net::SocketAddr) {
    use std::io::{Read, Write};
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    let mut buffer = [0; 16];
    loop {
        stream.set_nonblocking(true).unwrap();
        let looked = stream.peek(&mut buffer);
        stream.set_nonblocking(false).unwrap();
        match looked {
            Ok(0) => return,
            Ok(bytes) => panic!("{bytes} bytes that are no reply"),
            Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::WouldBlock),
        }
        stream.write_all(b"PING\r\n").unwrap();
        let bytes = stream.read(&mut buffer).unwrap();
        assert_eq!(&buffer[..bytes], b"+PONG\r\n", "every request must have a reply");
    }
}

#[tokio::test]
async fn requests_sent_before_the_stop_are_answered() {
    let server = TestServer::open();
    let mut client = server.client().await;
    assert_eq!(client.call("PING").await, "+PONG");
    client.send([request("XADD s 5-1 a 1"), request("XLEN s")].concat()).await;
    server.stop.cancel();
    assert_eq!(client.reply_text().await, "'5-1'");
    assert_eq!(client.reply_text().await, ":1");
    assert_eq!(client.reply_text().await, "closed");
    tokio::time::timeout(crate::client::TIMEOUT, server.running).await.unwrap().unwrap();
}

#[tokio::test]
async fn a_client_that_sends_without_pause_does_not_delay_the_stop() {
    let server = TestServer::open();
    let client = server.client().await;
    let (mut read, mut write) = client.stream.into_split();
    let flood = tokio::spawn(async move {
        let pings = b"PING\r\n".repeat(1000);
        while tokio::io::AsyncWriteExt::write_all(&mut write, &pings).await.is_ok() {}
    });
    let drain = tokio::spawn(async move {
        drop(tokio::io::copy(&mut read, &mut tokio::io::sink()).await);
    });
    server.wait_until(|stats| stats.commands > 10_000).await;
    server.stop.cancel();
    tokio::time::timeout(crate::client::TIMEOUT, server.running).await.unwrap().unwrap();
    flood.await.unwrap();
    drain.await.unwrap();
}

#[tokio::test]
async fn random_bytes_of_one_client_do_not_affect_others() {
    use base::{Entropy, SeededEntropy};
    const PIECES: [&[u8]; 10] = [
        b"\r\n",
        b"*1\r\n",
        b"*3\r\n$4\r\n",
        b"XADD s * a 1\r\n",
        b"$5\r\n",
        b"\"",
        b"PING",
        b"\0",
        b"*2\r\n$6\r\nCLIENT\r\n$4\r\nLIST\r\n",
        b"XREADGROUP GROUP g c STREAMS s >\r\n",
    ];
    let server = TestServer::open();
    let entropy = SeededEntropy::new(1);
    let mut quiet = server.client().await;
    for _ in 0..300 {
        let mut noisy = server.client().await;
        for _ in 0..entropy.below(30) {
            let piece = match entropy.below(12) {
                at @ 0..10 => PIECES[at as usize].to_vec(),
                _ => entropy.next_u64().to_le_bytes().to_vec(),
            };
            noisy.send_ignoring_errors(piece).await;
        }
        assert_eq!(quiet.call("PING").await, "+PONG");
    }
    server.wait_until(|stats| stats.clients == 1).await;
}
