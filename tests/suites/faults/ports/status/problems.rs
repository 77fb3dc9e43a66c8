//! The list of problems in `weir status`, on real nodes. The simulation's scenarios have the kinds
//! that need time.

use serde_json::Value;
use tests::client::{http_get, texts};
use tests::cluster::{Cluster, Deployment, Options, edit};
use tests::machine::clock::Clocks;
use tests::skips::skip;
use tests::timeouts::HANG_LIMIT;
use tests::wait::until_true;

/// Waits until the list has these kinds and nodes, and no others. Returns the status.
fn wait_listed(deployment: &Deployment, expected: &[(&str, u64)]) -> Value {
    let is_listed = |status: &Value| {
        let problems = status["problems"].as_array().unwrap().iter();
        let listed =
            problems.map(|it| (it["kind"].as_str().unwrap(), it["node"].as_u64().unwrap_or(0)));
        listed.eq(expected.iter().copied())
    };
    deployment.wait_status(&format!("the problems {expected:?}"), is_listed).unwrap()
}

/// Starts the first node again, with a clock that is so many seconds ahead.
fn restart_ahead(deployment: &mut Deployment, clocks: &Clocks, seconds: i64) {
    let variables = clocks.variables(0).unwrap().into_iter();
    let variables: Vec<_> = variables.map(|(name, value)| format!("{name}={value}")).collect();
    let program: Vec<_> = ["env"].into_iter().chain(variables.iter().map(String::as_str)).collect();
    deployment.nodes[0].stop().unwrap();
    clocks.set(0, seconds).unwrap();
    deployment.nodes[0].run_under(&program);
    deployment.nodes[0].start().unwrap();
    deployment.wait_ready().unwrap();
}

#[test]
fn a_node_whose_peer_certificate_is_refused_is_blamed_whether_it_dials_or_is_dialled() {
    let mut deployment = Deployment::start(3, "--tls").unwrap();
    wait_listed(&deployment, &[]);
    deployment.run("config init --hosts localhost,localhost,localhost --tls --dir other").unwrap();
    // Its own `peer_ca` has both authorities, so only its peers can object.
    let read = |name| std::fs::read_to_string(deployment.path(name)).unwrap();
    std::fs::write(deployment.path("both.pem"), read("ca.pem") + &read("other/ca.pem")).unwrap();
    for (index, id) in [(0, 1), (2, 3)] {
        let file = deployment.nodes[index].file.clone();
        let before = std::fs::read_to_string(&file).unwrap();
        let foreign = |text: &str| {
            let text = text.replace("\"peer.", &format!("\"../other/node-{id}/peer."));
            text.replace("peer_ca = \"ca.pem\"", "peer_ca = \"../both.pem\"")
        };
        deployment.nodes[index].stop().unwrap();
        edit(&file, foreign).unwrap();
        deployment.nodes[index].start().unwrap();
        wait_listed(&deployment, &[("peer_certificate", id)]);
        deployment.nodes[index].kill();
        std::fs::write(&file, before).unwrap();
        deployment.nodes[index].start().unwrap();
        wait_listed(&deployment, &[]);
    }
}

#[test]
#[ignore = "needs libfaketime"]
fn the_node_that_is_asked_is_blamed_for_its_own_wrong_clock() {
    let clocks = match Clocks::find() {
        Ok(clocks) => clocks,
        Err(why) => return skip(&format!("a wrong clock: {why:#}")),
    };
    let mut deployment = Deployment::start(3, "").unwrap();
    restart_ahead(&mut deployment, &clocks, 3600);
    let status = wait_listed(&deployment, &[("clock", 1)]);
    let error_s =
        |index: usize| (status["nodes"][index]["clock_error_ms"].as_f64().unwrap() / 1e4).round();
    assert_eq!([0, 1, 2].map(error_s), [360.0, 0.0, 0.0]);
    let text = deployment.run("status").unwrap();
    assert!(text.contains("\nproblems:\n  node 1: its clock is 3"), "{text}");
    assert!(text.ends_with("\n    next: synchronise its clock with NTP\n"), "{text}");
    assert!(!text.lines().next().unwrap().contains(": ready"), "{text}");
}

