//! Reads the fields that several forms have. A missing field is an error, never a default.

use base::EntryId;
use bytes::Bytes;
use port_common::checks;
use port_common::failure::CallFailure;

use crate::console::view::{names, units};
use crate::console::visit::Visit;
use crate::params;

pub(super) fn missing(param: &str) -> CallFailure {
    CallFailure::invalid("BAD_PARAMETER", format!("`{param}` is missing"))
}

/// The name that a user has typed into the form field `param`, without the surrounding spaces that a
/// phone's keyboard adds.
pub(super) fn new_name(visit: &Visit<'_>, param: &'static str) -> Option<Bytes> {
    let text = visit.params.get(param)?.trim();
    (!text.is_empty()).then(|| names::bytes(text))
}

/// Parses the form field `param` as a duration in milliseconds; `None` if it is empty. Zero is refused,
/// because some users mean "at once" by it, and others "never".
pub(super) fn span_above_zero(
    visit: &Visit<'_>,
    param: &'static str,
    expected: &str,
) -> Result<Option<u64>, CallFailure> {
    let Some(text) = visit.params.get(param) else { return Ok(None) };
    match units::parse_ms(param, text)? {
        0 => Err(params::invalid(param, text, expected)),
        ms => Ok(Some(ms)),
    }
}

pub(super) fn selected(visit: &Visit<'_>, count_max: u64) -> Result<Vec<EntryId>, CallFailure> {
    let ids = visit.selected()?;
    checks::at_most("the number of ids", ids.len() as u64, count_max)?;
    Ok(ids)
}
