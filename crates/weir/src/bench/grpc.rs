//! The benchmark over gRPC. Each connection is a client of its own with a single `AppendMany` call.

use std::io;

use futures::{Stream, StreamExt};
use resp::Value;
use resp_load::{Link, Step};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use weir_client::{Append, Client, EntryId, Error};

use super::Appends;
use crate::cli::Login;

/// An `AppendMany` call. Every step of the load is one append.
struct Call<S> {
    append: Append,
    appends: UnboundedSender<Append>,
    results: S,
    result: Option<Value>,
}

/// Opens the connection with this index.
pub(super) fn open(
    appends: &Appends,
    login: &Login,
    index: usize,
) -> io::Result<impl Link + use<>> {
    let addresses = &appends.load.addresses;
    let builder = login
        .apply(Client::builder([&addresses[index % addresses.len()]]))
        .map_err(io::Error::other)?;
    let client = builder.build().map_err(io::Error::other)?;
    let payload = "x".repeat(appends.payload_bytes);
    let append = Append::to(appends.stream_of(index)).field("data", payload);
    let (sender, receiver) = unbounded_channel();
    let requests = futures::stream::unfold(receiver, async |mut receiver| {
        receiver.recv().await.map(|append| (append, receiver))
    });
    Ok(Call { append, appends: sender, results: client.append_many(requests), result: None })
}

impl<S: Stream<Item = Result<EntryId, Error>> + Unpin> Link for Call<S> {
    fn queue(&mut self, _: &Step) {
        // If the call has ended, so have its results.
        drop(self.appends.send(self.append.clone()));
    }

    async fn exchange(&mut self) -> io::Result<()> {
        let result = self.results.next().await;
        let result = result.ok_or_else(|| io::Error::other("the call ended"))?;
        let refused = |error: Error| Value::Error(error.to_string().into());
        self.result = Some(result.map_or_else(refused, |_| Value::Null));
        Ok(())
    }

    fn buffered_reply(&mut self) -> io::Result<Option<Value>> {
        Ok(self.result.take())
    }
}
