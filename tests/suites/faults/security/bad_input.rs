//! Malformed, truncated, split and huge requests: the client gets an error in Redis's words, the connection stays open or is
//! closed as in Redis, and the node keeps serving.

use std::io::{Read, Write};
use std::net::TcpStream;

use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;

/// A node that takes entries up to 64 KiB.
fn small_entries() -> Cluster {
    let options = Options { shards: 2, ..Options::one_node() };
    Cluster::start(&options.with("[limits]\nentry_bytes_max = \"64KiB\"\n")).unwrap()
}

fn connect(cluster: &Cluster) -> TcpStream {
    let stream = TcpStream::connect(cluster.nodes[0].resp()).unwrap();
    stream.set_read_timeout(Some(HANG_LIMIT)).unwrap();
    stream
}

/// Reads `lines` lines, or less if the server closes the connection.
fn read_lines(stream: &mut TcpStream, lines: usize) -> String {
    let mut text = String::new();
    let mut buffer = [0; 4096];
    while text.matches("\r\n").count() < lines {
        match stream.read(&mut buffer) {
            Ok(0) => return text + "(closed)",
            Ok(read) => text += &String::from_utf8_lossy(&buffer[..read]),
            Err(error) => return text + &format!("({error})"),
        }
    }
    text
}

#[test]
fn malformed_requests_get_an_error_and_close_only_their_connection() {
    let cluster = small_entries();
    let cases: &[(&[u8], &str)] = &[
        (b"*1\r\n:5\r\n", "-ERR Protocol error: expected '$', got ':'"),
        (b"*1\r\n$-5\r\n", "-ERR Protocol error: invalid bulk length"),
        (b"*9999999\r\n", "-ERR Protocol error: invalid multibulk length"),
        (b"*2\r\n$4\r\nXLEN\r\n$999999999\r\n", "-ERR Protocol error: invalid bulk length"),
        (b"XADD \"unbalanced\r\n", "-ERR Protocol error: unbalanced quotes in request"),
    ];
    for (bytes, expected) in cases {
        let mut stream = connect(&cluster);
        stream.write_all(bytes).unwrap();
        let text = read_lines(&mut stream, 1);
        assert!(text.starts_with(expected), "{:?} gave {text}", bytes.escape_ascii().to_string());
        assert_eq!(read_lines(&mut stream, usize::MAX), "(closed)");
    }
    // Clients that disconnect in the middle of a request.
    for bytes in [&b"*3\r\n$4\r\nXA"[..], b"*", b"*3\r\n$4\r\nXADD\r\n$1\r\n"] {
        connect(&cluster).write_all(bytes).unwrap();
    }
    let mut stream = connect(&cluster);
    stream.write_all(b"PING\r\n").unwrap();
    assert_eq!(read_lines(&mut stream, 1), "+PONG\r\n");
}

#[test]
fn wrong_arguments_get_an_error_and_the_connection_stays_open() {
    let cluster = small_entries();
    let mut stream = connect(&cluster);
    let cases = [
        ("NOSUCH a b\r\n", "-ERR unknown command 'NOSUCH'"),
        ("XADD s\r\n", "-ERR wrong number of arguments for 'xadd' command\r\n"),
        ("XADD s 5 f\r\n", "-ERR wrong number of arguments for 'xadd' command\r\n"),
        (
            "XADD s nonsense f v\r\n",
            "-ERR Invalid stream ID specified as stream command argument\r\n",
        ),
        ("XADD s 0-0 f v\r\n", "-ERR The ID specified in XADD must be greater than 0-0\r\n"),
        ("XRANGE s - + COUNT many\r\n", "-ERR value is not an integer or out of range\r\n"),
        ("XGROUP NOSUCH s g\r\n", "-ERR unknown subcommand 'NOSUCH'"),
        ("SELECT 1\r\n", "-ERR"),
        ("SELECT 0\r\n", "+OK"),
    ];
    for (request, expected) in cases {
        stream.write_all(request.as_bytes()).unwrap();
        let text = read_lines(&mut stream, 1);
        assert!(text.starts_with(expected), "{request:?} gave {text}");
    }
    // A request that arrives byte by byte.
    for byte in b"*5\r\n$4\r\nXADD\r\n$5\r\nsplit\r\n$3\r\n5-1\r\n$1\r\nf\r\n$1\r\nv\r\n" {
        stream.write_all(&[*byte]).unwrap();
        stream.flush().unwrap();
    }
    assert_eq!(read_lines(&mut stream, 2), "$3\r\n5-1\r\n");
}

#[test]
fn an_entry_above_the_limit_is_refused_and_not_stored() {
    let cluster = small_entries();
    let mut client = cluster.client(0);
    assert!(client.text(&format!("XADD big * f {}", "x".repeat(65 * 1024))).starts_with('-'));
    assert_eq!(client.text("XLEN big"), ":0");
    client.ask(&format!("XADD big * f {}", "x".repeat(60 * 1024)));
}

#[test]
fn entries_up_to_the_limit_pass_through_every_node_and_larger_ones_close_no_connection() {
    let options = Options::one_shard().with("[limits]\nentry_bytes_max = \"24MiB\"\n");
    let cluster = Cluster::start(&options).unwrap();
    for (at, bytes) in [1 << 20, 3 << 20, 20 << 20].into_iter().enumerate() {
        let mut client = cluster.client(at);
        let value = "x".repeat(bytes);
        for line in ["MULTI", &format!("XADD s * name {value}"), "XLEN s"] {
            client.ask(line);
        }
        let replies = client.ask("EXEC");
        let length = replies.as_items().map(|replies| replies[1].as_integer());
        assert_eq!(length, Some(Some(at as i64 + 1)), "{bytes} bytes");
        let read = cluster.client((at + 1) % 3).ask("XREVRANGE s + - COUNT 1");
        let fields = &read.as_items().unwrap()[0].as_items().unwrap()[1];
        assert!(fields.as_items().unwrap()[1].as_text() == Some(&value), "{bytes} bytes");
    }
    let mut client = cluster.client(0);
    let said = client.text(&format!("XADD s * f {}", "x".repeat(60 << 20)));
    assert!(said.starts_with('-') && said.contains("limits.entry_bytes_max"), "{said}");
    assert_eq!(client.text("XLEN s"), ":3");
}

/// The limit leaves room for field names beside a value of exactly 1 MiB.
#[test]
fn a_value_of_1_mib_is_accepted_by_default() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    cluster.client(0).ask(&format!("XADD s * name {}", "x".repeat(1 << 20)));
}
