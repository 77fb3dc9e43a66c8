//! Moving from Redis: `weir import` copies streams, groups and pending entries from Debian's Redis.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Output};

use tests::client::Client;
use tests::cluster::{Cluster, Deployment, run};
use tests::conformance::{Kind, Server};

use crate::{one_node, three_nodes};

/// A Redis, and a connection to it.
fn redis() -> (Server, Client) {
    let server = Server::start(Kind::Redis).unwrap();
    let client = Client::open(&server.address()).unwrap();
    (server, client)
}

/// Sends requests that must succeed.
fn ask(client: &mut Client, lines: &[&str]) {
    client.ask_all(lines.iter().map(ToString::to_string)).unwrap();
}

/// How a command ended.
#[derive(Debug)]
struct Ended {
    code: i32,
    stdout: String,
    stderr: String,
}

impl Ended {
    fn of(output: Output) -> Self {
        Self {
            code: output.status.code().unwrap(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }

    #[track_caller]
    fn assert_equal(&self, totals: &str) {
        assert!(self.code == 0 && self.stdout == format!("equal: {totals}\n"), "{self:?}");
    }

    #[track_caller]
    fn assert_says(&self, code: i32, words: &str) {
        assert!(self.code == code && self.stderr.contains(words), "not {words:?}: {self:?}");
    }
}

fn import_between(source: &str, target: &str, options: &[&str]) -> Ended {
    Ended::of(run(&[&["import", source, "--to", target], options].concat()).unwrap())
}

fn import(source: &Server, target: &Cluster, options: &[&str]) -> Ended {
    import_between(&source.address(), &target.nodes[0].resp(), options)
}

/// Imports through a relay to the source. `passes` sees each request first, and cuts the connection
/// by returning `false`.
fn import_relayed(
    source: &Server,
    target: &Cluster,
    mut passes: impl FnMut(&str) -> bool + Send + 'static,
) -> Ended {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let mut to_server = TcpStream::connect(source.address()).unwrap();
    std::thread::spawn(move || {
        let (mut from_client, _) = listener.accept().unwrap();
        let mut to_client = from_client.try_clone().unwrap();
        let mut from_server = to_server.try_clone().unwrap();
        std::thread::spawn(move || io::copy(&mut from_server, &mut to_client));
        // The source gets one short request at a time.
        let mut request = [0; 4096];
        while let Ok(length @ 1..) = from_client.read(&mut request)
            && passes(&String::from_utf8_lossy(&request[..length]))
        {
            to_server.write_all(&request[..length]).unwrap();
        }
        drop(from_client.shutdown(Shutdown::Both));
    });
    import_between(&address, &target.nodes[0].resp(), &[])
}

/// Fills a Redis with streams as they look after some use: deleted and trimmed entries, groups at
/// several positions, pending entries of two consumers, one of them deleted, and an empty stream.
fn fill(redis: &mut Client) {
    let append = |number| format!("XADD imported {number}-1 n {number} f v{number}");
    redis.ask_all((1..=1_200).map(append)).unwrap();
    let lines = [
        "XDEL imported 600-1 1200-1",
        "XTRIM imported MAXLEN 1150",
        "XGROUP CREATE imported workers 0",
        "XREADGROUP GROUP workers ann COUNT 30 STREAMS imported >",
        "XREADGROUP GROUP workers bob COUNT 30 STREAMS imported >",
        "XACK imported workers 60-1 61-1",
        "XCLAIM imported workers bob 0 55-1 56-1",
        "XDEL imported 58-1",
        "XGROUP CREATE imported auditors 700-1 ENTRIESREAD 699",
        "XGROUP CREATECONSUMER imported auditors idle",
        "XGROUP CREATE empty nobody 0 MKSTREAM",
    ];
    ask(redis, &lines);
}

#[test]
#[ignore = "needs Redis"]
fn an_interrupted_import_continues_and_verifies_that_both_sides_are_equal() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    fill(&mut redis);
    let mut pages = 0;
    let interrupted = import_relayed(&source, &cluster, move |request| {
        pages += u32::from(request.contains("XRANGE") && request.contains("imported"));
        pages <= 3
    });
    interrupted.assert_says(3, "run the command again");
    assert_eq!(cluster.client(0).text("XLEN imported"), ":1000");

    let continued = import(&source, &cluster, &["--verbose"]);
    let gone = "(1 more are pending at the source, whose entries are gone)";
    continued.assert_equal(&format!("2 streams, 1149 entries, 3 groups, 57 pending {gone}"));
    continued.assert_says(0, "stream 2 of 2, imported: 149 entries\n");

    // The next run copies a new entry, and one that is no longer pending.
    ask(&mut redis, &["XADD imported 5000-1 n 5000", "XACK imported workers 62-1"]);
    let repeated = import(&source, &cluster, &[]);
    repeated.assert_equal(&format!("2 streams, 1150 entries, 3 groups, 56 pending {gone}"));
    assert_eq!(repeated.stderr.lines().count(), 2, "only counts without a terminal: {repeated:?}");

    // A job that a worker has finished at the target doesn't become pending again.
    cluster.client(0).ask("XACK imported workers 63-1");
    import(&source, &cluster, &[]).assert_says(1, "has finished the job 63-1");
    assert_eq!(cluster.client(0).text("XACK imported workers 63-1"), ":0");

    // What the source has dropped is deleted only on request.
    let dropping = [
        "XTRIM imported MINID 200",
        "XDEL imported 900-1",
        "XGROUP DELCONSUMER imported workers ann",
        "XGROUP DELCONSUMER imported workers bob",
    ];
    ask(&mut redis, &dropping);
    import(&source, &cluster, &[]).assert_says(1, "--prune");
    assert_eq!(cluster.client(0).text("XLEN imported"), ":1150");
    let pruned = import(&source, &cluster, &["--prune"]);
    pruned.assert_equal("2 streams, 999 entries, 3 groups, 0 pending");
}

#[test]
#[ignore = "needs Redis"]
fn an_import_that_was_interrupted_before_the_pending_entries_continues() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    fill(&mut redis);
    let is_pending_of_workers =
        |request: &str| request.contains("XPENDING") && request.contains("workers");
    import_relayed(&source, &cluster, move |request| !is_pending_of_workers(request))
        .assert_says(3, "run the command again");
    assert!(cluster.client(0).text("XINFO GROUPS imported").contains("workers"));
    assert_eq!(import(&source, &cluster, &[]).code, 0);
}

