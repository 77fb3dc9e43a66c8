//! Checks a new node's id, and waits until it and the members reach each other. Nothing is recorded meanwhile, so a wrong
//! address costs no node id.

use std::path::Path;
use std::time::Duration;

use node_config::Member;
use tokio::time::{Instant, sleep};
use weir_client::{Client, Detail, Error, Node, NodeCheck};

use super::WATCH_EVERY;
use crate::cli::Cluster;
use crate::command_error::CommandError;
use crate::out;

/// A new node, as its files describe it.
pub(super) struct Newcomer {
    pub(super) node: Node,
    /// The nodes with lower ids in its `cluster.toml`.
    earlier: Vec<Node>,
}

impl Newcomer {
    pub(super) fn load(config: &Path) -> Result<Self, CommandError> {
        let node = |member: Member| Node {
            id: member.id.0,
            resp: member.resp,
            resp_cluster: member.resp_cluster,
            grpc: member.grpc,
            peer: member.peer,
            ..Node::default()
        };
        let config = crate::commands::server::load(config)?;
        if config.node.by_name.is_some() {
            return Err(CommandError::request(
                "that file is of a node by name, which enrols itself: just start it. If it has lost \
                 its data, run `weir node replace NAME` without --config",
            ));
        }
        let own = config.advertised();
        let earlier = config.cluster.members.into_iter().filter(|it| it.id < own.id);
        Ok(Self { earlier: earlier.map(node).collect(), node: node(own) })
    }

    /// Checks the ids that admitting this node would skip, because they can never be used afterwards. Fails if
    /// a node with such an id is running and waits to join. The id of an unreachable node, such as one with a
    /// wrong address, may be skipped.
    pub(super) async fn check_skipped_ids(&self, client: &Client) -> Result<(), Error> {
        let status = client.brief_status().await?;
        let next = status.node_id_next;
        let id = self.node.id;
        let refused = |why: String| {
            let message = format!("the new node's id must be {next}, not {id}: {why}");
            Err(Error::Refused(Detail { message, ..Detail::default() }))
        };
        if id <= next {
            return Ok(());
        }
        for skipped in self.earlier.iter().filter(|it| it.id >= next) {
            let Node { id, peer, .. } = skipped;
            if client.check_node(skipped.clone()).await?.obstacle.is_none() {
                return refused(format!("node {id} runs at {peer}; add it first, or stop it"));
            }
            out::note(format!("node {id} is not reached at {peer}, so its id will stay unused"));
        }
        Ok(())
    }
}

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
            Ok(NodeCheck { obstacle: None, .. }) => return Ok(()),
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
            out::note(format!("waiting for node {id}: {hint}{why}"));
            shown = Some(why);
        }
        sleep(WATCH_EVERY).await;
    }
}
