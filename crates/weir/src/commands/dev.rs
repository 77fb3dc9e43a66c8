//! `weir dev`: runs a cluster on this machine until Ctrl-C.

use std::path::{Path, PathBuf};
use std::time::Duration;

use node_config::{Config, SHARDS_DEFAULT};
use serde_json::json;

use crate::cli::Dev;
use crate::command_error::CommandError;
use crate::local::cluster::{self, Cluster};
use crate::local::files::{self, Plan};
use crate::local::process::Process;
use crate::local::running::{self, Running};
use crate::local::{sample, temporary};
use crate::out;
use crate::runtime::{StopSignals, block_on, end_with};

const NODES_DEFAULT: u16 = 3;
const BASE_PORT_DEFAULT: u16 = 6379;

/// A node that died within this time after its start is restarted only after a pause.
const LIFE_SHORT: Duration = Duration::from_secs(5);
const RESTART_PAUSE: Duration = Duration::from_secs(1);

pub(crate) fn run(args: &Dev) -> Result<(), CommandError> {
    block_on(async {
        // First, so that no signal ends this process before it has removed a temporary directory.
        let stop = StopSignals::listen()?;
        if let Some(parent) = args.parent {
            end_with(parent)?;
        }
        if !args.temporary {
            return run_cluster(args, &args.data_dir, &checked_plan(args)?, stop).await;
        }
        let stop = stop.with_hangup()?;
        let mut plan = Plan {
            nodes: args.nodes.unwrap_or(1),
            base_port: BASE_PORT_DEFAULT,
            shards: SHARDS_DEFAULT,
            extra: [files::WEB_SECTION, temporary::SMALL_DISK].concat(),
        };
        let _reserved = temporary::reserve_ports(&mut plan)?;
        let dir = temporary::directory("weir-dev-")?;
        run_cluster(args, dir.path(), &plan, stop).await
    })
}

/// The plan for the cluster in `--data-dir`. Fails if it runs already, or one of its ports is taken.
fn checked_plan(args: &Dev) -> Result<Plan, CommandError> {
    let found = files::read(&args.data_dir)?;
    let plan = plan(args, &found)?;
    let running = running::nodes();
    if let Some(text) = already_running(args, &found, &running) {
        return Err(CommandError::machine(text));
    }
    let ports: Vec<u16> = if found.is_empty() {
        plan.ports().collect()
    } else {
        let addresses =
            found.iter().flat_map(|(_, config)| files::addresses_of(&config.node.listen));
        addresses.map(|address| address.port()).collect()
    };
    if let Some(port) = cluster::ports_in_use(ports).first() {
        return Err(port_taken(args, &plan, *port, !found.is_empty(), &running));
    }
    Ok(plan)
}

async fn run_cluster(
    args: &Dev,
    dir: &Path,
    plan: &Plan,
    mut stop: StopSignals,
) -> Result<(), CommandError> {
    let mut cluster = Cluster::start(&cluster::nodes_of(dir, plan)?)?;
    let ended = tokio::select! {
    ended = serve(args, &mut cluster) => ended,
    () = stop.requested() => Ok(()),
    };
    if !args.json && ended.is_ok() {
        out::print("stopping");
    }
    cluster.stop().await;
    ended
}

/// The plan from the arguments, or that of the existing cluster in the directory. An existing
/// cluster keeps its ports, so the arguments must agree with it.
fn plan(args: &Dev, found: &[(PathBuf, Config)]) -> Result<Plan, CommandError> {
    let dir = args.data_dir.display();
    let Some((_, first)) = found.first() else {
        let plan = Plan {
            nodes: args.nodes.unwrap_or(NODES_DEFAULT),
            base_port: args.base_port.unwrap_or(BASE_PORT_DEFAULT),
            shards: SHARDS_DEFAULT,
            extra: files::WEB_SECTION.to_owned(),
        };
        return plan.check().map(|()| plan);
    };
    let count = u16::try_from(found.len()).unwrap_or(u16::MAX);
    let base_port = files::base_port(first);
    let conflict = |what: &str| {
        Err(CommandError::request(format!(
            "{dir} has a cluster {what}: omit the option or use another --data-dir"
        )))
    };
    match (args.nodes, args.base_port) {
        (Some(nodes), _) if nodes != count => conflict(&format!("of {count} nodes")),
        (_, Some(port)) if port != base_port => conflict(&format!("on base port {base_port}")),
        _ => Ok(Plan { nodes: count, base_port, shards: SHARDS_DEFAULT, extra: String::new() }),
    }
}

