//! `FormatError`: the error that every decoder of the store's keys and records returns for invalid
//! bytes.

/// Why stored bytes are invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub(crate) struct FormatError(pub(crate) &'static str);
