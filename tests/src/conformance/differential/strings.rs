//! Generates random sequences of commands on strings from a seed. None sets a string over a stream,
//! which Weir refuses on purpose.

use base::{Entropy, SeededEntropy};

use super::sequence::{Arg, Request};

/// Strings in one slot.
pub(super) const KEYS: &[&str] = &["{t}x", "{t}y", "{t}z"];
const VALUES: &[&str] =
    &["", "0", "1", "-1", "07", "text", "9223372036854775807", "-9223372036854775808"];
/// Times are absolute, so that all servers report the same ones.
const TIMES: &[&str] = &["4000000000000", "5000000000000"];

/// `key` stands for a string, `any` for a string or a stream, `value` and `time` for one of the lists above. Of words with
/// `|` between them one is chosen.
const FORMS: &[&str] = &[
    "SET key value",
    "SET key value NX|XX|GET|KEEPTTL",
    "SET key value NX|XX|GET|KEEPTTL NX|XX|GET|EX",
    "SET key value NX|XX|GET|KEEPTTL EXAT|PXAT time",
    "SET key value PXAT 0|1|-1|x",
    "SETNX|GETSET|APPEND any value",
    "GET|GETDEL|STRLEN|INCR|DECR|GETEX any",
    "INCRBY|DECRBY any value",
    "GETEX any EXAT|PXAT time",
    "GETEX key PERSIST|KEEPTTL",
    "MSET|MSETNX key value key value",
    "MGET|EXISTS any any any",
    "TYPE|PEXPIRETIME|PERSIST|DEL any",
    "RENAME|RENAMENX|COPY key key",
    "COPY key key REPLACE",
    "XLEN any",
    "XADD any NOMKSTREAM 1-* f value",
    "XRANGE any - +",
    "XGROUP CREATE any g 0",
];

/// A sequence of this many random commands.
pub(super) fn sequence(seed: u64, commands: usize) -> Vec<Request> {
    let entropy = SeededEntropy::new(seed);
    let pick = |from: &[&'static str]| from[entropy.below(from.len() as u64) as usize];
    let arg = |word: &'static str| match word {
        "stream" => Arg::Key("a"),
        "any" if entropy.below(5) == 0 => Arg::Key("a"),
        "any" | "key" => Arg::Key(pick(KEYS)),
        "value" => Arg::Text(pick(VALUES).to_owned()),
        "time" => Arg::Text(pick(TIMES).to_owned()),
        words => Arg::Text(pick(&words.split('|').collect::<Vec<_>>()).to_owned()),
    };
    let request = |number| {
        let form = if number == 0 { "XADD stream 1-1 f v" } else { pick(FORMS) };
        Request { number, args: form.split(' ').map(arg).collect() }
    };
    (0..commands).map(request).collect()
}
