//! Checks that a new or moved node and the members reach each other at the addresses that the meta group
//! has, or is about to get. A connection proves too little: only the node with the higher id dials,
//! at first by its own configuration.
//!
//! ```text
//! request  1, the node that is to probe u64, for each target: node u64, length u16, address
//! reply    is connected to all targets u8, 0 reached | 1 silent | 2 wrong, the error as text
//! ```

use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::{BufMut, Bytes};
use futures::future::join_all;
use replica::runtime::types::{DecodeError, FieldReader};
use shard_api::Unreached;
use shard_api::problem::is_loopback;
use topology::{Addresses, Meta};
use transport::ProbeError;

use crate::peers::router::Router;
use crate::peers::router::call::{Content, Method};

/// A probe takes up to 2 s each for the lookup and the connection, and 4 s for the greeting.
const TIMEOUT: Duration = Duration::from_secs(9);

/// The most targets in one probe request. No cluster has this many nodes.
const TARGETS_MAX: usize = 128;

/// The first byte of a request.
const VERSION: u8 = 1;

/// The outcomes of a probe in a reply.
const REACHED: u8 = 0;
const SILENT: u8 = 1;
const WRONG: u8 = 2;

/// Why a peer's request for probes is refused.
#[derive(Debug, thiserror::Error)]
pub enum ProbeRefusal {
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    #[error("that node does not probe")]
    NoProber,
}

/// A node and its address for peers.
type Target = (NodeId, String);

/// A [`ProbeError`] as it travels between nodes: its kind, and a text that names both nodes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum ProbeFailure {
    #[error("{0}")]
    Silent(String),
    #[error("{0}")]
    Wrong(String),
}

/// The result of one node's probes of other nodes.
#[derive(Debug, PartialEq, Eq)]
struct Finding {
    is_connected: bool,
    probed: Result<(), ProbeFailure>,
}

/// The nodes that have joined and are connected, this one included. A member that is down cannot
/// be checked.
fn members<'a>(router: &Router, meta: &'a Meta) -> Vec<(NodeId, &'a Addresses)> {
    let connected = router.connected();
    let present = meta.nodes().iter().filter(|(_, it)| !it.state.is_new() && !it.state.is_lost());
    present.filter(|(id, _)| connected.contains(id)).map(|(id, it)| (*id, &it.addresses)).collect()
}

fn targets(members: &[(NodeId, &Addresses)]) -> Vec<Target> {
    members.iter().map(|(id, at)| (*id, at.peer.clone())).collect()
}

/// Runs on a member: checks that the members reach the new node at its peer address, and that the new
/// node reaches them at theirs.
pub async fn check_peers(
    router: &Router,
    meta: &Meta,
    new: NodeId,
    address: &str,
) -> Result<(), Unreached> {
    let members = targets(&members(router, meta));
    let newcomer = [(new, address.to_owned())];
    let loopback = loopback_member(&members, address);

    let mut calls = Vec::new();
    for &(member, _) in &members {
        let found = find(router, member, member, &newcomer);
        calls.push(async move { Some((member, found.await?)) });
    }
    let findings: Vec<_> = join_all(calls).await.into_iter().flatten().collect();
    check_reached(&findings)?;

    let Some(&(relay, _)) = findings.iter().find(|(_, found)| found.is_connected) else {
        let all: Vec<&str> = members.iter().map(|(_, address)| address.as_str()).collect();
        let why = loopback.unwrap_or_else(|| format!("it must reach them at {}", all.join(", ")));
        return Err(Unreached::Unconnected(format!(
            "node {new} answers at {address}, but has not connected to the members: {why}"
        )));
    };
    let probed = find(router, relay, new, &members).await.map(|found| found.probed);
    match (probed, loopback) {
        (Some(Ok(())), _) | (None, None) => Ok(()),
        (Some(Err(error)), None) => Err(Unreached::Refused(error.to_string())),
        (Some(Err(error)), Some(why)) => Err(Unreached::Refused(format!("{error}; {why}"))),
        // The new node cannot be asked, so the address alone decides.
        (None, Some(why)) => Err(Unreached::Refused(why)),
    }
}

