//! The parser of requests: any pieces, malformed and random input, and the limits.

use proptest::prelude::*;

use super::*;
use crate::write_request;

fn limits() -> Limits {
    Limits::authenticated(1 << 20, 4 << 20)
}

/// The requests and the error in `bytes`, which arrive in pieces of the given sizes, the rest at
/// once.
fn parse(
    bytes: &[u8],
    pieces: &[usize],
    limits: &Limits,
) -> (Vec<Vec<Bytes>>, Option<ProtocolError>) {
    let mut parser = RequestParser::new();
    let mut input = BytesMut::new();
    let mut args = Vec::new();
    let mut requests = Vec::new();
    let mut rest = bytes;
    for piece in pieces.iter().copied().chain([usize::MAX]) {
        let (now, later) = rest.split_at(piece.min(rest.len()));
        input.extend_from_slice(now);
        rest = later;
        loop {
            match parser.next(&mut input, limits, &mut args) {
                Ok(Parsed::Request) => requests.push(args.clone()),
                Ok(Parsed::TooLarge) => {
                    requests.push([&args[..], &[Bytes::from_static(b"is too large")]].concat());
                }
                Ok(Parsed::Incomplete) => break,
                Err(error) => return (requests, Some(error)),
            }
        }
    }
    (requests, None)
}

fn check(bytes: &[u8], expected: &[&[&str]], error: Option<ProtocolError>) {
    let expected: Vec<Vec<Bytes>> = expected
        .iter()
        .map(|args| args.iter().map(|arg| Bytes::copy_from_slice(arg.as_bytes())).collect())
        .collect();
    let all_at_once = parse(bytes, &[], &limits());
    assert_eq!(all_at_once, (expected, error), "{}", bytes.escape_ascii());
    for at in 0..bytes.len().min(300) {
        assert_eq!(parse(bytes, &[at], &limits()), all_at_once, "split at {at}");
    }
    let one_by_one = vec![1; bytes.len().min(300)];
    assert_eq!(parse(bytes, &one_by_one, &limits()), all_at_once);
}

#[test]
fn arrays_and_lines_are_requests() {
    check(b"*1\r\n$4\r\nPING\r\n", &[&["PING"]], None);
    check(b"*2\r\n$4\r\nECHO\r\n$0\r\n\r\n", &[&["ECHO", ""]], None);
    check(b"PING\r\nECHO \"a b\"\n", &[&["PING"], &["ECHO", "a b"]], None);
    check(b"*1\r\n$2\r\n\r\n\r\nPING\r\n", &[&["\r\n"], &["PING"]], None);
}

/// CVE-2026-27623: an empty request must leave no state behind.
#[test]
fn empty_requests_are_skipped_and_leave_no_state_behind() {
    check(b"*0\r\n*-1\r\n\r\n  \r\n*-7\r\nPING\r\n", &[&["PING"]], None);
    check(b"*0\r\n*1\r\n$4\r\nPING\r\n*0\r\n", &[&["PING"]], None);
}

#[test]
fn each_malformed_request_has_its_error() {
    use ProtocolError as E;
    let cases: &[(&[u8], ProtocolError)] = &[
        (b"*x\r\n", E::ArrayLength),
        (b"*\r\n", E::ArrayLength),
        (b"*+1\r\n", E::ArrayLength),
        (b"*01\r\n", E::ArrayLength),
        (b"* 1\r\n", E::ArrayLength),
        (b"*1048577\r\n", E::ArrayLength),
        (b"*99999999999999999999\r\n", E::ArrayLength),
        (b"*1\r\nx4\r\n", E::ExpectedBulk(b'x')),
        (b"*1\r\n\r\n", E::ExpectedBulk(b'\r')),
        (b"*1\r\n$-1\r\n", E::BulkLength),
        (b"*1\r\n$x\r\n", E::BulkLength),
        (b"*1\r\n$536870913\r\n", E::BulkLength),
        (b"*1\r\n$99999999999999999999\r\n", E::BulkLength),
        (b"*1\r\n$4\r\nPINGxx", E::LineEnd),
        (b"*1\n", E::LineEnd),
        (b"*1\r$4\r\n", E::LineEnd),
        (b"set \"a b\r\n", E::UnbalancedQuotes),
    ];
    for (bytes, error) in cases {
        check(bytes, &[], Some(*error));
        let behind = [b"PING\r\n".as_slice(), bytes].concat();
        check(&behind, &[&["PING"]], Some(*error));
    }
}

