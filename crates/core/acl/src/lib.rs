//! Redis's access control lists: the rules of a user, and whether they allow a request. Pure: it
//! knows neither connections nor where users are stored.

mod command;
mod request;
mod rule;
mod selector;
#[cfg(test)]
mod tests;
mod user;

pub use command::{CATEGORIES, Command};
pub use request::{Denial, Object, Permission, Request};
pub use rule::{InvalidRule, RuleError, check_name, is_secret};
pub use selector::Selector;
pub use user::User;

/// The name of the user that a client acts as if it gives no user name.
pub const DEFAULT: &str = "default";
