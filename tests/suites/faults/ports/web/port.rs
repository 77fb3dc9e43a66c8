//! The HTTP port as a whole: when it is off, full, stopping or without a majority.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use anyhow::ensure;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::described::{Api, ENTRIES};
use super::{ENABLED, curl, one_node};

/// A connection on which `text` was sent.
fn connect(address: &str, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(HANG_LIMIT)).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    stream
}

#[test]
#[ignore = "needs curl"]
fn nothing_is_opened_until_the_setting_says_so() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let url = |path| format!("http://{}{path}", cluster.nodes[0].http());
    for path in ["/", "/streams", "/v1/status", ENTRIES] {
        let (status, text) = curl(&[&url(path)]);
        assert!(status == 404 && text.contains("[web]\nenabled = true"), "{path}: {text}");
    }
    assert_eq!(curl(&["-d", r#"{"f": 1}"#, &url(ENTRIES)]).0, 404);
    assert_eq!(cluster.client(0).text("DBSIZE"), ":0");
}

#[test]
#[ignore = "needs curl"]
fn a_port_that_is_full_of_slow_clients_refuses_others_and_is_still_monitored() {
    let (cluster, api) = one_node("[limits]\nconnections_max = 8\n");
    let address = cluster.nodes[0].http();
    let slow_client = || connect(&address, "GET /v1/sta");
    // More than the port has room for, its spare connections included.
    let mut slow: Vec<TcpStream> = (0..100).map(|_| slow_client()).collect();
    let refused = wait::until("a full port", HANG_LIMIT, || {
        // An earlier client may have left its place only now.
        slow.push(slow_client());
        let reply = api.get("/v1/status", &[]);
        ensure!(reply.status != 200, "the request was served");
        Ok(reply)
    });
    refused.unwrap().assert_refused(429, "TOO_MANY_CONNECTIONS");
    for path in ["/healthz", "/metrics"] {
        assert_eq!(curl(&[&format!("http://{address}{path}")]).0, 200, "{path}");
    }

    drop(slow);
    let is_served = || api.get("/v1/status", &[]).status == 200;
    wait::until_true("a free place", HANG_LIMIT, is_served).unwrap();
}

#[test]
#[ignore = "needs curl"]
fn a_stopping_node_answers_running_appends_and_refuses_new_ones() {
    let (mut cluster, api) = one_node("[limits]\nrequest_timeout_ms = 60000\n");
    let body = r#"{"f": 1}"#;
    let head = format!(
        "POST {ENTRIES} HTTP/1.1\r\nConnection: close\r\nExpect: 100-continue\r\n\
         Content-Length: {}\r\n\r\n",
        body.len()
    );
    let mut running = BufReader::new(connect(&cluster.nodes[0].http(), &head));
    let mut response = String::new();
    running.read_line(&mut response).unwrap();
    assert_eq!(response, "HTTP/1.1 100 Continue\r\n");

    cluster.nodes[0].terminate();
    let is_stopping = || api.get("/v1/status", &[]).status == 503;
    wait::until_true("the stop", HANG_LIMIT, is_stopping).unwrap();
    api.append(body, &[]).assert_refused(503, "STOPPING");

    running.get_mut().write_all(body.as_bytes()).unwrap();
    running.read_to_string(&mut response).unwrap();
    assert!(response.contains("HTTP/1.1 200 OK"), "{response}");
    cluster.nodes[0].wait_stopped().unwrap();
}

#[test]
#[ignore = "needs curl"]
fn without_a_majority_the_status_and_the_console_say_why() {
    let mut cluster = Cluster::start(&Options::one_shard().with(ENABLED)).unwrap();
    let address = cluster.nodes[1].http();
    let api = Api::at(address.clone());
    cluster.nodes[0].kill();
    cluster.nodes[2].kill();

    let names_both = || {
        let status = api.get("/v1/status", &[]).ok();
        let problems = status["problems"].as_array().unwrap();
        let unreachable = problems.iter().filter(|problem| problem["kind"] == "unreachable");
        ensure!(unreachable.count() == 2, "{status}");
        Ok(())
    };
    wait::until("both dead nodes among the problems", HANG_LIMIT, names_both).unwrap();
    for (page, expected) in [("/", 200), ("/streams", 503)] {
        let says_why = || {
            let (status, text) = curl(&[&format!("http://{address}{page}")]);
            ensure!(status == expected, "{status}: {text}");
            ensure!(text.contains("waits for 1 of the nodes 1, 3"), text);
            Ok(())
        };
        wait::until(page, HANG_LIMIT, says_why).unwrap();
    }
}
