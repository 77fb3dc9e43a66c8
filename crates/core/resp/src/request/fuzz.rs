//! Fuzzes the request parser: random requests, split at any points, must give the same requests and the
//! same error as unsplit ones, cause no panic, and take no more memory than the bytes received and the
//! limits explain.

use std::path::Path;

use ::fuzz::{Random, Target, corpus_of};

use super::*;

/// Limits that inputs of a few bytes reach.
const NARROW: Limits = Limits {
    args_max: 4,
    bulk_bytes_max: 24,
    request_bytes_max: 64,
    refused_bytes_max: 100,
    unauthenticated: false,
};

/// The greatest ratio of capacity and length of a vector.
const ROOM: usize = 2;

/// The result of parsing an input.
#[derive(Debug, PartialEq)]
struct Read {
    requests: Vec<Vec<Bytes>>,
    error: Option<ProtocolError>,
    /// The unparsed rest, if there was no error.
    left: Bytes,
}

/// Parses the bytes in pieces whose lengths `piece` chooses.
fn read(bytes: &[u8], limits: &Limits, mut piece: impl FnMut() -> usize) -> Read {
    let mut parser = RequestParser::new();
    let mut input = BytesMut::new();
    let mut args = Vec::new();
    let mut requests = Vec::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        let missing = parser.bytes_missing(&input);
        let (now, later) = rest.split_at(piece().clamp(1, rest.len()));
        input.extend_from_slice(now);
        rest = later;
        loop {
            match parser.next(&mut input, limits, &mut args) {
                Ok(Parsed::Request) => {
                    assert!(now.len() >= missing, "{missing} bytes were said to be missing");
                    check_request(&args, limits);
                    requests.push(args.clone());
                }
                Ok(Parsed::TooLarge) => {
                    assert!(!limits.unauthenticated, "an unauthenticated client may continue");
                    assert!(args.len() == 1 && args[0].len() <= 64, "{} are kept", args.len());
                    requests.push(vec![Bytes::from_static(b"too large"), args[0].clone()]);
                }
                Ok(Parsed::Incomplete) => break,
                Err(error) => return Read { requests, error: Some(error), left: Bytes::new() },
            }
        }
        check_memory(&parser, &input, &args, limits, now.len());
    }
    Read { requests, error: None, left: input.freeze() }
}

fn check_request(args: &[Bytes], limits: &Limits) {
    assert!(!args.is_empty(), "an empty request");
    assert!(args.len() <= limits.args_max, "{} arguments", args.len());
    // The length of the line limits the arguments of an inline request.
    let most = limits.bulk_bytes_max.max(limits::LINE_BYTES_MAX);
    assert!(args.iter().all(|arg| arg.len() <= most), "an argument too long");
}

/// Checks the memory of an incomplete request: its own bytes, and a position for each argument
/// received.
fn check_memory(
    parser: &RequestParser,
    input: &BytesMut,
    args: &[Bytes],
    limits: &Limits,
    came: usize,
) {
    let most = limits.request_bytes_max.max(limits::LINE_BYTES_MAX) + limits::LINE_BYTES_MAX;
    assert!(input.len() <= most + came, "{} bytes are buffered", input.len());
    if parser.oversized.is_some() {
        assert!(input.len() <= limits::LINE_BYTES_MAX + 2, "{} bytes are kept", input.len());
        assert!(parser.args.capacity() == 0, "positions of discarded arguments");
    }
    assert!(parser.at <= input.len() && parser.scanned <= input.len());
    let received = parser.args.len().max(4);
    let kept = limits::REPLY_ITEMS_AHEAD_MAX.max(received * ROOM);
    assert!(parser.args.capacity() <= kept, "memory for {} positions", parser.args.capacity());
    assert!(args.is_empty(), "arguments of an incomplete request");
    assert!(parser.bytes_missing(input) <= limits.bulk_bytes_max + 2);
}

fn check(bytes: &[u8]) {
    let mut random =
        Random::new(bytes.iter().fold(bytes.len() as u64, |sum, byte| {
            sum.wrapping_mul(31).wrapping_add(u64::from(*byte))
        }));
    let piece_max = *random.pick(&[1, 3, 16, 100]);
    for limits in [NARROW, Limits::unauthenticated(), Limits::authenticated(1 << 20, 4 << 20)] {
        let at_once = read(bytes, &limits, || usize::MAX);
        let pieces = read(bytes, &limits, || random.below(piece_max) + 1);
        assert_eq!(at_once, pieces);
    }
}

/// A valid request, a malformed one, an inline one, or random bytes.
fn make(random: &mut Random) -> Vec<u8> {
    let mut bytes = Vec::new();
    for _ in 0..1 + random.below(4) {
        match random.below(10) {
            0..4 => array(random, &mut bytes),
            4..6 => line(random, &mut bytes),
            6 => bytes.extend(announced(random, '*').into_bytes()),
            7 => bytes.extend(announced(random, '$').into_bytes()),
            8 => bytes
                .extend_from_slice(random.pick::<&[u8]>(&[b"\r\n", b"*0\r\n", b"*-1\r\n", b"\n"])),
            _ => bytes.extend(random.bytes(30)),
        }
    }
    // Rarely, a line without an end.
    if random.one_in(2_000) {
        let byte = random.byte();
        bytes.resize(limits::LINE_BYTES_MAX + random.below(3), byte);
    }
    bytes
}

fn announced(random: &mut Random, kind: char) -> String {
    let near = ["4", "5", "10", "11", "24", "25", "64", "16384", "16385", "1048576", "1048577"];
    let end = *random.pick(&["\r\n", "\r\n", "\r\n", "\n", "\r", " \r\n"]);
    if random.one_in(2) {
        format!("{kind}{}{end}", random.pick(&near))
    } else {
        format!("{kind}{}{end}", random.number())
    }
}

fn array(random: &mut Random, bytes: &mut Vec<u8>) {
    let count = random.below(6);
    bytes.extend(format!("*{count}\r\n").into_bytes());
    for _ in 0..count {
        let arg = random.bytes(28);
        bytes.extend(format!("${}\r\n", arg.len()).into_bytes());
        bytes.extend(arg);
        bytes.extend(b"\r\n");
    }
}

fn line(random: &mut Random, bytes: &mut Vec<u8>) {
    const WORDS: &[&str] =
        &["PING", "set", "\"a b\"", "'c'", "\"\\x41\\n", "\"", "'\\''", "\\", "", "x\"y\""];
    for _ in 0..random.below(6) {
        bytes.extend(random.pick(WORDS).bytes());
        bytes.extend_from_slice(random.pick::<&[u8]>(&[b" ", b"\t", b"", b"\0", b"  "]));
    }
    bytes.extend_from_slice(random.pick::<&[u8]>(&[b"\r\n", b"\n"]));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_requests() {
    let corpus = corpus_of(&Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus/requests"));
    let target = Target { name: "requests", inputs_count: 30_000, corpus, make: &make };
    target.run(|| check);
}