#[test]
#[ignore = "needs Redis"]
fn an_import_names_the_first_difference() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    ask(&mut redis, &["XADD differs 1-1 f v", "XADD differs 2-1 f v"]);
    ask(&mut cluster.client(0), &["XADD differs 1-1 f another", "XADD differs 2-1 f v"]);
    let difference = r#"stream differs: entries: source 1-1 "f" "v", target 1-1 "f" "another""#;
    import(&source, &cluster, &[]).assert_says(1, difference);
}

/// Otherwise groups would move to the positions of the source, and lose their pending entries.
#[test]
#[ignore = "needs Redis"]
fn an_import_changes_nothing_if_the_target_has_other_work_under_a_key() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    let mut weir = cluster.client(0);
    let keys = ["taken", "taken-before", "taken-emptied", "taken-read", "taken-trimmed"];
    redis.ask("XADD a-free-key 1-1 f v");
    redis.ask("XADD taken-by-string 1-1 f v");
    for key in keys {
        redis.ask(&format!("XGROUP CREATE {key} workers 0 MKSTREAM"));
        redis.ask(&format!("XADD {key} 5-1 f v"));
        weir.ask(&format!("XGROUP CREATE {key} workers 0 MKSTREAM"));
    }
    let work = [
        "XADD taken 8-1 f another",
        "XADD taken-before 2-1 f another",
        "XSETID taken-emptied 9-1",
        "XADD taken-read 5-1 f v",
        "XREADGROUP GROUP workers ann STREAMS taken-read >",
        "XSETID taken-trimmed 5-1",
        "SET taken-by-string 1",
    ];
    ask(&mut weir, &work);
    let describe =
        |weir: &mut Client| keys.map(|key| weir.ask(&format!("XINFO STREAM {key} FULL")));
    let before = describe(&mut weir);

    let refused = import(&source, &cluster, &["--prune"]);
    for (key, conflict) in [
        ("taken", "is another stream"),
        ("taken-before", "is another stream"),
        ("taken-emptied", "is ahead of the source"),
        ("taken-read", "its group workers has read further"),
        ("taken-trimmed", "has lost entries"),
        ("taken-by-string", "is no stream"),
    ] {
        refused.assert_says(1, &format!("{key} is at the target already, and {conflict}"));
    }
    assert_eq!(describe(&mut weir), before);
    assert_eq!(weir.text("EXISTS a-free-key"), ":0");
}

