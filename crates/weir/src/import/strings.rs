//! Copies a string with its time to live, and reads it back.

use bytes::Bytes;

use super::error::ImportError;
use super::reply;
use super::server::{Server, request, word};
use super::values::NO_EXPIRY;

/// Copies a string with its time to live, and reads it back. Returns `false` if it has expired
/// meanwhile. Fails if the target has another value, unless `replaces` is set.
pub(super) async fn copy(
    source: &mut Server,
    target: &mut Server,
    key: &[u8],
    replaces: bool,
) -> Result<bool, ImportError> {
    let Some(value) = get(source, key).await? else { return Ok(false) };
    if !replaces && get(target, key).await?.is_some_and(|earlier| earlier != value) {
        return Err(ImportError::StringExists { key: key.to_vec() });
    }
    let mut set = request(&[b"SET", key, &value]);
    let left_ms = source.query(&[b"PTTL", key], reply::integer).await?;
    match left_ms {
        NO_EXPIRY => {}
        1.. => set.extend([word("PX"), word(left_ms)]),
        _ => return Ok(false),
    }
    target.call_all(&[set]).await?;
    match get(target, key).await? {
        Some(copy) if copy == value => Ok(true),
        None if left_ms != NO_EXPIRY => Ok(false),
        _ => Err(ImportError::StringChanged { key: key.to_vec() }),
    }
}

async fn get(server: &mut Server, key: &[u8]) -> Result<Option<Bytes>, ImportError> {
    Ok(server.call(&[b"GET", key]).await?.as_bytes().cloned())
}
