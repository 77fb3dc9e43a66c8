//! Asks a node which cluster it belongs to. The asking node dials, so an answer always comes from the
//! address that it knows for that node.

use base::{NodeId, TimeoutScale};
use peer_proto::peer as wire;
use peer_proto::peer::peers_client::PeersClient;
use tls::Policy;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::calls::{CALL_BYTES_MAX, Caller};
use super::limits::DIAL_TIMEOUT;
use super::names::{self, Names};
use crate::error::DialError;
use crate::frames::{cluster_bytes, cluster_of};
use crate::link::Affiliation;

/// Asks the node `peer` at `address` which cluster it belongs to, like
/// [`Link::affiliation_of`](crate::Link::affiliation_of), but for a program that has no link.
///
/// # Errors
/// That node has given no valid answer in time.
pub async fn affiliation_at(
    peer: NodeId,
    address: &str,
    tls: &Policy,
    scale: TimeoutScale,
) -> Result<Affiliation, DialError> {
    let names = Names::new(names::system());
    ask(Caller { names: &names, tls, scale }, peer, address).await
}

pub(super) async fn ask(
    caller: Caller<'_>,
    peer: NodeId,
    address: &str,
) -> Result<Affiliation, DialError> {
    let answer = caller.call(peer, address, DIAL_TIMEOUT, ask_over).await?;
    let cluster = cluster_of(&answer.cluster).ok_or(DialError::UnknownAnswer)?;
    let node = NodeId(answer.node);
    if node != peer {
        return Err(DialError::OtherNode { found: node, expected: peer });
    }
    Ok(Affiliation { cluster, node, lineage: answer.lineage })
}

async fn ask_over(channel: Channel) -> Result<wire::Affiliation, DialError> {
    let mut client = PeersClient::new(channel).max_decoding_message_size(CALL_BYTES_MAX);
    match client.get_affiliation(wire::AffiliationRequest {}).await {
        Ok(answer) => Ok(answer.into_inner()),
        Err(status) if matches!(status.code(), Code::Unimplemented | Code::FailedPrecondition) => {
            Err(DialError::NoAffiliation)
        }
        Err(status) => Err(DialError::LaneRefused(status)),
    }
}

/// Builds this node's reply to the question which cluster it belongs to. Fails if `own` is `None`, as it
/// is until the node has opened its data.
pub(super) fn answer(own: Option<Affiliation>) -> Result<wire::Affiliation, Status> {
    let own = own.ok_or_else(|| Status::failed_precondition("starting"))?;
    let cluster = cluster_bytes(own.cluster);
    Ok(wire::Affiliation { cluster, node: own.node.0, lineage: own.lineage })
}
