//! The lines for nginx in `docs/operations/proxies.md`, in a real nginx.

use tests::cluster::{Cluster, Options};
use tests::proxies::{Kind, ManualProxy};
use tests::timeouts::HANG_LIMIT;

use super::{ENABLED, Running, curl, curl_command};

#[test]
#[ignore = "needs nginx and curl"]
fn behind_the_proxy_of_the_manual_names_stay_whole_and_no_failure_passes_for_an_end() {
    let mut cluster = Cluster::start(&Options::one_shard().with(ENABLED)).unwrap();
    let nginx = ManualProxy::start(Kind::Nginx, &cluster).unwrap();
    let base = &nginx.http;
    let mut client = cluster.client(1);
    for (name, escaped) in
        [("x/../y", "x%2F..%2Fy"), ("../../z", "..%2F..%2Fz"), ("a?%", "a%3F%25")]
    {
        let url = format!("{base}/v1/streams/{escaped}/entries");
        assert_eq!(curl(&["--data-binary", r#"{"f": "v"}"#, &url]).0, 200, "{name}");
        assert_eq!(client.text(&format!("XLEN {name}")), ":1");
    }
    assert_eq!(client.text("DBSIZE"), ":3");
    assert_eq!(curl(&["--location", &format!("{base}/")]).0, 200);

    // More than sockets and pipes hold.
    client.ask_all((0..400).map(|_| format!("XADD s * f {}", "x".repeat(100_000)))).unwrap();
    let mut export = Running::start(&mut curl_command(&[&format!("{base}/export?key=s")]));
    assert!(export.line().is_some_and(|line| line.starts_with("{\"id\"")));
    cluster.nodes[0].kill();
    let lines_count = std::iter::from_fn(|| export.line()).count();
    let has_ended = || export.child.try_wait().unwrap().is_some();
    tests::wait::until_true("the export to end", HANG_LIMIT, has_ended).unwrap();
    assert!(lines_count < 399 && !export.child.wait().unwrap().success(), "{lines_count}");

    let events = format!("{base}/v1/streams/s/events?lastEventId=");
    let follow = ["--no-buffer", "--include", "-H", "Accept: text/event-stream", &events];
    let status_line = || Running::start(&mut curl_command(&follow)).line().unwrap();
    assert_eq!(status_line(), "HTTP/1.1 200 OK");
    assert_eq!(curl(&[&format!("{base}/v1/status")]).0, 200, "another node answers");
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let (status, text) = curl(&follow);
    assert_eq!(status, 200, "after any other, EventSource gives up");
    assert!(text.contains("Access-Control-Allow-Origin: *\r\n"), "{text}");
    assert_eq!(curl(&[&format!("{base}/v1/status")]).0, 502);
}