/// Fails if a member could not reach the new node. If the new node is connected to any member, it is running,
/// and is refused. Otherwise the failure may be temporary.
fn check_reached(findings: &[(NodeId, Finding)]) -> Result<(), Unreached> {
    let is_running = findings.iter().any(|(_, found)| found.is_connected);
    for (_, found) in findings {
        match &found.probed {
            Ok(()) => {}
            Err(error) if is_running => return Err(Unreached::Refused(error.to_string())),
            Err(ProbeFailure::Silent(why)) => return Err(Unreached::NotStarted(why.clone())),
            Err(ProbeFailure::Wrong(why)) => return Err(Unreached::NotYet(why.clone())),
        }
    }
    Ok(())
}

/// Describes a member that a new node at `address` cannot reach from another machine.
fn loopback_member(members: &[Target], address: &str) -> Option<String> {
    if is_loopback(address) {
        return None;
    }
    let (member, at) = members.iter().find(|(_, at)| is_loopback(at))?;
    Some(format!(
        "node {member} is registered as {at}, which works only on its own machine; first give it \
         a host name, with `weir config grow` or `weir config move {member}`, and restart it"
    ))
}

/// Runs on a member: checks the addresses that clients will be sent to. Nodes need not reach these,
/// so an address counts as wrong only if those of all members work.
pub async fn check_ports(
    router: &Router,
    meta: &Meta,
    new: NodeId,
    at: &Addresses,
) -> Result<(), Unreached> {
    let members = members(router, meta);
    let checks = CLIENT_PORTS.map(|port| check_port(router, &members, new, at, port));
    join_all(checks).await.into_iter().collect()
}

/// Selects one of a node's addresses for clients.
type Port = fn(&Addresses) -> &String;

const CLIENT_PORTS: [Port; 3] = [|it| &it.resp, |it| &it.resp_cluster, |it| &it.grpc];

async fn check_port(
    router: &Router,
    members: &[(NodeId, &Addresses)],
    new: NodeId,
    at: &Addresses,
    port: Port,
) -> Result<(), Unreached> {
    let address = port(at);
    let refused = |why: &str| {
        Err(Unreached::Refused(format!("clients would not reach node {new} at {address}: {why}")))
    };
    if is_loopback(address) && !is_loopback(&at.peer) {
        // Only the clients of its own machine can tell.
        let is_usual = members.iter().any(|(_, member)| is_loopback(port(member)));
        return if is_usual { Ok(()) } else { refused("it works only on that machine") };
    }
    if address.is_empty() {
        return Ok(());
    }
    let Err(error) = router.link.probe(address, None).await else { return Ok(()) };
    let others = members.iter().map(|(_, member)| router.link.probe(port(member), None));
    let do_others_work = join_all(others).await.iter().all(Result::is_ok);
    if do_others_work { refused(&error.to_string()) } else { Ok(()) }
}

/// Runs on the meta group's leader: checks that every other member reaches a member at its new
/// addresses. A single node can only tell that something listens there.
pub(crate) async fn check_moved(
    router: &Router,
    meta: &Meta,
    moved: NodeId,
    at: &Addresses,
) -> Result<(), Unreached> {
    let target = [(moved, at.peer.clone())];
    let mut others = members(router, meta);
    others.retain(|(member, _)| *member != moved);
    if others.is_empty() {
        check_listening(router, moved, &at.peer).await?;
    }
    let calls = others.iter().map(|&(member, _)| find(router, member, member, &target));
    for found in join_all(calls).await.into_iter().flatten() {
        found.probed.map_err(|error| Unreached::Refused(error.to_string()))?;
    }
    let ports = CLIENT_PORTS.map(|port| check_port(router, &others, moved, at, port));
    join_all(ports).await.into_iter().collect()
}

async fn check_listening(router: &Router, node: NodeId, address: &str) -> Result<(), Unreached> {
    router.link.probe(address, None).await.map_err(|error| {
        Unreached::Refused(format!("node {node} is not reached at {address}: {error}"))
    })
}

/// Has `prober` probe the targets. The request goes to `via`, which is `prober` or is connected to
/// it. `None` if one of the two does not answer.
async fn find(router: &Router, via: NodeId, prober: NodeId, targets: &[Target]) -> Option<Finding> {
    let me = router.me().node;
    if prober == me {
        return Some(probe(router, targets).await);
    }

    let to = if via == me { prober } else { via };
    let request = encode_request(prober, targets);
    let reply = router.call(to, ShardId::META, Method::Probe, request, TIMEOUT).await;
    decode_finding(&reply.ok()?.head)
}

