//! TLS on real nodes: the change from plain connections, peers' certificates, renewal, and the
//! libraries that people use.

use std::path::Path;
use std::process::Command;

use tests::client::{Client, http_get};
use tests::cluster::{Deployment, edit};
use tests::grpc::block_on;
use tests::shell::clients_dir;
use tests::skips;
use tests::traffic::Traffic;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const HOSTS: &str = "--dir . --hosts 127.0.0.1,127.0.0.1,127.0.0.1";

#[test]
fn a_running_cluster_changes_to_tls_without_a_refused_write() {
    let mut deployment = Deployment::start(3, "--shards 2").unwrap();
    let plain = Traffic::start(&deployment.nodes, &deployment.login(), "plain");
    deployment.assert_refused("certs create --dir . --hosts other", "has node 1 at 127.0.0.1");
    let printed = deployment.run("certs create --dir .").unwrap();
    deployment.assert_refused("status --tls-ca ca.pem", "has no TLS");
    for index in [1, 2, 0] {
        deployment.restart_with(index, printed.split_once("[security]").unwrap().1).unwrap();
        plain.wait_more().unwrap();
    }
    deployment.uses_tls = true;
    let encrypted = Traffic::start(&deployment.nodes, &deployment.login(), "encrypted");
    let plain = plain.finish().unwrap();
    for index in 0..3 {
        deployment.restart_with(index, "require = true").unwrap();
        encrypted.wait_more().unwrap();
    }
    let node = &deployment.nodes[0];
    for written in [plain, encrypted.finish().unwrap()] {
        written.check(node, &deployment.login()).unwrap();
    }
    for address in [node.resp(), node.resp_cluster()] {
        assert_eq!(Client::open(&address).unwrap().text("PING"), "-ERR this port requires TLS");
    }
    assert_eq!(http_get(&node.http(), "/readyz").unwrap().0, 400);
    deployment.run(&format!("health --http {}", node.http())).unwrap();
    deployment.uses_tls = false;
    deployment.assert_refused("status", "requires TLS: name its authority with --tls-ca");
}

/// Greets node 1 as node 2 with a certificate, and returns the refusal.
fn greet_as_node_2(deployment: &Deployment, certificate: &str) -> String {
    use peer_proto::peer::{Frame, Greeting, peers_client::PeersClient};
    let read = |name: &str| std::fs::read(deployment.path(name)).unwrap();
    let own = tls::KeyedCertificate {
        certificate: read(&format!("{certificate}.pem")),
        key: read(&format!("{certificate}.key")),
    };
    let connector = tls::Connector::new(&read("ca.pem"), Some(&own)).unwrap();
    let peer = deployment.nodes[0].peer();
    block_on(async {
        // The generated client speaks no TLS, so a tunnel adds it.
        let tunnel = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("http://{}", tunnel.local_addr().unwrap());
        tokio::spawn(async move {
            let mut node = connector
                .connect("node-1.peer.weir", tokio::net::TcpStream::connect(peer).await?)
                .await?;
            tokio::io::copy_bidirectional(&mut tunnel.accept().await?.0, &mut node).await
        });
        let frame = Frame {
            cluster: vec![0; 16].into(),
            from: 2,
            to: 1,
            greeting: Some(Greeting::default()),
            ..Frame::default()
        };
        let mut client = PeersClient::connect(address).await.unwrap();
        client.talk(futures::stream::iter([frame])).await.unwrap_err().message().to_owned()
    })
}

#[test]
fn the_port_for_peers_accepts_only_the_certificate_of_the_node_that_greets() {
    let deployment = Deployment::start(1, "--tls").unwrap();
    deployment.run(&format!("certs create {HOSTS} --client billing")).unwrap();
    for certificate in ["client-billing", "node-3/peer"] {
        assert_eq!(
            greet_as_node_2(&deployment, certificate),
            "the certificate does not name node 2"
        );
    }
    let next_check = greet_as_node_2(&deployment, "node-2/peer");
    assert!(next_check.contains("cluster.toml differs"), "{next_check}");
}

#[test]
fn with_tls_no_port_needs_insecure_and_clients_can_be_asked_for_certificates() {
    let mut deployment = Deployment::start(1, "--tls").unwrap();
    deployment.run("config init --hosts a,b,c --tls --dir remote").unwrap();
    let remote = std::fs::read_to_string(deployment.path("remote/node-2/node.toml")).unwrap();
    assert!(remote.contains("peer = \"0.0.0.0:6382\"") && !remote.contains("insecure"));
    // This command reads the configuration, and fails only afterwards.
    deployment.assert_refused(
        "node replace 9 --config remote/node-2/node.toml",
        "node 9 is not a member",
    );
    deployment.assert_refused("status --tls-ca remote/ca.pem", "UnknownIssuer");
    deployment.run("certs create --dir . --client me").unwrap();
    edit(&deployment.nodes[0].file, |text| format!("{text}client_ca = \"ca.pem\"\n")).unwrap();
    deployment.nodes[0].stop().unwrap();
    deployment.nodes[0].start().unwrap();
    deployment.run("status --tls-cert client-me.pem --tls-key client-me.key").unwrap();
    deployment.assert_refused("status", "CertificateRequired");
}

fn days_left(deployment: &Deployment) -> u64 {
    let login = deployment.login();
    let connector = tls::Connector::new(&login.authority.unwrap(), None).unwrap();
    let mut page = String::new();
    block_on(async {
        let mut stream =
            tls::Connector::dial(Some(&connector), &deployment.nodes[0].http()).await?;
        stream
            .write_all(
                format!(
                    "GET /metrics HTTP/1.0\r\nauthorization: Bearer {}\r\n\r\n",
                    login.password.unwrap()
                )
                .as_bytes(),
            )
            .await?;
        stream.read_to_string(&mut page).await
    })
    .unwrap();
    let expiry = page
        .lines()
        .find_map(|line| line.strip_prefix("weir_certificate_expiry_timestamp_seconds "));
    (expiry.unwrap().parse::<u64>().unwrap() - base::Clock::wall_ms(&base::SystemClock) / 1000)
        .div_ceil(86_400)
}

