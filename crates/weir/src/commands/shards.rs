//! `weir shards list`, and the dispatch of `weir shards`.

mod clock;
mod split;

use serde_json::{Value, json};
use weir_client::{NodeStatus, ShardSlots};

use super::cluster::Choice;
use super::listing::{Row, or_dash, print_rows};
use super::status;
use super::status::survey::Survey;
use super::status::surveyor::Surveyor;
use crate::cli::shards::Command;
use crate::command_error::CommandError;

pub(super) fn run(command: &Command) -> Result<(), CommandError> {
    match command {
        Command::Split(args) => split::run(args),
        Command::LowerClock(args) => clock::run(args),
        Command::List(args) => crate::runtime::block_on(async {
            let surveyor = Surveyor::connect(&args.cluster, Choice::Only).await?;
            let Survey { first, others, .. } = surveyor.survey().await?;
            print_rows(&rows(&first, &others), args.json);
            first.split.iter().map(status::split_note).for_each(crate::out::note);
            Ok(())
        }),
    }
}

/// A shard in the list.
struct ShardRow {
    shard: u32,
    slots: Option<ShardSlots>,
    leader: Option<u64>,
    nodes: Vec<u64>,
    keys: Option<u64>,
}

fn rows(first: &NodeStatus, others: &[NodeStatus]) -> Vec<ShardRow> {
    let row = |shard: u32, leader, nodes: &[u64]| {
        let replicas = others.iter().chain([first]).flat_map(|status| &status.shards);
        let newest =
            replicas.filter(|it| !it.meta && it.id == shard).max_by_key(|it| it.applied_index);
        ShardRow {
            shard,
            slots: first.slots.iter().find(|it| it.shard == shard).copied(),
            leader,
            nodes: nodes.to_vec(),
            keys: newest.and_then(|it| it.keys),
        }
    };
    if first.placements.is_empty() {
        let own = first.shards.iter().filter(|it| !it.meta);
        return own.map(|it| row(it.id, it.leader, &it.voters)).collect();
    }
    let placed = first.placements.iter().filter(|it| !it.meta);
    placed.map(|it| row(it.shard, it.leader, &it.voters)).collect()
}

impl Row for ShardRow {
    const HEAD: &[&str] = &["shard", "slots", "leader", "nodes", "keys"];
    const EMPTY: &str = "no shards";

    fn cells(&self) -> Vec<String> {
        vec![
            self.shard.to_string(),
            or_dash(self.slots.map(|it| format!("{}-{}", it.first_slot, it.last_slot))),
            or_dash(self.leader),
            self.nodes.iter().map(u64::to_string).collect::<Vec<_>>().join(", "),
            or_dash(self.keys),
        ]
    }

    fn json(&self) -> Value {
        json!({
            "shard": self.shard,
            "first_slot": self.slots.map(|it| it.first_slot),
            "last_slot": self.slots.map(|it| it.last_slot),
            "leader": self.leader,
            "nodes": self.nodes,
            "keys": self.keys,
        })
    }
}

#[cfg(test)]
mod tests {
    use weir_client::Shard;

    use super::*;

    #[test]
    fn the_shards_of_an_earlier_version_are_listed_without_slots_and_keys() {
        let shard = Shard { leader: Some(2), voters: vec![1, 2, 3], ..Shard::default() };
        let shards = vec![shard, Shard { id: 65_535, meta: true, ..Shard::default() }];
        let rows = rows(&NodeStatus { shards, ..NodeStatus::default() }, &[]);
        let cells: Vec<_> = rows.iter().map(Row::cells).collect();
        assert_eq!(cells, [["0", "-", "2", "1, 2, 3", "-"]]);
    }
}
