//! The Rust program of docs/guides/workers.md. A test checks that both are the same.
#![expect(clippy::print_stdout, clippy::print_stderr, reason = "the program prints its results")]

use std::time::Duration;

use weir_client::{Append, Client, Declaration, Entry, Error, Verdict};

async fn bill(order: Entry, deliveries: u64) -> Verdict {
    let item = order.value("item").and_then(|item| str::from_utf8(item).ok()?.parse::<u64>().ok());
    match item {
        None => Verdict::DeadLetter("the item is no number".into()),
        // Stands for a failure that passes.
        Some(item) if item % 10 == 0 && deliveries == 1 => Verdict::Retry,
        Some(item) => {
            println!("billed {item}");
            Verdict::Ack
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Error> {
    let client = Client::from_env()?;
    let group = client.group("orders", "billing");
    let options = Declaration::default().ack_wait(Duration::from_secs(5)).deliveries_max(5);
    for warning in group.declare(options).await?.warnings {
        eprintln!("{warning}");
    }

    for item in ["7", "10", "poison"] {
        client.append_once(Append::to("orders").field("item", item), "shop", item).await?;
    }

    group.worker().name("rust").concurrency(8).run(bill, tokio::signal::ctrl_c()).await
}
