//! `weir dev --sample`: the traffic of a small shop, so that the console has something to show. Some
//! orders fail, one worker is slow, one never finishes, and one handles each customer in order.

use std::collections::BTreeSet;
use std::f64::consts::TAU;
use std::future::{pending, ready};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{MissedTickBehavior, interval, sleep};
use weir_client::{
    Append, Client, ConsumerGroup, Controls, Declaration, Entry, Error, Policy, Position,
    Retention, Schedule, Verdict, When,
};

use crate::out;

const TICK: Duration = Duration::from_millis(100);

/// The number of orders that are appended at the start, so that some have failed by the time somebody looks.
const FIRST_ORDERS: usize = 300;
const FIRST_NUMBER: u64 = 1000;

const ORDERS: Wave = Wave { mean: 3.2, period_ticks: 440.0 };
const CLICKS: Wave = Wave { mean: 12.0, period_ticks: 195.0 };

/// Every nth order is rejected at once (`DECLINED_EVERY`), fails at every delivery (`RETRIED_EVERY`), or has
/// an email that hangs (`HANGING_EVERY`).
const DECLINED_EVERY: u64 = 97;
const RETRIED_EVERY: u64 = 151;
const HANGING_EVERY: u64 = 400;

/// An order whose number is a multiple of this gets a scheduled email that asks for a review.
const REVIEWED_EVERY: u64 = 50;
const REVIEW_DELAY: Duration = Duration::from_secs(300);

const DELIVERIES_MAX: u32 = 3;

/// How long a shipping worker takes for one entry. Shipping falls behind when the rate of orders peaks.
const SHIPPING_TIME: Duration = Duration::from_millis(110);
const ANALYTICS_TIME: Duration = Duration::from_millis(5);
const MAILING_TIME: Duration = Duration::from_millis(40);
const HANGING_TIME: Duration = Duration::from_secs(600);

/// The retention of the sample's streams, which need one because the sample may run for days.
const KEPT_ENTRIES: u64 = 100_000;

const CUSTOMERS: [&str; 7] = ["ada", "ben", "cleo", "dara", "emil", "faye", "gus"];
const ITEMS: [&str; 5] = ["teapot", "lamp", "notebook", "kettle", "blanket"];
const PAGES: [&str; 4] = ["/", "/search", "/cart", "/checkout"];

/// A number of entries for each tick that rises and falls, so that charts have a shape.
struct Wave {
    mean: f64,
    period_ticks: f64,
}

impl Wave {
    /// How far the crest is above the mean, as a share of it.
    const SWING: f64 = 0.6;

    fn count_at(&self, tick: u32) -> usize {
        let phase = TAU * f64::from(tick) / self.period_ticks;
        (self.mean * (1.0 + Self::SWING * phase.sin())).round() as usize
    }
}

/// Generates the sample traffic until the program ends. A failure ends only that traffic.
pub(crate) async fn run(addresses: Vec<String>) {
    // Without a subscriber, its workers would print a warning whenever somebody stops a node.
    drop(tracing::subscriber::set_global_default(tracing_subscriber::registry()));
    if let Err(error) = shop(addresses).await {
        out::note(format!("the sample traffic has ended: {error}"));
    }
}

async fn shop(addresses: Vec<String>) -> Result<(), Error> {
    let client = Client::connect(addresses)?;
    let billing = group(&client, "orders", "billing", retried("{orders}:dead")).await?;
    drop(billing.declare(Declaration::default().keep_outcomes(Duration::from_secs(3600))).await?);
    let shipping = group(&client, "orders", "shipping", Policy::default()).await?;
    let loyalty = group(&client, "orders", "loyalty", by_customer()).await?;
    let analytics = group(&client, "clicks", "analytics", Policy::default()).await?;
    let mailer = group(&client, "emails", "mailer", retried("{emails}:dead")).await?;
    for stream in ["orders", "clicks", "emails"] {
        let retention = Retention { entries: Some(KEPT_ENTRIES), ..Retention::default() };
        client.set_retention(stream, retention).await?;
    }

    let billing = billing.worker().name("billing-1").concurrency(8);
    let shipping = shipping.worker().name("shipping-1").concurrency(4);
    let loyalty = loyalty.worker().name("loyalty-1").concurrency(8);
    let analytics = analytics.worker().name("analytics-1").concurrency(64);
    let mailer = mailer.worker().name("mailer-1").concurrency(32);
    let mut failed = BTreeSet::new();
    let bill = move |entry: Entry, deliveries| ready(bill(&entry, deliveries, &mut failed));
    let never = pending::<()>;
    tokio::try_join!(
        produce(&client),
        billing.run(bill, never()),
        shipping.run(|_, _| work(SHIPPING_TIME), never()),
        loyalty.run(|entry: Entry, deliveries| ready(reward(&entry, deliveries)), never()),
        analytics.run(|_, _| work(ANALYTICS_TIME), never()),
        mailer.run(|entry: Entry, _| work(mailing_time(&entry)), never()),
    )?;
    Ok(())
}

