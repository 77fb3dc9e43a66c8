//! The cluster as every port but RESP uses it, without any protocol: requests with their permissions,
//! their audit lines and their failures. gRPC, the HTTP API and the console translate to and from it.
//! RESP has Redis's own errors, and shares only the [`rights`], the [`limits`] and the check of a
//! [`schedule`].

pub(crate) mod append;
mod audit_line;
pub(crate) mod backend;
pub(crate) mod checks;
pub(crate) mod deadline;
mod defaults;
pub(crate) mod failure;
pub(crate) mod limits;
pub(crate) mod members;
pub(crate) mod permit;
mod queries;
pub(crate) mod range;
pub(crate) mod rights;
pub(crate) mod schedule;
