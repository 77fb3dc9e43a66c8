//! `/v1/streams/{name}/groups/{group}`: creates a group, fetches its deliveries and settles them.

use std::num::NonZeroU64;
use std::time::Duration;

use axum::body::Body;
use axum::http::StatusCode;
use axum::response::Response;
use port_common::checks::at_most;
use port_common::entry_json;
use port_common::failure::CallFailure;
use port_common::group::fetch::Recipient;
use port_common::group::settle::{self, StatedSettlement};
use port_common::limits::ITEMS_MAX;
use port_common::rights::Operation;
use serde::{Deserialize, Serialize};
use serde_json::json;
use serde_json::value::RawValue;
use streams::delivery::{Fetched, Settled};
use streams::reply::Entry;
use tokio::time::Instant;

use super::jobs::WorkerValue;
use super::new_group::NewGroup;
use super::request::Submission;
use super::response;
use crate::limits::WAIT_MS_MAX;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FetchRequest {
    consumer: String,
    #[serde(alias = "count")]
    entries_max: Option<NonZeroU64>,
    #[serde(default)]
    wait_ms: u64,
}

#[derive(Serialize)]
struct FetchResponse {
    deliveries: Vec<Delivery>,
    ack_wait_ms: u64,
}

#[derive(Serialize)]
struct Delivery {
    token: String,
    deliveries: u64,
    entry: Box<RawValue>,
    #[serde(flatten)]
    saved: WorkerValue,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SettleRequest {
    settlements: Vec<StatedSettlement>,
}

pub(super) async fn create(request: Submission<'_>, body: Body) -> Result<Response, CallFailure> {
    let call = request.group_call(Operation::CreateGroup)?;
    let (policy, start) = request.options::<NewGroup>(body).await?.checked()?;
    let created = call.create(&policy, start).await?;
    Ok(response::json(StatusCode::OK, json!({ "created": created }).to_string()))
}

pub(super) async fn fetch(request: Submission<'_>, body: Body) -> Result<Response, CallFailure> {
    let call = request.group_call(Operation::Deliver)?;
    let FetchRequest { consumer, entries_max, wait_ms } = request.options(body).await?;
    let entries_max = entries_max.map_or(1, NonZeroU64::get);
    at_most("`entries_max`", entries_max, ITEMS_MAX.into())?;
    at_most("`wait_ms`", wait_ms, WAIT_MS_MAX)?;
    if consumer.is_empty() {
        return Err(CallFailure::invalid("MALFORMED", "`consumer` is empty"));
    }

    let _place = (wait_ms > 0).then(|| request.site.take_place()).transpose()?;
    let until = Instant::now() + Duration::from_millis(wait_ms);
    let recipient = Recipient::new(consumer.into());
    let fetched = call.fetch(recipient, entries_max, u64::MAX, Some(until)).await?;
    let response = FetchResponse {
        deliveries: fetched.entries.iter().filter_map(delivery).collect(),
        ack_wait_ms: fetched.ack_wait_ms.unwrap_or(0),
    };
    let text = serde_json::to_string(&response).expect("texts and numbers are valid JSON");
    Ok(response::json(StatusCode::OK, text))
}

/// Converts a fetched entry into a delivery for the response. Returns `None` if the entry has been deleted.
fn delivery(fetched: &Fetched<Entry>) -> Option<Delivery> {
    fetched.entry.fields.is_some().then(|| Delivery {
        token: settle::token_of(fetched),
        deliveries: fetched.deliveries,
        entry: RawValue::from_string(entry_json::line_of(&fetched.entry)).expect("a line is JSON"),
        saved: WorkerValue { name: "saved", value: fetched.saved.clone() },
    })
}

pub(super) async fn settle(request: Submission<'_>, body: Body) -> Result<Response, CallFailure> {
    let call = request.group_call(Operation::Acknowledge)?;
    let SettleRequest { settlements } = request.options(body).await?;
    let settled = call.settle(settle::checked(settlements.into_iter())?).await?;
    let results = Vec::from_iter(settled.into_iter().map(result));
    Ok(response::json(StatusCode::OK, json!({ "results": results }).to_string()))
}

fn result(settled: Settled) -> &'static str {
    match settled {
        Settled::Done => "SETTLED",
        Settled::NotYours => "NOT_YOURS",
        Settled::Parked => "PARKED",
        Settled::NotSaved => "NOT_SAVED",
    }
}

#[cfg(test)]
mod fuzz;
