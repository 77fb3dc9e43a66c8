//! The programs of docs/guides/workers.md as they are printed, while the node that they use is frozen or cut off from the others.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::anyhow;
use tests::cluster::{Cluster, Deployment, Login, Node, Options};
use tests::grpc::block_on;
use tests::machine::proxy::{Direction, Rule};
use tests::timeouts::HANG_LIMIT;
use tests::{timeouts, wait};
use weir_client::Append;

use crate::installed::has_libraries;
use crate::queue::{billed, start_grpc_workers};
use crate::{Printed, Program};

/// Twice what the page promises, for a busy machine. A program that notices nothing waits for ever.
const GOES_ON_WITHIN: Duration = Duration::from_secs(20);

/// One order may have been delivered before the fault, so the workers must bill in several rounds.
const ROUNDS: usize = 3;

/// Adds orders at the two healthy nodes.
struct Shop {
    login: Login,
    nodes: Vec<String>,
    /// The newest order's item.
    item: u64,
}

impl Shop {
    /// Adds orders until every worker has billed new ones in several rounds.
    fn feed(&mut self, workers: &BTreeMap<&str, Program>, limit: Duration) {
        let began = wait::now();
        for _ in 0..ROUNDS {
            let newest = Some(self.item);
            let left = limit.saturating_sub(wait::now() - began);
            let fed = wait::until("every worker to bill", left, || {
                self.add();
                let idle = workers.iter().find(|(_, it)| billed(it).last().copied() <= newest);
                idle.map_or(Ok(()), |(name, worker)| Err(anyhow!("{name}: {}", worker.output())))
            });
            fed.unwrap();
        }
    }

    fn add(&mut self) {
        self.item += 1;
        let order = Append::to("orders").field("item", self.item.to_string());
        // It may fail during an election. Only the workers are under test.
        drop(block_on(async { self.login.grpc(&self.nodes).append(order).await }));
    }
}

/// Starts the programs at the first node, under its host name, and brings `fault` upon it.
fn survive(nodes: &[Node], login: Login, variables: &[(&str, String)], fault: impl FnOnce()) {
    let addresses: Vec<_> = nodes.iter().map(Node::grpc).collect();
    let by_name = ("WEIR_NODE", addresses.join(",").replace("127.0.0.1", "localhost"));
    let printed = Printed::unchanged("docs/guides/workers.md");
    let workers = start_grpc_workers(&printed, &[variables, &[by_name]].concat());
    let mut shop = Shop { login, nodes: addresses[1..].to_vec(), item: 10 };
    shop.feed(&workers, HANG_LIMIT);
    fault();
    shop.feed(&workers, timeouts::bound(GOES_ON_WITHIN));
}

#[test]
#[ignore = "needs client libraries"]
fn the_grpc_programs_go_on_with_tls_and_host_names_while_their_node_is_frozen() {
    if !has_libraries() {
        return;
    }
    let deployment = Deployment::start(3, "--shards 1 --tls").unwrap();
    let variables = [
        ("WEIR_PASSWORD", deployment.login().password.unwrap()),
        ("WEIR_TLS_CA", deployment.path("ca.pem").display().to_string()),
    ];
    survive(&deployment.nodes, deployment.login(), &variables, || deployment.nodes[0].freeze());
}

#[test]
#[ignore = "needs client libraries"]
fn the_grpc_programs_go_on_while_their_node_is_cut_off_from_the_others() {
    if !has_libraries() {
        return;
    }
    let options = Options::one_shard().with_configured_elections();
    let (mut cluster, proxies) = Cluster::prepare_proxied(&options).unwrap();
    cluster.start_all().unwrap();
    // As after the tutorial, the group has another policy than the programs state.
    cluster.client(1).ask("XGROUP CREATE orders billing 0 MKSTREAM");
    cluster.client(1).ask("XGROUP SETPOLICY orders billing ACKWAIT 4000");
    // Both other nodes dial the first one, so its proxy carries all of its links.
    let cut_off = || proxies[0].set(Rule { hold: Some(Direction::Both), ..Rule::default() });
    survive(&cluster.nodes, Login::default(), &[], cut_off);
}
