//! Copies strings with their times to live. They are chosen by a pattern, since a Redis often has a
//! cache beside its streams that is far above Weir's limits for strings.

use bytes::Bytes;

use super::cursor::PAGE_ITEMS_MAX;
use super::error::ImportError;
use super::progress::{Observer, Step};
use super::reply;
use super::server::{Server, request, word};

/// The reply to `PTTL` for a key that never expires.
const NO_EXPIRY: i64 = -1;

/// Copies the strings whose keys match `pattern`, reads each one back, and returns their keys. It
/// stops at a string that has another value at the target, unless it `replaces` those.
pub(crate) async fn copy_strings(
    source: &mut Server,
    target: &mut Server,
    pattern: &str,
    replaces: bool,
    observer: Observer<'_>,
) -> Result<Vec<Bytes>, ImportError> {
    let keys = source.readable_keys("string", pattern).await?;
    let mut copied = Vec::new();
    for page in keys.chunks(PAGE_ITEMS_MAX) {
        for key in page {
            if copy_string(source, target, key, replaces).await? {
                copied.push(key.clone());
            }
        }
        observer(Step::Strings { copied: copied.len(), total: keys.len() });
    }
    Ok(copied)
}

pub(crate) async fn delete_strings(target: &mut Server, keys: &[Bytes]) -> Result<(), ImportError> {
    for page in keys.chunks(PAGE_ITEMS_MAX) {
        let deletions: Vec<_> = page.iter().map(|key| request(&[b"DEL", key])).collect();
        target.call_all(&deletions).await?;
    }
    Ok(())
}

/// Returns `false` if the string has expired meanwhile.
async fn copy_string(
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
