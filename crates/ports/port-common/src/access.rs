//! Who may do what on this node: the cluster's users, for all ports alike.

pub mod audit;
pub mod caller;
pub mod denials;
mod directory;
pub mod tokens;
pub mod user_request;

pub use directory::Access;
pub use directory::{CURRENT_WITHIN, ChangeError, Login};
pub use user_request::{Submitted, UserReply, UserRequest};
