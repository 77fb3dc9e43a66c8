//! The limits on the memory of a shard's strings and collections.

use crate::api::collection::CollectionRefusal;
use crate::api::error::{Stop, StringRefusal};
use crate::api::limits::{COLLECTIONS_BYTES_MAX, STRINGS_BYTES_MAX};
use crate::data::key_value::Charges;
use crate::data::stream::Stream;
use crate::shard::state::State;

use super::context::ApplyContext;

impl State {
    /// What the strings count against [`STRINGS_BYTES_MAX`].
    pub fn strings_bytes(&self) -> u64 {
        self.charges.strings as u64
    }

    /// What the collections count against [`COLLECTIONS_BYTES_MAX`].
    pub fn collections_bytes(&self) -> u64 {
        self.charges.collections as u64
    }
}

impl ApplyContext<'_> {
    /// Refuses a command that would exceed a limit. What it frees is charged now.
    pub(super) fn check_room(&self, added: Charges, freed: Charges) -> Result<(), Stop> {
        let after = self.state.charges + added - freed;
        if after.strings > STRINGS_BYTES_MAX {
            return Err(StringRefusal::Full.into());
        }
        if after.collections > COLLECTIONS_BYTES_MAX {
            return Err(CollectionRefusal::Full.into());
        }
        Ok(())
    }

    /// What a key is charged now.
    pub(super) fn charges_of(&self, key: &[u8]) -> Charges {
        self.state.stream(key).map(Stream::charges).unwrap_or_default()
    }
}
