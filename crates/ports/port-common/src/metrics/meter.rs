//! Counts writes and notes group reads on their way to the shards. It never answers a request itself.

use std::sync::Arc;

use shard_api::{Pending, Subscription};
use streams::command::{Command, DeliveryCommand, ReadGroup};
use streams::query::Query;

use super::busiest::Busiest;
use super::observations::observer_of;
use super::read_streams::ReadStreams;
use super::refusals::observe_outcome;

/// All ports of a node share one meter, so they are counted alike.
#[derive(Clone, Default)]
pub struct Meter {
    pub(super) read_streams: Arc<ReadStreams>,
    pub(super) busiest: Arc<Busiest>,
}

impl Meter {
    /// Counts a command that `propose` sends on, and its outcome.
    pub(crate) fn write(
        &self,
        command: Command,
        propose: impl FnOnce(Command) -> Pending,
    ) -> Pending {
        command.count_appends(|key, count| self.busiest.note(key, count));
        match &command {
            Command::Delivery(DeliveryCommand::Read(read)) => self.note_group_read(read),
            Command::Delivery(DeliveryCommand::Fetch(fetch)) => self.read_streams.note(&fetch.key),
            _ => {}
        }
        let observer = observer_of(&command);
        let count = command.requests_count() as u64;
        propose(command).observed(count, observer)
    }

    pub(crate) fn note_query(&self, query: &Query) {
        if let Query::WouldDeliver(read) = query {
            self.note_group_read(read);
        }
    }

    /// Counts the outcome of a subscription's standing read.
    pub(crate) fn observe(subscription: Subscription) -> Subscription {
        subscription.observed(|outcome| observe_outcome(1, outcome))
    }

    fn note_group_read(&self, read: &ReadGroup) {
        read.streams.iter().for_each(|(key, _)| self.read_streams.note(key));
    }
}
