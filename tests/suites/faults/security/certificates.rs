//! Certificates and password files with the usual mistakes, on a running node.

use base::{Clock, NodeId, SystemClock};
use serde_json::{Value, json};
use tests::client::Client;
use tests::cluster::Deployment;
use tls::{Authority, KeyedCertificate, Subject, Validity};

use crate::security::authority::openssl;

const DAY_MS: u64 = 86_400_000;

/// Gives node 1 a certificate `NAME.pem` that the authority in `dir` has signed `age_ms` ago, for a
/// day.
fn install(deployment: &Deployment, dir: &str, name: &str, subject: Subject<'_>, age_ms: u64) {
    let read = |name| std::fs::read(deployment.path(dir).join(name)).unwrap();
    let own = KeyedCertificate { certificate: read("ca.pem"), key: read("ca.key") };
    let validity = Validity { now_ms: SystemClock.wall_ms() - age_ms, days: 1 };
    let issued = Authority::open(&own).unwrap().issue(subject, validity).unwrap();
    std::fs::write(deployment.path(&format!("node-1/{name}.key")), issued.key).unwrap();
    std::fs::write(deployment.path(&format!("node-1/{name}.pem")), issued.certificate).unwrap();
}

/// Has node 1 read its files, and waits until its log and `weir status` name a cause. Returns the
/// cause and the next step.
fn wait_reported(deployment: &Deployment, cause: &str) -> String {
    deployment.nodes[0].hang_up();
    deployment.wait_logged(0, cause).unwrap();
    let find = |status: &Value| {
        let mut all = status["problems"].as_array()?.iter().filter(|it| it["node"] == 1);
        let found = all.find(|it| it["cause"].as_str().is_some_and(|it| it.contains(cause)))?;
        Some(format!("{}; {}", found["cause"], found["next_step"]))
    };
    find(&deployment.wait_status(cause, |status| find(status).is_some()).unwrap()).unwrap()
}

/// Runs the `openssl` command in a text, for node 1's certificate `NAME.pem`.
fn restore(deployment: &Deployment, text: &str, name: &str) {
    let line = text.split_once("`openssl ").unwrap().1.split_once('`').unwrap().0;
    let line =
        line.replace("KEY", &format!("node-1/{name}.key")).replace("DNS:HOST", "IP:127.0.0.1");
    assert!(openssl(deployment, &line.replace("CERT", &format!("node-1/{name}.pem"))), "{line}");
}

#[test]
#[ignore = "needs OpenSSL"]
fn a_certificate_that_would_be_refused_never_replaces_a_good_one() {
    let mut deployment = Deployment::start(1, "--tls").unwrap();
    deployment.run("certs create --dir other --hosts a").unwrap();
    let server = Subject::Server { host: "127.0.0.1", shared_names: &[] };
    install(&deployment, ".", "server", server, 3 * DAY_MS);
    install(&deployment, "other", "peer", Subject::Peer(NodeId(1)), 0);
    wait_reported(&deployment, "security.client_cert: the certificate has expired");
    wait_reported(
        &deployment,
        "peer_ca does not verify the certificate: another authority has signed it",
    );
    install(&deployment, ".", "server", Subject::Client("me"), 0);
    wait_reported(&deployment, "the certificate is not for servers");

    let request = "req -new -key node-1/peer.key -subj /CN=node-1.peer.weir -out request";
    assert!(openssl(&deployment, request));
    // OpenSSL writes version 1 by default before 3.2, and has an option for it from then on.
    let sign = |how| {
        openssl(
            &deployment,
            &format!("{how} -in request -CA ca.pem -CAkey ca.key -out node-1/peer.pem"),
        )
    };
    assert!(sign("req -x509v1") || sign("x509 -req"));
    let signed = "req -x509 -key node-1/server.key -subj /CN=a -out node-1/server.pem";
    assert!(openssl(&deployment, &format!("{signed} -addext basicConstraints=CA:TRUE")));
    let authority = wait_reported(&deployment, "that of an authority (CA:TRUE)");
    let old = wait_reported(&deployment, "X.509 version 1");
    deployment.run("status").unwrap();

    // A node still starts with a certificate that some clients accept.
    restore(&deployment, &old, "peer");
    deployment.nodes[0].stop().unwrap();
    deployment.nodes[0].start().unwrap();
    deployment
        .wait_logged(0, "(CA:TRUE), which peers and the `weir` command refuse; sign")
        .unwrap();
    deployment.assert_refused("status", "the node's certificate is that of an authority");
    restore(&deployment, &authority, "server");
    deployment.wait_status("no problem", |status| status["problems"] == json!([])).unwrap();
    install(&deployment, ".", "server", server, 0);
    wait_reported(&deployment, "security.client_cert or its authority expires within 1 days");
}

#[test]
fn a_node_and_the_command_line_read_a_password_file_alike() {
    let deployment = Deployment::start(1, "").unwrap();
    let text = |password: &str| format!("\u{feff}# for the administrator\r\n{password}\r\n");
    let utf16 = text("second").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (password, file) in [("#first", text("#first").into_bytes()), ("second", utf16)] {
        std::fs::write(deployment.path("password"), &file).unwrap();
        std::fs::write(deployment.path("node-1/password"), &file).unwrap();
        deployment.nodes[0].hang_up();
        deployment.wait_ready().unwrap();
        let mut client = Client::open(&deployment.nodes[0].resp()).unwrap();
        let mut admits = |password| client.call(&["AUTH", password]).unwrap().to_string() == "+OK";
        assert!(admits(password) && !admits("# for the administrator") && !admits("\0"));
    }
    std::fs::write(deployment.path("node-1/password"), "# for the administrator\n").unwrap();
    wait_reported(&deployment, "the file has only comments");
    deployment.run("status").unwrap();
    std::fs::write(deployment.path("password"), "").unwrap();
    deployment.assert_refused("stream ls", "password is empty");
    std::fs::write(deployment.path("password"), b"gr\xfcn\n").unwrap();
    deployment.assert_refused("stream ls", "save it as UTF-8");
}
