//! Keeps other web sites from using a visitor's browser against the node. No I/O.

use std::net::IpAddr;

use axum::http::{HeaderMap, header};
use port_common::failure::{CallFailure, Code};

/// The security headers of every response. Pages may load scripts, styles and images only from this
/// node, and none inline.
pub(super) const HEADERS: [(&str, &str); 4] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    // With `no-referrer`, browsers would send the origin of forms as `null`.
    ("referrer-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
];

/// Refuses a change that a page of another origin has caused. Browsers send `Sec-Fetch-Site` only to HTTPS and
/// localhost, and `Origin` with every POST. A request with neither header is not from a browser, and is
/// allowed.
pub(super) fn check_origin(headers: &HeaderMap, hosts: &[String]) -> Result<(), CallFailure> {
    let is_own = match (text(headers, "sec-fetch-site"), text(headers, header::ORIGIN.as_str())) {
        (Some(site), _) => matches!(site, "same-origin" | "none"),
        (None, Some(origin)) => is_own_origin(origin, headers, hosts),
        (None, None) => true,
    };
    if is_own {
        return Ok(());
    }
    let message = "the request comes from a page of another site. Behind a proxy, pass on the \
                   header Host, or add the proxy's name to web.hosts. Pages that use the API \
                   belong in web.origins";
    Err(CallFailure::refused(Code::PermissionDenied, "FOREIGN_ORIGIN", message))
}

/// Whether the host and port of `origin` match the `Host` header or one of `hosts`. `hosts` is needed because a
/// proxy may have replaced the header.
fn is_own_origin(origin: &str, headers: &HeaderMap, hosts: &[String]) -> bool {
    let Some((_, authority)) = origin.split_once("://") else { return false };
    let asked = text(headers, header::HOST.as_str());
    let mut own = hosts.iter().map(String::as_str).chain(asked);
    own.any(|host| host.eq_ignore_ascii_case(authority))
}

/// Refuses a request whose `Host` the node doesn't know as its own name. Another site can point its name
/// at the node, and its pages then count as the node's (DNS rebinding). An IP address can't be abused in
/// that way.
pub(super) fn check_host(headers: &HeaderMap, known: &[String]) -> Result<(), CallFailure> {
    let name = name_of(text(headers, header::HOST.as_str()).unwrap_or("localhost"));
    let is_it = |other: &str| name_of(other).eq_ignore_ascii_case(name);
    if name.parse::<IpAddr>().is_ok() || is_it("localhost") || known.iter().any(|it| is_it(it)) {
        return Ok(());
    }
    let message = format!(
        "without a password, this node does not answer under the name {name:.100}: add it to \
         web.hosts"
    );
    Err(CallFailure::refused(Code::PermissionDenied, "UNKNOWN_HOST", message))
}

/// The value of a request header as text. A value that is not valid text counts as empty.
pub(super) fn text<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name).map(|value| value.to_str().unwrap_or_default())
}

/// `HOST`, `HOST:PORT` or `[IPV6]:PORT` without the port.
fn name_of(authority: &str) -> &str {
    match authority.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or(rest),
        None => authority.split(':').next().unwrap_or(authority),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &[(&'static str, &'static str)]) -> HeaderMap {
        lines.iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
    }

    #[test]
    fn only_the_own_origin_and_programs_may_change_something() {
        let hosts = ["proxy.example".to_owned()];
        let host = ("host", "a:6383");
        for (lines, is_allowed) in [
            (&[host][..], true),
            (&[host, ("origin", "http://a:6383")], true),
            (&[host, ("origin", "https://proxy.example")], true),
            (&[host, ("origin", "https://other.example"), ("sec-fetch-site", "same-origin")], true),
            (&[host, ("origin", "http://a:8080")], false),
            (&[host, ("origin", "http://proxy.example:8080")], false),
            (&[host, ("origin", "null")], false),
            (&[host, ("origin", "http://a:6383"), ("sec-fetch-site", "same-site")], false),
            (&[host, ("sec-fetch-site", "cross-site")], false),
        ] {
            assert_eq!(check_origin(&headers(lines), &hosts).is_ok(), is_allowed, "{lines:?}");
        }
    }

    #[test]
    fn without_a_password_only_addresses_and_known_names_are_answered() {
        let known = ["node-1:6379".to_owned()];
        let is_answered = |host| check_host(&headers(&[("host", host)]), &known).is_ok();
        for host in ["localhost:1", "LOCALHOST", "127.0.0.1:6383", "[::1]:6383", "Node-1:6383"] {
            assert!(is_answered(host), "{host}");
        }
        for host in ["other.example", "localhost.other.example", "127.0.0.1.other.example:1", ""] {
            assert!(!is_answered(host), "{host}");
        }
    }
}
