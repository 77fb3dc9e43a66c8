//! A worker that is the same in each language: see README.md.
#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]
#![expect(clippy::print_stdout, reason = "the test reads it")]

use std::path::Path;
use std::time::Duration;

use futures::future::try_join_all;
use futures::{FutureExt, StreamExt};
use tokio::signal::unix::{SignalKind, signal};
use weir_client::{Append, Client, Declaration, Entry, EntryId, Error, Verdict};

fn number(entry: &Entry, name: &str) -> usize {
    str::from_utf8(entry.value(name).unwrap()).unwrap().parse().unwrap()
}

fn variable(name: &str) -> Option<u32> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

fn duration(name: &str) -> Option<Duration> {
    variable(name).map(|ms| Duration::from_millis(ms.into()))
}

async fn handle(client: Client, gate: String, job: Entry) -> Verdict {
    let n = number(&job, "n");
    println!("began {n}");
    if job.value("rejected").is_some() {
        return Verdict::DeadLetter("it is malformed".into());
    }
    while !Path::new(&gate).exists() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let padding = "x".repeat(number(&job, "padding"));
    let result = Append::to("done:rust").field("n", n).field("padding", padding);
    client.append(result).await.map_or(Verdict::Retry, |_| Verdict::Ack)
}

async fn follow(client: Client) {
    let mut entries = client.tail("jobs", Some(EntryId::new(0, 0)));
    while let Some(entry) = entries.next().await {
        println!("saw {}", number(&entry.unwrap(), "n"));
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let [_, group, gate] = Vec::from_iter(std::env::args()).try_into().unwrap();
    let client = Client::from_env()?;
    let mut terminate = signal(SignalKind::terminate()).unwrap();
    tokio::spawn(follow(client.clone()));
    if let Some(count) = variable("MAX_DELIVER") {
        let age = duration("KEEP_FINISHED_MS").unwrap();
        let declaration = Declaration::default().deliveries_max(count).keep_finished(age);
        let declared = client.group("jobs", group.clone()).declare(declaration).await?;
        println!("declared, with the warnings {:?}", declared.warnings);
    }
    let shutdown = terminate.recv().shared();
    let drain_timeout = duration("DRAIN_TIMEOUT_MS").unwrap_or(weir_client::limits::DRAIN_TIMEOUT);
    let work = |stream: &str| {
        let worker = client.group(stream, &group).worker();
        let handler = |job, _| handle(client.clone(), gate.clone(), job);
        worker.concurrency(3).drain_timeout(drain_timeout).run(handler, shutdown.clone())
    };
    let streams = std::env::var("STREAMS").unwrap_or("jobs".into());
    try_join_all(streams.split(' ').map(work)).await.map(drop)
}
