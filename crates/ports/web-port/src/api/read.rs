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
use port_common::search::{Search, Selection};
use port_common::times;

use super::response;
use crate::params::{self, Params};
use crate::site::{Client, Site};

const LIMIT_DEFAULT: u64 = 100;

/// A page ends once it has this size, whatever its limit.
const PAGE_BYTES_MAX: usize = 4 << 20;

pub(super) const PARAMS: &[&str] =
    &["after", "since", "where", "having", "token", "before", "reverse", "limit"];

/// The body of a response.
#[derive(Default)]
struct Page {
    /// The entries as JSON, with commas between them.
    list: String,
    trimmed_id: Option<EntryId>,
    /// The cursor for the next page: the last id that this page covers. Set only if a filtered search stopped
    /// at a limit, so that more matches may follow.
    next: Option<EntryId>,
}

pub(super) async fn page(
    site: &Site,
    client: &Client,
    key: Bytes,
    params: &Params,
) -> Result<Response, CallFailure> {
    let reverse = params.flag("reverse")?;
    let backend = client.doing(if reverse { Operation::RangeBack } else { Operation::Range })?;
    let after = start(site, params)?.unwrap_or(EntryId::MIN);
    let end = params.id("before")?.map_or(EntryId::MAX, EntryId::saturating_previous);
    let cursor = Cursor::new(key, after.next(), end).reversed(reverse);
    let search = Search::new(cursor, selection(params), Some(limit(params)?));
    let Page { list, trimmed_id, next } = read(&backend, search).await?;
    let member = |name, id: Option<EntryId>| {
        id.map(|id| format!(",\"{name}\":\"{id}\"")).unwrap_or_default()
    };
    let rest = member("trimmed_id", trimmed_id) + &member("next", next);
    Ok(response::json(StatusCode::OK, format!("{{\"entries\":[{list}]{rest}}}")))
}

/// The id after which a read begins. `after` takes precedence over `since`, so that the request for a later
/// page can keep its other parameters.
pub(super) fn start(site: &Site, params: &Params) -> Result<Option<EntryId>, CallFailure> {
    let since = params.get("since").map(|text| {
        let ms = times::past_ms(text, site.clock.wall_ms());
        ms.ok_or_else(|| {
            params::invalid("since", text, &format!("{}; in a URL, + is %2B", times::PAST_FORMS))
        })
    });
    Ok(params
        .id("after")?
        .or(since.transpose()?.map(|ms| EntryId::new(ms, 0).saturating_previous())))
}

pub(super) fn selection(params: &Params) -> Selection<'_> {
    let text = |name| params.get(name).unwrap_or_default();
    Selection { containing: text("where"), having: text("having"), until: text("until") }
}

fn limit(params: &Params) -> Result<u64, CallFailure> {
    let limit = params.number("limit")?.unwrap_or(LIMIT_DEFAULT);
    if !(1..=ITEMS_MAX.into()).contains(&limit) {
        let expected = format!("from 1 to {ITEMS_MAX}");
        return Err(params::invalid("limit", &limit.to_string(), &expected));
    }
    Ok(limit)
}

async fn read(backend: &Backend, mut search: Search) -> Result<Page, CallFailure> {
    let mut page = Page::default();
    let has_filter = search.has_filter();
    let end_at = |id: Option<EntryId>| id.filter(|_| has_filter);
    let mut kept = backend.shards.client_memory().charge(0);
    while let Some(found) = search.read(backend).await? {
        page.trimmed_id = page.trimmed_id.max(found.trimmed_id);
        for entry in &found.entries {
            if !page.list.is_empty() {
                page.list.push(',');
            }
            page.list.push_str(&entry_json::line_of(entry));
            if page.list.len() >= PAGE_BYTES_MAX {
                return Ok(Page { next: end_at(Some(entry.id)), ..page });
            }
        }
        kept.set(page.list.len());
        if search.cursor.note_kept(&kept) || search.examined.fills_request() || search.is_at_limit()
        {
            return Ok(Page { next: end_at(search.examined.last_id), ..page });
        }
    }
    Ok(page)
}
