//! Turns values into HTML, and texts of forms into values. No I/O. `maud` escapes every value, and
//! nothing here or in the pages bypasses that.

pub(super) mod chart;
pub(super) mod fields;
pub(super) mod form;
pub(super) mod layout;
pub(super) mod link;
pub(super) mod names;
pub(super) mod parts;
pub(super) mod policy_form;
pub(super) mod reasons;
pub(super) mod routes;
pub(super) mod sentences;
pub(super) mod table;
pub(super) mod units;
