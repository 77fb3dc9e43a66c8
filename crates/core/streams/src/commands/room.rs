//! The limits on the memory of a shard's strings and collections.

use crate::api::collection::CollectionRefusal;
use crate::api::error::{Refusal, Stop, StringRefusal};
use crate::api::settings::ValueLimits;
use crate::data::values::charges::Charges;
use crate::data::values::collection::size;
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
    pub fn value_limits(&self) -> ValueLimits {
        self.settings.value_limits.unwrap_or(self.budgets.value_limits)
    }

    pub(crate) fn charges_max(&self) -> Charges {
        let ValueLimits { strings_bytes, collections_bytes } = self.value_limits();
        Charges { strings: size(strings_bytes), collections: size(collections_bytes) }
    }

    /// The memory limits plus the allowed overshoot, for a command that can no longer be refused as a
    /// whole.
    pub(crate) fn charges_with_overshoot(&self) -> Charges {
        let bytes = self.budgets.overshoot_bytes;
        self.charges_max() + Charges { strings: bytes, collections: bytes }
    }

    /// Returns a refusal if the charge for strings or for collections exceeds its limit in `most`.
    pub(crate) fn check_charges(&self, charges: Charges, most: Charges) -> Result<(), Refusal> {
        let chosen = self.settings.value_limits;
        if charges.strings > most.strings {
            let refusal = chosen.map(|it| Refusal::StringsFull { bytes_max: it.strings_bytes });
            return Err(refusal.unwrap_or(Refusal::String(StringRefusal::Full)));
        }
        if charges.collections > most.collections {
            let refusal =
                chosen.map(|it| Refusal::CollectionsFull { bytes_max: it.collections_bytes });
            return Err(refusal.unwrap_or(Refusal::Collection(CollectionRefusal::Full)));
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
        let most = state.charges_max().max(state.charges).max(state.running.charges_granted);
        Ok(state.check_charges(state.charges + added - freed, most)?)
    }

    /// The bytes that a key now counts against the memory limits for strings and collections.
    pub(super) fn charges_of(&self, key: &[u8]) -> Charges {
        self.state.key(key).map(|it| it.charges(self.state.rules)).unwrap_or_default()
    }
}
