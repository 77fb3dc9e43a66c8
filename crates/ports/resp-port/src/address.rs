//! Addresses of nodes, as Redis writes them in replies.

/// Splits `HOST:PORT`. IPv6 hosts lose their brackets, as in Redis: clients split at the last
/// colon.
pub(crate) fn host_and_port(address: &str) -> (&str, u16) {
    let (host, port) = address.rsplit_once(':').unwrap_or_default();
    (host.trim_matches(['[', ']']), port.parse().unwrap_or_default())
}
