//! The parameters by which a page or a form selects jobs of a group.

use port_common::failure::CallFailure;
use port_common::group::selection::{JobSelection, Rest, state_named};
use port_common::search::{Conditions, Matching};

use super::visit::Visit;

pub(super) const PARAMS: [&str; 5] = ["state", "having", "q", "from", "until"];

/// What stands before each of these parameters in a question.
const PHRASES: [&str; 5] = ["that are", "with the field", "that contain", "from", "until"];

pub(super) fn of(visit: &Visit<'_>) -> Result<JobSelection, CallFailure> {
    let text = |param| visit.params.get(param).unwrap_or_default();
    let conditions = Conditions::new(text("q").as_bytes(), text("having").as_bytes());
    Ok(JobSelection {
        entries: Matching { ids: visit.range()?, conditions },
        state: state_named(text("state"))?,
    })
}

/// The selection in words.
pub(super) fn conditions(visit: &Visit<'_>) -> Vec<String> {
    let stated = |(param, phrase)| Some(format!("{phrase} {}", visit.params.get(param)?));
    PARAMS.into_iter().zip(PHRASES).filter_map(stated).collect()
}

/// The value of the parameter `at`, which says where a page or a step begins.
pub(super) fn position(rest: Rest) -> String {
    String::from_utf8_lossy(&Rest::token(Some(rest))).into_owned()
}

pub(super) fn rest(visit: &Visit<'_>) -> Result<Option<Rest>, CallFailure> {
    Rest::of_token(visit.params.get("at").unwrap_or_default().as_bytes())
}
