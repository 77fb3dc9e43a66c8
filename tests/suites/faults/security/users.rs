//! Users on real nodes: the rules beside a reference server, the moment from which a change holds,
//! gRPC and HTTP, and the audit log.

use std::io::{Read, Write};

use anyhow::ensure;
use base::{Entropy, SeededEntropy};
use futures::StreamExt;
use tests::blocked::check_blocked;
use tests::client::{Client, http_get};
use tests::cluster::{Cluster, Deployment, Login, Options};
use tests::conformance::{Kind, Server};
use tests::grpc::{block_on, numbered};
use tests::timeouts::HANG_LIMIT;
use tests::{skips, test_size, wait};
use weir_client::{Error, Policy, Position};

const RULES: &str = "on off >a >b <a nopass resetpass #12 reset ~a* ~b %R~a* %W~a* %R~b %W~b %X~a \
    allkeys resetkeys &a* &b allchannels resetchannels +@all +@all -@all +@read +@write -@write \
    +@stream -@stream +@keyspace +@string +@pubsub -@dangerous +@admin +@fast -@slow -@blocking \
    +@connection +@transaction +@scripting +@hash +@none +XADD -xadd +xgroup -xgroup \
    +xgroup|create -xgroup|create +config|get -config +select|0 -select|0 +none +hget \
    (+@all,~b) (+@read,%R~*) (+@pubsub,&*) (+xadd,%W~a1) (on) clearselectors";

const REQUESTS: &str = "XADD a1 * f v,XADD b * f v,XLEN a1,XRANGE b - +,XREAD STREAMS a1 b 0 0,\
    XACK a1 g 1-1,XGROUP CREATE a1 g $,XGROUP DESTROY b g,XINFO STREAM b,XPENDING a1 g,GET a1,\
    SET a1 v,SET a1 v GET,INCR b,MSET a1 v b v,DEL a1 b,EXISTS b,TTL a1,COPY a1 b,RENAME a1 b,\
    WATCH b,EVAL x 1 b,KEYS *,FLUSHALL,CONFIG GET a,CONFIG SET a b,CLIENT KILL a,CLIENT ID,INFO,\
    PING,AUTH a,MULTI,SELECT 0,SELECT 1,PUBLISH a1 m,SUBSCRIBE a1 b,PSUBSCRIBE a*,PSUBSCRIBE a1*,\
    SPUBLISH b m,UNSUBSCRIBE c,ACL LIST,ACL WHOAMI,GET,NONE";

#[test]
#[ignore = "needs Valkey"]
fn random_rules_allow_and_deny_what_they_do_in_a_reference_server() {
    if Kind::Valkey.program().is_none() {
        return skips::skip("ACL beside Valkey: `scripts/test tools` installs it");
    }
    let reference = Server::start(Kind::Valkey).unwrap();
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut clients = [cluster.client(0), Client::open(&reference.address()).unwrap()];
    let entropy = SeededEntropy::new(1);
    let rules = RULES.split(' ').collect::<Vec<_>>();
    let mut allowed = 0;
    for _ in 0..test_size::of(300, 10_000) {
        let mut ask = |line: &str| clients.each_mut().map(|client| client.text(line));
        let [one, two] =
            [(); 2].map(|()| rules[entropy.below(rules.len() as u64) as usize].replace(',', " "));
        let [ours, theirs] = ask(&format!("ACL SETUSER u {one} {two}"));
        assert_eq!(ours, theirs, "{one} {two}");
        // Weir has neither RESTORE nor several databases.
        let [user, theirs] = ask("ACL LIST")
            .map(|list| list.replace(" sanitize-payload", "").replace(" alldbs", ""));
        assert_eq!(user, theirs, "{one} {two}");
        for request in REQUESTS.split(',') {
            let [ours, theirs] = ask(&format!("ACL DRYRUN u {request}"));
            assert_eq!(ours, theirs, "{request} with {user}");
            allowed += usize::from(ours == "+OK");
        }
    }
    assert!(allowed > 2_000, "{allowed}");
}

fn wait_for_blocked(cluster: &Cluster, index: usize) {
    wait::until("a blocked reader", HANG_LIMIT, || check_blocked(&mut cluster.client(index), 1))
        .unwrap();
}

fn log_in(cluster: &Cluster, index: usize, user: &str) -> Client {
    let mut client = cluster.client(index);
    assert_eq!(client.text(&format!("AUTH {user} secret")), "+OK");
    client
}

