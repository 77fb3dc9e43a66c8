//! Nodes with several threads for shards and connections, however few cores the machine has.

use tests::blocked::until_blocked;
use tests::cluster::{Cluster, Environment, Node, Options};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::writers::{Plan, Writers};

/// With two threads the main one is among them, with three it is not, and with five the links have their own.
const THREADS: [&str; 3] = ["2", "3", "5"];

fn start(shards: u16) -> Cluster {
    let environment = |index: usize, _| {
        let variables = vec![("WEIR_NODE__THREADS".to_owned(), THREADS[index].to_owned())];
        Ok(Environment { variables, ..Environment::default() })
    };
    let options = Options { shards, ..Options::default() };
    let mut cluster = Cluster::prepare_with(&options, environment).unwrap();
    cluster.start_all().unwrap();
    cluster.wait_ready(HANG_LIMIT).unwrap();
    cluster
}

#[test]
fn shards_on_several_threads_lose_and_reorder_nothing_in_splits_and_failovers() {
    let mut cluster = start(2);
    let workers = |node: &Node| node.threads().matches("worker-").count();
    assert_eq!(cluster.nodes.iter().map(workers).collect::<Vec<_>>(), [1, 3, 5]);
    let links = |node: &Node| node.threads().matches("link-").count();
    assert_eq!(cluster.nodes.iter().map(links).collect::<Vec<_>>(), [0, 0, 2]);
    let addresses = cluster.nodes.iter().map(Node::resp).collect();
    let writers = Writers::start(&Plan { addresses, ..Plan::default() });
    writers.wait_more(500, HANG_LIMIT).unwrap();
    let node = cluster.nodes[1].grpc();
    printed(&cluster, &["shards", "split", "0", "--into", "3", "--node", &node], "");
    let leader = cluster.leader_of_most().unwrap();
    cluster.nodes[leader].kill();
    writers.wait_more(500, HANG_LIMIT).unwrap();
    cluster.nodes[leader].start().unwrap();
    cluster.wait_ready(HANG_LIMIT).unwrap();
    writers.wait_more(500, HANG_LIMIT).unwrap();
    writers.finish_and_check(&mut cluster, HANG_LIMIT).unwrap();
    cluster.stop().unwrap();
}

#[test]
fn connections_on_different_threads_wake_each_other() {
    let cluster = start(4);
    let mut readers: Vec<_> = (0..5).map(|_| cluster.client(2)).collect();
    for (number, reader) in readers.iter_mut().enumerate() {
        reader.send_line(&format!("XREAD BLOCK 0 STREAMS s{number} $")).unwrap();
    }
    let mut writer = cluster.client(2);
    until_blocked(&mut writer, readers.len()).unwrap();
    for (number, reader) in readers.iter_mut().enumerate() {
        writer.ask(&format!("XADD s{number} 1-1 f v"));
        let expected = format!("*1[*2['s{number}', *1[*2['1-1', *2['f', 'v']]]]]");
        assert_eq!(reader.reply().unwrap().to_string(), expected);
    }
}
