//! The lines for nginx in `docs/operations/proxies.md`, in a real nginx.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;

use tests::cluster::{Cluster, Options};
use tests::patience::HANG_LIMIT;
use tests::program::Program;
use tests::wait;

use super::{ENABLED, Running, curl, curl_command};

/// The rest of a configuration. Without temporary files, a download goes at its client's pace.
const AROUND: &str = "daemon off; master_process off; pid nginx.pid; error_log stderr crit; events {}
    http { access_log off; proxy_max_temp_file_size 0; client_body_temp_path tmp; proxy_temp_path tmp;
    fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp; MANUAL }";

/// Starts nginx in front of a cluster. Returns it, and the URL of its location.
fn start_nginx(cluster: &Cluster) -> (Program, String) {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/operations/proxies.md");
    let page = fs::read_to_string(page).unwrap();
    let (_, rest) = page.split_once("```nginx\n").unwrap();
    let mut lines = rest.split_once("```").unwrap().0.to_owned();
    for (number, node) in (1..).zip(&cluster.nodes) {
        lines = lines.replace(&format!("node-{number}:6383"), &node.http());
    }
    let address = SocketAddr::from(([127, 0, 0, 1], cluster.nodes[0].spare_port()));
    assert!(lines.contains("listen 80;"));
    let lines = lines.replace("listen 80;", &format!("listen {address};"));
    fs::write(cluster.dir().join("nginx.conf"), AROUND.replace("MANUAL", &lines)).unwrap();

    let mut command = Command::new("/usr/sbin/nginx");
    command.arg("-p").arg(cluster.dir()).args(["-c", "nginx.conf", "-e", "stderr"]);
    let mut nginx = Program::start(command, cluster.dir().join("nginx.log"));
    wait::until("nginx", HANG_LIMIT, || {
        assert!(nginx.child.try_wait()?.is_none(), "{}", nginx.output());
        Ok(TcpStream::connect(address)?)
    })
    .unwrap();
    (nginx, format!("http://{address}/weir"))
}

#[test]
#[ignore = "needs nginx and curl"]
fn behind_the_proxy_of_the_manual_names_stay_whole_and_no_failure_passes_for_an_end() {
    let mut cluster = Cluster::start(&Options::one_shard().with(ENABLED)).unwrap();
    let (_nginx, base) = start_nginx(&cluster);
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
    assert!(lines_count < 399 && !export.child.wait().unwrap().success(), "{lines_count}");

    let events = format!("{base}/v1/streams/s/events?lastEventId=");
    let follow = ["--no-buffer", "--include", "-H", "Accept: text/event-stream", &events];
    let status_line = || Running::start(&mut curl_command(&follow)).line().unwrap();
    assert_eq!(status_line(), "HTTP/1.1 200 OK");
    assert_eq!(curl(&[&format!("{base}/v1/status")]).0, 200, "another node answers");
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    assert_eq!(status_line(), "HTTP/1.1 200 OK", "after any other, EventSource gives up");
    assert_eq!(curl(&[&format!("{base}/v1/status")]).0, 502);
}