#[test]
#[ignore = "needs Redis"]
fn an_entry_that_the_target_refuses_leaves_no_gap() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    let large = format!("XADD gapless 2-1 f {}", "x".repeat(3_500_000));
    ask(&mut redis, &["XADD gapless 1-1 f v", &large, "XADD gapless 3-1 f v"]);
    import(&source, &cluster, &[]).assert_says(1, "the target refused `XADD gapless 2-1`");
    assert_eq!(cluster.client(0).text("XRANGE gapless 3-1 +"), "*0[]");
    redis.ask("XDEL gapless 2-1");
    import(&source, &cluster, &[]).assert_equal("1 streams, 2 entries, 0 groups, 0 pending");
}

#[test]
#[ignore = "needs Redis"]
fn entries_and_streams_that_are_added_during_an_import_fail_its_comparison() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    redis.ask("XADD grows 1-1 f v");
    for (write, key) in [("XADD grows 2-1 f v", "grows"), ("XADD is-new 1-1 f v", "is-new")] {
        let mut writer = Client::open(&source.address()).unwrap();
        let mut scans = 0;
        let during = import_relayed(&source, &cluster, move |request| {
            // The second scan begins the comparison.
            if request.contains("SCAN") {
                scans += 1;
                if scans == 2 {
                    writer.ask(write);
                }
            }
            true
        });
        during.assert_says(1, &format!("stream {key}: number of entries"));
    }
    import(&source, &cluster, &[]).assert_equal("2 streams, 3 entries, 0 groups, 0 pending");
}

#[test]
#[ignore = "needs Redis"]
fn swapped_or_equal_addresses_are_refused() {
    let cluster = three_nodes();
    let (source, mut redis) = redis();
    cluster.client(0).ask("XADD never-in-redis 1-1 f v");
    let node = cluster.nodes[0].resp();
    import_between(&node, &source.address(), &[]).assert_says(1, "the target is not Weir");
    assert_eq!(redis.text("DBSIZE"), ":0");
    import_between(&node, &cluster.nodes[1].resp(), &[]).assert_says(1, "the same server");
    let grpc = cluster.nodes[0].grpc();
    import_between(&source.address(), &grpc, &[]).assert_says(1, "gRPC");
    let url = import_between("redis://:secret@127.0.0.1:1", &node, &[]);
    url.assert_says(1, "write the source as host:port");
    assert!(!url.stderr.contains("secret"), "{url:?}");
}

#[test]
#[ignore = "needs Redis"]
fn each_side_gets_its_own_login() {
    let target = Deployment::start(1, "--tls").unwrap();
    let (source, mut redis) = redis();
    let reader = "ACL SETUSER reader on >secret ~* +@read +@connection";
    ask(&mut redis, &["XADD jobs 1-1 f v", reader, "CONFIG SET requirepass another"]);
    std::fs::write(target.path("redis-password"), "secret\n").unwrap();
    let import = |options: &str| {
        let line = format!("import {} --to {} {options}", source.address(), target.nodes[0].resp());
        Ended::of(target.command(&line).unwrap().output().unwrap())
    };
    import("").assert_says(1, "with --from-password-file FILE");
    import("--from-password-file redis-password").assert_says(1, "the source refused the password");
    let login = "--from-user reader --from-password-file redis-password";
    let wrong = import(&format!("{login} --password-file redis-password"));
    wrong.assert_says(1, "the target refused the password");
    import(login).assert_equal("1 streams, 1 entries, 0 groups, 0 pending");
}

