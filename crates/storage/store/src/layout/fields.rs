//! The reader of stored keys and records, with the errors of this layout.

use std::ops::{Deref, DerefMut};

use super::FormatError;

/// Reads the fields of one key or record in turn.
pub(crate) struct Fields<'a>(base::Fields<'a, FormatError>);

impl<'a> Deref for Fields<'a> {
    type Target = base::Fields<'a, FormatError>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl DerefMut for Fields<'_> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.0
    }
}

impl<'a> Fields<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self(base::Fields::new(bytes, FormatError("too short")))
    }

    pub(crate) fn end(&self) -> Result<(), FormatError> {
        if self.rest().is_empty() { Ok(()) } else { Err(FormatError("too long")) }
    }
}