#[test]
fn a_change_holds_on_every_node_when_it_is_answered() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    cluster.nodes[2].kill();
    assert_eq!(cluster.client(0).text("ACL SETUSER u on >secret +@all"), "+OK");
    cluster.nodes[2].start().unwrap();
    wait::until("the port", HANG_LIMIT, || Ok(cluster.nodes[2].client()?)).unwrap();
    let mut users = [2, 1, 0].map(|index| log_in(&cluster, index, "u"));
    for round in 0..30 {
        assert_eq!(
            cluster.client(round % 3).text(&format!("ACL SETUSER u resetkeys ~k{}", round + 1)),
            "+OK"
        );
        for user in &mut users {
            assert_eq!(
                user.text(&format!("XLEN k{round}")),
                "-NOPERM No permissions to access a key"
            );
            assert_eq!(user.text(&format!("XLEN k{}", round + 1)), ":0");
        }
    }
    // The request is in the socket before the node can hear of the change.
    cluster.nodes[2].freeze();
    users[0].send_line("XADD k30 * f v").unwrap();
    wait::until("the change", HANG_LIMIT, || {
        let reply = cluster.client(0).text("ACL SETUSER u -xadd");
        ensure!(reply == "+OK", reply);
        Ok(())
    })
    .unwrap();
    cluster.nodes[2].thaw();
    assert_eq!(
        users[0].reply().unwrap().to_string(),
        "-NOPERM User u has no permissions to run the 'xadd' command"
    );
}

#[test]
fn a_node_that_cannot_confirm_its_users_serves_no_client() {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    cluster.client(0).ask("ACL SETUSER u on >secret +@all");
    let [mut queued, mut reader] = [(); 2].map(|()| cluster.client(0));
    queued.ask("MULTI");
    reader.send_line("XREAD BLOCK 0 STREAMS s $").unwrap();
    wait_for_blocked(&cluster, 0);
    cluster.nodes[1..].iter_mut().for_each(|node| node.kill());
    let refusal = "-CLUSTERDOWN this node cannot confirm the cluster's users, nothing was done";
    wait::until("the lease to end", HANG_LIMIT, || {
        let reply = cluster.client(0).text("AUTH u secret");
        ensure!(reply == refusal, reply);
        Ok(())
    })
    .unwrap();
    assert!(reader.reply().unwrap().is_null());
    assert_eq!(queued.text("EXEC"), refusal);
    assert_eq!(queued.text("DISCARD"), "-ERR DISCARD without MULTI");
    cluster.nodes[0].kill();
    cluster.nodes[0].start().unwrap();
    assert_eq!(cluster.status().unwrap()["ready"], false, "the node can be inspected");
    assert_eq!(cluster.client(0).text("PING"), refusal);
    cluster.nodes[1].start().unwrap();
    cluster.nodes[0].wait_ready(HANG_LIMIT).unwrap();
    log_in(&cluster, 0, "u");
}

#[test]
fn simultaneous_changes_at_different_nodes_are_all_kept() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    std::thread::scope(|scope| {
        for index in 0..3 {
            let mut client = cluster.client(index);
            scope.spawn(move || {
                client.ask_all((0..20).map(|at| format!("ACL SETUSER u ~k{index}.{at}"))).unwrap()
            });
        }
    });
    assert_eq!(cluster.client(0).text("ACL GETUSER u").matches("~k").count(), 60);
}

#[test]
fn a_change_reaches_what_connections_have_begun() {
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    let mut admin = cluster.client(0);
    admin.ask("ACL SETUSER u on >secret +@all ~s &news");
    let [mut reader, mut subscriber, mut queued, mut monitor] =
        [(); 4].map(|()| log_in(&cluster, 1, "u"));
    subscriber.ask("SUBSCRIBE news");
    queued.ask_all(["MULTI", "XADD s * f v"].map(String::from)).unwrap();
    reader.send_line("XREAD BLOCK 0 STREAMS s $").unwrap();
    wait_for_blocked(&cluster, 1);
    monitor.ask("MONITOR");
    admin.ask("ACL SETUSER u resetkeys resetchannels -monitor");
    admin.ask("XADD s * f v");
    assert!(reader.reply().unwrap().is_null());
    assert!(queued.text("EXEC").contains("no permission to touch the specified keys"));
    assert!(subscriber.reply().is_err() && monitor.reply().is_err());
    assert!(
        cluster
            .client(1)
            .text("ACL LOG")
            .contains("'key', 'context', 'multi', 'object', 's', 'username', 'u'")
    );
    assert_eq!(reader.text("ACL WHOAMI"), "'u'");
    assert_eq!(reader.text("ACL DELUSER u nobody"), ":1");
    assert!(reader.call(&["PING"]).is_err() && queued.call(&["PING"]).is_err());
}

