//! Waits until a new node and the members reach each other. Nothing is recorded meanwhile, so a wrong
//! address costs no node id.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use weir_client::{Client, Detail, Error, Node, NodeCheck};

use super::WATCH_EVERY;
use crate::cli::Cluster;
use crate::out;

/// Waits without a limit for a node that is not started. Any other obstacle is an error once it has
/// lasted for the command's timeout.
pub(super) async fn wait_until_reached(
    client: &Client,
    args: &Cluster,
    node: &Node,
) -> Result<(), Error> {
    let id = node.id;
    let mut shown = None;
    let mut since = Instant::now();
    loop {
        let (why, is_silent) = match client.check_node(node.clone()).await {
            Ok(NodeCheck { obstacle: Some(why), is_silent }) => (why, is_silent),
            // A member of an earlier version checks nothing. The new node then does, as it joins.
            Ok(NodeCheck { obstacle: None, .. }) | Err(Error::Unexpected(_)) => return Ok(()),
            Err(error) => return Err(error),
        };
        if is_silent {
            since = Instant::now();
        } else if since.elapsed() >= Duration::from_secs(args.timeout) {
            let message =
                format!("{why}; node {id} was not admitted: correct that, and repeat the command");
            return Err(Error::Refused(Detail { message, ..Detail::default() }));
        }
        if shown.as_ref() != Some(&why) {
            let hint = if is_silent { "start it with `weir server`; " } else { "" };
            out::note(format!("waiting for node {id}: {hint}{}", shown.insert(why)));
        }
        sleep(WATCH_EVERY).await;
    }
}
