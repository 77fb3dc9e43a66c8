//! The encoding of a leader's restriction of a command.
//!
//! ```text
//! node | count | closed key ... | admits groups u8 | flags u8 | count | (key | pending | blocked) ...
//! flags   1: admits consumers; 2, from format 16: refuses surplus ids; 4, from format 17: refuses more outcomes
//! ```

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use bytes::Bytes;

use super::encoded::{Encoded, records};
use super::primitives::{Decoder, Put};
use crate::api::error::Fault;
use crate::api::restriction::{Intake, Restriction};

/// The values of `admits_consumers`, `admits_surplus_ids` and `admits_outcomes`, in the order of their flags.
const FLAGS: [(bool, bool, bool); 8] = [
    (false, true, true),
    (true, true, true),
    (false, false, true),
    (true, false, true),
    (false, true, false),
    (true, true, false),
    (false, false, false),
    (true, false, false),
];

records! {
    Intake { pending, blocked }
}

impl Encoded for Restriction {
    fn put(&self, to: &mut impl Put) {
        self.node.put(to);
        self.closed_keys.put(to);
        self.admits_groups.put(to);
        to.put_choice(
            &FLAGS,
            &(self.admits_consumers, self.admits_surplus_ids, self.admits_outcomes),
        );
        self.intakes.put(to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let node = Encoded::read(from)?;
        let closed_keys = Encoded::read(from)?;
        let admits_groups = Encoded::read(from)?;
        let (admits_consumers, admits_surplus_ids, admits_outcomes) = from.choice(&FLAGS)?;
        let intakes = Encoded::read(from)?;
        Ok(Self {
            node,
            closed_keys,
            admits_groups,
            admits_consumers,
            admits_surplus_ids,
            admits_outcomes,
            intakes,
        })
    }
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
        read_ascending(from, |key: &Bytes| key).map(Self::from_iter)
    }
}

impl Encoded for BTreeMap<Bytes, Intake> {
    fn put(&self, to: &mut impl Put) {
        to.put_size(self.len());
        for (key, intake) in self {
            key.put(to);
            intake.put(to);
        }
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        read_ascending(from, |(key, _): &(Bytes, Intake)| key).map(Self::from_iter)
    }
}

fn read_ascending<T: Encoded>(from: &mut Decoder, key: fn(&T) -> &Bytes) -> Result<Vec<T>, Fault> {
    let items = Vec::<T>::read(from)?;
    let is_ascending = items.is_sorted_by(|one, next| key(one) < key(next));
    if is_ascending { Ok(items) } else { Err(from.damaged("order of keys")) }
}