/// Creates a group, unless it exists: a policy that somebody has edited in an earlier run stays.
async fn group(
    client: &Client,
    stream: &'static str,
    name: &'static str,
    policy: Policy,
) -> Result<ConsumerGroup, Error> {
    let group = client.group(stream, name);
    if group.status().await.is_err() {
        group.create(policy, Position::Start).await?;
    }
    Ok(group)
}

fn retried(dead_letter_stream: &'static str) -> Policy {
    Policy::default()
        .ack_wait(Duration::from_secs(30))
        .backoff([Duration::from_secs(2), Duration::from_secs(5)])
        .dead_letter(DELIVERIES_MAX, dead_letter_stream)
}

fn by_customer() -> Policy {
    Policy::default()
        .ack_wait(Duration::from_secs(30))
        .backoff([Duration::from_secs(5)])
        .controls(Controls::default().order_by("customer").jitter_percent(20))
}

/// The loyalty worker's handler. Some orders succeed only at their second delivery, and block later orders of
/// the same customer until then.
fn reward(order: &Entry, deliveries: u64) -> Verdict {
    let fails = deliveries == 1 && order_number(order).is_multiple_of(RETRIED_EVERY);
    if fails { Verdict::Retry } else { Verdict::Ack }
}

async fn work(time: Duration) -> Verdict {
    sleep(time).await;
    Verdict::Ack
}

/// A few emails hang, so that there are pending entries to look at.
fn mailing_time(email: &Entry) -> Duration {
    let hangs = order_number(email) % HANGING_EVERY == 1;
    if hangs { HANGING_TIME } else { MAILING_TIME }
}

/// The billing worker's handler, which fails some orders. `failed` records the orders that became dead letters,
/// so that they succeed after a redrive.
fn bill(entry: &Entry, deliveries: u64, failed: &mut BTreeSet<u64>) -> Verdict {
    let order = order_number(entry);
    if failed.remove(&order) {
        Verdict::Ack
    } else if order.is_multiple_of(DECLINED_EVERY) {
        failed.insert(order);
        Verdict::DeadLetter("card declined".to_owned())
    } else if order.is_multiple_of(RETRIED_EVERY) {
        if deliveries >= u64::from(DELIVERIES_MAX) {
            failed.insert(order);
        }
        Verdict::Retry
    } else {
        Verdict::Ack
    }
}

/// The number in an entry's field `order`. An entry that somebody else has appended may have none, and then
/// gets a number for which no worker fails.
fn order_number(entry: &Entry) -> u64 {
    let text = entry.value("order").and_then(|it| str::from_utf8(it).ok());
    text.and_then(|it| it.parse().ok()).unwrap_or(FIRST_NUMBER)
}

async fn produce(client: &Client) -> Result<(), Error> {
    let mut numbers = FIRST_NUMBER + client.describe("orders").await?.entries_added..;
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for tick in 0u32.. {
        ticks.tick().await;
        let orders_count = if tick == 0 { FIRST_ORDERS } else { ORDERS.count_at(tick) };
        let mut appends = Vec::new();
        let mut reviews = Vec::new();
        for number in numbers.by_ref().take(orders_count) {
            appends.push(order(number));
            if number % 2 == 1 {
                appends.push(email(number));
            }
            if number.is_multiple_of(REVIEWED_EVERY) {
                reviews.push(review(number));
            }
        }
        let clicks = (u64::from(tick)..).map(click);
        appends.extend(clicks.take(CLICKS.count_at(tick)));
        // While a majority is down the shop loses its customers, and then goes on.
        join_all(appends.into_iter().map(|it| client.append(it))).await;
        join_all(reviews.into_iter().map(|it| client.schedule(it))).await;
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
    Append::to("emails").field("order", number.to_string()).field("to", address(number))
}

fn review(number: u64) -> Schedule {
    Schedule::to("emails", When::In(REVIEW_DELAY))
        .name(format!("review-{number}"))
        .field("order", number.to_string())
        .field("to", address(number))
}

fn address(number: u64) -> String {
    format!("{}@example.com", pick(&CUSTOMERS, number))
}

fn click(number: u64) -> Append {
    Append::to("clicks").field("page", pick(&PAGES, number)).field("by", pick(&CUSTOMERS, number))
}
