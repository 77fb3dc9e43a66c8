//! gRPC while nodes die and restart: from Rust, and from services in other languages if `tests/clients/grpc/install` has
//! installed their libraries (`WEIR_TEST_GRPC` names another directory).

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::StreamExt;
use tests::cluster::{Cluster, Deployment, Node, Options};
use tests::grpc::{block_on, client, connect, numbered, read_numbered};
use tests::shell::clients_dir;
use tests::timeouts::HANG_LIMIT;
use tests::{skips, test_size, timeouts, wait};
use weir_client::{Client, ConsumerOptions, EntryId, Error, Policy, Position, Settled};
use weir_proto::v1;
use weir_proto::v1::streams_client::StreamsClient;

/// Pause between two appends: the load lasts as long as the fault without filling the machine.
fn pace() -> Duration {
    Duration::from_millis(test_size::of(20, 2))
}

/// Clients that append until they are stopped.
struct Load {
    stop: Arc<AtomicBool>,
    answered: Arc<AtomicUsize>,
    thread: std::thread::JoinHandle<Vec<Result<EntryId, Error>>>,
}

impl Load {
    fn start(addresses: Vec<String>, stream: String) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let appends = futures::stream::unfold(0, move |number| {
            let stopped = Arc::clone(&stopped);
            let append = numbered(&stream, number);
            async move {
                tokio::time::sleep(pace()).await;
                (!stopped.load(Ordering::SeqCst)).then_some((append, number + 1))
            }
        });
        let answered = Arc::<AtomicUsize>::default();
        let counted = Arc::clone(&answered);
        let count = move |_: &_| _ = counted.fetch_add(1, Ordering::SeqCst);
        let run = move || {
            // A client belongs to the runtime in which it is made.
            block_on(async {
                connect(addresses).append_many(appends).inspect(count).collect().await
            })
        };
        Self { stop, answered, thread: std::thread::spawn(run) }
    }

    /// Waits until some more appends are answered, unless an error has ended the load.
    fn go_on(&self) {
        let answered = || self.answered.load(Ordering::SeqCst);
        let goal = answered() + test_size::of(10, 200);
        let has_gone_on = || answered() >= goal || self.thread.is_finished();
        wait::until_true("more appends", HANG_LIMIT, has_gone_on).unwrap();
    }

    /// Checks that a stream has each acknowledged append, and none twice or out of order. In a strict run, all
    /// must have succeeded.
    fn finish_and_check(self, cluster: &Cluster, index: usize, stream: &str) {
        self.go_on();
        self.stop.store(true, Ordering::SeqCst);
        let results = self.thread.join().unwrap();
        let found = block_on(async { read_numbered(&client(cluster, index), stream).await });
        assert!(!found.is_empty() && found.is_sorted_by(|one, next| one.1 < next.1), "{found:?}");
        assert!(found.iter().all(|(_, number)| *number < results.len()), "{found:?}");
        for (number, result) in results.into_iter().enumerate() {
            let stored = found.binary_search_by_key(&number, |it| it.1).ok().map(|at| found[at].0);
            match result {
                Ok(id) => assert_eq!(stored, Some(id), "{stream}: append {number}"),
                Err(Error::Unavailable(_)) if !timeouts::is_strict() => assert_eq!(stored, None),
                Err(Error::Unknown(_)) if !timeouts::is_strict() => {}
                Err(error) => panic!("{stream}: append {number}: {error}"),
            }
        }
    }
}

#[test]
fn a_killed_leader_is_a_pause_for_clients_of_the_other_nodes() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    let victim = cluster.leader_of_most().unwrap();
    let others: Vec<usize> = (0..3).filter(|index| *index != victim).collect();
    let loads: Vec<_> = (0..8)
        .map(|stream| {
            let address = cluster.nodes[others[stream % 2]].grpc();
            (format!("s{stream}"), Load::start(vec![address], format!("s{stream}")))
        })
        .collect();
    loads.iter().for_each(|(_, load)| load.go_on());
    cluster.nodes[victim].kill();
    loads.iter().for_each(|(_, load)| load.go_on());
    cluster.start_all().unwrap();
    for (stream, load) in loads {
        load.finish_and_check(&cluster, victim, &stream);
    }
}

