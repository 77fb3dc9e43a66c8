//! Checks the order of the requests of one client, which pipelines them and alone writes to its keys. A read sees the
//! client's earlier writes and no later one, and whoever gets a message or an entry finds what was written before it.
//!
//! A request's *position* is its index in the history. Each write stores its position.

use crate::history::Outcome;

/// One request. Reads without a reply are [`Op::Other`].
#[derive(Clone, Debug)]
pub enum Op {
    Write { key: usize, outcome: Outcome<()> },
    Read { key: usize, found: Option<usize> },
    Other,
}

/// What another client has read after it got a message or an entry.
#[derive(Clone, Copy, Debug)]
pub struct Receipt {
    /// The position of the PUBLISH or the XADD.
    pub position: usize,
    pub key: usize,
    pub found: Option<usize>,
}

/// Returns the first violation, if there is one. `receipts` are in the order in which the messages arrived.
pub fn check(ops: &[Op], receipts: &[Receipt]) -> Option<String> {
    for (position, op) in ops.iter().enumerate() {
        if let Op::Read { key, found } = *op
            && (found > Some(position) || is_stale(&ops[..position], key, found))
        {
            return Some(format!(
                "request {position} of a pipelining client reads the write {found:?} of key {key}"
            ));
        }
    }
    if let Some(pair) = receipts.windows(2).find(|pair| pair[0].position >= pair[1].position) {
        return Some(format!("a message overtakes an earlier one: {pair:?}"));
    }
    first_early(ops, receipts).map(|it| format!("a message overtakes an earlier write: {it:?}"))
}

/// Returns the first violation among the reads of strings that followed an entry, in any shard.
pub fn check_appends(ops: &[Op], receipts: &[Receipt]) -> Option<String> {
    first_early(ops, receipts).map(|it| format!("an append overtakes an earlier write: {it:?}"))
}

fn first_early<'a>(ops: &[Op], receipts: &'a [Receipt]) -> Option<&'a Receipt> {
    receipts.iter().find(|it| is_stale(&ops[..it.position], it.key, it.found))
}

/// Whether the `earlier` requests have certainly replaced a value. A write without a reply may happen at any time.
fn is_stale(earlier: &[Op], key: usize, found: Option<usize>) -> bool {
    let is_acknowledged = |op: &Op| matches!(op, Op::Write { key: written, outcome: Outcome::Ok(()) } if *written == key);
    let may_be_late = matches!(
        found.and_then(|it| earlier.get(it)),
        Some(Op::Write { outcome: Outcome::Unknown, .. })
    );
    found < earlier.iter().rposition(is_acknowledged) && !may_be_late
}