#[test]
fn defaults_are_no_way_to_delete_the_streams_of_others() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    cluster.client(0).ask("ACL SETUSER u on >secret +@all ~own*");
    let mut client = log_in(&cluster, 0, "u");
    for request in ["XDEFAULTS SET other IDLE-MS 60000", "XDEFAULTS DEL other"] {
        assert!(client.text(request).starts_with("-NOPERM"), "{request}");
    }
}

#[test]
fn dead_letters_are_no_way_into_the_streams_of_others() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    cluster.client(0).ask("ACL SETUSER u on >secret +@all ~{s}own* %W~{s}unread");
    let mut client = log_in(&cluster, 0, "u");
    client.ask("XGROUP CREATE {s}own g $ MKSTREAM");
    let policy = "XGROUP SETPOLICY {s}own g MAXDELIVER 2 DEADLETTER {s}";
    assert!(client.text(&format!("{policy}other")).starts_with("-NOPERM"));
    assert_eq!(client.text(&format!("{policy}own.dead")), "+OK");
    assert!(client.text("XGROUP REDRIVE {s}own.dead RANGE - +").starts_with("-NOPERM"));
    client.ask("XGROUP CREATE {s}unread g $ MKSTREAM");
    let copies = "XGROUP SETPOLICY {s}unread g MAXDELIVER 1 DEADLETTER {s}own";
    assert!(client.text(copies).starts_with("-NOPERM"), "writing is no way to read");
    block_on(async {
        let login =
            Login { user: Some("u".into()), password: Some("secret".into()), authority: None };
        let unread = login.grpc(&[cluster.nodes[0].grpc()]).group("{s}unread", "g");
        let copies = Policy::default().dead_letter(1, "{s}own");
        assert!(matches!(unread.set_policy(Some(copies)).await, Err(Error::Denied(_))));
        let group = login.grpc(&[cluster.nodes[0].grpc()]).group("{s}own", "g");
        group.redrive_all(true).next().await.unwrap().unwrap();
        let foreign = Policy::default().dead_letter(2, "{s}other");
        assert!(matches!(group.set_policy(Some(foreign.clone())).await, Err(Error::Denied(_))));
        assert!(matches!(group.create(foreign, Position::Start).await, Err(Error::Denied(_))));
    });
}

#[test]
fn the_same_rules_hold_for_grpc_and_the_command_line() {
    let deployment = Deployment::start(1, "").unwrap();
    let billing = deployment.add_user("billing", "--read orders* --write billing.*").unwrap();
    deployment.assert_refused("user add billing --admin", "exists");
    std::fs::write(deployment.path("billing"), billing.password.as_ref().unwrap()).unwrap();
    let as_billing = |line: &str| format!("{line} --user billing --password-file billing");
    for stream in ["orders", "secrets"] {
        deployment.run(&format!("append -s {stream} a b")).unwrap();
    }
    deployment.run(&as_billing("append -s billing.1 a b")).unwrap();
    assert_eq!(deployment.run(&as_billing("read -s orders --field a")).unwrap(), "b\n");
    assert!(!deployment.run(&as_billing("stream ls")).unwrap().contains("secrets"));
    for line in [
        "append -s orders a b",
        "read -s billing.1",
        "read -s secrets -f",
        "group ls -s secrets",
        "user ls",
        "upgrade finish",
    ] {
        deployment.assert_refused(&as_billing(line), "User billing has no permissions");
    }
    deployment.assert_refused("status --user billing", "wrong user or password");
    block_on(async {
        let mut resp = billing.resp(&deployment.nodes[0].resp()).await.unwrap();
        for line in [
            "XGROUP CREATE orders g 0",
            "XREADGROUP GROUP g c STREAMS orders >",
            "XACK orders g 1-1",
        ] {
            assert_eq!(
                resp.call(&line.split(' ').collect::<Vec<_>>()).await.unwrap().as_error(),
                None
            );
        }
        let claimed = resp.call(&["XAUTOCLAIM", "billing.1", "g", "c", "0", "0"]).await.unwrap();
        assert!(claimed.to_string().starts_with("-NOPERM"), "writing is no way to read");
        let client = billing.grpc(&[deployment.nodes[0].grpc()]);
        assert!(matches!(client.delete_stream("orders").await, Err(Error::Denied(_))));
        let (own, foreign, described) = tokio::join!(
            client.last_entry("orders"),
            client.last_entry("secrets"),
            client.describe("secrets")
        );
        assert!(own.unwrap().is_some(), "each read of a shared call has its own permit");
        assert!(matches!((foreign, described), (Err(Error::Denied(_)), Err(Error::Denied(_)))));
        let mut many =
            std::pin::pin!(client.append_many(futures::stream::iter([numbered("orders", 1)])));
        assert!(matches!(many.next().await, Some(Err(Error::Denied(_)))));
        let mut tail = std::pin::pin!(client.tail("orders", Some(Default::default())));
        tail.next().await.unwrap().unwrap();
        deployment.run("user rm billing").unwrap();
        deployment.run("append -s orders a c").unwrap();
        assert!(matches!(tail.next().await, Some(Err(Error::Unauthenticated(_)))));
    });
}

