//! JSON events, the payload of benchmarks. Like those of services, they compress well except for their ids.
//! They have no spaces.

use base::{Entropy, SeededEntropy};

/// The time of the first event, in milliseconds since 1970.
const FIRST_EVENT_MS: u64 = 1_800_000_000_000;

/// Different events of exactly `bytes`, which must be at least 100. They are the same in every run.
pub(super) fn of_size(bytes: usize) -> impl Iterator<Item = String> {
    let entropy = SeededEntropy::new(1);
    (0..).map(move |number| order(bytes, number, &entropy))
}

/// The first of [`of_size`], for loads whose entries reach no compressor.
pub(super) fn one(bytes: usize) -> String {
    order(bytes, 0, &SeededEntropy::new(1))
}

/// An order with as many items as fit. A note fills the rest.
fn order(bytes: usize, number: u64, entropy: &dyn Entropy) -> String {
    let id = uuid(entropy);
    let time_ms = FIRST_EVENT_MS + number * 7 + entropy.below(7);
    let with = |items: &[String], note: &str| {
        let items = items.join(",");
        format!(r#"{{"id":"{id}","type":"paid","at":{time_ms},"items":[{items}],"note":"{note}"}}"#)
    };
    let mut items = Vec::new();
    while with(&items, "").len() <= bytes {
        let article = entropy.below(1_000_000);
        let quantity = 1 + entropy.below(5);
        let cents = entropy.below(50_000);
        items.push(format!(r#"{{"article":"A-{article}","quantity":{quantity},"cents":{cents}}}"#));
    }
    items.pop();
    with(&items, &"x".repeat(bytes - with(&items, "").len()))
}

/// An event of about 300 bytes.
pub(super) fn event(number: u64, entropy: &dyn Entropy) -> String {
    let one_of = |words: &[&'static str]| words[entropy.below(words.len() as u64) as usize];
    let id = uuid(entropy);
    let order = uuid(entropy);
    let kind = one_of(&["order.created", "order.paid", "order.shipped", "order.cancelled"]);
    let time_ms = FIRST_EVENT_MS + number * 7 + entropy.below(7);
    let customer = entropy.below(1_000_000);
    let amount = format!("{}.{:02}", entropy.below(500), entropy.below(100));
    let currency = one_of(&["EUR", "USD", "GBP"]);
    let items = 1 + entropy.below(5);
    let channel = one_of(&["web", "ios", "android"]);
    format!(
        "{{\"event_id\":\"{id}\",\"type\":\"{kind}\",\"schema_version\":2,\"source\":\"checkout\",\
         \"occurred_at\":{time_ms},\"data\":{{\"order_id\":\"{order}\",\"customer_id\":{customer},\
         \"amount\":{amount},\"currency\":\"{currency}\",\"items\":{items},\"channel\":\"{channel}\"}}}}"
    )
}

/// A random UUID, of version 4.
fn uuid(entropy: &dyn Entropy) -> String {
    let hex = format!("{:016x}{:016x}", entropy.next_u64(), entropy.next_u64());
    format!("{}-{}-4{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}
