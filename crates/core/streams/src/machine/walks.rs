//! Bounds the time of a transaction or script whose steps walk through the same items again and again. The longest walk
//! through a group, a stream or the keys of the shard is free, since a single command may make it. Only data that all
//! replicas agree on decides.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::api::command::costs::{Visits, Work};
use crate::api::command::{Command, DeliveryCommand, References, Step, StreamCommand};
use crate::api::query::Query;
use crate::api::rules::Behaviour;
use crate::shard::state::State;

/// Looking at so many items takes as long as changing one.
const SEEN_PER_ITEM: u64 = 8;

/// The pending entries that XAUTOCLAIM looks at for each one that it may claim.
const SEEN_PER_CLAIM: u64 = 10;

/// The entries that a trim with ACKED skips in one step.
const KEPT_PER_ITEM: u64 = 100;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Walked {
    Group { key: Bytes, group: Bytes },
    Stream(Bytes),
    Keys,
}

pub(super) struct Walk {
    through: Walked,
    items: u64,
}

/// The walks of one transaction or script.
#[derive(Default)]
pub(super) struct Walks {
    longest: BTreeMap<Walked, u64>,
    repeated_items: u64,
}

impl Walks {
    /// Returns the items of all walks so far that were not free.
    pub(super) fn add(&mut self, walk: Walk) -> u64 {
        let longest = self.longest.entry(walk.through).or_default();
        self.repeated_items += walk.items.min(*longest);
        *longest = walk.items.max(*longest);
        self.repeated_items
    }
}

impl State {
    /// Whether the steps of a transaction would repeat too much, as the shard is now.
    pub(super) fn repeats_too_much(&self, steps: &[Step]) -> bool {
        let mut walks = Walks::default();
        let mut all = steps.iter().filter_map(|it| self.rebuild(it).or_else(|| self.search(it)));
        all.any(|walk| walks.add(walk) > self.budgets.repeated_items)
    }

    /// The walk of a step that may change all pending and blocked entries.
    pub(super) fn rebuild(&self, step: &Step) -> Option<Walk> {
        let Step::Command(command) = step else { return None };
        match (command, command.costs().work) {
            (_, Work::Group { key, group }) => self.walk_in_group(key, group, |all| all),
            (Command::Stream(StreamCommand::SetId { key, .. }), _) => self.walk_in_stream(key, 1),
            _ => None,
        }
    }

    /// The walk of a step that may look at much more than it returns or removes.
    fn search(&self, step: &Step) -> Option<Walk> {
        match step {
            Step::Query(Query::Keys { .. }) => {
                self.walk(self.keys_count() / SEEN_PER_ITEM, || Walked::Keys)
            }
            Step::Query(Query::Scan { count, .. }) => {
                self.walk(self.keys_count().min(*count) / SEEN_PER_ITEM, || Walked::Keys)
            }
            Step::Query(Query::PendingRange { key, group, min_idle_ms: 1.., .. }) => {
                self.walk_in_group(key, group, |all| all / SEEN_PER_ITEM)
            }
            Step::Query(_) => None,
            Step::Command(Command::Delivery(DeliveryCommand::AutoClaim(claim))) => {
                let seen_max = claim.count.saturating_mul(SEEN_PER_CLAIM);
                self.walk_in_group(&claim.key, &claim.group, |it| it.min(seen_max) / SEEN_PER_ITEM)
            }
            Step::Command(command) => match command.costs().visits {
                // Behind many unfinished entries, most appends with `~` skip their trim.
                Visits::Trim(_, trim) if trim.approximate && command.appends().is_some() => None,
                Visits::Trim(key, trim) if trim.references == References::Acked => {
                    self.walk_in_stream(key, KEPT_PER_ITEM)
                }
                _ => None,
            },
        }
    }

    /// `items` turns the number of the group's pending and blocked entries into the items of the walk.
    fn walk_in_group(
        &self,
        key: &Bytes,
        group: &Bytes,
        items: impl FnOnce(u64) -> u64,
    ) -> Option<Walk> {
        let items = items(self.items_before(Work::Group { key, group }));
        self.walk(items, || Walked::Group { key: key.clone(), group: group.clone() })
    }

    fn walk_in_stream(&self, key: &Bytes, entries_per_item: u64) -> Option<Walk> {
        let entries_count = self.items_before(Work::Keys(std::slice::from_ref(key)));
        self.walk(entries_count / entries_per_item, || Walked::Stream(key.clone()))
    }

    fn walk(&self, items: u64, through: impl FnOnce() -> Walked) -> Option<Walk> {
        (items > 0 && self.rules.has(Behaviour::BoundedWalks))
            .then(|| Walk { through: through(), items })
    }
}
