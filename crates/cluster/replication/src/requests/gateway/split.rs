//! How a gateway follows a split of its shard. Once split, the shard refuses every request that was
//! routed by the old map. The gateway then sends nothing new, and waits until it knows the outcome of
//! each command that it has sent. It passes the unexecuted requests to the gateways of the new map, in
//! order. Only then are the requests of the node's clients routed by the new map.

use base::ShardId;
use streams::command::Command;

use super::handle::Request;
use super::{Gateway, PendingWrite, to_index};

impl Gateway {
    /// Whether new requests must wait until the node has switched to the shard map that follows a split.
    pub(super) fn is_paused(&self) -> bool {
        self.is_map_outdated || self.next_map.is_some()
    }

    /// Switches the node's routing to the shard map that follows a split. Does nothing until that map is
    /// known and no caller waits for a command that may still be applied, or for a read from the store.
    pub(super) fn follow_split(&mut self) {
        let is_settled = |write: &PendingWrite| write.waiter.is_none() || write.awaits_next_map;
        let numbered = to_index(self.never_sent - self.lowest);
        if self.next_map.is_none() || !self.writes.range(..numbered).all(is_settled) {
            return;
        }
        if !self.reads.held_back.is_empty() {
            return;
        }
        let next = self.next_map.take().expect("it was just checked");
        let routing = self.setup.routing.clone();
        let old = self.setup.shard;
        routing.change(|table| {
            self.accept_queued(None);
            let new = ShardId(table.map.len());
            self.is_map_outdated = false;
            table.map = next.map;
            table.gateways.push(next.new);
            self.splits = Some(table.map.splits_of(old));
            self.take_requests().into_iter().for_each(|it| table.send_after_split(old, new, it));
        });
    }

    /// Removes the requests that no shard has executed. Commands keep their order.
    fn take_requests(&mut self) -> Vec<Request> {
        let numbered = to_index(self.never_sent - self.lowest);
        let mut requests = Vec::new();
        for (at, write) in self.writes.iter_mut().enumerate() {
            // An expired command keeps its number in use until the shard has answered it.
            if at < numbered && !write.awaits_next_map {
                continue;
            }
            let command = std::mem::replace(&mut write.command, Command::Void);
            let send_state = std::mem::take(&mut write.send_state);
            if let Some(answer) = write.waiter.take() {
                let turn = std::mem::take(&mut write.turn);
                requests.push(Request::Write { command, answer, send_state, turn });
            }
            self.setup.budget.give_back(std::mem::take(&mut write.charged_bytes));
            write.answered = true;
        }
        self.writes.truncate(numbered);
        self.count_requests();
        self.drop_answered();
        requests.extend(self.reads.take_requests());
        requests
    }

    /// How many times this gateway's shard has been split, according to the shard map that routed the
    /// gateway's requests.
    pub(super) fn splits(&mut self) -> u16 {
        let routing = &self.setup.routing;
        let shard = self.setup.shard;
        *self.splits.get_or_insert_with(|| routing.table().map.splits_of(shard))
    }
}
