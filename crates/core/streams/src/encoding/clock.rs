//! The list of keys with times ahead as bytes.

use crate::api::clock::{AheadPage, TimeAhead};
use crate::api::error::Fault;

use super::primitives::{Decoder, Put};

pub(super) fn put_ahead_page(to: &mut impl Put, page: &AheadPage) {
    to.put_number(page.ahead_ms);
    to.put_number(page.wrong_ms);
    to.put_list(&page.keys, |to, (key, time)| {
        to.put_bytes(key);
        to.put_choice(&TimeAhead::ALL, time);
    });
    to.put_number(page.next);
}

pub(super) fn read_ahead_page(from: &mut Decoder) -> Result<AheadPage, Fault> {
    Ok(AheadPage {
        ahead_ms: from.number()?,
        wrong_ms: from.number()?,
        keys: from.list(|from| Ok((from.bytes()?, from.choice(&TimeAhead::ALL)?)))?,
        next: from.number()?,
    })
}
