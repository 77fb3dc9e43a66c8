//! `weir dev --sample`: the traffic of a small shop, so that the console has something to show. Some
//! orders fail, one worker is slow, and one never finishes.

use std::collections::BTreeSet;
use std::future::{pending, ready};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{interval, sleep};
use weir_client::{Append, Client, Entry, Error, Policy, Position, Retention, Verdict};

use crate::out;

const TICK: Duration = Duration::from_millis(100);

/// Orders that exist at once, so that some have failed by the time somebody looks.
const FIRST_ORDERS: u64 = 300;

/// The sample may run for days.
const KEPT_ENTRIES: u64 = 100_000;

const CUSTOMERS: [&str; 7] = ["ada", "ben", "cleo", "dara", "emil", "faye", "gus"];
const ITEMS: [&str; 5] = ["teapot", "lamp", "notebook", "kettle", "blanket"];
const PAGES: [&str; 4] = ["/", "/search", "/cart", "/checkout"];

/// Runs until the program ends. A failure ends only the sample.
pub(crate) async fn run(addresses: Vec<String>) {
    if let Err(error) = shop(addresses).await {
        out::note(format!("the sample traffic has ended: {error}"));
    }
}

async fn shop(addresses: Vec<String>) -> Result<(), Error> {
    let client = Client::connect(addresses)?;
    let seconds = Duration::from_secs;
    let retried = |dead| {
        Policy::default()
            .ack_wait(seconds(30))
            .backoff([seconds(2), seconds(5)])
            .dead_letter(3, dead)
    };
    let billing = client.group("orders", "billing");
    let shipping = client.group("orders", "shipping");
    let analytics = client.group("clicks", "analytics");
    let mailer = client.group("emails", "mailer");
    let policies =
        [retried("{orders}:dead"), Policy::default(), Policy::default(), retried("{emails}:dead")];
    for (group, policy) in [&billing, &shipping, &analytics, &mailer].into_iter().zip(policies) {
        // A policy that somebody has edited in an earlier run stays.
        if group.status().await.is_err() {
            group.create(policy, Position::Start).await?;
        }
    }
    for stream in ["orders", "clicks", "emails"] {
        client
            .set_retention(
                stream,
                Retention { entries: Some(KEPT_ENTRIES), ..Retention::default() },
            )
            .await?;
    }
    let after = |ms| async move {
        sleep(Duration::from_millis(ms)).await;
        Verdict::Ack
    };
    let mut failed = BTreeSet::new();
    let bill = move |entry: Entry, deliveries| ready(bill(&entry, deliveries, &mut failed));
    let mail = |entry: Entry, _| after(if number(&entry) % 400 == 7 { 600_000 } else { 40 });
    tokio::try_join!(
        produce(&client),
        billing.worker().name("billing-1").concurrency(8).run(bill, pending::<()>()),
        shipping.worker().name("shipping-1").concurrency(4).run(|_, _| after(110), pending::<()>()),
        analytics
            .worker()
            .name("analytics-1")
            .concurrency(64)
            .run(|_, _| after(5), pending::<()>()),
        mailer.worker().name("mailer-1").concurrency(32).run(mail, pending::<()>()),
    )?;
    Ok(())
}

/// Fails some orders, but none that comes back by a redrive. `failed` has those that were given up.
fn bill(entry: &Entry, deliveries: u64, failed: &mut BTreeSet<u64>) -> Verdict {
    let order = number(entry);
    match (order % 97, order % 151) {
        _ if failed.remove(&order) => Verdict::Ack,
        (0, _) => {
            failed.insert(order);
            Verdict::DeadLetter("card declined".to_owned())
        }
        (_, 0) => {
            failed.extend((deliveries >= 3).then_some(order));
            Verdict::Retry
        }
        _ => Verdict::Ack,
    }
}

fn number(entry: &Entry) -> u64 {
    entry.value("order").and_then(|it| str::from_utf8(it).ok()?.parse().ok()).unwrap_or(1)
}

async fn produce(client: &Client) -> Result<(), Error> {
    let first = 1000 + client.describe("orders").await?.entries_added;
    let mut numbers = first..;
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    for tick in 0u32.. {
        ticks.tick().await;
        let wave = |period: f64| 1.0 + 0.6 * (f64::from(tick) / period).sin();
        let count =
            if tick == 0 { FIRST_ORDERS as usize } else { (3.2 * wave(70.0)).round() as usize };
        let mut appends = Vec::new();
        for number in numbers.by_ref().take(count) {
            appends.push(order(number));
            appends.extend((number % 2 == 1).then(|| email(number)));
        }
        let clicks = (0..(12.0 * wave(31.0)) as u64).map(|at| click(u64::from(tick) + at));
        // While a majority is down the shop loses its customers, and then goes on.
        join_all(appends.into_iter().chain(clicks).map(|it| client.append(it))).await;
    }
    Ok(())
}

fn pick(all: &[&'static str], number: u64) -> &'static str {
    all[(number % all.len() as u64) as usize]
}

fn order(number: u64) -> Append {
    let cart = serde_json::json!({ "item": pick(&ITEMS, number), "count": 1 + number % 3 });
    Append::to("orders")
        .field("order", number.to_string())
        .field("customer", pick(&CUSTOMERS, number))
        .field("total", format!("{}.{:02}", 5 + number * 37 % 190, number * 13 % 100))
        .field("cart", cart.to_string())
}

fn email(number: u64) -> Append {
    let to = format!("{}@example.com", pick(&CUSTOMERS, number));
    Append::to("emails").field("order", number.to_string()).field("to", to)
}

fn click(number: u64) -> Append {
    Append::to("clicks").field("page", pick(&PAGES, number)).field("by", pick(&CUSTOMERS, number))
}
