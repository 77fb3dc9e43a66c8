//! Runs the many reads of a page or a preview, a few at a time.

use futures::{Stream, StreamExt, TryStreamExt, stream};
use port_common::failure::CallFailure;

/// The most reads that a request has under way at once. Each reply may be large.
const READS_MAX: usize = 8;

/// The results of the reads, in their order. A read begins only when the stream is polled.
pub(super) fn in_order<F: Future>(reads: Vec<F>) -> impl Stream<Item = F::Output> {
    stream::iter(reads).buffered(READS_MAX)
}

pub(super) async fn read_all<T>(
    reads: Vec<impl Future<Output = Result<T, CallFailure>>>,
) -> Result<Vec<T>, CallFailure> {
    in_order(reads).try_collect().await
}