#[test]
#[ignore = "needs Redis"]
fn an_import_names_the_defaults_of_the_target_that_limit_its_streams() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    ask(&mut redis, &["XADD chat:1 * f v", "XADD chat:2 * f v", "XADD chat:kept * f v"]);
    ask(&mut cluster.client(0), &["XDEFAULTS SET chat: KEEP-LEN 100", "XDEFAULTS SET chat:kept"]);
    let note = "defaults of the prefix chat: may remove entries from 2 of the streams";
    import(&source, &cluster, &[]).assert_says(0, note);
}

#[test]
#[ignore = "needs Redis"]
fn strings_that_match_are_imported_and_the_rest_is_named() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    let mut weir = cluster.client(0);
    let lines = [
        "SET session:1 ann EX 1000",
        "SET session:2 bob",
        "SET cached page",
        "LPUSH session:all 1",
        "XADD expiring 1-1 f v",
        "EXPIRE expiring 1000",
        "SELECT 3",
        "XADD elsewhere 1-1 f v",
    ];
    ask(&mut redis, &lines);
    let ended = import(&source, &cluster, &["--strings", "session:*"]);
    assert!(ended.stdout.ends_with("equal: 2 strings that match session:*\n"), "{ended:?}");
    ended.assert_says(0, "neither streams nor chosen by --strings or --collections: 2\n");
    ended.assert_says(0, "not copied: the keys of database 3: 1\n");
    ended.assert_says(0, "not copied: times to live of streams, such as expiring: 1\n");
    assert_eq!(weir.text("MGET session:1 session:2 cached"), "*3['ann', 'bob', nil]");
    assert!(matches!(weir.ask("TTL session:1").as_integer(), Some(900..=1000)));
    assert_eq!(weir.text("TTL session:2"), ":-1");

    weir.ask("SET session:2 newer");
    import(&source, &cluster, &["--strings", "session:*"]).assert_says(1, "--replace-strings");
    assert_eq!(weir.text("GET session:2"), "'newer'");
    assert_eq!(import(&source, &cluster, &["--strings", "session:*", "--replace-strings"]).code, 0);
    assert_eq!(weir.text("GET session:2"), "'bob'");
}

/// Debian's Redis has no request ids, so the source is a Weir, which describes them in the same way.
#[test]
fn an_import_copies_the_window_for_request_ids_and_names_the_ids_that_it_leaves_out() {
    let source = one_node();
    let target = one_node();
    let lines = [
        "XADD once 1-1 f v",
        "XCFGSET once IDMP-DURATION 900",
        "XADD once IDMP p 1 * f v",
        "XADD plain * f v",
    ];
    ask(&mut source.client(0), &lines);
    let ended = import_between(&source.nodes[0].resp(), &target.nodes[0].resp(), &[]);
    ended.assert_says(0, "is added again: once\n");
    assert!(target.client(0).text("XINFO STREAM once").contains("'idmp-duration', :900"));
}

#[test]
#[ignore = "needs Redis"]
fn collections_that_match_are_imported_and_replaced_only_on_request() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    let mut weir = cluster.client(0);
    let lines = ["HSET app:h f 1", "EXPIRE app:h 1000", "SADD app:s a b", "HSET cached f 1"];
    ask(&mut redis, &lines);
    let scores = ["0.1", "-0", "-inf", "1798600909831", "1e300"].into_iter().cycle();
    redis.ask_all((0..1_200).zip(scores).map(|(at, it)| format!("ZADD app:z {it} m{at}"))).unwrap();
    // An interrupted import has left this.
    weir.ask("SADD app:s a");
    let import =
        |more: &[&str]| import(&source, &cluster, &[&["--collections", "app:*"], more].concat());
    let ended = import(&[]);
    assert!(ended.stdout.ends_with("equal: 3 collections that match app:*\n"), "{ended:?}");
    assert_eq!(weir.text("SMEMBERS app:s"), "*2['a', 'b']");
    assert_eq!(
        weir.text("ZMSCORE app:z m0 m1 m2 m1198"),
        "*4['0.1', '0', '-inf', '1798600909831']"
    );
    assert!(matches!(weir.ask("TTL app:h").as_integer(), Some(900..=1000)));
    assert_eq!(weir.text("EXISTS cached"), ":0");

    ask(&mut weir, &["HSET app:h f newer g 2", "SADD app:own a"]);
    import(&[]).assert_says(1, "--replace-collections");
    assert_eq!(weir.text("HGET app:h f"), "'newer'");
    import(&["--replace-collections"]).assert_says(0, "--prune-collections would delete: app:own");
    assert_eq!(weir.text("HGETALL app:h"), "*2['f', '1']");
    import(&["--prune-collections"]).assert_says(0, "deleted: collections: app:own");

    ask(&mut weir, &["DEL app:s", "XADD app:s 1-1 f v"]);
    import(&["--replace-collections"]).assert_says(1, "a key of another type: rename one of them");
    assert_eq!(weir.text("XLEN app:s"), ":1");
}

