//! The limits on the pending entries that one reply lists.

use bytes::Bytes;

use crate::api::error::Refusal;
use crate::api::rules::Behaviour;
use crate::data::values::collection::size;
use crate::shard::view::View;

/// Limits the lines, and the bytes of consumer names, in all lists of pending entries of one reply.
pub(super) struct LineBudget<'a> {
    view: View<'a>,
    lines_left: usize,
    /// The size of the consumers' names listed so far.
    names_bytes: u64,
}

impl<'a> LineBudget<'a> {
    pub(super) fn new(view: View<'a>) -> Self {
        Self { view, lines_left: size(view.budgets().read_entries), names_bytes: 0 }
    }

    /// Takes the first `count` lines from `lines`, and charges them to the budget. Lines beyond the
    /// budget cause a refusal, or before rules V13 are left out.
    pub(super) fn take<T>(
        &mut self,
        lines: impl Iterator<Item = T>,
        count: u64,
        name: impl Fn(&T) -> &Bytes,
    ) -> Result<Vec<T>, Refusal> {
        let mut taken = Vec::new();
        for line in lines.take(size(count)) {
            self.names_bytes += name(&line).len() as u64;
            if self.lines_left == 0 || self.names_bytes > self.view.budgets().read_bytes {
                return if self.view.rules().has(Behaviour::WholeReplies) {
                    Err(Refusal::ReadTooLarge)
                } else {
                    Ok(taken)
                };
            }
            self.lines_left -= 1;
            taken.push(line);
        }
        Ok(taken)
    }
}
