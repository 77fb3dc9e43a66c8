//! Requests in the form that other clients may see them, in the slow log and by MONITOR: shortened,
//! and never with a password.

use std::borrow::Cow;
use std::fmt::Write;

use acl::RuleError;
use bytes::{Bytes, BytesMut};
use dialect::protocol::error::SyntaxError;
use dialect::spec::Spec;
use port_common::access::audit;
use resp::{Protocol, Writer};

use crate::limits;

/// Room for the framing of an argument in the slow log, and for the note that it was shortened.
const SLOW_ARG_ROOM_BYTES: usize = 48;

/// Whether other clients may see a request. Commands that are allowed before authentication may
/// hold a password, and so may the request that ACL DRYRUN tries.
pub(crate) fn may_show(spec: &Spec, args: &[Bytes]) -> bool {
    match (spec.container, spec.name) {
        (Some("ACL"), "SETUSER" | "DRYRUN") => false,
        (Some("CONFIG"), "SET") => !args.iter().any(|arg| names_password(arg)),
        _ => !spec.flags.no_auth,
    }
}

/// Whether the value of this setting of Redis is a password.
fn names_password(name: &[u8]) -> bool {
    let name = name.to_ascii_lowercase();
    name.ends_with(b"pass") || name.ends_with(b"auth")
}

/// Formats a request for the audit log, with its passwords hidden.
pub(crate) fn for_audit(spec: &Spec, args: &[Bytes]) -> String {
    let sets_user = spec.name == "SETUSER";
    audit::words(args, |at, word| {
        match at {
            0 | 1 => false,
            // This is a name, unless somebody has forgotten that of the user.
            2 => sets_user && matches!(word, [b'>' | b'<', ..]),
            _ if sets_user => acl::is_secret(word),
            _ => names_password(&args[at - 1]),
        }
    })
}

/// Whether an error's text may contain a password, because it quotes an invalid ACL rule.
pub(crate) fn may_have_password(error: &SyntaxError) -> bool {
    matches!(error, SyntaxError::Rule(RuleError::Invalid { .. } | RuleError::Unmatched(_)))
}

/// Shortens a request's arguments for the slow log, and encodes them as a RESP array. If arguments are omitted,
/// the last element says how many. Under load every request may count as slow, so this allocates only
/// once.
pub(crate) fn for_slow_log(args: &[Bytes]) -> BytesMut {
    let is_cut = args.len() > limits::SLOW_ARGS_MAX;
    let (shown, rest) = args.split_at(if is_cut { limits::SLOW_ARGS_MAX - 1 } else { args.len() });
    let room = |arg: &Bytes| arg.len().min(limits::SLOW_ARG_BYTES_MAX) + SLOW_ARG_ROOM_BYTES;
    let mut written = BytesMut::with_capacity(shown.iter().map(room).sum());
    let mut out = Writer::new(&mut written, Protocol::Resp2);
    out.array(shown.len() + usize::from(is_cut));
    shown.iter().for_each(|arg| out.bulk(shortened(arg, limits::SLOW_ARG_BYTES_MAX)));
    if is_cut {
        out.bulk(format!("... ({} more arguments)", rest.len()));
    }
    written
}

fn shortened(arg: &[u8], bytes_max: usize) -> Cow<'_, [u8]> {
    if arg.len() <= bytes_max {
        return arg.into();
    }
    let rest = format!("... ({} more bytes)", arg.len() - bytes_max);
    [&arg[..bytes_max], rest.as_bytes()].concat().into()
}

/// A request as MONITOR shows it: time, database, client, arguments.
pub(crate) fn monitor_line(wall_ms: u64, from: std::net::SocketAddr, args: &[Bytes]) -> String {
    let mut line = format!("{}.{:03}000 [0 {from}]", wall_ms / 1000, wall_ms % 1000);
    for arg in args.iter().take(limits::MONITORED_ARGS_MAX) {
        line.push(' ');
        quote(&mut line, &shortened(arg, limits::MONITORED_ARG_BYTES_MAX));
    }
    if let Some(more @ 1..) = args.len().checked_sub(limits::MONITORED_ARGS_MAX) {
        line.push_str(&format!(" \"... ({more} more arguments)\""));
    }
    line
}

/// Appends an argument in quotes; everything but printable ASCII is escaped.
fn quote(line: &mut String, arg: &[u8]) {
    line.push('"');
    for byte in arg {
        match byte {
            b'"' | b'\\' => line.extend(['\\', char::from(*byte)]),
            b'\n' => line.push_str("\\n"),
            b'\r' => line.push_str("\\r"),
            b'\t' => line.push_str("\\t"),
            0x07 => line.push_str("\\a"),
            0x08 => line.push_str("\\b"),
            b' '..=b'~' => line.push(char::from(*byte)),
            byte => write!(line, "\\x{byte:02x}").expect("a string takes what is written to it"),
        }
    }
    line.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slow_log_shortens_requests_and_tells_what_is_missing() {
        let args = vec![Bytes::from(vec![b'x'; 200]); 40];
        let for_slow_log = |args: &[Bytes]| -> Vec<Bytes> {
            let kept = resp::ReplyParser::new().next(&mut for_slow_log(args)).unwrap().unwrap();
            kept.as_items().unwrap().iter().map(|arg| arg.as_bytes().unwrap().clone()).collect()
        };
        let kept = for_slow_log(&args);
        assert_eq!(kept.len(), 32);
        assert_eq!(kept[0], format!("{}... (72 more bytes)", "x".repeat(128)));
        assert_eq!(kept[31], "... (9 more arguments)");
        assert_eq!(for_slow_log(&args[..2])[1].len(), 128 + "... (72 more bytes)".len());
    }

    #[test]
    fn a_monitor_line_escapes_what_is_not_printable() {
        let from = "127.0.0.1:5".parse().unwrap();
        let args = [&b"XADD"[..], b"a\"\\\r\n\t\x07\x08\xff b"].map(Bytes::from_static);
        let expected = r#"1700000000.005000 [0 127.0.0.1:5] "XADD" "a\"\\\r\n\t\a\b\xff b""#;
        assert_eq!(monitor_line(1_700_000_000_005, from, &args), expected);
        let long = vec![Bytes::from(vec![0; 1 << 16]); 1000];
        let long = monitor_line(0, from, &long);
        assert!(long.len() < 200_000 && long.ends_with("\"... (936 more arguments)\""));
    }
}
