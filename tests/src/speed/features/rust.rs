//! The loads of `features.cjs`, for the library for Rust.

use std::cell::Cell;
use std::future::ready;
use std::time::Duration;

use anyhow::ensure;
use futures::future::try_join_all;
use futures::{Stream, TryStreamExt, try_join};
use weir_client::{
    Append, Client, ConsumerGroup, Declaration, EntryId, Error, Range, SavedValue, Schedule,
    Selection, Verdict, When,
};

use super::Figures;
use crate::grpc::block_on;
use crate::wait;

const HOUR: Duration = Duration::from_secs(3600);
const EVENT: &[u8] = &[b'x'; 100];
const BACKLOG_COUNT: usize = 10_000;
const REPLAYED_COUNT: usize = 100_000;

/// A stream with its group.
struct Queue {
    client: Client,
    name: String,
    group: ConsumerGroup,
    limit: Duration,
}

pub(super) fn measure(nodes: &[String], prefix: &str, limit: Duration) -> anyhow::Result<Figures> {
    block_on(async {
        let client = Client::connect(nodes)?;
        let open = async |kind| {
            let name = format!("{prefix}-{kind}");
            let group = client.group(&name, "g");
            let declared = group.declare(Declaration::default().keep_outcomes(HOUR)).await?;
            ensure!(declared.warnings.is_empty(), "{:?}", declared.warnings);
            anyhow::Ok(Queue { client: client.clone(), name, group, limit })
        };
        let all = [
            open("writes").await?.writes().await?,
            open("reads").await?.reads().await?,
            open("backlog").await?.backlog().await?,
            open("work").await?.work().await?,
        ];
        Ok(all.into_iter().flatten().map(|(load, figure)| (load.to_owned(), figure)).collect())
    })
}

