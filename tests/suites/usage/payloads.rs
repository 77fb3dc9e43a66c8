//! Typed streams in Rust, and the vectors that hold all libraries to the same payloads.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tests::grpc::{self, block_on};
use tokio::sync::Notify;
use weir_client::{Append, Declaration, Entry, EntryId, Error, TypedEntry, Verdict};

use crate::one_node;

#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
struct Order {
    text: Option<String>,
    count: Option<i32>,
    big: Option<u64>,
    ratio: Option<f64>,
    paid: Option<bool>,
    at: Option<String>,
    /// The only type of the standard library that serde takes for bytes.
    blob: Option<CString>,
    lines: Option<Vec<Line>>,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
struct Line {
    text: String,
    big: u64,
    at: Option<String>,
}

#[derive(Deserialize)]
struct Vector {
    fields: BTreeMap<String, Value>,
    data: Option<Order>,
    #[serde(default)]
    only_read: bool,
    invalid: Option<String>,
}

fn bytes_of(value: Value) -> Bytes {
    match value {
        Value::String(text) => text.into(),
        bytes => serde_json::from_value::<Vec<u8>>(bytes).unwrap().into(),
    }
}

#[test]
fn payloads_are_those_of_the_other_libraries() {
    let vectors: Vec<Vector> =
        serde_json::from_str(include_str!("../../../clients/payloads.json")).unwrap();
    for vector in vectors {
        let fields = Vec::from_iter(
            vector.fields.into_iter().map(|(name, value)| (name.into(), bytes_of(value))),
        );
        let read =
            TypedEntry::<Order>::try_from(Entry { id: EntryId::MIN, fields: fields.clone() });
        let Some(data) = vector.data else {
            assert!(read.unwrap_err().to_string().contains(&vector.invalid.unwrap()));
            continue;
        };
        assert_eq!(read.unwrap().data, data);
        let mut written = TypedEntry::new(data).unwrap().entry.fields;
        written.sort();
        assert!(vector.only_read || written == fields, "{written:?}");
    }
    assert!(matches!(
        TypedEntry::new(Order { ratio: Some(f64::NAN), ..Order::default() }),
        Err(Error::Invalid(_))
    ));
}

#[test]
fn an_entry_of_another_type_fails_alone_with_its_reason() {
    let cluster = one_node();
    block_on(async {
        let client = grpc::client(&cluster, 0);
        let orders = client.stream::<Order>("typed");
        let order = Order { text: Some("7".into()), ..Order::default() };
        drop(
            client
                .group("typed", "g")
                .declare(Declaration::default().deliveries_max(1))
                .await
                .unwrap(),
        );
        orders.append(&order).await.unwrap();
        client.append(Append::to("typed").field("count", "seven")).await.unwrap();
        orders.append(&order).await.unwrap();

        let fits = orders.tail(Some(EntryId::MIN)).take(3).map(|it| it.is_ok());
        assert_eq!(fits.collect::<Vec<_>>().await, [true, false, true]);

        let stop = Notify::new();
        let store = |jobs: Vec<TypedEntry<Order>>| {
            assert_eq!(Vec::from_iter(jobs.iter().map(|it| &it.data)), [&order; 2]);
            stop.notify_one();
            std::future::ready(Verdict::Ack)
        };
        orders.worker("g").run_batches(2, Duration::MAX, store, stop.notified()).await.unwrap();
        let letter =
            client.tail("{typed}:dead", Some(EntryId::MIN)).try_next().await.unwrap().unwrap();
        assert!(
            format!("{:?}", letter.value("weir-reason")).contains("count: invalid type"),
            "{letter:?}"
        );
    });
}

#[test]
fn an_untagged_enum_keeps_a_text_that_looks_like_a_number() {
    #[derive(Debug, Deserialize, PartialEq, Serialize)]
    #[serde(untagged)]
    enum Address {
        Full { city: String, zip: String, since: EntryId },
        Short { city: String },
    }
    let address =
        Address::Full { city: "Berlin".into(), zip: "10115".into(), since: EntryId::new(5, 7) };
    let entry = TypedEntry::new(address).unwrap();
    assert_eq!(entry.entry.value("since").unwrap(), "5-7");
    assert_eq!(TypedEntry::<Address>::try_from(entry.entry.clone()).unwrap().data, entry.data);
}
