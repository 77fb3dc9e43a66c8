//! Proposes changes of the cluster to the meta group, here or at its leader. The leader refuses
//! harmful changes.

use std::time::Duration;

use base::{Format, NodeId, ShardId};
use bytes::Bytes;
use openraft::errors::{ClientWriteError, RaftError};
use replica::meta::view;
use replica::runtime::types::Proposal;
use shard_api::problem::STANDBY_LAG_MAX;
use shard_api::{AdminError, ProposeError, Unavailable, Unreached, format};
use topology::{MemberChange, Meta, MetaCommand, MetaReply, NoMajority, NodeState};

use crate::group::typed::MetaGroup;
use crate::peers::router::Router;
use crate::peers::router::call::Method;
use crate::requests::barrier::confirm_by_heartbeat;
use crate::requests::newcomer;

/// How long the meta group may take to commit a change before it is proposed again. A change of
/// users may also wait for a lease.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Pause between attempts.
const RETRY: Duration = Duration::from_millis(50);

/// Why a change would harm the cluster. The operator must act first. The text travels in
/// [`MetaReply::Refused`].
#[derive(Debug, thiserror::Error)]
pub enum Harm {
    #[error(
        "node {0} answers, and only a lost node can be replaced: stop it for good, then wait some \
         seconds until the other nodes notice; or move it with --living"
    )]
    NotLost(NodeId),
    #[error(
        "node {member} does not answer, and every node must support format {format}: start the \
         node, or replace it"
    )]
    FormatUnconfirmed { member: NodeId, format: Format },
    #[error(
        "node {member} runs a version that supports only format {known}, not {format}: upgrade it \
         first"
    )]
    FormatUnknown { member: NodeId, known: Format, format: Format },
    #[error("the cluster already uses format {0}")]
    FormatLowered(Format),
    #[error("node {0} does not answer, so it can get no votes: start it first")]
    AbsentVoter(NodeId),
    #[error("node {0} has not caught up: wait until `weir status` shows a small lag")]
    StandbyBehind(NodeId),
    #[error(transparent)]
    Fenced(ProposeError),
    #[error(transparent)]
    NoMajority(#[from] NoMajority),
    #[error(transparent)]
    Unreached(#[from] Unreached),
}

/// Proposes a change, here or at the leader, and retries for as long as `deadline`. Any command may
/// be applied twice.
pub async fn propose(
    router: &Router,
    group: &MetaGroup,
    command: &MetaCommand,
    deadline: Duration,
) -> Result<MetaReply, AdminError> {
    let here = |command| propose_here(router, group, command);
    match propose_with(router, group, command, deadline, here).await {
        None if !may_propose(group, command) => Err(Unavailable::OldFormat.into()),
        None => Err(AdminError::unknown("no majority of the nodes answers: start them first")),
        Some(MetaReply::Refused(why)) => Err(AdminError::Refused(why)),
        Some(reply) => Ok(reply),
    }
}

/// Proposes a change like [`propose`], but calls `here` with the encoded command if this node leads the
/// meta group. Returns `None` if the outcome is unknown.
pub async fn propose_with<F: Future<Output = Result<Bytes, Unavailable>>>(
    router: &Router,
    group: &MetaGroup,
    command: &MetaCommand,
    deadline: Duration,
    here: impl Fn(Bytes) -> F,
) -> Option<MetaReply> {
    let bytes = Bytes::from(command.encode());
    let attempts = async {
        loop {
            if may_propose(group, command) {
                match attempt(router, group, bytes.clone(), &here).await {
                    Ok(reply) => return reply,
                    Err(why) => tracing::debug!(%why, "retrying the meta group"),
                }
            }
            tokio::time::sleep(RETRY).await;
        }
    };
    tokio::time::timeout(deadline, attempts).await.ok()
}

/// Whether this node may put a command into the meta group's log. Below [`Format::OLDEST`] it only raises the format,
/// since an older program that is started again might not decode its other commands.
fn may_propose(group: &MetaGroup, command: &MetaCommand) -> bool {
    format::raised_by(command).is_some() || view(&group.replica).format() >= Format::OLDEST
}

async fn attempt<F: Future<Output = Result<Bytes, Unavailable>>>(
    router: &Router,
    group: &MetaGroup,
    command: Bytes,
    here: &impl Fn(Bytes) -> F,
) -> Result<MetaReply, Unavailable> {
    let leader = group.leader().ok_or(Unavailable::NoLeader)?;
    let reply = if leader == NodeId(*group.raft.node_id()) {
        here(command).await?
    } else {
        let called = router.call(leader, ShardId::META, Method::Meta, command, TIMEOUT).await;
        called?.head
    };
    MetaReply::decode(&reply).map_err(Unavailable::malformed)
}

/// Decodes a command before it enters the log. A malformed one would stop every node that applies
/// it, again after each start.
fn decode(command: &[u8]) -> Result<MetaCommand, Unavailable> {
    MetaCommand::decode(command).map_err(Unavailable::MalformedCommand)
}

/// Checks that a node may be declared lost, as far as this node knows; otherwise the error says why
/// not. Once a node is replaced, all others ignore it. If it was one of the last two that run, the
/// cluster would be lost.
pub fn check_lost(router: &Router, node: NodeId) -> Result<(), Harm> {
    if node == router.me().node || router.is_connected(node) {
        return Err(Harm::NotLost(node));
    }
    Ok(())
}

/// The node that a command would replace, unless it is already declared lost.
fn node_to_replace(group: &MetaGroup, command: &MetaCommand) -> Option<NodeId> {
    let (MetaCommand::Replace { lost, .. } | MetaCommand::Members(MemberChange::Renew(lost))) =
        command
    else {
        return None;
    };
    let meta = view(&group.replica);
    let is_lost = meta.nodes().get(lost).is_some_and(|node| node.state.is_lost());
    (!is_lost).then_some(*lost)
}

/// Refuses to drain or remove a node that a majority depends on.
fn check_majority(
    router: &Router,
    group: &MetaGroup,
    command: &MetaCommand,
) -> Result<(), NoMajority> {
    let meta = view(&group.replica);
    match *command {
        MetaCommand::Members(MemberChange::Drain(node))
            if meta.state_of(node) == Some(NodeState::Active) =>
        {
            meta.check_drain(node, &router.connected())
        }
        MetaCommand::Members(MemberChange::Remove(node))
            if meta.state_of(node).is_some_and(NodeState::stays) =>
        {
            meta.check_removal(node, &router.connected())
        }
        _ => Ok(()),
    }
}

/// Refuses to switch to a standby that is down, or may lack shards.
fn check_switch(router: &Router, group: &MetaGroup, command: &MetaCommand) -> Result<(), Harm> {
    let MetaCommand::Members(MemberChange::Switch(voters)) = command else { return Ok(()) };
    for &node in voters.intersection(&view(&group.replica).settled_standbys()) {
        if !router.is_connected(node) {
            return Err(Harm::AbsentVoter(node));
        }
        if router.reported_lag(node).is_none_or(|lag| lag > STANDBY_LAG_MAX) {
            return Err(Harm::StandbyBehind(node));
        }
    }
    Ok(())
}

/// Refuses to let a node join, and so to give it votes, unless it and the members reach each other.
async fn check_joining(
    router: &Router,
    group: &MetaGroup,
    command: &MetaCommand,
) -> Result<(), Unreached> {
    let MetaCommand::Members(MemberChange::Joined(id)) = command else { return Ok(()) };
    let meta = view(&group.replica);
    let Some(node) = meta.nodes().get(id).filter(|it| it.state.is_new()) else { return Ok(()) };
    newcomer::check_peers(router, &meta, *id, &node.addresses.peer).await?;
    newcomer::check_ports(router, &meta, *id, &node.addresses).await
}

/// Refuses new addresses that do not lead to their node.
async fn check_relocation(
    router: &Router,
    group: &MetaGroup,
    command: &MetaCommand,
) -> Result<(), Unreached> {
    let MetaCommand::Members(MemberChange::SetAddresses { node, addresses }) = command else {
        return Ok(());
    };
    newcomer::check_moved(router, &view(&group.replica), *node, addresses).await
}

/// Runs on the leader: checks what the meta group's state cannot tell, such as who is connected.
/// `lost` is the node that the command would replace.
async fn check_harmless(
    router: &Router,
    group: &MetaGroup,
    command: &MetaCommand,
    lost: Option<NodeId>,
) -> Result<(), Harm> {
    if let Some(format) = format::raised_by(command) {
        return check_raise(router, &view(&group.replica), format);
    }
    router.fence.check().map_err(Harm::Fenced)?;
    if let Some(lost) = lost {
        check_lost(router, lost)?;
        view(&group.replica).check_loss(lost, &router.connected())?;
    }
    check_joining(router, group, command).await?;
    check_relocation(router, group, command).await?;
    check_majority(router, group, command)?;
    check_switch(router, group, command)
}

/// Refuses to lower the format, as a node would that has yet to apply the last raise. No node serves below
/// [`Format::OLDEST`], so neither a fence nor an absent member holds up the raise to that format.
fn check_raise(router: &Router, meta: &Meta, format: Format) -> Result<(), Harm> {
    if format < meta.format() {
        return Err(Harm::FormatLowered(meta.format()));
    }
    if format <= Format::OLDEST {
        return Ok(());
    }
    router.fence.check().map_err(Harm::Fenced)?;
    check_format_known(router, format::members(meta), format)
}

/// Proposes a command to the group, if this node leads it.
pub async fn propose_here(
    router: &Router,
    group: &MetaGroup,
    command: Bytes,
) -> Result<Bytes, Unavailable> {
    let change = decode(&command)?;
    let lost = node_to_replace(group, &change);
    // First confirm that a majority follows this node, then that the lost node isn't connected.
    // Otherwise a node that returns while the command waits for a majority would help to commit
    // its own replacement. A new format must be compared with the last committed one.
    if lost.is_some() || format::raised_by(&change).is_some() {
        confirm_by_heartbeat(group).await.map_err(|_| Unavailable::NoMajority)?;
    }
    if let Err(harm) = check_harmless(router, group, &change, lost).await {
        return Ok(MetaReply::Refused(harm.to_string()).encode().into());
    }
    match group.raft.client_write(Proposal(command)).await {
        Ok(response) => Ok(response.data.0.meta.clone()),
        Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
            Err(Unavailable::NotMetaLeader)
        }
        Err(error) => Err(Unavailable::raft(error)),
    }
}

