//! Reads the fields that several forms have. A missing field is an error, never a default.

use base::EntryId;
use bytes::Bytes;
use port_common::checks;
use port_common::failure::CallFailure;
use streams::policy::RedriveOptions;

use crate::console::view::{form, names};
use crate::console::visit::Visit;
use crate::params::{self, Params};

pub(super) fn missing(param: &str) -> CallFailure {
    CallFailure::invalid("BAD_PARAMETER", format!("`{param}` is missing"))
}

/// The name that a user has typed into the form field `param`, without the surrounding spaces that a
/// phone's keyboard adds.
pub(super) fn new_name(visit: &Visit<'_>, param: &'static str) -> Option<Bytes> {
    let text = visit.params.get(param)?.trim();
    (!text.is_empty()).then(|| names::bytes(text))
}

/// Parses a limit that the user has edited; 0 if it was emptied. A typed zero is refused, because some users mean "nothing" by
/// it, and others "no limit".
pub(super) fn edited_limit(
    params: &Params,
    param: &str,
    parse: fn(&str, &str) -> Result<u64, CallFailure>,
) -> Result<Option<u64>, CallFailure> {
    let limit = |text: &str| match text {
        "" => Ok(0),
        _ => Some(parse(param, text)?)
            .filter(|limit| *limit > 0)
            .ok_or_else(|| params::invalid(param, text, "above 0, or empty for no limit")),
    };
    form::edited(params, param).map(limit).transpose()
}

/// The selected ids, each once.
pub(super) fn selected(visit: &Visit<'_>, count_max: u64) -> Result<Vec<EntryId>, CallFailure> {
    let mut ids = visit.selected()?;
    ids.sort_unstable();
    ids.dedup();
    checks::at_most("the number of ids", ids.len() as u64, count_max)?;
    Ok(ids)
}

pub(super) fn redrive_options(visit: &Visit<'_>) -> RedriveOptions {
    RedriveOptions {
        add_missing: visit.params.is_checked("add_missing"),
        afresh: visit.params.is_checked("afresh"),
    }
}
