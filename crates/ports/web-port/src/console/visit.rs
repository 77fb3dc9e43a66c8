//! `Visit`: one request of a caller whom the console has admitted.

use std::ops::RangeInclusive;

use base::EntryId;
use bytes::Bytes;
use maud::Markup;
use port_common::failure::{CallFailure, Code};
use port_common::group::GroupCall;
use port_common::rights::Operation;

use super::history::History;
use super::scan::Filter;
use super::view::link::Link;
use super::view::{names, parts, units};
use crate::params::{self, Params};
use crate::site::{Client, Site};

/// 128 bits.
const FORM_ID_DIGITS: usize = 32;

pub(super) struct Visit<'a> {
    pub(super) site: &'a Site,
    pub(super) history: &'a History,
    pub(super) client: Client,
    pub(super) params: Params,
    pub(super) now_ms: u64,
}

impl Visit<'_> {
    /// Reads the request parameter `param` as the name of a stream, group or consumer. The name may be
    /// empty, as in Redis.
    pub(super) fn name(&self, param: &'static str) -> Result<Bytes, CallFailure> {
        let missing = || CallFailure::invalid("BAD_PARAMETER", format!("`{param}` is missing"));
        self.params.first(param).map(names::bytes).ok_or_else(missing)
    }

    /// The call for the group that the parameters `key` and `group` name. Fails if the caller may not use `operation` there.
    pub(super) fn group_call(&self, operation: Operation) -> Result<GroupCall, CallFailure> {
        let key = self.name("key")?;
        let backend = self.client.doing(operation)?;
        backend.permit.check_keys([&key].into_iter())?;
        Ok(GroupCall { backend, key, group: self.name("group")?, deadline: None })
    }

    /// Parses the request parameter `param` as a position in a stream, given as an entry id or a time.
    pub(super) fn place(&self, param: &'static str) -> Result<Option<EntryId>, CallFailure> {
        self.params.get(param).map(|text| units::parse_place(param, text, self.now_ms)).transpose()
    }

    /// The ids that the parameters `from` and `until` allow.
    pub(super) fn range(&self) -> Result<RangeInclusive<EntryId>, CallFailure> {
        let from = self.place("from")?.unwrap_or(EntryId::MIN);
        let Some(text) = self.params.get("until") else { return Ok(from..=EntryId::MAX) };
        match units::parse_end("until", text, self.now_ms)? {
            until if until < from => Err(params::invalid("until", text, "later than `from`")),
            until => Ok(from..=until),
        }
    }

    /// The ids of the entries that a form acts on: the entry whose own button was pressed, or else the
    /// entries whose checkboxes are selected.
    pub(super) fn selected(&self) -> Result<Vec<EntryId>, CallFailure> {
        let param = if self.params.has("only") { "only" } else { "id" };
        let parsed = self.params.all(param).map(|text| params::id(param, text));
        let ids: Vec<EntryId> = parsed.collect::<Result<_, _>>()?;
        if ids.is_empty() {
            Err(CallFailure::invalid("BAD_PARAMETER", "select at least one entry"))
        } else {
            Ok(ids)
        }
    }

    pub(super) fn filter(&self) -> Filter {
        Filter::of(&self.params)
    }

    /// A link with the parameters of [`Visit::filter`].
    pub(super) fn filtered(&self, link: Link) -> Link {
        self.repeating(link, &Filter::PARAMS)
    }

    /// A link with those of the parameters `names` that this request has.
    pub(super) fn repeating(&self, link: Link, names: &[&'static str]) -> Link {
        link.with_all(names.iter().filter_map(|name| Some((*name, self.params.first(name)?))))
    }

    /// The start of a `redis-cli` command line, with this node's host and port.
    pub(super) fn redis_cli(&self) -> String {
        let (host, port) = self.site.settings.resp.rsplit_once(':').unwrap_or_default();
        format!("redis-cli -h {} -p {port}", host.trim_matches(['[', ']']))
    }
}

/// Adds a fresh form id to the target of a form, so that the form appends only once even if the browser
/// submits it twice.
pub(super) fn once(link: Link) -> Link {
    link.with("once", new_form_id())
}

pub(super) fn new_form_id() -> String {
    base::random_hex(FORM_ID_DIGITS)
}

/// Returns the rendered part of a page, or a line of explanation in its place if the caller may not see
/// the part or the cluster's format version doesn't support it.
pub(super) fn or_reason(part: Result<Markup, CallFailure>) -> Result<Markup, CallFailure> {
    part.or_else(|failure| {
        if failure.code() == Code::PermissionDenied || failure.reason() == "FORMAT_TOO_OLD" {
            Ok(parts::empty(&format!("{}.", failure.message()), None))
        } else {
            Err(failure)
        }
    })
}