#[test]
fn restarting_every_node_in_turn_shows_no_client_an_error() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    let loads: Vec<_> = (0..6)
        .map(|stream| {
            let mut addresses: Vec<_> = cluster.nodes.iter().map(Node::grpc).collect();
            addresses.rotate_left(stream % 3);
            (format!("s{stream}"), Load::start(addresses, format!("s{stream}")))
        })
        .collect();
    for index in 0..3 {
        loads.iter().for_each(|(_, load)| load.go_on());
        cluster.restart(index).unwrap();
    }
    for (index, (stream, load)) in loads.into_iter().enumerate() {
        load.finish_and_check(&cluster, index % 3, &stream);
    }
}

/// A cluster with one shard, and its nodes: two followers, then the leader.
fn followers_first() -> (Cluster, [usize; 3]) {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let leader = cluster.leader_of_most().unwrap();
    (cluster, [(leader + 1) % 3, (leader + 2) % 3, leader])
}

/// Kills all nodes but the first one of `order`, and waits until that one has noticed.
fn leave_alone(cluster: &mut Cluster, order: [usize; 3]) {
    order[1..].iter().for_each(|index| cluster.nodes[*index].kill());
    wait::until("the node to miss the others", HANG_LIMIT, || {
        let status = block_on(async { client(cluster, order[0]).status().await });
        let status = status?;
        let connected = status.nodes.iter().filter(|node| node.connected).count();
        ensure!(connected == 1, "{connected} are connected");
        // A leader accepts writes until its lease has ended, and those may still be committed later.
        ensure!(status.shards.iter().all(|shard| shard.leader.is_none()), "{status:?}");
        Ok(())
    })
    .unwrap();
}

/// Otherwise the client's own deadline passes first, and it must find out whether its write happened.
#[test]
fn a_write_without_a_majority_fails_in_time_and_certainly_never_happens() {
    let (mut cluster, order) = followers_first();
    let append = async || client(&cluster, order[0]).append(numbered("s", 0)).await;
    let before = block_on(append()).unwrap();
    leave_alone(&mut cluster, order);
    let address = cluster.nodes[order[0]].grpc();
    let error = block_on(async {
        let client = Client::builder([address]).timeout(Duration::from_secs(3)).build().unwrap();
        client.append(numbered("s", 1)).await.unwrap_err()
    });
    match &error {
        Error::Unavailable(detail) => assert_eq!(detail.reason, "NO_LEADER"),
        // The node's reply was late. The server's unit tests have this rule on simulated time.
        Error::Unknown(_) if !timeouts::is_strict() => {}
        error => panic!("{error:?}"),
    }
    cluster.start_all().unwrap();
    let found = block_on(async { read_numbered(&client(&cluster, order[0]), "s").await });
    assert_eq!(found, [(before, 0)]);
}

/// Runs a program of `tests/clients/grpc`, which says `alone` when the other nodes are to be killed.
fn run_service(mut command: Command) {
    if !Path::new(command.get_program()).exists() {
        return skips::skip("a service on gRPC's own library: run tests/clients/grpc/install");
    }
    let (mut cluster, order) = followers_first();
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../proto"));
    command.args(order.map(|index| cluster.nodes[index].grpc()));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut output = BufReader::new(child.stdout.take().unwrap());
    let mut said = String::new();
    output.read_line(&mut said).unwrap();
    if said.trim() == "alone" {
        leave_alone(&mut cluster, order);
        child.stdin.take().unwrap().write_all(b"\n").unwrap();
    }
    output.read_to_string(&mut said).unwrap();
    let output = child.wait_with_output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.ends_with("as expected\n"), "{said}{errors}");
}

#[test]
#[ignore = "needs client libraries"]
fn a_python_service_learns_the_outcome_of_its_calls() {
    let mut command = Command::new(clients_dir().join("grpc-python/bin/python"));
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/grpc/service.py"));
    run_service(command);
}

