//! The failure of a call whose client accepts no message as large as an entry.

use port_common::failure::{CallFailure, Code};
use weir_proto::v1;

/// The failure for an entry that needs a response of `bytes`, when the client accepts only `bytes_max`.
/// `advice` is the alternative to a higher limit.
pub(super) fn entry_too_large(
    entry: &v1::Entry,
    bytes: usize,
    bytes_max: usize,
    advice: &str,
) -> CallFailure {
    let v1::EntryId { ms, seq } = entry.id.unwrap_or_default();
    let message = format!(
        "entry {ms}-{seq} needs a response of {bytes} bytes, but the client accepts {bytes_max}; \
             raise `message_bytes_max` in the request and the limit of your gRPC library, or {advice}"
    );
    CallFailure::refused(Code::ResourceExhausted, "ENTRY_ABOVE_MESSAGE_LIMIT", message)
        .with("entry_id", format!("{ms}-{seq}"))
        .with("entry_bytes", bytes.to_string())
}
