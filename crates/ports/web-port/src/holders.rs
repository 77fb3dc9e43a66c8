//! Limits the open responses for holders of access tokens, so that they leave room for users, and for each other.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use port_common::failure::{CallFailure, Code};

use crate::limits::HOLDER_RESPONSES_MAX;

pub(super) struct Holders {
    responses_max: usize,
    open: Arc<Mutex<Open>>,
}

#[derive(Default)]
struct Open {
    total: usize,
    by_holder: HashMap<String, usize>,
}

/// Counts as an open response until it is dropped.
pub(super) struct HolderPlace {
    holder: String,
    open: Arc<Mutex<Open>>,
}

impl Holders {
    pub(super) fn new(responses_max: usize) -> Self {
        Self { responses_max, open: Arc::default() }
    }

    pub(super) fn take_place(&self, holder: String) -> Result<HolderPlace, CallFailure> {
        let refuse =
            |message| Err(CallFailure::refused(Code::ResourceExhausted, "TOO_MANY_CALLS", message));
        let mut open = self.open.lock();
        if open.total >= self.responses_max {
            return refuse(
                "holders of tokens have their whole share of this node; try another node, or raise limits.connections_max",
            );
        }
        let own = open.by_holder.entry(holder.clone()).or_default();
        if *own >= HOLDER_RESPONSES_MAX.min(self.responses_max.div_ceil(2)) {
            return refuse(
                "the subject of this token has too many open requests; give each visitor a token of their own",
            );
        }
        *own += 1;
        open.total += 1;
        Ok(HolderPlace { holder, open: self.open.clone() })
    }
}

impl Drop for HolderPlace {
    fn drop(&mut self) {
        let mut open = self.open.lock();
        open.total -= 1;
        match open.by_holder.get_mut(&self.holder) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(open.by_holder.remove(&self.holder)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_holder_takes_all_places_and_none_is_remembered_afterwards() {
        let holders = Holders::new(4);
        let places =
            ["ada", "ada", "ada", "ben", "cy", "dan"].map(|it| holders.take_place(it.into()));
        assert_eq!(places.map(|it| it.is_ok()), [true, true, false, true, true, false]);
        let open = holders.open.lock();
        assert_eq!((open.total, open.by_holder.len()), (0, 0));
    }
}