#[test]
#[ignore = "needs Redis"]
fn a_list_is_imported_in_its_order_and_an_interrupted_copy_is_continued() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    let mut weir = cluster.client(0);
    redis.ask_all((0..90).map(|at| format!("RPUSH log {}", at % 7))).unwrap();
    weir.ask("RPUSH log 0 1");
    let import =
        |more: &[&str]| import(&source, &cluster, &[&["--collections", "log"], more].concat());
    assert_eq!(import(&[]).code, 0);
    assert_eq!(weir.ask("LRANGE log 0 -1"), redis.ask("LRANGE log 0 -1"));

    weir.ask("LPUSH log newer");
    import(&[]).assert_says(1, "--replace-collections");
    assert_eq!(import(&["--replace-collections"]).code, 0);
    assert_eq!(weir.ask("LRANGE log 0 -1"), redis.ask("LRANGE log 0 -1"));
}

#[test]
#[ignore = "needs Redis"]
fn what_the_source_has_dropped_is_named_and_strings_are_pruned_on_request() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    ask(&mut redis, &["MSET session:1 ann session:2 bob", "XADD dropped 1-1 f v"]);
    assert_eq!(import(&source, &cluster, &["--strings", "session:*"]).code, 0);
    redis.ask("DEL session:2 dropped");
    let named = import(&source, &cluster, &["--prune", "--strings", "session:*"]);
    assert!(named.stdout.ends_with("session:*; the target has 1 more\n"), "{named:?}");
    named.assert_says(
        0,
        "only at the target: strings that --prune-strings would delete: session:2\n",
    );
    named.assert_says(0, "only at the target: streams: dropped\n");
    let pruned = import(&source, &cluster, &["--strings", "session:*", "--prune-strings"]);
    assert!(pruned.stdout.ends_with("equal: 1 strings that match session:*\n"), "{pruned:?}");
    assert_eq!(cluster.client(0).text("MGET session:1 session:2"), "*2['ann', nil]");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn an_import_makes_no_dead_letter_and_copies_an_entry_that_was_given_back_as_such() {
    // Debian's Redis has no XNACK.
    let [source, target] = [(); 2].map(|()| one_node());
    let read = "XREADGROUP GROUP g ann STREAMS s >";
    let lines = ["XADD s 1-1 f v", "XADD s 2-1 f v", "XGROUP CREATE s g 0", read];
    ask(&mut source.client(0), &lines);
    let worn = "XCLAIM s g ann 0 1-1 IDLE 900000 RETRYCOUNT 7";
    ask(&mut source.client(0), &[worn, "XNACK s g FAIL IDS 1 2-1"]);
    let mut weir = target.client(0);
    let policy = "XGROUP SETPOLICY s g ACKWAIT 1000 MAXDELIVER 3 DEADLETTER {s}:dead";
    ask(&mut weir, &["XGROUP CREATE s g 0 MKSTREAM", policy]);
    for _ in 0..2 {
        let ended = import_between(&source.nodes[0].resp(), &target.nodes[0].resp(), &["--prune"]);
        let lowered = "(1 have reached MAXDELIVER, and get one more delivery)";
        ended.assert_equal(&format!("1 streams, 2 entries, 1 groups, 2 pending {lowered}"));
    }
    assert_eq!(weir.ask("XINFO CONSUMERS s g").as_items().unwrap().len(), 1);
    let delivered = [weir.text(read), weir.text(read)].concat();
    assert!(delivered.contains("1-1") && delivered.contains("2-1"), "{delivered}");
    assert_eq!(weir.text("EXISTS {s}:dead"), ":0");
}

