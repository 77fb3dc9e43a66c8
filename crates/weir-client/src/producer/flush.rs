//! Lets `Producer::flush` wait for the appends that were queued before it. Each flush ends a *round* of appends.

use std::collections::BTreeMap;

use tokio::sync::watch;

use crate::Error;

/// Clones share the rounds.
#[derive(Clone, Debug, Default)]
pub(super) struct Rounds(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    current: u64,
    /// The number of unanswered appends, for each round that has some.
    unanswered: BTreeMap<u64, usize>,
    /// The first error since the last flush whose append's future was dropped.
    unseen: Option<Error>,
}

/// Counts one append as unanswered until it is dropped.
#[derive(Debug)]
pub(super) struct Ticket {
    rounds: Rounds,
    round: u64,
}

impl Rounds {
    pub(super) fn ticket(&self) -> Ticket {
        let round = self.change(|state| {
            *state.unanswered.entry(state.current).or_default() += 1;
            state.current
        });
        Ticket { rounds: self.clone(), round }
    }

    pub(super) async fn flush(&self) -> Result<(), Error> {
        let next = self.change(|state| {
            state.current += 1;
            state.current
        });
        let are_answered = |state: &State| state.unanswered.range(..next).next().is_none();
        drop(self.0.subscribe().wait_for(are_answered).await);
        self.change(|state| state.unseen.take()).map_or(Ok(()), Err)
    }

    /// Makes a change that wakes no flush.
    fn change<T: Default>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut result = T::default();
        self.0.send_if_modified(|state| {
            result = change(state);
            false
        });
        result
    }
}

impl Ticket {
    /// Keeps an error that no future will return.
    pub(super) fn note_unseen(&self, error: Error) {
        self.rounds.change(|state| state.unseen = state.unseen.take().or(Some(error)));
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.rounds.0.send_if_modified(|state| {
            let count = state.unanswered.entry(self.round).or_insert(1);
            *count -= 1;
            *count == 0 && state.unanswered.remove(&self.round).is_some()
        });
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt;

    use super::*;
    use crate::Detail;

    #[test]
    fn a_flush_waits_only_for_earlier_appends_and_reports_an_unseen_error_once() {
        let rounds = Rounds::default();
        let earlier = rounds.ticket();
        let mut flush = pin!(rounds.flush());
        assert_eq!(flush.as_mut().now_or_never(), None);
        let later = rounds.ticket();
        let error = Error::Refused(Detail::new("no"));
        earlier.note_unseen(error.clone());
        drop(earlier);
        assert_eq!(flush.now_or_never(), Some(Err(error)));
        drop(later);
        assert_eq!(rounds.flush().now_or_never(), Some(Ok(())));
    }
}
