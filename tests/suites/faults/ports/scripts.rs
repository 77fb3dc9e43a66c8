//! Scripts on real nodes: those of libraries beside a real Redis, permissions, and failovers.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use resp::Value;
use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::conformance::{Kind, Server};
use tests::timeouts::HANG_LIMIT;
use tests::{shell, skips, wait};

/// Sends EVAL. `arguments` begins with the number of keys.
fn eval(client: &mut Client, script: &str, arguments: &str) -> Value {
    let mut words = vec!["EVAL", script];
    words.extend(arguments.split(' '));
    client.call(&words).unwrap()
}

/// A file of an installed library, and calls of its scripts. Each call is the name of the variable
/// with the script, which is `*` for the whole file, and the arguments of EVAL.
type Library = (&'static str, &'static [(&'static str, &'static str)]);

#[rustfmt::skip]
const PYTHON_LIBRARIES: [Library; 5] = [
    ("walrus/scripts/lock_acquire.lua", &[
        ("*", "1 a me 0"), ("*", "1 a you 5000000"), ("*", "1 b me 5000000"),
    ]),
    ("redis/lock.py", &[
        ("LUA_EXTEND_SCRIPT", "1 b me 2000000 0"), ("LUA_EXTEND_SCRIPT", "1 b me 3000000 1"),
        ("LUA_EXTEND_SCRIPT", "1 b you 1 1"), ("LUA_EXTEND_SCRIPT", "1 a me 1000000 0"),
        ("LUA_REACQUIRE_SCRIPT", "1 b me 9000000"), ("LUA_REACQUIRE_SCRIPT", "1 b you 1"),
        ("LUA_RELEASE_SCRIPT", "1 b you"), ("LUA_RELEASE_SCRIPT", "1 b me"),
        ("LUA_RELEASE_SCRIPT", "1 b me"),
    ]),
    ("sherlock/lock.py", &[
        ("_acquire_script", "1 b me 4000"), ("_acquire_script", "1 b you 4000"),
        ("_renew_script", "1 b me 8000"), ("_renew_script", "1 b you 1"),
        ("_release_script", "1 b you"), ("_release_script", "1 b me"),
        ("_release_script", "1 a me"),
    ]),
    ("limits/resources/redis/lua_scripts/incr_expire.lua", &[
        ("*", "1 count 6000 2"), ("*", "1 count 9000 3"),
    ]),
    ("litestar/channels/backends/_redis_xadd_expire.lua", &[
        ("*", "2 s t one 2 7000000 0 news sport"), ("*", "1 s two 2 8000000 1 news"),
        ("*", "1 s three 2 9000000 0 news"),
    ]),
];

#[rustfmt::skip]
const REDLOCK: Library = ("node/node_modules/redlock/dist/cjs/index.js", &[
    ("ACQUIRE_SCRIPT", "2 a b me 3000000"), ("ACQUIRE_SCRIPT", "2 b c you 3000000"),
    ("EXTEND_SCRIPT", "2 a b me 6000000"), ("EXTEND_SCRIPT", "2 a c me 9000000"),
    ("RELEASE_SCRIPT", "2 a b you"), ("RELEASE_SCRIPT", "3 a b c me"),
]);

/// The directory of the packages that `scripts/test tools` installs for Python.
fn python_packages() -> Option<PathBuf> {
    let python = std::env::var_os("WEIR_TEST_PYTHON")?;
    let program = "import sysconfig; print(sysconfig.get_path('purelib'))";
    let output = Command::new(python).args(["-c", program]).output().unwrap();
    Some(String::from_utf8(output.stdout).unwrap().trim().into())
}

