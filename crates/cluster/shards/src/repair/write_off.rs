//! Removes the blocks that every replica of a shard has lost, at an operator's request.
//!
//! | the shard | the write-off |
//! |---|---|
//! | has a running majority | is a command in its log |
//! | is stuck | is stored by the meta group, and follows the last log entry that any replica can apply |
//!
//! ```text
//! reply with a position   1; 0 if there is no replica, 1 if it runs, 2 if it is stuck; index u64
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId, majority_of};
use bytes::{BufMut, Bytes, BytesMut};
use replica::runtime::types::{DecodeError, FieldReader};
use replica::state::ranges_of;
use replication::peers::router::Router;
use replication::peers::router::call::{IncomingCall, Method};
use shard_api::{AdminError, Turn, format};
use streams::command::{Command, ShardCommand};
use streams::lost::LostEntries;
use streams::reply::Reply;
use topology::{Meta, MetaCommand, WRITE_OFF_RANGES_MAX, WriteOff};

use crate::local::groups::Groups;
use crate::local::intake::Intake;
use crate::repair::keeper::ReplicaKeeper;
use crate::repair::unrepaired::Unrepaired;

const CALL_TIMEOUT: Duration = Duration::from_secs(4);

/// How far a node's replica of a shard has applied the log, and whether it is stuck there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    /// The node is waiting for a peer's checkpoint of the shard.
    NoReplica,
    Running(u64),
    Stuck(u64),
}

/// A replica has stopped at a lost block, and the repairer has yet to find out where.
#[derive(Debug, thiserror::Error)]
#[error("it is still examining the damage: try again in a few seconds")]
struct Examining;

/// Writes off (accepts as permanently lost) the blocks that this node's repairer could not get from any
/// peer.
pub(crate) struct WriteOffs {
    pub(crate) groups: Arc<Groups>,
    pub(crate) router: Arc<Router>,
    pub(crate) intake: Arc<Intake>,
    pub(crate) keeper: Arc<ReplicaKeeper>,
}

impl WriteOffs {
    /// Writes off the blocks that every replica has lost, and returns the stream entries that were in
    /// them. With `is_dry_run`, makes all checks but changes nothing.
    pub(crate) async fn run(&self, is_dry_run: bool) -> Result<Vec<LostEntries>, AdminError> {
        let meta = self.groups.current_meta().await.map_err(AdminError::refused)?;
        let mut confirmed = Vec::new();
        for (shard, unrepaired) in self.keeper.unrepaired.all() {
            if !unrepaired.entries.is_empty() {
                let positions = self.confirm(&meta, shard, &unrepaired).await?;
                confirmed.push((shard, unrepaired, positions));
            }
        }
        let mut entries = Vec::new();
        for (shard, unrepaired, positions) in confirmed {
            if !is_dry_run {
                let decided = self.decide(&meta, shard, &unrepaired, &positions).await;
                // An earlier shard has changed.
                let is_first = entries.is_empty();
                decided.map_err(|why| if is_first { why } else { AdminError::unknown(why) })?;
            }
            entries.extend(unrepaired.entries);
        }
        Ok(entries)
    }

    /// Fails unless every replica has confirmed the loss. Returns their positions.
    async fn confirm(
        &self,
        meta: &Meta,
        shard: ShardId,
        unrepaired: &Unrepaired,
    ) -> Result<BTreeMap<NodeId, Position>, AdminError> {
        let me = self.router.me().node;
        let refused = |node: NodeId, why: &dyn std::fmt::Display| {
            AdminError::Refused(format!(
                "node {node} has not confirmed that its replica of shard {shard} lacks the blocks: \
                 {why}"
            ))
        };
        let own = self.position(shard).map_err(|why| refused(me, &why))?;
        let mut positions = BTreeMap::from([(me, own)]);
        for peer in format::members(meta).filter(|it| *it != me && meta.holds(*it, shard)) {
            if !self.router.is_connected(peer) {
                return Err(refused(peer, &"start it, or replace it if it is lost for good"));
            }
            if !unrepaired.confirmed_by.contains(&peer) {
                return Err(refused(peer, &"it may still supply them; see `weir status`"));
            }
            let call = self.router.call(peer, shard, Method::Position, Bytes::new(), CALL_TIMEOUT);
            let reply = call.await.map_err(|why| refused(peer, &why))?;
            positions
                .insert(peer, Position::decode(&reply.head).map_err(|why| refused(peer, &why))?);
        }
        Ok(positions)
    }