#[test]
#[ignore = "needs client libraries"]
fn a_node_js_service_learns_the_outcome_of_its_calls() {
    let modules = clients_dir().join("grpc-node/node_modules");
    if !modules.exists() {
        return skips::skip("a service on @grpc/grpc-js: run tests/clients/grpc/install");
    }
    let mut command = Command::new("/usr/bin/env");
    command.arg("node").env("NODE_PATH", modules);
    command.arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/grpc/service.cjs"));
    run_service(command);
}

#[test]
fn a_tail_goes_on_while_the_leader_is_killed() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let stream = "followed";
    let victim = cluster.leader_of_most().unwrap();
    let node = (victim + 1) % 3;
    let mut writer = cluster.client(node);
    assert_eq!(writer.text(&format!("XADD {stream} 1-1 f v")), "'1-1'");
    block_on(async {
        let address = format!("http://{}", cluster.nodes[node].grpc());
        let mut streams = StreamsClient::connect(address).await.unwrap();
        let request = v1::TailRequest { stream: stream.into(), ..Default::default() };
        let mut pages = streams.tail(request).await.unwrap().into_inner();
        let first = pages.message().await.unwrap().unwrap();
        assert_eq!(first.after, Some(v1::EntryId { ms: 1, seq: 1 }));
        for seq in 2..=5 {
            if seq == 4 {
                cluster.nodes[victim].kill();
            }
            let id = format!("1-{seq}");
            assert_eq!(writer.text(&format!("XADD {stream} {id} f v")), format!("'{id}'"));
            let next = tokio::time::timeout(HANG_LIMIT, pages.message()).await;
            let entries = next.unwrap().unwrap().unwrap().entries;
            let ids: Vec<_> = entries.into_iter().filter_map(|entry| entry.id).collect();
            assert_eq!(ids, [v1::EntryId { ms: 1, seq }]);
        }
    });
}

#[test]
fn a_delivery_is_settled_at_another_node_after_its_own_has_gone() {
    for is_killed in [true, false] {
        let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
        let victim = cluster.leader_of_most().unwrap();
        block_on(async {
            let client = connect((0..3).map(|at| cluster.nodes[(victim + at) % 3].grpc()));
            let group = client.group("jobs", "g");
            group
                .create(Policy::default().ack_wait(10 * HANG_LIMIT), Position::Start)
                .await
                .unwrap();
            let mut consumer = group.consume(ConsumerOptions::default());
            client.append(numbered("jobs", 1)).await.unwrap();
            let before = consumer.next().await.unwrap().unwrap();
            if is_killed {
                cluster.nodes[victim].kill()
            } else {
                cluster.nodes[victim].terminate()
            }
            wait::until("the node to be gone", HANG_LIMIT, || {
                cluster.nodes[victim].client().err().context("it listens")
            })
            .unwrap();
            assert_eq!(before.ack().await, Ok(Settled::Done));
            let id = client.append_once(numbered("jobs", 2), "test", "2").await.unwrap();
            let after = tokio::time::timeout(HANG_LIMIT, consumer.next()).await.unwrap();
            assert_eq!(after.unwrap().unwrap().entry.id, id);
        });
    }
}

#[test]
fn a_user_who_may_only_consume_can_state_the_policy_that_a_group_has() {
    let deployment = Deployment::start(1, "--shards 1").unwrap();
    let reader = deployment.add_user("worker", "--read orders").unwrap();
    let nodes = [deployment.nodes[0].grpc()];
    let policy = |deliveries_max| Policy::default().dead_letter(deliveries_max, "{orders}:dead");
    block_on(async {
        let group = reader.grpc(&nodes).group("orders", "billing");
        let denied = group.create(policy(5), Position::Start).await;
        assert!(matches!(denied, Err(Error::Denied(_))), "{denied:?}");
        let owned = deployment.login().grpc(&nodes).group("orders", "billing");
        owned.create(policy(5), Position::Start).await.unwrap();
        let mut owner = deployment.client(&deployment.nodes[0].resp()).unwrap();
        owner.ask("ACL LOG RESET");
        assert_eq!(group.create(policy(5), Position::Start).await, Ok(()));
        assert_eq!(owner.ask("ACL LOG").as_items(), Some(&[][..]));
        let denied = group.create(policy(6), Position::Start).await;
        assert!(matches!(denied, Err(Error::Denied(_))), "{denied:?}");
    });
}
