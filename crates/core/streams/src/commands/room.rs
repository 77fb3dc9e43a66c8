//! The limits on the memory of a shard's strings and collections.

use crate::api::collection::CollectionRefusal;
use crate::api::error::{Refusal, Stop, StringRefusal};
use crate::data::stream::Stream;
use crate::data::values::key_value::Charges;
use crate::shard::state::State;

use super::context::ApplyContext;

impl State {
    /// The bytes that the shard's strings count against their memory limit.
    pub fn strings_bytes(&self) -> u64 {
        self.charges.strings as u64
    }

    /// The bytes that the shard's collections count against their memory limit.
    pub fn collections_bytes(&self) -> u64 {
        self.charges.collections as u64
    }

    /// The memory limits for the shard's strings and for its collections.
    pub(crate) fn charges_max(&self) -> Charges {
        Charges { strings: self.budgets.strings_bytes, collections: self.budgets.collections_bytes }
    }

    /// The memory limits plus the allowed overshoot, for a command that can no longer be refused as a
    /// whole.
    pub(crate) fn charges_with_overshoot(&self) -> Charges {
        let bytes = self.budgets.overshoot_bytes;
        self.charges_max() + Charges { strings: bytes, collections: bytes }
    }
}

impl Charges {
    /// Returns a refusal if the charge for strings or for collections exceeds its limit in `most`.
    pub(crate) fn check_within(self, most: Self) -> Result<(), Refusal> {
        if self.strings > most.strings {
            return Err(Refusal::String(StringRefusal::Full));
        }
        if self.collections > most.collections {
            return Err(Refusal::Collection(CollectionRefusal::Full));
        }
        Ok(())
    }
}

impl ApplyContext<'_> {
    /// Refuses a command that would raise the memory charged for strings or collections above its limit.
    /// `added` is the charge for what the command writes, `freed` the present charge for what it
    /// replaces.
    pub(super) fn check_room(&self, added: Charges, freed: Charges) -> Result<(), Stop> {
        let state = &*self.state;
        let most = state.charges_max().max(state.charges).max(state.charges_granted);
        Ok((state.charges + added - freed).check_within(most)?)
    }

    /// The bytes that a key now counts against the memory limits for strings and collections.
    pub(super) fn charges_of(&self, key: &[u8]) -> Charges {
        self.state.stream(key).map(Stream::charges).unwrap_or_default()
    }
}
