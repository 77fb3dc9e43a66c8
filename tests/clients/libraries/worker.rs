//! The worker of the scenarios: see README.md.
#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]
#![expect(clippy::print_stdout, reason = "the test reads it")]

use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use tokio::signal::unix::{SignalKind, signal};
use weir_client::{Append, Client, Entry, EntryId, Error, Verdict};

fn number(entry: &Entry, name: &str) -> usize {
    str::from_utf8(entry.value(name).unwrap()).unwrap().parse().unwrap()
}

async fn handle(client: Client, gate: String, job: Entry) -> Verdict {
    let n = number(&job, "n");
    println!("began {n}");
    while !Path::new(&gate).exists() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let padding = "x".repeat(number(&job, "padding"));
    let result = Append::to("done:rust").field("n", n.to_string()).field("padding", padding);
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
    let client = Client::builder(std::env::var("WEIR_NODE").unwrap().split(',')).build()?;
    let mut terminate = signal(SignalKind::terminate()).unwrap();
    tokio::spawn(follow(client.clone()));
    let worker = client.group("jobs", group).worker().concurrency(3);
    worker.run(move |job, _| handle(client.clone(), gate.clone(), job), terminate.recv()).await
}
