//! The audit log: who has administered the cluster through this node, from where, and with what
//! result. An action that waits for other nodes is also logged when it starts, because its client
//! may disconnect before the result.

use std::fmt::Display;

/// The target of the log's lines in `tracing`.
pub const TARGET: &str = "audit";

pub const STARTED: &str = "started";
pub const OK: &str = "OK";
pub const DENIED: &str = "denied";
/// The result that is logged in place of an error whose text may repeat a password.
pub const INVALID: &str = "invalid";

/// The most characters of an action's description in the audit log. It is enough for all ACL rules of a user.
const ACTION_CHARS_MAX: usize = 20_000;

/// Writes one line to the audit log. Texts are logged as fields, which are quoted, so that a client
/// cannot forge a line.
pub fn record(user: &[u8], from: impl Display, action: &str, result: &str) {
    let user = &*String::from_utf8_lossy(user);
    let action: String = action.chars().take(ACTION_CHARS_MAX).collect();
    tracing::info!(target: TARGET, user, %from, action, result, "audit");
}

/// Joins words with spaces, and redacts those that `is_secret` picks by their position and content.
pub fn words(words: &[impl AsRef<[u8]>], is_secret: impl Fn(usize, &[u8]) -> bool) -> String {
    let shown = words.iter().map(AsRef::as_ref).enumerate().map(|(at, word)| {
        String::from_utf8_lossy(if is_secret(at, word) { b"(redacted)" } else { word })
    });
    shown.collect::<Vec<_>>().join(" ")
}
