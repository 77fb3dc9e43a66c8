//! The producer that follows a plan: see README.md.
#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]
#![expect(clippy::print_stdout, reason = "the test reads it")]

use std::time::Duration;

use futures::TryStreamExt;
use tokio::task::JoinSet;
use weir_client::{Append, Client, EntryId, Error, Range};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let [_, name, plan] = Vec::from_iter(std::env::args()).try_into().unwrap();
    let nodes = std::env::var("WEIR_NODE").unwrap();
    let client = Client::builder(nodes.split(',')).timeout(Duration::from_secs(120)).build()?;
    let producer = client.producer().await?;
    let chain = format!("{name}:chain");
    let mut appends = JoinSet::new();
    for (n, line) in std::fs::read_to_string(plan).unwrap().lines().enumerate() {
        let [stream, bytes, then] = Vec::from_iter(line.split(' ')).try_into().unwrap();
        let append = Append::to(format!("{name}:{stream}")).field("n", n.to_string());
        let appended = producer.append(append.field("padding", "x".repeat(bytes.parse().unwrap())));
        let printed = async move { println!("{n} {}", appended.await.unwrap()) };
        match then {
            "cancel" => drop(printed),
            "wait" => {
                printed.await;
                let last_id =
                    client.last_entry(chain.clone()).await?.map_or(EntryId::MIN, |it| it.id);
                producer
                    .append_after(last_id, Append::to(chain.clone()).field("n", n.to_string()))
                    .await?;
            }
            "pause" => {
                appends.spawn(printed);
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            _ => drop(appends.spawn(printed)),
        }
    }
    appends.join_all().await;
    let numbers =
        client.range(Range::of(chain)).map_ok(|it| it.fields[0].1.escape_ascii().to_string());
    println!("chain {}", numbers.try_collect::<Vec<_>>().await?.join(" "));
    Ok(())
}