#[test]
fn errors_are_worded_as_in_redis() {
    let said = |error: ProtocolError| error.to_string();
    assert_eq!(said(ProtocolError::ExpectedBulk(b'x')), "Protocol error: expected '$', got 'x'");
    assert_eq!(said(ProtocolError::ExpectedBulk(b'\n')), "Protocol error: expected '$', got ' '");
    assert_eq!(said(ProtocolError::BulkLength), "Protocol error: invalid bulk length");
}

#[test]
fn a_line_without_an_end_is_refused_at_the_limit() {
    let cases = [
        ("PING", ProtocolError::InlineTooBig),
        ("*", ProtocolError::ArrayLineTooBig),
        ("*1\r\n$", ProtocolError::BulkLineTooBig),
    ];
    for (start, error) in cases {
        let mut bytes = start.as_bytes().to_vec();
        bytes.resize(bytes.len() + limits::LINE_BYTES_MAX + 1, b'1');
        check(&bytes, &[], Some(error));
        bytes.extend_from_slice(b"\r\n");
        check(&bytes, &[], Some(error));
    }
}

#[test]
fn requests_before_authentication_are_small() {
    use ProtocolError as E;
    let unauthenticated = |bytes: &[u8]| parse(bytes, &[], &Limits::unauthenticated()).1;
    assert_eq!(unauthenticated(b"*10\r\n"), None);
    assert_eq!(unauthenticated(b"*11\r\n"), Some(E::UnauthenticatedArrayLength));
    assert_eq!(unauthenticated(b"*1048577\r\n"), Some(E::ArrayLength));
    assert_eq!(unauthenticated(b"*1\r\n$16384\r\n"), None);
    assert_eq!(unauthenticated(b"*1\r\n$16385\r\n"), Some(E::UnauthenticatedBulkLength));
    assert_eq!(
        unauthenticated(b"1 2 3 4 5 6 7 8 9 10 11\r\n"),
        Some(E::UnauthenticatedArrayLength)
    );
    let mut many = b"*10\r\n".to_vec();
    for _ in 0..5 {
        many.extend_from_slice(b"$16384\r\n");
        many.resize(many.len() + 16384, b'x');
        many.extend_from_slice(b"\r\n");
    }
    assert_eq!(unauthenticated(&many), Some(E::RequestTooBig));
}

#[test]
fn the_size_of_a_whole_request_is_limited() {
    let limits = Limits::authenticated(1000, 1500);
    let mut bytes = b"*2\r\n".to_vec();
    write_request(&mut BytesMut::new(), &["x"]);
    for _ in 0..2 {
        bytes.extend_from_slice(b"$1000\r\n");
        bytes.resize(bytes.len() + 1000, b'x');
        bytes.extend_from_slice(b"\r\n");
    }
    bytes.extend_from_slice(b"PING\r\n");
    let expected = vec![vec!["x".repeat(64).into(), "is too large".into()], vec!["PING".into()]];
    assert_eq!(parse(&bytes, &[], &limits), (expected, None));
}

/// The client then gets an error that names the limit, and keeps its connection.
#[test]
fn a_request_above_its_limits_is_discarded_as_it_arrives() {
    let limits = Limits::authenticated(1000, 1500);
    let mut bytes = BytesMut::new();
    write_request(&mut bytes, &["XADD", "s", "*", "f", &"x".repeat(100_000), "g", "v"]);
    write_request(&mut bytes, &["PING"]);
    write_request(&mut bytes, &["x".repeat(1001)]);
    write_request(&mut bytes, &["PING"]);
    let named = |name: &'static str| vec![Bytes::from(name), "is too large".into()];
    let ping = || vec![Bytes::from("PING")];
    let expected = vec![named("XADD"), ping(), named(""), ping()];
    for pieces in [vec![], vec![1; 200], vec![7; 20_000], vec![100_050, 1, 1, 1]] {
        assert_eq!(parse(&bytes, &pieces, &limits), (expected.clone(), None));
    }
    let mut parser = RequestParser::new();
    let mut args = Vec::new();
    let mut input = BytesMut::new();
    for piece in bytes[..100_000].chunks(500) {
        input.extend_from_slice(piece);
        assert_eq!(parser.next(&mut input, &limits, &mut args), Ok(Parsed::Incomplete));
        assert!(input.capacity() <= 2048, "{} bytes are held", input.capacity());
    }
}

