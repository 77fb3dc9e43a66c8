//! The encoding of a leader's restriction of a command.
//!
//! ```text
//! node | count | closed key ... | admits groups u8 | flags u8 | count | (key | pending | blocked) ...
//! flags   1: admits consumers; 2, from format 16: refuses surplus ids; 4, from format 17: refuses more outcomes;
//!         8, from format 18: refuses to look ahead
//! ```

use std::collections::{BTreeMap, BTreeSet};

use base::NodeId;
use bytes::Bytes;

use super::encoded::{Encoded, records};
use super::primitives::{Decoder, Put};
use crate::api::error::Fault;
use crate::api::restriction::{Intake, Restriction};

const ADMITS_CONSUMERS: u8 = 1;
const REFUSES_SURPLUS_IDS: u8 = 2;
const REFUSES_OUTCOMES: u8 = 4;
const REFUSES_LOOK_AHEAD: u8 = 8;

records! {
    Intake { pending, blocked }
}

impl Encoded for Restriction {
    fn put(&self, to: &mut impl Put) {
        self.node.put(to);
        self.closed_keys.put(to);
        self.admits_groups.put(to);
        let flag_if = |is_set, flag| if is_set { flag } else { 0 };
        to.put_u8(
            flag_if(self.admits_consumers, ADMITS_CONSUMERS)
                | flag_if(!self.admits_surplus_ids, REFUSES_SURPLUS_IDS)
                | flag_if(!self.admits_outcomes, REFUSES_OUTCOMES)
                | flag_if(!self.admits_look_ahead, REFUSES_LOOK_AHEAD),
        );
        self.intakes.put(to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let node = Encoded::read(from)?;
        let closed_keys = Encoded::read(from)?;
        let admits_groups = Encoded::read(from)?;
        let flags = from.u8()?;
        if flags >= 2 * REFUSES_LOOK_AHEAD {
            return Err(from.damaged("unknown flag of a restriction"));
        }
        let intakes = Encoded::read(from)?;
        Ok(Self {
            node,
            closed_keys,
            admits_groups,
            admits_consumers: flags & ADMITS_CONSUMERS != 0,
            admits_surplus_ids: flags & REFUSES_SURPLUS_IDS == 0,
            admits_outcomes: flags & REFUSES_OUTCOMES == 0,
            admits_look_ahead: flags & REFUSES_LOOK_AHEAD == 0,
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
