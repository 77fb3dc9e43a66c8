//! Tries an address once, to learn whether a node is reached there. A probe opens only one lane, so
//! the other node never takes it for a connection. Nodes of every version answer it.
//! Its timeouts are not scaled: the node that has asked for a probe waits for a fixed time.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, TimeoutScale};
use futures::stream::{FuturesUnordered, StreamExt};
use tokio::time::timeout;

use super::dial::{Purpose, connect};
use super::limits::DIAL_TIMEOUT;
use super::{Shared, sockets};
use crate::error::{DialError, LookupError, ProbeError};

/// How long a probe waits for the lookup of a host name. A slower lookup continues, and serves the next
/// probe.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects to `address`, and exchanges greetings with `peer` if one is expected there.
pub(super) async fn run(
    shared: &Arc<Shared>,
    address: &str,
    peer: Option<NodeId>,
) -> Result<(), ProbeError> {
    let found = timeout(LOOKUP_TIMEOUT, shared.names.find(address)).await;
    let found = found.unwrap_or(Err(LookupError::TooSlowForProbe));
    let addresses = found.map_err(DialError::Lookup)?;
    let mut attempts: FuturesUnordered<_> =
        addresses.into_iter().map(|at| try_one(shared, address, at, peer)).collect();
    // The first attempt replaces this value.
    let mut failure = ProbeError::Silent(io::ErrorKind::NotFound.into());
    while let Some(result) = attempts.next().await {
        match (result, &failure) {
            (Ok(()), _) => return Ok(()),
            // An answer at one of a name's addresses says more than silence at another.
            (Err(_), ProbeError::Wrong(_)) => {}
            (Err(error), ProbeError::Silent(_)) => failure = error,
        }
    }
    Err(failure)
}

async fn try_one(
    shared: &Arc<Shared>,
    address: &str,
    at: SocketAddr,
    peer: Option<NodeId>,
) -> Result<(), ProbeError> {
    let socket = sockets::open(at, TimeoutScale::ONE).await.map_err(ProbeError::Silent)?;
    drop(socket);
    let Some(peer) = peer else { return Ok(()) };
    let greeted = timeout(DIAL_TIMEOUT, connect(shared, peer, address, at, Purpose::Probe)).await;
    let connection = greeted.unwrap_or(Err(DialError::TimedOut))?;
    connection.close();
    Ok(())
}
