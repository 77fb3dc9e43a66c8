//! The encoding of a leader's restriction of a command.
//!
//! ```text
//! node | count | closed key ... | admits groups u8 | admits consumers u8 | count | (key | pending | blocked) ...
//! ```

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use bytes::Bytes;

use super::encoded::{Encoded, records};
use super::primitives::{Decoder, Put};
use crate::api::error::Fault;
use crate::api::restriction::{Intake, Restriction};

records! {
    Restriction { node, closed_keys, admits_groups, admits_consumers, intakes }
    Intake { pending, blocked }
}

impl Encoded for NodeId {
    fn put(&self, to: &mut impl Put) {
        to.put_number(self.0);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        from.number().map(Self)
    }
}

impl Encoded for BTreeSet<Bytes> {
    fn put(&self, to: &mut impl Put) {
        to.put_size(self.len());
        self.iter().for_each(|key| key.put(to));
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let keys = Vec::<Bytes>::read(from)?;
        let is_ascending = keys.is_sorted_by(|one, next| one < next);
        if is_ascending { Ok(Self::from_iter(keys)) } else { Err(from.damaged("order of keys")) }
    }
}

impl Encoded for BTreeMap<Bytes, Intake> {
    fn put(&self, to: &mut impl Put) {
        Vec::from_iter(self.clone()).put(to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let pairs = Vec::<(Bytes, Intake)>::read(from)?;
        let is_ascending = pairs.is_sorted_by(|(one, _), (next, _)| one < next);
        if is_ascending { Ok(Self::from_iter(pairs)) } else { Err(from.damaged("order of keys")) }
    }
}