#[test]
#[ignore = "needs libfaketime"]
fn a_clock_that_was_a_year_ahead_is_named_and_lowered() {
    const DAY_S: i64 = 86_400;
    let clocks = match Clocks::find() {
        Ok(clocks) => clocks,
        Err(why) => return skip(&format!("a wrong clock: {why:#}")),
    };
    let mut deployment = Deployment::start(1, "").unwrap();
    restart_ahead(&mut deployment, &clocks, 365 * DAY_S);
    let mut client = deployment.client(&deployment.nodes[0].resp()).unwrap();
    client.ask("XADD orders * item 7");
    clocks.set(0, 0).unwrap();
    wait_listed(&deployment, &[("shard_clock", 0)]);

    let now_s: i64 = texts(&client.ask("TIME"))[0].parse().unwrap();
    let expire = format!("EXPIREAT orders {}", now_s + DAY_S);
    // The stamps follow the corrected clock a few seconds after the status.
    let are_stamps_right =
        || deployment.run("shards lower-clock --dry-run").unwrap().contains(" is at ");
    until_true("the stamps to go back", HANG_LIMIT, are_stamps_right).unwrap();
    assert!(client.text(&expire).contains("the shard's clock is ahead"));
    deployment.assert_refused("shards lower-clock", "add --yes");
    let lowered = deployment.run("shards lower-clock --yes").unwrap();
    assert!(lowered.contains("  id        orders\n"), "{lowered}");
    wait_listed(&deployment, &[]);
    assert_eq!([&expire, "XLEN orders"].map(|line| client.text(line)), [":1", ":1"]);
}

#[test]
fn losses_and_refusals_reach_the_status_the_metrics_and_the_overview_with_their_group() {
    let options =
        Options::one_node().with("[limits]\nconnections_max = 20\n[web]\nenabled = true\n");
    let cluster = Cluster::start(&options).unwrap();
    let page = |path| http_get(&cluster.nodes[0].http(), path).unwrap().1;
    let wait_for =
        |path, text: &str| until_true(text, HANG_LIMIT, || page(path).contains(text)).unwrap();
    let mut client = cluster.client(0);
    for line in [
        "XADD jobs 1 f v",
        "XGROUP CREATE jobs failing 0",
        "XGROUP CREATE jobs slow 0",
        "XGROUP SETPOLICY jobs failing MAXDELIVER 1 DEADLETTER {jobs}:dead",
        "XGROUP SETPOLICY jobs slow MAXDELIVER 1 DEADLETTER {jobs}:dead MAXBACKLOG 1",
        "XREADGROUP GROUP failing c STREAMS jobs >",
        "XNACK jobs failing FATAL IDS 1 1-0",
    ] {
        assert_eq!(client.ask(line).as_error(), None, "{line}");
    }
    wait_for(
        "/metrics",
        "weir_group_own_dead_letter_entries{stream=\"jobs\",group=\"failing\"} 1\n",
    );
    assert_eq!(client.text("XTRIM jobs MAXLEN 0"), ":1");
    client.ask("XADD jobs 2 f v");
    assert!(client.text("XADD jobs 3 f v").starts_with("-FULL"));
    drop(Vec::from_iter((0..30).map(|_| cluster.nodes[0].client())));
    assert_eq!(http_get(&cluster.nodes[0].http(), "/v1/none").unwrap().0, 404);

    let causes = [
        "it has too many connections",
        "the group 'slow' of 'jobs' has lost entries",
        "the group 'slow' of 'jobs' has reached its MAXBACKLOG",
    ];
    for cause in causes {
        wait_for("/", cause);
    }
    let status = cluster.status().unwrap();
    let kinds =
        status["problems"].as_array().unwrap().iter().map(|it| it["kind"].as_str().unwrap());
    assert!(kinds.eq(["connections_refused", "entries_lost", "backlog_full"]), "{status}");
    let metrics = page("/metrics");
    for line in [
        "weir_group_own_dead_letter_entries{stream=\"jobs\",group=\"slow\"} 0",
        "weir_group_appends_refused{stream=\"jobs\",group=\"slow\"} 1",
        "weir_refusals_total{reason=\"backlog_full\"} 1",
        "weir_errors_total{port=\"resp\",reason=\"FULL\"} 1",
        "weir_errors_total{port=\"http\",reason=\"NO_SUCH_PATH\"} 1",
    ] {
        assert!(metrics.lines().any(|it| it == line), "{line}");
    }
}
