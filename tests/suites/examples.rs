//! Runs the programs of `examples/` twice each, against a cluster as `weir dev` makes it.
#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

use tests::client::http_get;
use tests::cluster::{Cluster, Options};
use tests::patience::HANG_LIMIT;
use tests::program::Program;
use tests::shell::clients_dir;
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