#[test]
fn changed_certificates_are_used_without_a_restart_and_their_expiry_is_reported() {
    let deployment = Deployment::start(1, "--tls").unwrap();
    assert_eq!(days_left(&deployment), 730);
    std::fs::write(deployment.path("node-1/server.pem"), "no certificate").unwrap();
    deployment.wait_logged(0, "the old certificates stay valid").unwrap();
    deployment.run("status").unwrap();
    ["ca.pem", "ca.key"]
        .iter()
        .for_each(|name| std::fs::remove_file(deployment.path(name)).unwrap());
    deployment.run("certs create --dir . --hosts 127.0.0.1 --days 5").unwrap();
    deployment.wait_logged(0, "security.client_cert: read the certificates again").unwrap();
    deployment.wait_logged(0, "expires within 5 days").unwrap();
    assert_eq!(days_left(&deployment), 5, "the client trusts only the new authority");
}

#[test]
fn peers_connect_with_the_certificates_that_they_have_read_on_sighup() {
    let mut deployment = Deployment::start(3, "--tls").unwrap();
    ["ca.pem", "ca.key"]
        .iter()
        .for_each(|name| std::fs::remove_file(deployment.path(name)).unwrap());
    deployment.run("certs create --dir .").unwrap();
    for (index, node) in deployment.nodes.iter().enumerate() {
        node.hang_up();
        deployment.wait_logged(index, "security.peer_cert: read the certificates again").unwrap();
    }
    // The restarted node knows only the new authority. It dials one peer, and the other dials it.
    deployment.restart_with(1, "").unwrap();
    deployment.nodes[2].kill();
    deployment.run("append -s s a b").unwrap();
}

#[test]
#[ignore = "needs client libraries"]
fn libraries_connect_with_tls_and_a_user_as_their_documentation_says() {
    let here = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients");
    let installed = clients_dir();
    let deployment = Deployment::start(1, "--tls").unwrap();
    let password = deployment.add_user("billing", "--write billing.*").unwrap().password.unwrap();
    let port = |address: String| address.rsplit_once(':').unwrap().1.to_owned();
    for (name, needs, line) in [
        (
            "redis-cli",
            ".",
            "redis-cli --tls --cacert $CA -p $PORT --user billing -a $PASSWORD XADD $STREAM '*' a b",
        ),
        ("redis-py", "../python", "$NEEDS/bin/python python/tls.py"),
        ("grpcio", "grpc-python", "$NEEDS/bin/python grpc/tls.py"),
        ("grpc-js", "grpc-node/node_modules", "NODE_PATH=$NEEDS node grpc/tls.cjs"),
        ("node-redis", "node/node_modules", "NODE_PATH=$NEEDS node node/tls.cjs redis"),
        ("ioredis", "node/node_modules", "NODE_PATH=$NEEDS node node/tls.cjs ioredis"),
        ("redis-rs", "rust/debug/redis_rs_tls", "$NEEDS"),
    ] {
        if !installed.join(needs).exists() {
            skips::skip(&format!("{name} with TLS: `scripts/test --all` installs it"));
            continue;
        }
        let mut command = Command::new("sh");
        command
            .current_dir(&here)
            .args(["-c", line])
            .env("NEEDS", installed.join(needs))
            .env("CA", deployment.path("ca.pem"));
        command
            .env("PORT", port(deployment.nodes[0].resp()))
            .env("GRPC_PORT", port(deployment.nodes[0].grpc()));
        let ended = command
            .env("PASSWORD", &password)
            .env("STREAM", format!("billing.{name}"))
            .output()
            .unwrap();
        assert!(ended.status.success(), "{name}: {ended:?}");
        assert_eq!(
            deployment.run(&format!("read -s billing.{name} --field a")).unwrap(),
            "b\n",
            "{name}"
        );
    }
}

/// A command looks at the local nodes whenever a reply is late. Verifying all their certificates would take up its timeout.
#[test]
fn a_command_finds_the_ports_of_a_local_node_without_its_certificates() {
    let deployment = Deployment::start(1, "--tls").unwrap();
    std::fs::remove_file(deployment.path("node-1/peer.pem")).unwrap();
    let line = format!("status --node {}", deployment.nodes[0].resp());
    deployment.assert_refused(&line, "is the Redis port; gRPC is");
}

#[test]
fn nodes_that_other_machines_can_reach_lack_tls_only_on_request() {
    let deployment = Deployment::empty().unwrap();
    let file_after = |dir: &str, options: &str| {
        deployment.run(&format!("config init --dir {dir} {options}")).unwrap();
        std::fs::read_to_string(deployment.path(&format!("{dir}/node-1/node.toml"))).unwrap()
    };
    let mixed = file_after("mixed", "--hosts localhost,b");
    assert!(mixed.contains("require = true") && !mixed.contains("insecure"), "{mixed}");
    assert!(file_after("open", "--hosts a --insecure").contains("insecure = true"));

    assert!(!file_after("local", "--hosts localhost").contains("require"));
    deployment.assert_refused("config add --dir local --hosts b", "which are on loopback");
    deployment.assert_refused("config move 1 --dir local --host a", "or add --insecure");
    deployment.run("config move 1 --dir local --host a --insecure").unwrap();
}
