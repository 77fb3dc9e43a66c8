//! Generates random sequences of commands on strings from a seed. None sets a string over a stream,
//! which Weir refuses on purpose.

use super::forms::{Forms, KEYS};
use super::sequence::{Arg, Request};

const VALUES: &[&str] =
    &["", "0", "1", "-1", "07", "text", "9223372036854775807", "-9223372036854775808"];
/// Times are absolute, so that all servers report the same ones.
const TIMES: &[&str] = &["4000000000000", "5000000000000"];

/// `key` stands for a string, `any` for a string or a stream, `value` and `time` for one of the lists above.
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
    let forms = Forms::new(seed);
    forms.sequence(FORMS, commands, |word| match word {
        "any" if forms.one_in(5) => Arg::Key("a"),
        "any" | "key" => Arg::Key(forms.pick(KEYS)),
        "value" => Arg::Text(forms.pick(VALUES).to_owned()),
        "time" => Arg::Text(forms.pick(TIMES).to_owned()),
        words => forms.text(words),
    })
}
