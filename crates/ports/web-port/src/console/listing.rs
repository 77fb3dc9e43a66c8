//! One page of the entries that match a filter. A search may take several requests to fill it. The node keeps nothing
//! between them: the link to the next one has the ids and the counts so far.

use base::EntryId;
use bytes::Bytes;
use maud::{Markup, html};
use port_common::backend::Backend;
use port_common::failure::CallFailure;
use port_common::range::Cursor;
use streams::Texts;

use super::scan::scan;
use super::view::link::Link;
use super::view::{parts, units};
use super::visit::Visit;
use crate::params;

const PAGE_ENTRIES: usize = 50;

pub(super) struct Listing {
    pub(super) rows: Vec<(EntryId, Markup)>,
    /// The id of the first entry that was not examined; `None` at the end.
    pub(super) next: Option<EntryId>,
    pub(super) last_examined: Option<EntryId>,
    /// Whether this request has found a match.
    has_new: bool,
    /// The entries that all requests of the search have examined.
    examined_count: u64,
    /// The matches on earlier pages.
    earlier_count: u64,
}

impl Listing {
    pub(super) async fn read(
        visit: &Visit<'_>,
        backend: &Backend,
        key: &Bytes,
        cursor: Cursor,
        row: impl Fn(EntryId, &Texts) -> Markup,
    ) -> Result<Self, CallFailure> {
        let mut rows = Vec::new();
        for id in visit.params.all("found").take(PAGE_ENTRIES - 1) {
            let id = params::id("found", id)?;
            rows.extend(backend.entry(key, id).await?.map(|fields| (id, row(id, &fields))));
        }
        let filter = visit.filter().for_stream(backend, key).await?;
        let scanned =
            scan(backend, cursor, PAGE_ENTRIES - rows.len(), |id, it| filter.matches(id, it))
                .await?;
        rows.extend(scanned.found.iter().map(|(id, fields)| (*id, row(*id, fields))));
        let number = |param| visit.params.number(param).map(Option::unwrap_or_default);
        Ok(Self {
            rows,
            next: scanned.next,
            last_examined: scanned.examined.last_id,
            has_new: !scanned.found.is_empty(),
            examined_count: number("examined")?.saturating_add(scanned.examined.count),
            earlier_count: number("earlier")?,
        })
    }

    pub(super) fn cells(&self) -> impl Iterator<Item = Markup> {
        self.rows.iter().map(|(_, cells)| cells.clone())
    }

    fn matches_count(&self) -> u64 {
        self.earlier_count.saturating_add(self.rows.len() as u64)
    }

    /// Renders the summary of a search, such as `2 matches in 20,000 entries so far`.
    pub(super) fn summary(&self) -> Markup {
        html! {
            span.muted {
                (units::counted(self.matches_count(), "match", "matches")) " in " (units::entries(self.examined_count))
                @if self.next.is_some() { " so far" }
                @if self.earlier_count > 0 { ", " (units::count(self.earlier_count)) " of them on earlier pages" }
            }
        }
    }

    /// Renders the link that continues the search `first`. The page's script follows it until there is a new match.
    pub(super) fn continuation(&self, first: Link) -> Markup {
        let Some(next) = self.next else { return Markup::default() };
        let link = first.with("at", next).with("examined", self.examined_count);
        if self.rows.len() == PAGE_ENTRIES {
            return parts::link_button(&link.with("earlier", self.matches_count()), "Next page");
        }
        let link = self
            .rows
            .iter()
            .fold(link.with("earlier", self.earlier_count), |link, (id, _)| link.with("found", id));
        html! {
            @if self.has_new {
                (parts::link_button(&link, "Continue"))
            } @else {
                span.muted { "The search goes on. Click anywhere to stop it." }
                a.button #search-step href=(link) { "Continue" }
            }
        }
    }
}
