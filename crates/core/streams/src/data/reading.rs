//! Reading the entries of a stream, within the limits of one request.

pub(crate) mod budget;
pub(crate) mod range;
pub(crate) mod resp_size;
pub(crate) mod walk;
