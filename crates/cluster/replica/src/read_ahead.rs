//! Reads ahead for the cursors of a data shard's replica, whether it leads or not, so that commands
//! find their blocks and pages in memory. No command waits for it. A failed fetch is left to
//! whoever needs the value.

use std::sync::Weak;

use futures::StreamExt;

use crate::fetch::{Fetcher, Unanswered};
use crate::machine::data::{CursorName, Data};
use crate::state::Replica;

/// The windows of a shard that are renewed at once.
const RENEWALS_MAX: usize = 4;

/// The most fetches for one read-ahead window. The first gets the window's first pages, the second their blocks
/// and the window's last page, and the third the rest.
const FETCHES_MAX: usize = 3;

/// Reads ahead for a replica's cursors whenever they need it, until the replica is dropped.
pub async fn run(replica: Weak<Replica<Data>>) {
    let due = replica.upgrade().map(|it| it.with(|data| data.cursors_due()));
    let Some(due) = due else { return };
    loop {
        due.notified().await;
        let Some(replica) = replica.upgrade() else { return };
        renew_due(&replica).await;
    }
}

/// Reads ahead for a replica: loads the evicted streams that are wanted, then renews the window of every
/// cursor that needs a new one.
pub(super) async fn renew_due(replica: &Replica<Data>) {
    for key in replica.with(Data::take_streams_to_load) {
        drop(Fetcher::new(replica).run(&[], |data| data.load_ahead(&key)).await);
    }
    let due = replica.with(Data::take_due_cursors);
    let renewals: Vec<_> =
        due.into_iter().map(|(name, bytes)| renew(replica, name, bytes)).collect();
    let mut renewals = futures::stream::iter(renewals).buffer_unordered(RENEWALS_MAX);
    while let Some(Ok(())) = renewals.next().await {
        // A window that is in memory already is renewed without any wait.
        tokio::task::coop::consume_budget().await;
    }
}

async fn renew(
    replica: &Replica<Data>,
    name: CursorName,
    read_bytes: u64,
) -> Result<(), Unanswered> {
    if replica.is_closed() {
        return Err(Unanswered::Closed);
    }
    let mut fetcher = Fetcher::new(replica);
    let begun = fetcher.with_held(|data| data.begin_renewal(name, read_bytes));
    let Some(renewal) = begun else { return Ok(()) };
    for _ in 0..FETCHES_MAX {
        let missing = fetcher.with_held(|data| data.missing_in(&renewal));
        if missing.is_empty() {
            break;
        }
        fetcher.fetch(missing).await?;
    }
    fetcher.with_held(|data| data.end_renewal(renewal));
    Ok(())
}
