//! Connects to a cluster as the arguments say, and turns the client's errors into those of a
//! command.

mod choice;

use std::pin::pin;
use std::time::Duration;

use base::Format;
use futures::future::{Either, join_all, select};
use tokio::time::timeout;
use weir_client::{Client, Error, NodeStatus};

use crate::cli::Cluster;
use crate::command_error::CommandError;
use crate::local::ports::{self, Port};
use crate::out;
pub(super) use choice::{Choice, FoundCluster, has_cluster};

/// If no node has answered after this time, the addresses are checked for wrong ports.
pub(super) const PORT_CHECK_DELAY: Duration = Duration::from_millis(250);

/// If a call takes longer, the command reports what it is waiting for.
pub(super) const DELAY_REPORTED: Duration = Duration::from_secs(2);

/// Creates a client for the nodes in the arguments, and waits until one of them answers. The client
/// stays with one cluster. Fails if the addresses lead to several that are not fenced.
pub(super) async fn connect(args: &Cluster) -> Result<Client, CommandError> {
    let (client, others) = connect_choosing(args, Choice::Only).await?;
    for other in others {
        out::note(format!("ignoring {}; remove those addresses", other.describe()));
    }
    Ok(client)
}

/// Connects to the cluster that `choice` selects among those at the given addresses. Returns the client and the
/// clusters that were not chosen.
pub(super) async fn connect_choosing(
    args: &Cluster,
    choice: Choice,
) -> Result<(Client, Vec<FoundCluster>), CommandError> {
    let (first_client, status) = connect_to_first(args).await?;
    let mut clusters = match args.nodes().len() {
        0 | 1 => Vec::new(),
        _ => choice::find(&client(args, args.addresses())?, &args.nodes()).await,
    };
    if clusters.len() < 2 {
        if let Some(successor) =
            status.successor_cluster_id.as_ref().filter(|_| choice == Choice::Only)
        {
            out::note(format!(
                "warning: this cluster is fenced, and lacks all that was written to its successor, cluster {successor}"
            ));
        }
        stay_with(args, &first_client, &status)?;
        return Ok((first_client, Vec::new()));
    }
    let chosen = choice::choose(&clusters, choice)?.clone();
    clusters.retain(|it| *it != chosen);
    let is_foreign = |address: &String| clusters.iter().any(|it| it.addresses.contains(address));
    let client = client(args, args.nodes().into_iter().filter(|it| !is_foreign(it)))?;
    client.require_cluster(&chosen.id).map_err(|error| failed(args, &error))?;
    Ok((client, clusters))
}

/// Restricts `client` to the cluster that reported `status`, if that node belongs to a cluster.
pub(super) fn stay_with(
    args: &Cluster,
    client: &Client,
    status: &NodeStatus,
) -> Result<(), CommandError> {
    if !has_cluster(status) {
        return Ok(());
    }
    client.require_cluster(&status.cluster_id).map_err(|error| failed(args, &error))
}

/// Returns the status of the first node that answers.
async fn connect_to_first(args: &Cluster) -> Result<(Client, NodeStatus), CommandError> {
    args.nodes().iter().try_for_each(|node| check(node))?;

    let client = client(args, args.addresses())?;
    let mut answer = pin!(client.brief_status());
    let answered = match timeout(PORT_CHECK_DELAY, &mut answer).await {
        Ok(answered) => answered,
        Err(_) => {
            let nodes = args.addresses().join(", ");
            let delay =
                format!("waiting up to {} s for a reply from {nodes}", args.limit().as_secs());
            // The call continues during the check, so that a slow check cannot make it time out.
            tokio::select! {
                biased;
                answered = report_delay(&mut answer, async { delay }) => answered,
                Err(wrong) = check_ports(args, args.addresses().len()) => return Err(wrong),
            }
        }
    };
    match answered {
        Ok(status) if is_too_old(&status) => connect_past_old(args, &client, &status).await,
        Ok(status) => Ok((client.clone(), status)),
        Err(error @ Error::Unauthenticated(_)) => Err(failed(args, &error)),
        Err(error) => {
            // The port for peers refuses the call at once, before the ports were checked.
            check_ports(args, 1).await?;
            Err(unreachable(args, &error))
        }
    }
}