#[test]
#[ignore = "needs Redis"]
fn keys_that_the_user_may_not_read_are_named_and_too_many_entries_read_are_no_difference() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    let user = "ACL SETUSER shop on nopass ~shop:* %W~written +@read +@connection";
    let group = "XGROUP CREATE shop:orders g 0 ENTRIESREAD 99";
    let appends = ["XADD shop:orders 1-1 f v", "XADD foreign 1-1 f v", "XADD written 1-1 f v"];
    ask(&mut redis, &[&appends[..], &[group, user, "SET secret 1"]].concat());
    let ended = import(&source, &cluster, &["--from-user", "shop", "--strings", "*"]);
    assert!(ended.stdout.starts_with("equal: 1 streams, 1 entries, 1 groups"), "{ended:?}");
    ended.assert_says(0, "the user may not read: foreign, secret, written\n");

    redis.ask("ACL SETUSER shop -type");
    import(&source, &cluster, &["--from-user", "shop"]).assert_says(1, "NOPERM");
}

#[test]
#[ignore = "needs Redis and OpenSSL"]
fn a_self_signed_certificate_with_only_a_common_name_can_be_pinned() {
    let cluster = one_node();
    let (source, mut redis) = redis();
    let [certificate, key, other] = ["redis.pem", "redis.key", "other.pem"]
        .map(|name| cluster.dir().join(name).display().to_string());
    for out in [&other, &certificate] {
        let mut openssl = Command::new("openssl");
        openssl.args("req -x509 -newkey rsa:2048 -nodes -subj /CN=redis".split(' '));
        assert!(openssl.args(["-keyout", &key, "-out", out]).output().unwrap().status.success());
    }
    let port = source.address().parse::<SocketAddr>().unwrap().port() + 1;
    let files = format!("tls-cert-file {certificate} tls-key-file {key} tls-auth-clients no");
    ask(&mut redis, &["XADD s 1-1 f v", &format!("CONFIG SET {files} tls-port {port}")]);
    let import = |option: &str, file: &str| {
        import_between(&format!("127.0.0.1:{port}"), &cluster.nodes[0].resp(), &[option, file])
    };
    import("--from-tls-ca", &certificate).assert_says(3, "--from-tls-pin FILE");
    for protocol in ["TLSv1.3", "TLSv1.2"] {
        ask(&mut redis, &[&format!("CONFIG SET tls-protocols {protocol}")]);
        import("--from-tls-pin", &other).assert_says(3, "not the pinned one");
        import("--from-tls-pin", &certificate)
            .assert_equal("1 streams, 1 entries, 0 groups, 0 pending");
    }
}

#[test]
#[ignore = "needs Redis"]
fn a_check_names_what_weir_would_refuse_and_what_it_cannot_see() {
    let (source, mut client) = redis();
    let check = || Ended::of(run(&["import", &source.address(), "--check"]).unwrap());
    ask(&mut client, &["XADD s * a 1", "RPUSH jobs a b", "EVAL return 0"]);
    let clean = check();
    assert!(
        clean.code == 0 && clean.stdout.contains("not checked: the texts of scripts"),
        "{clean:?}"
    );

    ask(&mut client, &["BRPOP jobs 1", "SETRANGE big 2000000 x", "SELECT 3", "SET a 1"]);
    let ended = check();
    for refused in [
        "the command BRPOP (calls: 1): Weir blocks only",
        "database 3 (keys: 1)",
        "clients of database 3",
        "strings above 1 MiB (keys: 1), such as big",
    ] {
        assert!(ended.code == 1 && ended.stdout.contains(refused), "{ended:?}");
    }
}