#[test]
fn a_refused_request_is_read_only_up_to_a_limit() {
    let limits = Limits { refused_bytes_max: 5000, ..Limits::authenticated(1000, 1500) };
    let parse = |bytes: &[u8]| parse(bytes, &[], &limits).1;
    assert_eq!(parse(b"*1\r\n$4900\r\n"), None);
    assert_eq!(parse(b"*1\r\n$5000\r\n"), Some(ProtocolError::BulkLength));
    let mut many = b"*9\r\n".to_vec();
    for _ in 0..5 {
        many.extend_from_slice(b"$1001\r\n");
        many.resize(many.len() + 1001, b'x');
        many.extend_from_slice(b"\r\n");
    }
    assert_eq!(parse(&many), Some(ProtocolError::RequestTooBig));
}

/// CVE-2021-32675: announced arguments must take no memory before they arrive.
#[test]
fn no_memory_is_allocated_ahead_of_the_bytes_received() {
    let mut parser = RequestParser::new();
    let mut args = Vec::new();
    let mut input = BytesMut::from(&b"*1048576\r\n$1048576\r\n"[..]);
    let before = input.capacity();
    assert_eq!(parser.next(&mut input, &limits(), &mut args), Ok(Parsed::Incomplete));
    assert_eq!((args.capacity(), parser.args.capacity(), input.capacity()), (0, 0, before));
    assert_eq!(parser.bytes_missing(&input), (1 << 20) + 2);
}

#[test]
fn arguments_are_slices_of_the_input() {
    let mut input = BytesMut::new();
    write_request(&mut input, &["XADD", "key", "*", "f", "v"]);
    let arrived = input.as_ptr_range();
    let mut args = Vec::new();
    assert_eq!(RequestParser::new().next(&mut input, &limits(), &mut args), Ok(Parsed::Request));
    assert!(args.iter().all(|arg| arrived.contains(&arg.as_ptr())));
}

fn request() -> impl Strategy<Value = Vec<Vec<u8>>> {
    proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..40), 1..6)
}

/// Random bytes that often look like the protocol.
fn noise() -> impl Strategy<Value = Vec<u8>> {
    let piece = prop_oneof![
        Just(b"\r\n".to_vec()),
        Just(b"*2\r\n".to_vec()),
        Just(b"$3\r\n".to_vec()),
        Just(b"*1\r\n$4\r\nPING\r\n".to_vec()),
        Just(b"\"a".to_vec()),
        proptest::collection::vec(any::<u8>(), 0..8),
    ];
    proptest::collection::vec(piece, 0..20).prop_map(|pieces| pieces.concat())
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(test_size::seed()),
        ..ProptestConfig::default()
    })]

    #[test]
    fn written_requests_are_parsed_in_any_pieces(
        requests in proptest::collection::vec(request(), 0..8),
        pieces in proptest::collection::vec(0usize..30, 0..40),
    ) {
        let mut bytes = BytesMut::new();
        requests.iter().for_each(|args| write_request(&mut bytes, args));
        let (read, error) = parse(&bytes, &pieces, &limits());
        prop_assert_eq!(error, None);
        let read: Vec<Vec<Vec<u8>>> =
            read.iter().map(|args| args.iter().map(|arg| arg.to_vec()).collect()).collect();
        prop_assert_eq!(read, requests);
    }

    #[test]
    fn the_pieces_of_any_input_do_not_change_its_meaning(
        bytes in noise(),
        pieces in proptest::collection::vec(0usize..6, 0..60),
    ) {
        for limits in [limits(), Limits::unauthenticated()] {
            prop_assert_eq!(parse(&bytes, &pieces, &limits), parse(&bytes, &[], &limits));
        }
    }
}