    async fn decide(
        &self,
        meta: &Meta,
        shard: ShardId,
        unrepaired: &Unrepaired,
        positions: &BTreeMap<NodeId, Position>,
    ) -> Result<(), AdminError> {
        let voters = meta.placements().get(&shard).map(|it| it.voters.clone()).unwrap_or_default();
        let runs = |voter: &&NodeId| matches!(positions.get(voter), Some(Position::Running(_)));
        let has_majority = voters.iter().filter(runs).count() >= majority_of(voters.len());
        let after_index = positions.values().filter_map(|it| it.index()).max().unwrap_or(0);
        for blocks in unrepaired.blocks.chunks(WRITE_OFF_RANGES_MAX) {
            if has_majority {
                let command = Command::Shard(ShardCommand::WriteOff(blocks.to_vec()));
                match self.intake.write(shard, command, Turn::default()).await {
                    Ok(Reply::Count(_)) => {}
                    Ok(other) => return Err(AdminError::unknown(format!("{other:?}"))),
                    Err(error) => {
                        return Err(AdminError::unknown(format!("shard {shard}: {error}")));
                    }
                }
            } else {
                let write_off = WriteOff { shard, after_index, blocks: ranges_of(blocks) };
                self.groups.propose(MetaCommand::WriteOff(write_off)).await?;
            }
        }
        for entries in &unrepaired.entries {
            tracing::warn!(%shard, %entries, "wrote off entries that every replica has lost");
        }
        Ok(())
    }

    fn position(&self, shard: ShardId) -> Result<Position, Examining> {
        let Some(shards) = self.groups.shards() else { return Ok(Position::NoReplica) };
        if let Some(group) = shards.group(shard) {
            return Ok(Position::Running(group.replica.applied().map_or(0, |it| it.index)));
        }
        if shards.needed_parts(shard).is_empty() {
            return Ok(Position::NoReplica);
        }
        let unrepaired = self.keeper.unrepaired.all().remove(&shard);
        unrepaired.and_then(|it| it.stuck_after).map(Position::Stuck).ok_or(Examining)
    }

    /// Answers a peer's request for the position of this node's replica.
    pub(crate) fn serve(&self, call: IncomingCall) {
        call.responder.send_result(self.position(call.shard).map(Position::encode));
    }
}

impl Position {
    fn index(self) -> Option<u64> {
        match self {
            Self::NoReplica => None,
            Self::Running(index) | Self::Stuck(index) => Some(index),
        }
    }

    fn encode(self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u8(1);
        out.put_u8(match self {
            Self::NoReplica => 0,
            Self::Running(_) => 1,
            Self::Stuck(_) => 2,
        });
        out.put_u64_le(self.index().unwrap_or(0));
        out.freeze()
    }

    fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = FieldReader::new("position of a replica", bytes);
        reader.version()?;
        let position = match (reader.u8()?, reader.u64()?) {
            (0, _) => Self::NoReplica,
            (1, index) => Self::Running(index),
            (2, index) => Self::Stuck(index),
            _ => return Err(reader.error("an unknown state")),
        };
        reader.end()?;
        Ok(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_has_the_documented_bytes() {
        assert_eq!(Position::Stuck(7).encode()[..], [1, 2, 7, 0, 0, 0, 0, 0, 0, 0]);
        for position in [Position::NoReplica, Position::Running(1), Position::Stuck(u64::MAX)] {
            assert_eq!(Position::decode(&position.encode()).unwrap(), position);
        }
        assert!(Position::decode(&[1, 3, 0, 0, 0, 0, 0, 0, 0, 0]).is_err());
    }

    #[test]
    fn fuzz_positions() {
        let corpus = [Position::NoReplica, Position::Running(7), Position::Stuck(9)]
            .map(|it| it.encode().to_vec());
        fuzz::feed_varied("positions", 5_000, &corpus, |bytes| Position::decode(bytes).is_ok());
    }
}
