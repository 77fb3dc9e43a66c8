//! Counts the followers of a shard that have synced every write acknowledged before, for WAIT. Only
//! the shard's leader knows the number. After a change of leaders, the request is repeated at the
//! new one.
//!
//! ```text
//! request    followers wanted u32, timeout in ms u32
//! reply      followers u32, index up to which they have synced the log u64
//! ```
//!
//! Numbers are little-endian.

use std::sync::Arc;
use std::time::Duration;

use base::ShardId;
use bytes::{BufMut, Bytes, BytesMut};
use openraft::async_runtime::watch::WatchReceiver;
use replica::runtime::types::{DecodeError, FieldReader};
use shard_api::Unavailable;
use tokio::time::Instant;

use crate::group::shard::RaftGroup;
use crate::peers::router::Router;
use crate::peers::router::call::{Content, Method};
use crate::requests::barrier::confirm_by_heartbeat;

/// How long one request waits at a leader. After that, the sender checks again which node leads.
const ROUND: Duration = Duration::from_secs(1);

/// Additional time until the reply must have arrived: the leader first asks a majority, and all
/// nodes may be far away.
const SLACK: Duration = Duration::from_secs(2);

/// Pause between attempts.
const RETRY: Duration = Duration::from_millis(20);

/// How many followers have synced a shard's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acks {
    followers: usize,
    /// The followers have synced up to and including this log entry: the last one that the leader had applied
    /// when it received the request.
    index: u64,
}

/// Waits until `wanted` followers of a shard, and its leader, have synced every write acknowledged
/// before, or until the deadline. Returns how many followers have.
///
/// `group` returns the shard's group on this node, which may be replaced meanwhile.
pub async fn wait(
    router: Arc<Router>,
    shard: ShardId,
    group: impl Fn() -> Option<RaftGroup> + Send + Sync,
    voters: usize,
    wanted: usize,
    deadline: Option<Instant>,
) -> usize {
    let mut known = 0;
    loop {
        let left = deadline.map_or(ROUND, |at| at.saturating_duration_since(Instant::now()));
        match attempt(&router, shard, group().as_ref(), wanted, left.min(ROUND)).await {
            Ok(acks) if acks.followers >= wanted => return acks.followers,
            Ok(acks) => known = known.max(acks.followers),
            Err(why) => tracing::debug!(%shard, %why, "retrying the leader"),
        }
        if deadline.is_some_and(|at| Instant::now() >= at) {
            // Acknowledged writes are on a majority, whichever node leads.
            return known.max(voters / 2);
        }
        tokio::time::sleep(RETRY).await;
    }
}

/// Waits until this node has applied what the shard's leader had committed when it received the
/// request. Has no timeout.
pub async fn catch_up(router: &Router, group: &RaftGroup) -> Result<(), Unavailable> {
    let committed = attempt(router, group.shard, Some(group), 0, Duration::ZERO).await?.index;
    let mut metrics = group.raft.metrics();
    loop {
        drop(metrics.borrow_and_update());
        if group.status(false).applied_index >= committed {
            return Ok(());
        }
        metrics.changed().await.map_err(|_| Unavailable::GroupEnded)?;
    }
}

async fn attempt(
    router: &Router,
    shard: ShardId,
    group: Option<&RaftGroup>,
    wanted: usize,
    timeout: Duration,
) -> Result<Acks, Unavailable> {
    let leader =
        RaftGroup::leader_or(group, router.reported_leader(shard)).ok_or(Unavailable::NoLeader)?;
    if let Some(group) = group.filter(|_| leader == router.me().node) {
        return count(group, wanted, timeout).await;
    }
    let request = encode_request(wanted, timeout);
    let reply = router.call(leader, shard, Method::ReplicaAcks, request, timeout + SLACK).await?;
    decode_reply(&reply.head).map_err(Unavailable::malformed)
}

/// Answers a request from another node.
pub async fn serve(group: &RaftGroup, head: &[u8]) -> Result<Content, Unavailable> {
    let (wanted, timeout) = decode_request(head).map_err(Unavailable::malformed)?;
    let acks = count(group, wanted, timeout.min(ROUND)).await?;
    Ok(encode_reply(acks).into())
}

/// Counts the followers that have synced everything applied here now. Returns once there are
/// `wanted` of them, or after `timeout`.
async fn count(group: &RaftGroup, wanted: usize, timeout: Duration) -> Result<Acks, Unavailable> {
    let deadline = Instant::now() + timeout;
    // A node that no longer leads doesn't know which writes were acknowledged since.
    let barrier = tokio::time::timeout(ROUND, confirm_by_heartbeat(group)).await;
    if !matches!(barrier, Ok(Ok(_))) {
        return Err(Unavailable::NotLeader);
    }
    let index = group.status(false).applied_index;
    if wanted > group.voters().len() / 2 {
        group.followers.end_pauses();
    }
    let mut metrics = group.raft.metrics();
    loop {
        drop(metrics.borrow_and_update());
        let status = group.status(false);
        let has_synced = |(_, lag): &&(_, u64)| status.last_index.saturating_sub(*lag) >= index;
        let followers = if status.synced_index >= index {
            status.lag.iter().filter(has_synced).count()
        } else {
            0
        };
        let acks = Acks { followers, index };
        if followers >= wanted && status.synced_index >= index {
            return Ok(acks);
        }
        match tokio::time::timeout_at(deadline, metrics.changed()).await {
            Ok(Ok(())) => {}
            Ok(Err(_)) => return Err(Unavailable::GroupEnded),
            Err(_) => return Ok(acks),
        }
    }
}

pub fn encode_request(wanted: usize, timeout: Duration) -> Bytes {
    let mut out = BytesMut::with_capacity(8);
    out.put_u32_le(u32::try_from(wanted).unwrap_or(u32::MAX));
    out.put_u32_le(u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX));
    out.freeze()
}

pub fn decode_request(bytes: &[u8]) -> Result<(usize, Duration), DecodeError> {
    let mut reader = FieldReader::new("request for synced followers", bytes);
    let wanted = reader.u32()?;
    let timeout_ms = reader.u32()?;
    reader.end()?;
    Ok((wanted as usize, Duration::from_millis(timeout_ms.into())))
}

fn encode_reply(acks: Acks) -> Bytes {
    let mut out = BytesMut::with_capacity(12);
    out.put_u32_le(u32::try_from(acks.followers).unwrap_or(u32::MAX));
    out.put_u64_le(acks.index);
    out.freeze()
}

pub fn decode_reply(bytes: &[u8]) -> Result<Acks, DecodeError> {
    let mut reader = FieldReader::new("reply about synced followers", bytes);
    let followers = reader.u32()? as usize;
    let index = reader.u64()?;
    reader.end()?;
    Ok(Acks { followers, index })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_replies_round_trip_and_truncated_ones_are_refused() {
        let request = encode_request(2, Duration::from_millis(700));
        assert_eq!(decode_request(&request), Ok((2, Duration::from_millis(700))));
        (0..request.len()).for_each(|cut| assert!(decode_request(&request[..cut]).is_err()));
        let acks = Acks { followers: 3, index: 70_000_000_000 };
        let reply = encode_reply(acks);
        assert_eq!(decode_reply(&reply), Ok(acks));
        (0..reply.len()).for_each(|cut| assert!(decode_reply(&reply[..cut]).is_err()));
    }
}