async fn probe(router: &Router, targets: &[Target]) -> Finding {
    let me = router.me().node;
    // Read first: a node that starts between the two would look as if it ran elsewhere.
    let is_connected = targets.iter().all(|(node, _)| router.is_connected(*node));
    let one = async |(node, address): &Target| {
        router.link.probe(address, Some(*node)).await.map_err(|error| {
            let why = format!("node {me} cannot reach node {node} at {address}: {error}");
            match error {
                ProbeError::Silent(_) => ProbeFailure::Silent(why),
                ProbeError::Wrong(_) => ProbeFailure::Wrong(why),
            }
        })
    };
    let probed = join_all(targets.iter().map(one)).await.into_iter().collect();
    Finding { is_connected, probed }
}

/// Answers a peer's request for probes.
pub async fn serve(router: &Router, request: &[u8]) -> Result<Content, ProbeRefusal> {
    let (prober, targets) = decode_request(request)?;
    let me = router.me().node;
    let found = find(router, me, prober, &targets).await.ok_or(ProbeRefusal::NoProber)?;
    Ok(encode_finding(&found).into())
}

fn encode_request(prober: NodeId, targets: &[Target]) -> Bytes {
    let mut out = vec![VERSION];
    out.put_u64_le(prober.0);
    for (node, address) in targets {
        // A longer address is no host name, and its beginning fails the probe as well.
        let length = u16::try_from(address.len()).unwrap_or(u16::MAX);
        out.put_u64_le(node.0);
        out.put_u16_le(length);
        out.put_slice(&address.as_bytes()[..length.into()]);
    }
    out.into()
}

fn decode_request(bytes: &[u8]) -> Result<(NodeId, Vec<Target>), DecodeError> {
    let mut reader = FieldReader::new("request for probes", bytes);
    reader.version()?;
    let prober = NodeId(reader.u64()?);
    let mut targets = Vec::new();
    while !reader.rest().is_empty() && targets.len() < TARGETS_MAX {
        let node = NodeId(reader.u64()?);
        let length = reader.u16()?;
        targets.push((node, String::from_utf8_lossy(reader.take(length.into())?).into_owned()));
    }
    reader.end()?;
    Ok((prober, targets))
}

fn encode_finding(found: &Finding) -> Bytes {
    let (outcome, why) = match &found.probed {
        Ok(()) => (REACHED, ""),
        Err(ProbeFailure::Silent(why)) => (SILENT, why.as_str()),
        Err(ProbeFailure::Wrong(why)) => (WRONG, why.as_str()),
    };
    [&[found.is_connected.into(), outcome], why.as_bytes()].concat().into()
}

fn decode_finding(bytes: &[u8]) -> Option<Finding> {
    let [is_connected, outcome, why @ ..] = bytes else { return None };
    let why = String::from_utf8_lossy(why).into_owned();
    let probed = match *outcome {
        REACHED => Ok(()),
        SILENT => Err(ProbeFailure::Silent(why)),
        WRONG => Err(ProbeFailure::Wrong(why)),
        _ => return None,
    };
    Some(Finding { is_connected: *is_connected == 1, probed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_findings_have_these_bytes_and_a_cut_request_is_refused() {
        let targets = vec![(NodeId(2), "b:1".to_owned())];
        let request = encode_request(NodeId(4), &targets);
        assert_eq!(&request[..], b"\x01\x04\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03\0b:1");
        assert_eq!(decode_request(&request), Ok((NodeId(4), targets)));
        assert!((10..request.len()).all(|cut| decode_request(&request[..cut]).is_err()));
        let found = Finding { is_connected: true, probed: Err(ProbeFailure::Wrong("no".into())) };
        assert_eq!(&encode_finding(&found)[..], b"\x01\x02no");
        assert_eq!(decode_finding(b"\x01\x02no"), Some(found));
        assert_eq!(decode_finding(b"\x01\x03"), None);
    }

    #[test]
    fn fuzz_probes() {
        let request = encode_request(NodeId(4), &[(NodeId(2), "b:1".to_owned())]);
        let corpus = [request.to_vec(), vec![1, SILENT, b'?']];
        ::fuzz::feed_varied("probes", 5_000, &corpus, |bytes| {
            let is_request = decode_request(bytes).is_ok();
            decode_finding(bytes).is_some() || is_request
        });
    }
}
