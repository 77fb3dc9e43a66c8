//! `GET /v1/streams/{name}/entries`: a page of a stream.

use axum::http::StatusCode;
use axum::response::Response;
use base::EntryId;
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::entry_json;
use port_common::failure::CallFailure;
use port_common::limits::ITEMS_MAX;
use port_common::range::Cursor;
use port_common::rights::Operation;

use super::response;
use crate::params::{self, Params};
use crate::site::Client;

const LIMIT_DEFAULT: u64 = 100;

/// A page ends once it has this size, whatever its limit.
const PAGE_BYTES_MAX: usize = 4 << 20;

pub(super) async fn page(
    client: &Client,
    key: Bytes,
    params: &Params,
) -> Result<Response, CallFailure> {
    let backend = client.doing(Operation::Range)?;
    let after = params.id("after")?.unwrap_or(EntryId::MIN);
    let cursor = Cursor::after(key, after).at_most(limit(params)?);
    let list = list(&backend, cursor).await?;
    Ok(response::json(StatusCode::OK, format!("{{\"entries\":[{list}]}}")))
}

fn limit(params: &Params) -> Result<u64, CallFailure> {
    let limit = params.number("limit")?.unwrap_or(LIMIT_DEFAULT);
    if !(1..=ITEMS_MAX.into()).contains(&limit) {
        let expected = format!("from 1 to {ITEMS_MAX}");
        return Err(params::invalid("limit", &limit.to_string(), &expected));
    }
    Ok(limit)
}

/// The entries of a page as JSON, with commas between them.
async fn list(backend: &Backend, mut cursor: Cursor) -> Result<String, CallFailure> {
    let mut list = String::new();
    loop {
        let entries = cursor.read(backend).await?;
        if entries.is_empty() {
            return Ok(list);
        }
        for entry in &entries {
            if !list.is_empty() {
                list.push(',');
            }
            list.push_str(&entry_json::line_of(entry));
            if list.len() >= PAGE_BYTES_MAX {
                return Ok(list);
            }
        }
    }
}