type Measured = anyhow::Result<Vec<(&'static str, f64)>>;

impl Queue {
    async fn writes(&self) -> Measured {
        let append = async |_| self.append().await;
        let later = || Schedule::to(&self.name, When::In(HOUR)).field("event", EVENT);
        let schedule = async |_| self.client.schedule(later()).await;
        Ok(vec![
            ("appends, one at a time", self.rate_of(1, usize::MAX, &append).await?),
            ("appends, 64 at a time", self.rate_of(64, usize::MAX, &append).await?),
            ("`schedule`, 64 at a time", self.rate_of(64, usize::MAX, &schedule).await?),
        ])
    }

    async fn reads(&self) -> Measured {
        let ids = self.fill(REPLAYED_COUNT).await?;
        let range = || Range::of(&self.name);
        let last = async |_| self.client.last_entry(&self.name).await;
        let get = async |n: usize| self.client.get(&self.name, ids[n % 1000]).await;
        let replay = async |_| expect_count(self.client.range(range()), REPLAYED_COUNT).await;
        let search =
            async |_| self.client.range_pages(range(), "needle").try_collect::<Vec<_>>().await;
        let entries = REPLAYED_COUNT as f64;
        Ok(vec![
            ("`last`, one at a time", self.rate_of(1, usize::MAX, &last).await?),
            ("`get`, 64 at a time", self.rate_of(64, usize::MAX, &get).await?),
            ("entries of a replay", entries * self.rate_of(1, usize::MAX, &replay).await?),
            ("entries of a search", entries * self.rate_of(1, usize::MAX, &search).await?),
        ])
    }

    async fn backlog(&self) -> Measured {
        let ids = self.fill(BACKLOG_COUNT).await?;
        let waiting = || Selection::default().state("waiting");
        let state = async |n: usize| self.group.state(ids[n % 1000]).await;
        let list = async |_| expect_count(self.group.jobs(waiting()), BACKLOG_COUNT).await;
        let cancel_all = async |_| self.group.cancel_all(waiting(), "").await;
        let jobs = BACKLOG_COUNT as f64;
        let mut figures = vec![
            ("`state`, 64 at a time", self.rate_of(64, usize::MAX, &state).await?),
            ("jobs of a list", jobs * self.rate_of(1, usize::MAX, &list).await?),
            ("jobs cancelled by a selection", jobs * self.rate_of(1, 1, &cancel_all).await?),
        ];
        let ids = self.fill(BACKLOG_COUNT).await?;
        let cancel = async |n: usize| self.group.cancel(ids[n], "").await;
        figures.push(("`cancel`, 64 at a time", self.rate_of(64, ids.len(), &cancel).await?));
        Ok(figures)
    }

    async fn work(&self) -> Measured {
        let ids = self.fill(3 * BACKLOG_COUNT).await?;
        let drain = async |_| self.group.wait(ids[ids.len() - 1], HOUR).await;
        let drains = self.while_working(64, self.rate_of(1, 1, &drain)).await?;
        let trip = async |_| self.group.wait(self.append().await?, HOUR).await;
        let trips = self.while_working(1, self.rate_of(1, usize::MAX, &trip)).await?;
        Ok(vec![
            ("empty handlers, 64 at a time", ids.len() as f64 * drains),
            ("append and `wait`, one at a time", trips),
            ("`save`, one at a time", self.saves().await?),
        ])
    }

    /// Saves for a job whose handler never ends.
    async fn saves(&self) -> anyhow::Result<f64> {
        self.append().await?;
        let (sender, mut begun) = tokio::sync::mpsc::unbounded_channel();
        let handler = |job: weir_client::Entry, _| {
            drop(sender.send(SavedValue::of(job.id)));
            std::future::pending()
        };
        let measuring = async {
            let saved = begun.recv().await.expect("the handler has the sender");
            self.rate_of(1, usize::MAX, &async |_| saved.save("1").await).await
        };
        tokio::select! {
            ended = self.group.worker().run(handler, std::future::pending::<()>()) => anyhow::bail!("the worker has ended: {ended:?}"),
            rate = measuring => rate,
        }
    }

    /// Runs empty handlers for as long as `measuring` takes.
    async fn while_working(
        &self,
        concurrency: u32,
        measuring: impl Future<Output = anyhow::Result<f64>>,
    ) -> anyhow::Result<f64> {
        let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
        let worker = self.group.worker().concurrency(concurrency);
        let working = async { Ok(worker.run(|_, _| ready(Verdict::Ack), stopped).await?) };
        let measuring = async {
            let _stops_when_dropped = stop;
            measuring.await
        };
        Ok(try_join!(working, measuring)?.1)
    }

    async fn append(&self) -> Result<EntryId, Error> {
        self.client.append(Append::to(&self.name).field("event", EVENT)).await
    }

    async fn fill(&self, count: usize) -> Result<Vec<EntryId>, Error> {
        let mut ids = Vec::new();
        while ids.len() < count {
            ids.extend(try_join_all((0..1000).map(|_| self.append())).await?);
        }
        ids.sort();
        Ok(ids)
    }

    /// The calls per second of so many callers.
    async fn rate_of<T, E: Into<anyhow::Error>>(
        &self,
        callers: usize,
        count_max: usize,
        call: &impl AsyncFn(usize) -> Result<T, E>,
    ) -> anyhow::Result<f64> {
        let began = wait::now();
        let count = Cell::new(0);
        let call_some = async |_| {
            while count.get() < count_max && wait::now() - began < self.limit {
                call(count.replace(count.get() + 1)).await.map_err(Into::into)?;
            }
            anyhow::Ok(())
        };
        try_join_all((0..callers).map(call_some)).await?;
        Ok(count.get() as f64 / (wait::now() - began).as_secs_f64())
    }
}

async fn expect_count<T>(
    items: impl Stream<Item = Result<T, Error>>,
    expected: usize,
) -> anyhow::Result<()> {
    let count = items.try_fold(0, |count, _| ready(Ok(count + 1))).await?;
    ensure!(count == expected, "read {count} of {expected}");
    Ok(())
}