/// The error for a directory whose nodes are already running, with their processes. `None` if no
/// node is running.
fn already_running(args: &Dev, found: &[(PathBuf, Config)], running: &[Running]) -> Option<String> {
    let nodes: Vec<(&Config, &Running)> = found
        .iter()
        .filter_map(|(file, config)| {
            let file = file.canonicalize().ok()?;
            Some((config, running.iter().find(|node| node.file == file)?))
        })
        .collect();
    let (first, _) = nodes.first()?;
    let named =
        nodes.iter().map(|(config, node)| format!("node {} (pid {})", config.node.id, node.pid));
    let mut stop: Vec<String> =
        nodes.iter().map(|(_, node)| node.parent.unwrap_or(node.pid).to_string()).collect();
    stop.sort();
    stop.dedup();
    let dir = args.data_dir.display();
    let named = named.collect::<Vec<_>>().join(", ");
    let stop = stop.join(" ");
    Some(if nodes.len() == found.len() {
        let port = first.node.listen.resp.port();
        format!(
            "the cluster in {dir} is already running: {named}; use it (redis-cli -p {port}) or \
             stop it first: kill {stop}"
        )
    } else {
        format!(
            "a part of the cluster in {dir} is already running: {named}; stop it first: kill {stop}"
        )
    })
}

/// The error for a port in use. It names the process that uses the port, and suggests free ports
/// for a new cluster. An existing cluster keeps its ports.
fn port_taken(
    args: &Dev,
    plan: &Plan,
    port: u16,
    exists: bool,
    running: &[Running],
) -> CommandError {
    let has_port = |node: &&Running| {
        files::addresses_of(&node.listen).iter().any(|address| address.port() == port)
    };
    let node = running.iter().filter(has_port).find_map(|node| Some((node, node.config()?)));
    let holder = match &node {
        Some((Running { pid, file, .. }, config)) => {
            let dir = file.parent().unwrap_or(file).display();
            format!("in use by node {} of the cluster in {dir} (pid {pid})", config.node.id)
        }
        None => server::ports::in_use(port),
    };
    let hint = match cluster::free_base(plan).filter(|_| !exists) {
        Some(base) => {
            let advice =
                if node.is_some() { "use that cluster or start another with" } else { "try" };
            format!("; {advice} --base-port {base} --data-dir weir-data-{base}")
        }
        None if exists => {
            format!(
                "; stop that process, because the cluster in {} keeps its ports",
                args.data_dir.display()
            )
        }
        None => String::new(),
    };
    CommandError::machine(format!("port {port} is {holder}{hint}"))
}

async fn serve(args: &Dev, cluster: &mut Cluster) -> Result<(), CommandError> {
    cluster.ready(|reason| out::note(reason)).await?;
    out::note_slow_build();
    show(args, cluster);
    if args.sample {
        let addresses = cluster.nodes.iter().map(|node| node.config.node.listen.grpc.to_string());
        tokio::spawn(sample::run(addresses.collect()));
    }
    loop {
        let (node, how) = cluster.next_end().await;
        let id = node.config.node.id;
        if !args.restart {
            let file = node.file.display();
            out::note(format!("node {id} ended ({how}): {}", node.last_log_line()));
            out::note(format!("start it again with: weir server --config {file}"));
            continue;
        }
        if node.age() < LIFE_SHORT {
            tokio::time::sleep(RESTART_PAUSE).await;
        }
        let restarted = Process::start(&node.file, &node.config)?;
        out::note(format!("node {id} ended ({how}); restarted as pid {}", restarted.pid()));
        cluster.nodes.push(restarted);
    }
}

fn show(args: &Dev, cluster: &Cluster) {
    if args.json {
        out::print(json!({ "ready": true, "nodes": nodes_json(cluster) }));
        return;
    }
    let rows: Vec<Vec<String>> = cluster
        .nodes
        .iter()
        .map(|node| {
            let addresses = files::addresses_of(&node.config.node.listen);
            let mut row = vec![node.config.node.id.to_string(), node.pid().to_string()];
            row.extend(addresses.iter().map(ToString::to_string));
            row
        })
        .collect();
    out::print(out::table(&["node", "pid", "resp", "resp-cluster", "grpc", "peer", "http"], &rows));
    let port = cluster.nodes.first().map_or(0, |node| node.config.node.listen.resp.port());
    out::print(format!(
        "\ntry: redis-cli -p {port} XADD orders '*' item 7   (any node; Ctrl-C stops)"
    ));
    let consoles: Vec<String> = cluster.nodes.iter().filter_map(console).collect();
    match consoles.split_first() {
        Some((first, [])) => out::print(format!("console: {first}")),
        Some((first, others)) => {
            out::print(format!("console: {first}   (also {})", others.join(" ")))
        }
        None => out::print(format!(
            "console: off; add `[web]` and `enabled = true` to {}/node-*.toml",
            args.data_dir.display()
        )),
    }
    out::print("ready");
}

/// The URL of a node's console, if that is on.
fn console(node: &Process) -> Option<String> {
    let config = &node.config.node;
    config.web.is_enabled.then(|| format!("http://{}/", config.listen.http))
}

fn nodes_json(cluster: &Cluster) -> Vec<serde_json::Value> {
    let node = |node: &Process| {
        let listen = &node.config.node.listen;
        json!({
            "id": node.config.node.id.0,
            "pid": node.pid(),
            "resp": listen.resp.to_string(),
            "resp_cluster": listen.resp_cluster.to_string(),
            "grpc": listen.grpc.to_string(),
            "peer": listen.peer.to_string(),
            "http": listen.http.to_string(),
            "console": console(node),
        })
    };
    cluster.nodes.iter().map(node).collect()
}
