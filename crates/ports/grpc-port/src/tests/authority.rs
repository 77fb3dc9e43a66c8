//! Calls whose `:authority` is not a single host and port, which h2 alone answers by `RST_STREAM`.

use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::super::authority::AnyAuthority;
use super::{TestServer, append, in_time};

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

const SEVERAL: &str = "127.0.0.1:6381,127.0.0.1:6391";

/// Authorities that clients send, each with its Huffman code in hexadecimal.
const CODED: [(&str, &str); 6] = [
    (SEVERAL, "089d5c0b8170dc719783f4113ab81702e1b8e32f87"),
    ("%2Ftmp%2Fweir.sock", "5458534d6a8b0f829ac5d07275"),
    ("/run/weir.sock", "62cb6a63c14d62e8393aff"),
    ("[::1]:6381,[::2]:6381", "ffddcb81ffe5c719783f5ffbb9705ffcb8e32f07"),
    ("a@b:1", "1ffea3b81f"),
    ("a%20b:c/d%2Fe=f g", "1aa2047708c48a8b09609549bf"),
];

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

fn string(is_huffman: bool, bytes: &[u8]) -> Vec<u8> {
    let length = u8::try_from(bytes.len()).unwrap() | if is_huffman { 0x80 } else { 0 };
    [&[length], bytes].concat()
}

fn from_hex(hex: &str) -> Vec<u8> {
    let digits = hex.as_bytes().chunks(2).map(|pair| std::str::from_utf8(pair).unwrap());
    digits.map(|pair| u8::from_str_radix(pair, 16).unwrap()).collect()
}

/// The header block of an `Append` call. `authority` is the encoded name and value of `:authority`.
fn headers(authority: &[u8]) -> Vec<u8> {
    let parts = [
        vec![0x83, 0x86, 0x44],
        string(false, b"/weir.v1.Streams/Append"),
        authority.to_vec(),
        vec![0x5f],
        string(false, b"application/grpc"),
    ];
    parts.concat()
}

/// Every encoding of `:authority`: with an indexed or a literal name, with and without Huffman
/// codes.
fn authorities() -> Vec<Vec<u8>> {
    let named = [&[0x40][..], &string(false, b":authority")].concat();
    let mut all = Vec::new();
    for (plain, coded) in CODED {
        for name in [&[0x41][..], &[0x01], &[0x11], &named] {
            all.push([name, &string(false, plain.as_bytes())].concat());
            all.push([name, &string(true, &from_hex(coded))].concat());
        }
    }
    all
}

fn call(stream: u32, headers: &[u8]) -> Vec<u8> {
    let message = append("s", "v").encode_to_vec();
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    let body = [&[0][..], &length, &message].concat();
    let data = frame(DATA, END_STREAM, stream, &body);
    [frame(HEADERS, END_HEADERS, stream, headers), data].concat()
}

/// The type of the first frame that answers the call on this HTTP/2 stream.
async fn response(reader: &mut TcpStream, stream: u32) -> u8 {
    loop {
        let mut head = [0; 9];
        reader.read_exact(&mut head).await.unwrap();
        let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
        let mut payload = vec![0; length as usize];
        reader.read_exact(&mut payload).await.unwrap();
        if head[5..] == stream.to_be_bytes() && matches!(head[3], HEADERS | RST_STREAM) {
            return head[3];
        }
    }
}

#[tokio::test]
async fn calls_with_any_authority_are_answered_also_when_it_comes_from_the_header_table() {
    let server = TestServer::start().await;
    for authority in authorities() {
        let mut connection = TcpStream::connect(&server.address).await.unwrap();
        let begin = [PREFACE, &frame(SETTINGS, 0, 0, b""), &call(1, &headers(&authority))].concat();
        connection.write_all(&begin).await.unwrap();
        assert_eq!(in_time(response(&mut connection, 1)).await, HEADERS, "{authority:x?}");
        if authority[0] & 0x40 != 0 {
            // POST and http are in HPACK's static table. The dynamic table begins at 62 and has the
            // content type, the authority and the path.
            let repeated = call(3, &[0x83, 0x86, 0x80 | 64, 0x80 | 63, 0x80 | 62]);
            connection.write_all(&repeated).await.unwrap();
            assert_eq!(in_time(response(&mut connection, 3)).await, HEADERS, "{authority:x?}");
        }
    }
}

/// Reads `sent` through the wrapper, at most `bytes` at a time.
async fn read(sent: &[u8], bytes: usize) -> Vec<u8> {
    let mut reader = AnyAuthority::new(sent);
    let mut all = Vec::new();
    let mut some = vec![0; bytes];
    loop {
        match reader.read(&mut some).await.unwrap() {
            0 => return all,
            count => all.extend_from_slice(&some[..count]),
        }
    }
}

#[tokio::test]
async fn only_authorities_are_rewritten_however_the_bytes_are_split() {
    let mut sent = PREFACE.to_vec();
    let other = [&[0x0f, 0x10][..], &string(false, SEVERAL.as_bytes())].concat();
    for (at, authority) in authorities().into_iter().enumerate() {
        let stream = 2 * u32::try_from(at).unwrap() + 1;
        let block = [headers(&authority), other.clone(), vec![0x3f, 0xe1, 0x1f]].concat();
        let with_all = [&[3, 0, 0, 0, 0, 7][..], &block, &[0x41, 1, b':']].concat();
        sent.extend(frame(HEADERS, END_HEADERS | PADDED | PRIORITY, stream, &with_all));
        sent.extend(frame(DATA, END_STREAM, stream, &headers(&authority)));
    }
    let whole = read(&sent, sent.len()).await;
    for bytes in [1, 2, 3, 7, 64, 1000] {
        assert!(read(&sent, bytes).await == whole, "split into {bytes}");
    }
    assert_eq!(whole.len(), sent.len());
    let count =
        |bytes: &[u8]| bytes.windows(SEVERAL.len()).filter(|it| *it == SEVERAL.as_bytes()).count();
    // The rewriter changes only the headers. DATA frames and another header keep the same text.
    let authorities = authorities().len();
    assert_eq!(count(&sent) - count(&whole), authorities / CODED.len() / 2);
    assert!(count(&whole) >= authorities);
}
