//! Appends to a stream and reads it back. Start a cluster with `weir dev`, then run
//! `cargo run -p weir-client --example hello`. To use other nodes, set `WEIR_NODE` to their gRPC
//! addresses, separated by commas.

use futures::{StreamExt, TryStreamExt};
use weir_client::{Append, Client, Error, Range};

#[tokio::main(flavor = "current_thread")]
#[expect(clippy::print_stdout, reason = "the example prints its results")]
async fn main() -> Result<(), Error> {
    let client = Client::from_env()?;

    // Append one entry. The call returns when the entry is on disk on a majority of the replicas.
    let first = client.append(Append::to("hello").field("text", "good morning")).await?;
    println!("appended {first}");

    // Append many entries without waiting for each one. The results arrive in order.
    let entries = (1..=1000).map(|number| Append::to("hello").field("number", number));
    let mut results = client.append_many(futures::stream::iter(entries));
    let mut last = first;
    while let Some(result) = results.next().await {
        match result {
            Ok(id) => last = id,
            // The entry may have been appended. Only the application knows whether it may append
            // it again.
            Err(Error::Unknown(detail)) => println!("unknown: {detail}"),
            Err(error) => return Err(error),
        }
    }
    println!("and more, up to {last}");

    // Read the entries back from any node.
    let mut entries = client.range(Range::of("hello").start(first));
    let mut count = 0;
    while let Some(entry) = entries.try_next().await? {
        count += 1;
        if count <= 3 {
            println!("read {} {:?}", entry.id, entry.fields);
        }
    }
    println!("{count} entries since {first}");

    let stream = client.describe("hello").await?;
    println!("the stream has {} entries, in shard {}", stream.length, stream.shard);
    Ok(())
}