/// The text of a variable in Python or JavaScript.
fn script_in(file: &Path, variable: &str) -> String {
    let source = std::fs::read_to_string(file).unwrap_or_else(|it| panic!("{file:?}: {it}"));
    if variable == "*" {
        return source;
    }
    let (_, value) = source.split_once(&format!("{variable} = ")).unwrap();
    let quote = if value.starts_with('`') { "`" } else { r#"""""# };
    value.split(quote).nth(1).unwrap().to_owned()
}

/// Every key with its value and about its time to live. The ids of entries are left out.
fn contents(client: &mut Client) -> BTreeSet<String> {
    let mut lines = BTreeSet::new();
    for key in client.ask("KEYS *").as_items().unwrap() {
        let key = key.as_text().unwrap();
        let Value::Integer(seconds) = client.ask(&format!("TTL {key}")) else { panic!("{key}") };
        let value = if client.text(&format!("TYPE {key}")) == "+stream" {
            let entries = client.ask(&format!("XRANGE {key} - +"));
            let fields = |entry: &Value| entry.as_items().unwrap()[1].to_string();
            entries.as_items().unwrap().iter().map(fields).collect()
        } else {
            client.text(&format!("GET {key}"))
        };
        lines.insert(format!("{key} for {} thousand seconds: {value}", (seconds + 500) / 1000));
    }
    lines
}

#[test]
#[ignore = "needs Redis and client libraries"]
fn the_scripts_of_libraries_do_what_they_do_in_redis() {
    let Some(packages) = python_packages() else {
        return skips::skip("scripts of libraries: `scripts/test tools` installs them");
    };
    let mut files = Vec::from(PYTHON_LIBRARIES.map(|(file, calls)| (packages.join(file), calls)));
    files.push((shell::clients_dir().join(REDLOCK.0), REDLOCK.1));
    let reference = Server::start(Kind::Redis).unwrap();
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut weir = cluster.client(0);
    let mut redis = Client::open(&reference.address()).unwrap();
    for (file, calls) in files {
        for (variable, arguments) in calls {
            // With another statement it is no known lock script, and so runs as a program.
            let script = format!("local changed = true\n{}", script_in(&file, variable));
            let expected = eval(&mut redis, &script, arguments);
            let what = format!("{file:?} {variable} {arguments}");
            assert_eq!(expected.as_error(), None, "{what}");
            assert_eq!(eval(&mut weir, &script, arguments), expected, "{what}");
            assert_eq!(contents(&mut weir), contents(&mut redis), "{what}");
        }
    }
}

#[test]
fn a_script_publishes_only_to_the_channels_of_its_user() {
    const PUBLISH: &str = "return redis.pcall('PUBLISH', ARGV[1], 'text')";
    const DENIED: &str = "-NOPERM No permissions to access a channel";
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut admin = cluster.client(0);
    admin.ask("ACL SETUSER u on >secret +@scripting +@transaction &read:* (+publish &news:*)");
    let mut user = cluster.client(0);
    user.ask("AUTH u secret");
    assert_eq!(eval(&mut user, PUBLISH, "0 news:sport").to_string(), ":0");
    assert_eq!(eval(&mut user, PUBLISH, "0 read:only").to_string(), DENIED);

    // The channels at EXEC count.
    user.ask("MULTI");
    eval(&mut user, PUBLISH, "0 news:sport");
    eval(&mut user, PUBLISH, "0 other");
    admin.ask("ACL SETUSER u clearselectors +publish &other");
    assert_eq!(user.text("EXEC"), format!("*2[{DENIED}, :0]"));

    // A computed name is checked when it is called.
    const COMPUTED: &str = "return redis.pcall(ARGV[1], ARGV[2], 'text')";
    let refusal = eval(&mut user, COMPUTED, "0 spublish other").to_string();
    assert!(refusal.contains("the 'spublish' command"), "{refusal}");
    admin.ask("ACL SETUSER u +spublish");
    assert_eq!(eval(&mut user, COMPUTED, "0 publish other").to_string(), ":0");
    assert_eq!(eval(&mut user, COMPUTED, "0 spublish news:sport").to_string(), DENIED);

    admin.ask("ACL SETUSER u -publish");
    assert!(eval(&mut user, PUBLISH, "0 other").to_string().contains("the 'publish' command"));
}

#[test]
fn the_messages_of_scripts_arrive_once_through_a_failover_and_a_replay() {
    const PUBLISH: &str = "redis.call('PUBLISH', 'news', redis.call('INCR', KEYS[1]))";
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let leader = cluster.leader_of_most().unwrap_or_default();
    let survivor = (leader + 1) % 3;
    let mut subscriber = cluster.client(survivor);
    subscriber.ask("SUBSCRIBE news");
    let mut client = cluster.client(survivor);
    let mut publish = |count: u64| {
        assert_eq!(eval(&mut client, PUBLISH, "1 count").to_string(), "nil");
        assert_eq!(
            subscriber.reply().unwrap().to_string(),
            format!("*3['message', 'news', '{count}']")
        );
    };
    (1..=3).for_each(&mut publish);
    cluster.nodes[leader].kill();
    publish(4);
    cluster.nodes[leader].start().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();
    publish(5);
}

#[test]
fn a_script_may_do_no_more_than_its_user() {
    const READ: &str = "return redis.call('GET', KEYS[1])";
    const WRITE: &str = "if ARGV[1] then redis.call('DEL', KEYS[1]) end";
    const SWAP: &str = "return redis.call('SET', KEYS[1], 'new', ARGV[1])";
    const UNLOCK: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then \
        return redis.call('del', KEYS[1]) else return 0 end";
    const DENIED_KEY: &str = "-NOPERM No permissions to access a key";
    let denied =
        |command| format!("-NOPERM User u has no permissions to run the '{command}' command");

    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut admin = cluster.client(0);
    admin.ask("MSET a 1 b 2 lock me");
    admin.ask("ACL SETUSER u on >secret ~* +@scripting +@transaction (+get ~a) (+set %W~b)");
    let mut user = cluster.client(0);
    user.ask("AUTH u secret");
    assert_eq!(eval(&mut user, READ, "1 a").to_string(), "'1'");
    assert_eq!(eval(&mut user, READ, "1 b").to_string(), DENIED_KEY);
    assert_eq!(eval(&mut user, WRITE, "1 a").to_string(), denied("del"));
    assert_eq!(eval(&mut user, SWAP, "1 b GET").to_string(), DENIED_KEY);
    assert!(admin.text("ACL LOG").contains("'del'"));
    // A known lock script needs only EVAL and its keys.
    assert_eq!(eval(&mut user, UNLOCK, "1 lock me").to_string(), ":1");

    // Another user has loaded the script.
    let hash = admin.call(&["SCRIPT", "LOAD", WRITE]).unwrap();
    let delete = format!("EVALSHA {} 1 a yes", hash.as_text().unwrap());
    assert_eq!(user.text(&delete), denied("del"));

    // EXEC checks the queued program, although the node has forgotten the script.
    admin.ask("ACL SETUSER u +del");
    user.ask("MULTI");
    assert_eq!(user.text(&delete), "+QUEUED");
    admin.ask("SCRIPT FLUSH");
    admin.ask("ACL SETUSER u -del");
    let executed = user.text("EXEC");
    assert!(executed.starts_with("*1[-NOPERM"), "{executed}");
    assert_eq!(admin.text("MGET a b"), "*2['1', '2']");

    admin.ask("ACL SETUSER u reset on >secret %R~* +eval_ro +get");
    assert_eq!(user.call(&["EVAL_RO", READ, "1", "b"]).unwrap().to_string(), "'2'");
}

/// Returns the number of each script that was answered with one.
fn count_until(stop: &AtomicBool, client: &mut Client, answered: &AtomicUsize) -> Vec<i64> {
    const COUNT: &str = "local n = redis.call('INCR', KEYS[1]) \
        redis.call('XADD', KEYS[2], n .. '-1', 'n', n) return n";
    let mut numbers = Vec::new();
    while !stop.load(Ordering::SeqCst) {
        match eval(client, COUNT, "2 count log") {
            Value::Integer(number) => numbers.push(number),
            // A busy machine may take longer for an election than a request waits.
            reply if reply.to_string().starts_with("-UNKNOWN") => numbers.push(UNKNOWN),
            reply => assert!(reply.to_string().starts_with("-CLUSTERDOWN"), "{reply}"),
        }
        answered.store(numbers.len(), Ordering::SeqCst);
    }
    numbers
}

/// Stands for the number of a script that may or may not have run.
const UNKNOWN: i64 = 0;

#[test]
fn a_script_runs_once_and_whole_while_its_leader_is_killed() {
    const BETWEEN_FAULTS: usize = 30;
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    let leader = cluster.leader_of_most().unwrap();
    let other = (leader + 1) % 3;
    let mut client = cluster.client(other);
    let stop = AtomicBool::new(false);
    let answered = AtomicUsize::new(0);
    let wait_for_more = || {
        let wanted = answered.load(Ordering::SeqCst) + BETWEEN_FAULTS;
        wait::until_true("replies", HANG_LIMIT, || answered.load(Ordering::SeqCst) >= wanted)
    };
    let numbers = std::thread::scope(|scope| {
        let counting = scope.spawn(|| count_until(&stop, &mut client, &answered));
        let before = wait_for_more();
        cluster.nodes[leader].kill();
        let after = wait_for_more();
        stop.store(true, Ordering::SeqCst);
        before.and(after).unwrap();
        counting.join().unwrap()
    });
    // The killed node runs the scripts of its log again.
    cluster.start_all().unwrap();
    cluster.wait_equal(HANG_LIMIT).unwrap();

    let known: Vec<i64> = numbers.iter().copied().filter(|it| *it != UNKNOWN).collect();
    assert!(known.is_sorted_by(|one, next| one < next), "{known:?}");
    let count: usize = client.ask("GET count").as_text().unwrap().parse().unwrap();
    assert!((known.len()..=numbers.len()).contains(&count), "{count} runs for {numbers:?}");
    assert_eq!(client.text("XLEN log"), format!(":{count}"));
}

#[test]
fn undeclared_keys_obey_the_patterns_of_the_user_and_a_denied_watch_guards_its_exec() {
    const READ: &str = "return redis.call('GET', ARGV[1])";
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut admin = cluster.client(0);
    admin.ask("SET {a}secret 7");
    let mut user = cluster.client(0);
    for (keys, may_read) in [
        ("~*", true),
        ("~a %R~{a}*", true),
        ("~a %W~*", false),
        ("~a (+set ~*)", false),
        ("~a", false),
    ] {
        admin.ask(&format!("ACL SETUSER u reset on >secret +@all {keys}"));
        user.ask("AUTH u secret");
        let reply = eval(&mut user, READ, "1 a {a}secret").to_string();
        assert_eq!(reply == "'7'", may_read, "{keys}: {reply}");
    }
    assert!(user.text("WATCH b").starts_with("-NOPERM"));
    user.ask("MULTI");
    user.ask("SET a 1");
    assert!(user.text("EXEC").starts_with("-EXECABORT"));
}

#[test]
fn a_computed_command_runs_with_the_permissions_of_its_user() {
    const RUN: &str = "return redis.call(unpack(ARGV))";
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut client = cluster.client(0);
    client.ask("ACL SETUSER u on >secret +@all -del ~{app}:* %R~{app}shared &news");
    client.ask("AUTH u secret");
    let mut run = |call| eval(&mut client, RUN, &format!("1 {{app}}:a {call}")).to_string();
    assert_eq!(run("XADD {app}:b 1 f v"), "'1-0'");
    assert_eq!(run("XLEN {app}shared"), ":0");
    assert_eq!(run("PUBLISH news m"), ":0");
    for denied in
        ["DEL {app}:b", "SET {app}shared v", "GET {app}other", "PUBLISH other m", "FLUSHALL"]
    {
        assert!(run(denied).starts_with('-'), "{denied}");
    }
    assert_eq!(run("XLEN {app}:b"), ":1");
}

#[test]
fn after_a_split_a_script_that_leaves_its_slot_is_undone_but_a_failing_one_is_not() {
    const MOVE: &str =
        "redis.call('ZREM', KEYS[1], 'job') return redis.call('XADD', ARGV[1], 1, 'f', 'v')";
    let cluster = Cluster::start(&Options::one_shard()).unwrap();
    shell::printed(&cluster, &["shards", "split"], "");
    let mut client = cluster.client(0);
    // The last append repeats an id, which is an error in Redis, too.
    for (target, fails, left) in
        [("elsewhere", true, ":1"), ("{app}:jobs", false, ":0"), ("{app}:jobs", true, ":0")]
    {
        client.ask("ZADD {app}:due 1 job");
        let reply = eval(&mut client, MOVE, &format!("1 {{app}}:due {target}"));
        assert_eq!(reply.as_error().is_some(), fails, "{target}: {reply}");
        assert_eq!(client.text("ZCARD {app}:due"), left, "{target}");
    }
    cluster.wait_equal(HANG_LIMIT).unwrap();
}
