//! Runs the programs of `examples/` against real nodes, most of them twice.
#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use tests::client::http_get;
use tests::cluster::{Cluster, Options};
use tests::program::Program;
use tests::shell::clients_dir;
use tests::timeouts::{HANG_LIMIT, bound};
use tests::wait;

fn cluster() -> Cluster {
    Cluster::start(&Options::default().with("\n[web]\nenabled = true\n")).unwrap()
}

fn command(cluster: &Cluster, program: &str) -> Command {
    let node = &cluster.nodes[0];
    let mut command = Command::new(program);
    command.current_dir(env!("CARGO_MANIFEST_DIR"));
    command.env("WEIR_URL", format!("redis://{}", node.resp())).env("WEIR_NODE", node.grpc());
    command.env("WEIR_HTTP", format!("http://{}", node.http()));
    command.env("NODE_PATH", clients_dir().join("node/node_modules"));
    command
}

/// Checks the lines that a program prints, in any order.
#[track_caller]
fn assert_prints(command: &mut Command, expected: &[&str]) {
    let mut expected = expected.to_vec();
    expected.sort_unstable();
    for _ in 0..2 {
        let output = command.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let mut lines: Vec<&str> = str::from_utf8(&output.stdout).unwrap().lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, expected);
    }
}

#[test]
#[ignore = "needs client libraries and curl"]
fn every_example_does_what_it_says() {
    let cluster = cluster();
    let python = std::env::var("WEIR_TEST_PYTHON").unwrap_or_else(|_| "python3".to_owned());
    let sent = ["sent to ada", "failed for ben", "sent to ben", "sent to cy"];
    let given_up = ["dead letter for cy after 3 deliveries"];
    let mails = [&sent[..], &["failed for cy"; 3], &given_up].concat();
    assert_prints(command(&cluster, &python).arg("job_queue.py"), &mails);
    assert_prints(
        command(&cluster, &python).arg("reminder.py"),
        &["reminding cy", "reminding ada"],
    );

    let sent = [
        "bulk: refused at a backlog of 200",
        "shop: sent within the first ten",
        "gone: max-deliveries: HTTP Error 503: Service Unavailable",
        "ping: sent by its schedule",
    ];
    assert_prints(command(&cluster, &python).arg("webhooks.py"), &sent);

    let ordered = ["ada", "ben", "cy"].map(|name| format!("{name}: ordered, paid, shipped"));
    let ordered = ordered.each_ref().map(String::as_str);
    assert_prints(command(&cluster, "node").arg("order_by_key.cjs"), &ordered);

    let mut account = command(&cluster, env!("CARGO_BIN_EXE_event-sourcing"));
    assert_prints(&mut account, &["3 of 5 withdrawals were paid, and 7 is left"]);
    assert_live_page_shows_a_line(&cluster);
}

fn assert_live_page_shows_a_line(cluster: &Cluster) {
    let port = cluster.nodes[0].spare_port();
    let address = format!("127.0.0.1:{port}");
    let mut node = command(cluster, "node");
    node.arg("live_page.cjs").env("PORT", port.to_string());
    let _server = Program::start(node, cluster.dir().join("live_page.out"));
    wait::until("the page", HANG_LIMIT, || Ok(http_get(&address, "/")?)).unwrap();

    let curl = |path: &str| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--fail", "--no-buffer", "--noproxy", "*", "--max-time", "300"]);
        curl.arg(format!("http://{address}/{path}")).stdout(Stdio::piped());
        curl
    };
    let mut events = curl("events").spawn().unwrap();
    let sent = curl("entries").args(["--data", r#"{"text": "hello"}"#]).output().unwrap();
    assert!(sent.status.success(), "{sent:?}");
    let mut lines = BufReader::new(events.stdout.take().unwrap()).lines().map(Result::unwrap);
    let data = lines.find(|line| line.starts_with("data: "));
    events.kill().unwrap();
    events.wait().unwrap();
    assert!(data.is_some_and(|data| data.contains(r#""text":"hello""#)));
}

/// The example in Go or in Java, with its worker running.
struct Queue {
    program: PathBuf,
    nodes: String,
    worker: Program,
}

impl Queue {
    /// Builds it. It asks the node with the index `first` first.
    fn start(cluster: &Cluster, language: &str, first: usize) -> Self {
        let dir = cluster.dir().join(language);
        let built =
            command(cluster, "bash").arg(format!("{language}/build")).arg(&dir).output().unwrap();
        assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
        let mut nodes = Vec::from_iter(cluster.nodes.iter().map(|node| node.grpc()));
        nodes.rotate_left(first);
        let nodes = nodes.join(",");
        let program = dir.join("queue");
        let mut work = Command::new(&program);
        work.arg("work").env("WEIR_NODE", &nodes);
        Self { worker: Program::start(work, dir.join("worker.out")), program, nodes }
    }

    fn produce(&self, name: &str) {
        let mut produce = Command::new(&self.program);
        let output =
            produce.args(["produce", name]).env("WEIR_NODE", &self.nodes).output().unwrap();
        assert_eq!(
            String::from_utf8_lossy(&output.stdout),
            format!("queued {name}\n"),
            "{output:?}"
        );
    }

    fn wait_sent(&self, name: &str, limit: std::time::Duration) {
        let is_sent = || self.worker.output().contains(&format!("sent to {name}\n"));
        wait::until_true(name, limit, is_sent)
            .unwrap_or_else(|_| panic!("{}", self.worker.output()));
    }
}

/// Checks that the stream has each job once, and that the worker has acknowledged all.
fn assert_finished(cluster: &Cluster, language: &str, jobs_count: usize) {
    let stream = format!("example:{language}:mails");
    let is_finished = || {
        let mut client = cluster.client(0);
        client.text(&format!("XLEN {stream}")) == format!(":{jobs_count}")
            && client
                .ask(&format!("XPENDING {stream} senders - + 1"))
                .as_items()
                .is_some_and(<[_]>::is_empty)
    };
    wait::until_true("the acknowledgements", HANG_LIMIT, is_finished).unwrap();
}

#[test]
#[ignore = "needs Go, Java and protoc"]
fn the_producers_and_workers_in_go_and_java_compile_and_run() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    for language in ["go", "java"] {
        let queue = Queue::start(&cluster, language, 0);
        queue.produce("ada");
        queue.wait_sent("ada", HANG_LIMIT);
        assert_finished(&cluster, language, 1);
    }
}

mod long {
    use std::time::Duration;

    use super::*;

    #[test]
    #[ignore = "takes minutes"]
    fn the_programs_in_go_and_java_go_on_when_their_node_is_killed_or_frozen() {
        for language in ["go", "java"] {
            let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
            let queue = Queue::start(&cluster, language, cluster.leader_of_most().unwrap());
            let mut jobs_count = 0;
            let mut assert_goes_on = |name: String| {
                queue.produce(&name);
                // A job that has gone to the lost node waits for its ACKWAIT and its backoff.
                queue.wait_sent(&name, bound(Duration::from_secs(15)));
                jobs_count += 1;
            };
            assert_goes_on("first".to_owned());
            for index in 0..cluster.nodes.len() {
                cluster.nodes[index].freeze();
                assert_goes_on(format!("frozen-{index}"));
                cluster.nodes[index].thaw();
                cluster.wait_ready(HANG_LIMIT).unwrap();
                cluster.nodes[index].kill();
                assert_goes_on(format!("killed-{index}"));
                cluster.nodes[index].start().unwrap();
                cluster.wait_ready(HANG_LIMIT).unwrap();
            }
            assert_finished(&cluster, language, jobs_count);
        }
    }
}
