//! Sends the entries of the input, so that each is stored once and in order even if a node fails.

use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt};
use tokio::sync::Semaphore;
use weir_client::limits::{WAITING_APPENDS, WAITING_BYTES};
use weir_client::{Append, Client, EntryId, Error, Producer};

use super::kept_ids;
use crate::cli;

pub(super) type Appends = BoxStream<'static, Append>;

/// One result for each append, in order. After an error, they may end early.
pub(super) type Results = BoxStream<'static, Result<EntryId, Error>>;

pub(super) fn results(client: &Client, args: &cli::Append, mut appends: Appends) -> Results {
    let client = client.clone();
    if args.keep_ids {
        return kept_ids::results(client, args.cluster.limit(), appends);
    }
    let starting = async move {
        // The cluster need not answer before there is something to append.
        let first = appends.next().await?;
        let appends = futures::stream::iter([first]).chain(appends).boxed();
        Some(match client.producer().await {
            Ok(producer) => produced(producer, appends),
            Err(error) => futures::stream::iter([Err(error)]).boxed(),
        })
    };
    starting.map(futures::stream::iter).flatten_stream().flatten().boxed()
}

fn produced(producer: Producer, appends: Appends) -> Results {
    let room = Arc::new(Semaphore::new(WAITING_BYTES));
    let admitted = appends.then(move |append| {
        let bytes =
            u32::try_from(append.bytes().min(WAITING_BYTES)).expect("the limit is a few MiB");
        room.clone().acquire_many_owned(bytes).map(|permit| (append, permit))
    });
    let sent =
        admitted.map(move |(append, permit)| producer.append(append).inspect(|_| drop(permit)));
    sent.buffered(WAITING_APPENDS).boxed()
}