fn is_too_old(status: &NodeStatus) -> bool {
    Format::of(status.format_known) < Format::OLDEST
}

/// Connects to the nodes that are new enough, after the one with the status `old` has answered first.
async fn connect_past_old(
    args: &Cluster,
    of_all: &Client,
    old: &NodeStatus,
) -> Result<(Client, NodeStatus), CommandError> {
    let mut newer = choice::answers(of_all, &args.addresses()).await;
    newer.retain(|(_, status)| !is_too_old(status));
    if newer.is_empty() {
        return Err(CommandError::request(format!(
            "node {} runs a version before {}: use the `weir` command of that version, or name an upgraded node with --node",
            old.node_id,
            Format::OLDEST_RELEASE
        )));
    }
    let client = client(args, newer.into_iter().map(|(address, _)| address))?;
    let status = client.brief_status().await.map_err(|error| unreachable(args, &error))?;
    Ok((client, status))
}

/// Connects, and does the whole work of a command with the client.
pub(super) fn with_client<T>(
    args: &Cluster,
    work: impl AsyncFnOnce(&Client) -> Result<T, Error>,
) -> Result<T, CommandError> {
    crate::runtime::block_on(async {
        work(&connect(args).await?).await.map_err(|error| failed(args, &error))
    })
}

/// The error if the first call to a cluster fails.
fn unreachable(args: &Cluster, error: &Error) -> CommandError {
    match error {
        Error::Unavailable(detail) if detail.reason.is_empty() => CommandError::machine(format!(
            "no node answers at {}: {detail}; name a running one with --node HOST:PORT",
            args.addresses().join(", ")
        )),
        _ => failed(args, error),
    }
}

/// Checks the form of an address.
pub(super) fn check(node: &str) -> Result<(), CommandError> {
    let invalid = |text: &str| Err(CommandError::request(format!("--node {node}: {text}")));
    if let Some((scheme, rest)) = node.split_once("://") {
        let rest = rest.split('/').next().unwrap_or_default();
        return invalid(&format!("write host:port without `{scheme}://`, for example {rest}"));
    }
    if !has_host_and_port(node) {
        return invalid("write host:port with the node's gRPC port, by default 6381");
    }
    Ok(())
}

pub(super) fn has_host_and_port(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let is_host = !host.is_empty() && !host.ends_with(':');
    is_host && matches!(port.parse::<u16>(), Ok(1..))
}

/// Fails if at least this many of the addresses have the wrong protocol or the wrong TLS.
async fn check_ports(args: &Cluster, at_least: usize) -> Result<(), CommandError> {
    let tls = args.login.tls.connector()?;
    let addresses = args.addresses();
    let checks =
        addresses.iter().map(|node| ports::obstacle(node, Port::Grpc, tls.as_ref(), args.limit()));
    let found: Vec<String> = join_all(checks).await.into_iter().flatten().collect();
    if found.len() < at_least { Ok(()) } else { Err(CommandError::request(found.join("; "))) }
}

/// Waits for a call. If it takes longer than [`DELAY_REPORTED`], prints the text returned by
/// `reason`.
pub(super) async fn report_delay<T>(
    work: impl Future<Output = T>,
    reason: impl Future<Output = String>,
) -> T {
    let mut work = pin!(work);
    if let Ok(done) = timeout(DELAY_REPORTED, &mut work).await {
        return done;
    }
    let report = pin!(async { out::note(reason.await) });
    // The call may end before its obstacle is found.
    match select(work, report).await {
        Either::Left((done, _)) => done,
        Either::Right(((), work)) => work.await,
    }
}

/// Describes why a call has no reply yet, as a text for the user.
pub(super) async fn obstacle(client: &Client) -> String {
    let reason = match timeout(DELAY_REPORTED, client.brief_status()).await {
        Ok(Ok(status)) => obstacle_in(&status),
        _ => "no node answers".to_owned(),
    };
    format!("waiting for the cluster: {reason}")
}

fn obstacle_in(status: &NodeStatus) -> String {
    let missing = status.nodes.iter().filter(|node| !node.connected);
    let missing: Vec<String> = missing.map(|node| node.id.to_string()).collect();
    match (missing.len(), status.ready) {
        (0, true) => "the nodes are up and busy".to_owned(),
        (0, false) => format!("node {} is not ready", status.node_id),
        (1, _) => format!("node {} cannot reach node {}", status.node_id, missing[0]),
        _ => format!("node {} cannot reach nodes {}", status.node_id, missing.join(", ")),
    }
}

