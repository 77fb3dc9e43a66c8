//! The Rust client in tests that are otherwise blocking.

use futures::TryStreamExt;
use weir_client::{Append, Builder, Client, Entry, EntryId, Range, limits};

use crate::cluster::Cluster;
use crate::timeouts;

/// Runs a future to its end.
///
/// # Panics
/// No runtime can be made.
pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime can be made").block_on(work)
}

/// The builder of a client with the timeout of this run.
pub fn builder<A: Into<String>>(addresses: impl IntoIterator<Item = A>) -> Builder {
    let builder = Client::builder(addresses);
    // A node's share of the timeout is how long a read waits at a frozen one.
    if timeouts::is_strict() { builder } else { builder.timeout(4 * limits::TIMEOUT) }
}

/// A client of these nodes.
///
/// # Panics
/// An address is malformed.
pub fn connect<A: Into<String>>(addresses: impl IntoIterator<Item = A>) -> Client {
    builder(addresses).build().expect("the addresses are well-formed")
}

/// A client of one node.
pub fn client(cluster: &Cluster, index: usize) -> Client {
    connect([cluster.nodes[index].grpc()])
}

/// An append of a numbered entry.
pub fn numbered(stream: &str, number: usize) -> Append {
    Append::to(stream.to_owned()).field("number", number.to_string())
}

/// Ids and numbers of all entries of a stream that [`numbered`] made.
///
/// # Panics
/// The stream can't be read, or has other entries.
pub async fn read_numbered(client: &Client, stream: &str) -> Vec<(EntryId, usize)> {
    let entries = client.range(Range::of(stream.to_owned())).try_collect::<Vec<Entry>>().await;
    let number = |entry: &Entry| {
        let value = std::str::from_utf8(entry.value("number")?).ok()?;
        value.parse().ok()
    };
    let entries = entries.unwrap_or_else(|error| panic!("{stream}: {error}"));
    let read = |entry: &Entry| (entry.id, number(entry).expect("a numbered entry"));
    entries.iter().map(read).collect()
}
