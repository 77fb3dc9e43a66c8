//! Why the value of an argument is invalid. clap prints the text after the argument's name.

use port_common::times::PAST_FORMS;
use weir_client::EntryIdError;

#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum ValueError {
    #[error("must be from 1 to {max}")]
    Count { max: usize },
    #[error("write a number with a unit, such as 500ms, 30s, 5m, 2h or 7d")]
    Duration,
    #[error("write a size such as 500MB or 2GiB")]
    Size,
    #[error("{0}, {PAST_FORMS}")]
    Position(#[source] EntryIdError),
    #[error(
        "write a time such as 2026-01-31T12:00:00Z or 2026-01-31T13:00:00+01:00, or milliseconds \
         since 1970; a delay such as 1h goes with --in"
    )]
    Time,
    #[error("write a percentage from 0 to 100")]
    Percent,
    #[error("write deliveries and a time, such as 100/1s or 500/10m, or 0")]
    Rate,
    #[error("must be `tab` or a single ASCII character")]
    Separator,
    #[error("must be a WHATWG name such as windows-1252, shift_jis, utf-16le")]
    Encoding,
    #[error("write HOST, or HOST:PORT with a port from 1 to 65531")]
    Port,
    #[error("nobody can connect to this address: name the machine")]
    UnspecifiedAddress,
    #[error("a name consists of letters from a to z, digits, `-`, `_` and `.`")]
    Name,
    #[error("a certificate names no port: leave it out")]
    PortInCertificate,
    #[error("such a name identifies one node to its peers: choose another")]
    PeerName,
    #[error("a name is not empty, and has no colons and no spaces")]
    UserName,
    #[error("a pattern is not empty and has no spaces; `?` stands for any one byte")]
    Pattern,
}