/// Turns a client's error into that of a command. The text tells what to do.
pub(super) fn failed(args: &Cluster, error: &Error) -> CommandError {
    match error {
        Error::Unauthenticated(_) => CommandError::request(match &args.login.password_file {
            Some(path) if crate::login::password(path).is_ok_and(|it| it.is_empty()) => {
                format!("wrong password: {} is empty", path.display())
            }
            Some(path) if let Some(user) = &args.login.user => format!(
                "wrong user or password: {} does not have the password of {user}",
                path.display()
            ),
            Some(path) => format!(
                "wrong password: {} does not have the password of the user default at {}; name \
                 another user with --user. If that user is off or nobody can log in, see \
                 --data-dir in `weir user add --help`",
                path.display(),
                args.addresses().join(", ")
            ),
            None => format!(
                "{} requires a password: name the file that has it with --password-file FILE or \
                 WEIR_PASSWORD_FILE",
                args.addresses().join(", ")
            ),
        }),
        Error::Unexpected(detail) if detail.reason.is_empty() => {
            let separator = if detail.message.is_empty() { "" } else { ": " };
            CommandError::request(format!(
                "{} is not a gRPC port for clients{separator}{detail}; do not use the port for \
                 peers",
                args.addresses().join(", ")
            ))
        }
        Error::Unavailable(_) | Error::Unknown(_) | Error::Exhausted(_) => {
            CommandError::machine(error.to_string())
        }
        _ => CommandError::request(error.to_string()),
    }
}

/// A client for these nodes, with the login and the timeout of `args`.
pub(super) fn client(
    args: &Cluster,
    nodes: impl IntoIterator<Item = String>,
) -> Result<Client, CommandError> {
    client_within(args.limit(), args, nodes)
}

/// As [`client`], with another timeout than that of the arguments.
pub(super) fn client_within(
    limit: Duration,
    args: &Cluster,
    nodes: impl IntoIterator<Item = String>,
) -> Result<Client, CommandError> {
    let builder = Client::builder(nodes).timeout(limit);
    args.login.apply(builder)?.build().map_err(|error| failed(args, &error))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli;

    fn args(words: &[&str]) -> Cluster {
        let words = ["weir", "status"].iter().chain(words);
        match cli::Cli::parse_from(words).command {
            cli::Command::Status(args) => args.cluster,
            _ => panic!("another command"),
        }
    }

    #[test]
    fn the_error_for_an_invalid_address_tells_how_to_write_it() {
        for node in ["127.0.0.1:6381", "[::1]:6381", "node-1.example:6381"] {
            check(node).unwrap();
        }
        for (node, word) in [
            ("http://127.0.0.1:6381/", "without `http://`, for example 127.0.0.1:6381"),
            ("127.0.0.1", "host:port"),
            ("127.0.0.1:", "host:port"),
            ("127.0.0.1:0", "host:port"),
            (":6381", "host:port"),
            ("::1", "host:port"),
        ] {
            let error = check(node).unwrap_err();
            assert!(error.to_string().contains(word), "{error}");
            assert_eq!(error.exit_code(), 1);
        }
    }

    #[test]
    fn a_wrong_password_and_a_missing_one_have_different_errors() {
        let error = Error::Unauthenticated(weir_client::Detail::default());
        let missing = failed(&args(&[]), &error).to_string();
        assert!(missing.contains("requires a password") && missing.contains("--password-file"));
        let wrong = failed(&args(&["--password-file", "/a/b"]), &error).to_string();
        assert!(wrong.starts_with("wrong password: /a/b does not have"), "{wrong}");
    }

    #[test]
    fn the_obstacle_names_the_unreachable_nodes() {
        let node = |id, connected| weir_client::Node { id, connected, ..Default::default() };
        let mut status = NodeStatus { node_id: 1, ..Default::default() };
        assert_eq!(obstacle_in(&status), "node 1 is not ready");
        status.nodes = vec![node(1, true), node(2, false), node(3, false)];
        assert_eq!(obstacle_in(&status), "node 1 cannot reach nodes 2, 3");
    }
}
