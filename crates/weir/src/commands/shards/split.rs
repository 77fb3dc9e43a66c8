//! `weir shards split`: chooses the cuts, records one split after another, and waits for each.

use bytesize::ByteSize;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use serde_json::json;
use weir_client::{Client, Error, NodeStatus, ShardSlots};

use crate::cli::Cluster;
use crate::cli::shards::Split;
use crate::command_error::CommandError;
use crate::commands::cluster;
use crate::commands::node::{WATCH_EVERY, connect_to_all};
use crate::out;
use crate::runtime::block_on;

/// A recorded split counts as cancelled after this many consecutive statuses of a ready node
/// without it. A single status may lag behind the meta group.
const MISSING_MAX: u32 = 6;

const REMINDER: &str = "MULTI, RENAME and COPY need their keys in one shard: give such keys the \
                        same hash tag, as in {orders}:new";

const SCRIPTS_WARNING: &str = "warning: scripts have used keys that they don't declare. With several \
                               shards they fail, unless all their keys have the same hash tag";

pub(super) fn run(args: &Split) -> Result<(), CommandError> {
    let target = &args.common.cluster;
    block_on(async {
        let client = connect_to_all(target).await?;
        let bar = ProgressBar::new_spinner()
            .with_style(ProgressStyle::default_spinner())
            .with_finish(ProgressFinish::AndClear);
        let mut splitter = Splitter { target, client, bar, shown: String::new() };
        if args.cancel { splitter.cancel(args).await } else { splitter.split(args).await }
    })
}

struct Splitter<'a> {
    target: &'a Cluster,
    client: Client,
    bar: ProgressBar,
    /// The last step that was printed as a line of its own.
    shown: String,
}

impl Splitter<'_> {
    async fn split(&mut self, args: &Split) -> Result<(), CommandError> {
        let status = self.status().await?;
        if status.slots.len() == 1 && status.shards.iter().any(|it| it.cross_slot_uses > 0) {
            out::note(SCRIPTS_WARNING);
        }
        let whole = chosen(&status, args.shard)?;
        let cuts = cuts(whole, args.into, args.at)?;
        let shard = whole.shard;
        let mut parts = vec![shard];
        for (done, cut) in cuts.iter().enumerate() {
            let with_count = |error: CommandError| match done {
                0 => error,
                _ => error.with_context(&format!("after {done} of {} splits", cuts.len())),
            };
            let new = self.begin(shard, *cut, done > 0).await.map_err(with_count)?;
            self.wait_for(shard, *cut, new).await.map_err(with_count)?;
            parts.push(new);
        }
        let mut slots = self.status().await?.slots;
        slots.retain(|it| parts.contains(&it.shard));
        slots.sort_by_key(|it| it.first_slot);
        self.bar.finish_and_clear();
        for ShardSlots { shard, first_slot: first, last_slot: last } in slots {
            out::print(if args.common.json {
                json!({"shard": shard, "first_slot": first, "last_slot": last}).to_string()
            } else {
                format!("shard {shard} has slots {first}-{last}")
            });
        }
        out::note(REMINDER);
        Ok(())
    }

    /// Asks the cluster to record a split, and returns the new shard. Rebalancing after an earlier split may be
    /// moving `shard`. With `waits_for_move`, this waits for the move instead of failing.
    async fn begin(
        &mut self,
        shard: u32,
        cut: u32,
        waits_for_move: bool,
    ) -> Result<u32, CommandError> {
        let is_moving = |status: NodeStatus| {
            status.placements.iter().any(|it| it.shard == shard && !it.moving_to.is_empty())
        };
        let mut may_retry = waits_for_move;
        loop {
            match self.client.split_shard(shard, cut).await {
                Ok(new) => return Ok(new),
                // The move may have ended since the refusal, so one more attempt follows anyway.
                Err(Error::Refused(_)) if may_retry => may_retry = false,
                Err(error) => return Err(self.interrupted(&error, shard, cut)),
            }
            while is_moving(self.status().await?) {
                may_retry = true;
                self.show(format!("waiting until shard {shard} has moved"), 0);
                tokio::time::sleep(WATCH_EVERY).await;
            }
        }
    }

    /// Waits until a recorded split has ended and its new shard has a leader.
    async fn wait_for(&mut self, shard: u32, cut: u32, new: u32) -> Result<(), CommandError> {
        let mut missing = 0;
        loop {
            let status = self.client.brief_status().await;
            let status = status.map_err(|error| self.interrupted(&error, shard, cut))?;
            let split = status.split.as_ref().filter(|it| (it.shard, it.slot) == (shard, cut));
            let exists = status.slots.iter().any(|it| (it.shard, it.first_slot) == (new, cut));
            let is_led = status.placements.iter().any(|it| it.shard == new && it.leader.is_some());
            missing = if split.is_none() && !exists && status.ready { missing + 1 } else { 0 };
            match split {
                Some(split) => self.show(
                    format!("splitting shard {shard} at slot {cut}: {}", split.stage),
                    split.copied_bytes,
                ),
                None if exists && is_led => return Ok(()),
                None if exists => self.show(format!("waiting for a leader of shard {new}"), 0),
                None if missing >= MISSING_MAX => {
                    return Err(CommandError::request(format!(
                        "the split of shard {shard} at slot {cut} was cancelled"
                    )));
                }
                None => {}
            }
            tokio::time::sleep(WATCH_EVERY).await;
        }
    }

    async fn cancel(&mut self, args: &Split) -> Result<(), CommandError> {
        let status = self.status().await?;
        check_known(&status)?;
        let split = status.split.ok_or_else(|| CommandError::request("no split is under way"))?;
        let shard = split.shard;
        let cut = split.slot;
        if let Some(named) = args.shard.filter(|named| *named != shard) {
            return Err(CommandError::request(format!(
                "shard {named} is not being split; the split under way is that of shard {shard}"
            )));
        }
        self.client.cancel_split().await.map_err(|error| cluster::failed(self.target, &error))?;
        let mut status = self.status().await?;
        while let Some(split) = status.split.filter(|it| (it.shard, it.slot) == (shard, cut)) {
            self.show(format!("splitting shard {shard} at slot {cut}: {}", split.stage), 0);
            tokio::time::sleep(WATCH_EVERY).await;
            status = self.status().await?;
        }
        if status.slots.iter().any(|it| it.first_slot == cut) {
            return Err(CommandError::request(format!(
                "too late to cancel: shard {shard} has been cut; `weir shards list` shows the slots"
            )));
        }
        self.bar.finish_and_clear();
        out::print(if args.common.json {
            json!({"shard": shard, "cancelled": true}).to_string()
        } else {
            format!("the split of shard {shard} is cancelled")
        });
        Ok(())
    }

    async fn status(&self) -> Result<NodeStatus, CommandError> {
        self.client.brief_status().await.map_err(|error| cluster::failed(self.target, &error))
    }

    /// Converts the error of a call during a split. After an interruption it advises `--at`, because repeating
    /// the command without that option could start a second split.
    fn interrupted(&self, error: &Error, shard: u32, cut: u32) -> CommandError {
        match error {
            Error::Unknown(detail) | Error::Unavailable(detail) => CommandError::machine(format!(
                "interrupted: {detail}; continue with `weir shards split {shard} --at {cut}`"
            )),
            error => cluster::failed(self.target, error),
        }
    }

    /// Shows a step: beside a spinner on a terminal, otherwise once, as a line of its own.
    fn show(&mut self, step: String, copied_bytes: u64) {
        self.bar.set_message(match copied_bytes {
            0 => step.clone(),
            bytes => format!("{step}, {} copied", ByteSize(bytes)),
        });
        self.bar.tick();
        if self.bar.is_hidden() && self.shown != step {
            out::note(&step);
        }
        self.shown = step;
    }
}

