//! Copies the keys that are no streams. They are chosen by a pattern, since a Redis often has a cache
//! beside its streams that is far above Weir's limits.

use bytes::Bytes;

use super::collections::CollectionType;
use super::cursor::PAGE_ITEMS_MAX;
use super::error::ImportError;
use super::progress::{Observer, Step, ValueKind};
use super::server::{Server, request};
use super::{strings, survey};

/// The reply to `PTTL` for a key that never expires.
pub(super) const NO_EXPIRY: i64 = -1;

/// Redis's names for the types of a kind. A string has no [`CollectionType`].
fn types_of(kind: ValueKind) -> Vec<(&'static str, Option<CollectionType>)> {
    match kind {
        ValueKind::Strings => vec![("string", None)],
        ValueKind::Collections => CollectionType::ALL.map(|it| (it.name(), Some(it))).into(),
    }
}

/// Copies the keys of a kind that match `pattern`, and returns them. Fails at a key that has a different value
/// at the target, unless `replaces` is set.
pub(crate) async fn copy_values(
    source: &mut Server,
    target: &mut Server,
    kind: ValueKind,
    pattern: &str,
    replaces: bool,
    observer: Observer<'_>,
) -> Result<Vec<Bytes>, ImportError> {
    let mut keys = Vec::new();
    for (name, of_type) in types_of(kind) {
        let found = source.readable_keys(name, pattern).await?;
        keys.extend(found.into_iter().map(|key| (key, of_type)));
    }
    let mut copied = Vec::new();
    for page in keys.chunks(PAGE_ITEMS_MAX) {
        for (key, of_type) in page {
            let exists = match of_type {
                Some(of_type) => of_type.copy(source, target, key, replaces, observer).await?,
                None => strings::copy(source, target, key, replaces).await?,
            };
            copied.extend(exists.then(|| key.clone()));
        }
        observer(Step::Values { kind, copied: copied.len(), total: keys.len() });
    }
    Ok(copied)
}

/// The target's keys of a kind that match a pattern, and that the source lacks.
pub(crate) async fn values_only_at_target(
    source: &mut Server,
    target: &mut Server,
    kind: ValueKind,
    pattern: &str,
) -> Result<Vec<Bytes>, ImportError> {
    let mut keys = Vec::new();
    for (name, _) in types_of(kind) {
        keys.extend(survey::only_at_target(source, target, name, pattern).await?);
    }
    Ok(keys)
}

pub(crate) async fn delete_keys(target: &mut Server, keys: &[Bytes]) -> Result<(), ImportError> {
    for page in keys.chunks(PAGE_ITEMS_MAX) {
        let deletions: Vec<_> = page.iter().map(|key| request(&[b"DEL", key])).collect();
        target.call_all(&deletions).await?;
    }
    Ok(())
}