#[test]
fn metrics_need_a_user_once_there_are_users() {
    let deployment = Deployment::start(1, "").unwrap();
    let http = deployment.nodes[0].http();
    assert_eq!(http_get(&http, "/metrics").unwrap().0, 200, "as before there were users");
    std::fs::write(deployment.path("new"), "b\r\n").unwrap();
    deployment.run("user add a --monitoring --new-password-file new").unwrap();
    assert_eq!(
        ["/metrics", "/healthz", "/readyz"].map(|path| http_get(&http, path).unwrap().0),
        [401, 200, 200]
    );
    let status = |login: &str| {
        let mut stream = std::net::TcpStream::connect(&http).unwrap();
        write!(stream, "GET /metrics HTTP/1.0\r\nauthorization: Basic {login}\r\n\r\n").unwrap();
        std::io::read_to_string(stream.take(12)).unwrap()[9..].to_owned()
    };
    // `a:b` and `a:c` in Base64.
    assert_eq!(["YTpi", "YTpj"].map(status), ["200", "401"]);
    block_on(async {
        deployment
            .login()
            .grpc(&[deployment.nodes[0].grpc()])
            .set_user("a", vec!["-info".into()])
            .await
    })
    .unwrap();
    assert_eq!(status("YTpi"), "403");
}

#[test]
fn administration_is_audited_without_passwords() {
    let cluster = Cluster::start(
        &Options::one_node().with("[log]\nlevel = \"error\"\naudit_file = \"audit\"\n"),
    )
    .unwrap();
    let mut admin = cluster.client(0);
    for line in [
        "CONFIG SET slowlog-log-slower-than 0",
        "ACL SETUSER u on >secret",
        "ACL SETUSER u secret",
        "ACL SETUSER u (>secret",
        "ACL SETUSER >secret nonsense",
        "XADD s * f v",
        "MULTI",
        "FLUSHDB",
        "EXEC",
    ] {
        admin.text(line);
    }
    admin.text("ACL DRYRUN u AUTH secret");
    assert!(!admin.text("SLOWLOG GET 100").contains("secret"));
    log_in(&cluster, 0, "u").text("FLUSHALL");
    tests::shell::printed(&cluster, &["user", "rm", "u"], "");
    let text = std::fs::read_to_string(cluster.dir().join("audit")).unwrap();
    let lines: Vec<_> = text
        .lines()
        .map(|line| {
            let line: serde_json::Value = serde_json::from_str(line).unwrap();
            assert!(line["from"].as_str().unwrap().starts_with("127.0.0.1:"), "{line}");
            ["user", "action", "result"].map(|key| line[key].as_str().unwrap()).join("|")
        })
        .collect();
    assert_eq!(
        lines,
        [
            "default|CONFIG SET slowlog-log-slower-than 0|OK",
            "default|ACL SETUSER u on (redacted)|started",
            "default|ACL SETUSER u on (redacted)|OK",
            "default|ACL SETUSER u (redacted)|invalid",
            "default|ACL SETUSER u (redacted)|invalid",
            "default|ACL SETUSER (redacted) (redacted)|invalid",
            "default|FLUSHDB|QUEUED",
            "default|FLUSHDB|started",
            "u|FLUSHALL|denied",
            "default|user delete u|started",
            "default|user delete u|OK"
        ]
    );
    let elsewhere = cluster.nodes[0].log_text() + &admin.text("SLOWLOG GET");
    assert!(elsewhere.contains("user delete u") && !elsewhere.contains("secret"), "{elsewhere}");
}

#[test]
fn a_client_that_a_new_node_admitted_before_it_joined_does_not_become_default() {
    let mut deployment = Deployment::start(1, "").unwrap();
    deployment.start_nodes(1, "add").unwrap();
    deployment.wait_logged(1, "does not know this node").unwrap();
    let [mut member, mut early] =
        [0, 1].map(|index| deployment.client(&deployment.nodes[index].resp()).unwrap());
    member.ask("ACL SETUSER default resetpass >changed");
    std::fs::write(deployment.path("password"), "changed").unwrap();
    early.ask("PING");
    deployment.run("node add --config node-2/node.toml").unwrap();
    assert!(early.call(&["XLEN", "s"]).is_err());
    assert_eq!(member.text("XLEN s"), ":0", "as in Redis, a valid login outlasts its password");
}