/// Fails if the answering node has yet to learn the slots of the shards.
fn check_known(status: &NodeStatus) -> Result<(), CommandError> {
    if status.slots.is_empty() {
        let node = status.node_id;
        return Err(CommandError::machine(format!("node {node} is not ready; retry later")));
    }
    Ok(())
}

/// The shard to split, with the slots that it had before a split that is still under way. A
/// repeated command thus asks for the same cut.
fn chosen(status: &NodeStatus, named: Option<u32>) -> Result<ShardSlots, CommandError> {
    check_known(status)?;
    let mut all = status.slots.clone();
    if let Some(split) = &status.split
        && named != Some(split.new_shard)
        && let Some(at) = all.iter().position(|it| it.shard == split.new_shard)
    {
        let last = all.remove(at).last_slot;
        all.iter_mut().filter(|it| it.shard == split.shard).for_each(|it| it.last_slot = last);
    }
    let refused =
        |what: String| CommandError::request(format!("{what}; `weir shards list` lists them"));
    match (named, all.as_slice()) {
        (None, [only]) => Ok(*only),
        (None, _) => Err(refused(format!("name one of the {} shards", all.len()))),
        (Some(shard), _) => {
            let found = all.iter().find(|it| it.shard == shard);
            found.copied().ok_or_else(|| refused(format!("there is no shard {shard}")))
        }
    }
}

/// The first slots of the new shards, highest first, so that each key is copied at most once.
fn cuts(whole: ShardSlots, parts: u32, at: Option<u32>) -> Result<Vec<u32>, CommandError> {
    let ShardSlots { shard, first_slot: first, last_slot: last } = whole;
    let width = last - first + 1;
    match at {
        // The cluster checks the slot, because it also accepts that of a finished split.
        Some(slot) => Ok(vec![slot]),
        None if parts > width => Err(CommandError::request(format!(
            "shard {shard} has slots {first}-{last}, too few for {parts} shards"
        ))),
        None => Ok((1..parts).rev().map(|part| first + (part * width).div_ceil(parts)).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slots(shard: u32, first_slot: u32, last_slot: u32) -> ShardSlots {
        ShardSlots { shard, first_slot, last_slot }
    }

    #[test]
    fn cuts_make_equal_parts_from_the_upper_end() {
        assert_eq!(cuts(slots(0, 0, 16_383), 2, None).unwrap(), [8192]);
        assert_eq!(cuts(slots(0, 0, 16_383), 3, None).unwrap(), [10_923, 5462]);
        assert_eq!(cuts(slots(4, 10, 12), 3, None).unwrap(), [12, 11]);
        assert!(cuts(slots(4, 10, 12), 4, None).unwrap_err().to_string().contains("too few"));
    }

    #[test]
    fn a_command_that_is_repeated_during_a_split_chooses_the_same_slots() {
        let mut status = NodeStatus {
            slots: vec![slots(0, 0, 8191), slots(1, 8192, 16_383)],
            split: Some(weir_client::Split { new_shard: 1, slot: 8192, ..Default::default() }),
            ..NodeStatus::default()
        };
        assert_eq!(chosen(&status, None).unwrap(), slots(0, 0, 16_383));
        status.split = None;
        assert_eq!(chosen(&status, Some(0)).unwrap(), slots(0, 0, 8191));
        assert!(chosen(&status, None).unwrap_err().to_string().contains("one of the 2 shards"));
    }
}
