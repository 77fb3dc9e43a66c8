//! Copies streams, groups, pending entries, strings and collections from a running Redis over RESP, and
//! compares both sides at the end. It never writes to the source.
//!
//! Entries keep their ids and arrive without gaps, so an interrupted import continues after the
//! target's last entry. Memory holds the names of the keys and a page of each side, never a whole
//! stream.

mod check;
mod collections;
mod compare;
mod copy;
mod cursor;
mod error;
mod progress;
mod reply;
mod rules;
mod server;
mod strings;
mod survey;
mod values;

use bytes::Bytes;

pub(crate) use check::check;
pub(crate) use compare::Summary;
pub(crate) use error::{Cause, ImportError, Side};
pub(crate) use progress::{Numbered, Observer, Omission, REPORTED_ENTRIES, Step, ValueKind};
pub(crate) use server::{Endpoint, Server};
pub(crate) use survey::{check_servers, left_behind, only_at_target};
pub(crate) use values::{copy_values, delete_keys, values_only_at_target};

/// Copies every stream, and returns the totals if both sides are equal afterwards. With `prunes`,
/// it also deletes the entries and consumers of an earlier copy that the source no longer has.
pub(crate) async fn copy_streams(
    source: &mut Server,
    target: &mut Server,
    prunes: bool,
    observer: Observer<'_>,
) -> Result<Summary, ImportError> {
    let keys = source.readable_keys("stream", "*").await?;
    survey::report_limiting_defaults(target, &keys, observer).await?;
    let entries = survey::check_streams(source, target, &keys, observer).await?;
    observer(Step::Planned { entries });
    for stream in numbered(&keys) {
        copy::copy_stream(source, target, stream, prunes, observer).await?;
    }
    drop(keys);

    // The keys are listed again, so that a stream that was created meanwhile is not overlooked.
    let keys = source.readable_keys("stream", "*").await?;
    let mut summary = Summary::default();
    for stream in numbered(&keys) {
        observer(Step::Comparing(stream));
        compare::compare_stream(source, target, stream.key, &mut summary, observer).await?;
    }
    Ok(summary)
}

fn numbered(keys: &[Bytes]) -> impl Iterator<Item = Numbered<'_>> {
    (1..).zip(keys).map(|(number, key)| Numbered { key, number, total: keys.len() })
}
