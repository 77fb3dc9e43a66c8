//! `Held`: the entries that a consumer has yet to settle, with the signals that they are lost. No I/O.
//!
//! A token is also revoked if this very consumer gets its entry again. So a signal is set only if no newer delivery has
//! arrived after a short time.

use std::collections::{BTreeMap, HashSet, VecDeque};

use tokio::time::Instant;

use crate::{EntryId, Lost, limits};

#[derive(Default)]
pub(super) struct Held {
    /// The newest token of each entry, and its signal.
    by_id: BTreeMap<EntryId, (String, Lost)>,
    /// Revoked tokens, and when their entries count as lost.
    revoked: VecDeque<(Instant, HashSet<String>)>,
}

impl Held {
    /// Notes a delivery, and returns its signal.
    pub(super) fn add(&mut self, id: EntryId, token: &str) -> Lost {
        let (newest, lost) = self.by_id.entry(id).or_default();
        token.clone_into(newest);
        lost.clone()
    }

    pub(super) fn remove(&mut self, id: EntryId, token: &str) {
        if self.by_id.get(&id).is_some_and(|(newest, _)| newest == token) {
            self.by_id.remove(&id);
        }
    }

    pub(super) fn tokens(&self) -> Vec<String> {
        self.by_id.values().take(limits::WATCHED_TOKENS).map(|(token, _)| token.clone()).collect()
    }

    pub(super) fn revoke(&mut self, tokens: Vec<String>) {
        if !tokens.is_empty() {
            self.revoked.push_back((
                Instant::now() + limits::NEWER_DELIVERY_WITHIN,
                HashSet::from_iter(tokens),
            ));
        }
    }

    /// When [`Held::signal_next`] is due.
    pub(super) fn signal_at(&self) -> Option<Instant> {
        self.revoked.front().map(|(at, _)| *at)
    }

    pub(super) fn signal_next(&mut self) {
        let Some((_, tokens)) = self.revoked.pop_front() else { return };
        let lost = self.by_id.extract_if(.., |_, (token, _)| tokens.contains(token));
        lost.for_each(|(_, (_, lost))| lost.set());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_that_comes_again_to_its_consumer_is_not_lost() {
        let mut held = Held::default();
        let cancelled = held.add(EntryId::new(1, 0), "a");
        let late = held.add(EntryId::new(2, 0), "b");
        held.revoke(vec!["a".to_owned(), "b".to_owned()]);
        held.add(EntryId::new(2, 0), "c");
        held.remove(EntryId::new(2, 0), "b");
        held.signal_next();
        assert!(cancelled.is_set() && !late.is_set());
        assert_eq!(held.tokens(), ["c"]);
    }
}