/// Checks that every one of these nodes is connected and knows a format; otherwise the error names
/// one that doesn't. A disconnected node may return with any version.
pub fn check_format_known(
    router: &Router,
    members: impl Iterator<Item = NodeId>,
    format: Format,
) -> Result<(), Harm> {
    let me = router.me().node;
    for member in members {
        let peer = router.peer(member);
        // A node before the previous release runs, but is never connected.
        if member != me && !peer.connected && peer.format >= Format::OLDEST {
            return Err(Harm::FormatUnconfirmed { member, format });
        }
        let known = if member == me { Format::NEWEST } else { peer.format };
        if known < format {
            return Err(Harm::FormatUnknown { member, known, format });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_command_of_a_peer_that_does_not_decode_never_enters_the_log() {
        let command = MetaCommand::Replaced { lost: NodeId(3) }.encode();
        assert!(decode(&command).is_ok());
        for cut in 0..command.len() {
            assert!(decode(&command[..cut]).is_err(), "cut at {cut}");
        }
    }

    #[test]
    fn a_format_needs_the_confirmation_of_every_member() {
        let router = crate::rig::router_connected_to(Arc::default(), [2, 3]);
        let all = [1, 2, 3].map(NodeId).into_iter();
        let refused = check_format_known(&router, all, Format::NEWEST).unwrap_err().to_string();
        assert!(refused.contains("node 2 runs a version that supports only format"), "{refused}");
        let with_absent = [1, 4].map(NodeId).into_iter();
        let away =
            check_format_known(&router, with_absent, Format::NEWEST).unwrap_err().to_string();
        assert!(away.contains("node 4 does not answer"), "{away}");
        check_format_known(&router, [NodeId(1)].into_iter(), Format::NEWEST).unwrap();
    }

    #[test]
    fn the_format_is_never_lowered() {
        let router = crate::rig::router_connected_to(Arc::default(), []);
        let mut meta = Meta::default();
        check_raise(&router, &meta, Format::OLDEST).unwrap();
        meta.apply(format::command(Format::NEWEST));
        let lowered = check_raise(&router, &meta, Format::OLDEST);
        assert!(matches!(lowered, Err(Harm::FormatLowered(Format::NEWEST))), "{lowered:?}");
        check_raise(&router, &meta, Format::NEWEST).unwrap();
    }
}
