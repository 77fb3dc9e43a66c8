//! The released versions: their programs, the data that they stored, and what they answered for it.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use base::Clock;
use resp::Value;
use serde_json::Value as Json;
use tests::client::Client;
use tests::cluster::{Cluster, Options, Ports, run};
use tests::machine::clock::Clocks;
use tests::shell::printed;

/// The first port of the stored clusters, whose addresses are part of their data.
const STORED_PORT: u16 = 26_000;

/// A released version.
#[derive(Clone, Copy)]
pub(crate) struct Release {
    pub(crate) commit: &'static str,
    /// A Unix time at most an hour after its stored cluster was written.
    stored_at_seconds: i64,
}

/// All releases, the oldest first. From the seventh on, the time is right after the last write, since numbered request ids
/// expire after ten minutes.
pub(crate) const RELEASES: [Release; 10] = [
    Release { commit: "0deac5c", stored_at_seconds: 1_797_899_400 },
    Release { commit: "f68b2b6", stored_at_seconds: 1_798_361_400 },
    Release { commit: "6af96ef", stored_at_seconds: 1_798_550_400 },
    Release { commit: "0277910", stored_at_seconds: 1_798_630_400 },
    Release { commit: "89930e3", stored_at_seconds: 1_798_720_600 },
    Release { commit: "3a98da2", stored_at_seconds: 1_798_792_000 },
    Release { commit: "e4b3211", stored_at_seconds: 1_798_894_300 },
    Release { commit: "c6baad6", stored_at_seconds: 1_799_040_725 },
    Release { commit: "7246cda", stored_at_seconds: 1_799_170_807 },
    Release { commit: "8090c26", stored_at_seconds: 1_799_569_523 },
];

/// The only release whose program forms a cluster with this one.
pub(crate) const PREVIOUS: Release = RELEASES[RELEASES.len() - 1];

/// The releases for a slow test: all in the long form, and otherwise the oldest and the previous one. The crashed cluster of
/// every release is opened in both forms.
pub(crate) fn sampled_releases() -> &'static [Release] {
    test_size::of(const { &[RELEASES[0], PREVIOUS] as &[Release] }, &RELEASES)
}

impl Release {
    /// The directory with the clusters that the release has stored.
    pub(crate) fn files(self) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("data/released").join(self.commit)
    }

    /// The program, which `scripts/test --all` builds into the directory `WEIR_TEST_RELEASED`.
    pub(crate) fn program(self) -> PathBuf {
        let dir = std::env::var_os("WEIR_TEST_RELEASED").expect("`scripts/test --all` sets it");
        Path::new(&dir).join(self.commit).join("weir")
    }
}

/// A reply as the recording has it: each byte of a string is a character.
fn json(value: &Value) -> Json {
    if let Some(items) = value.as_items() {
        return items.iter().map(json).collect();
    }
    match (value.as_integer(), value.as_bytes()) {
        (Some(number), _) => number.into(),
        (_, Some(bytes)) => bytes.iter().map(|byte| char::from(*byte)).collect::<String>().into(),
        _ => Json::Null,
    }
}

/// Sends the request that a recorded reply's name stands for, such as `range KEY`.
pub(crate) fn reply_to(client: &mut Client, name: &str) -> Json {
    let bytes = |text: &str| text.chars().map(|one| one as u8).collect::<Vec<u8>>();
    let words: Vec<Vec<u8>> = name.split(' ').map(bytes).collect();
    let key = words.get(1).cloned().unwrap_or_default();
    let call = |client: &mut Client, words: &[&[u8]]| json(&client.call(words).unwrap());
    match words[0].as_slice() {
        b"keys" => {
            let mut keys = call(client, &[b"KEYS", b"*"]);
            keys.as_array_mut().unwrap().sort_by_key(ToString::to_string);
            keys
        }
        b"range" => call(client, &[b"XRANGE", &key, b"-", b"+"]),
        b"ttl" => call(client, &[b"PEXPIRETIME", &key]),
        b"string" => {
            Json::from([b"GET".as_slice(), b"PEXPIRETIME"].map(|name| call(client, &[name, &key])))
        }
        b"collection" => {
            let elements = match call(client, &[b"TYPE", &key]).as_str() {
                Some("hash") => call(client, &[b"HGETALL", &key]),
                Some("list") => call(client, &[b"LRANGE", &key, b"0", b"-1"]),
                Some("set") => call(client, &[b"SMEMBERS", &key]),
                _ => call(client, &[b"ZRANGE", &key, b"0", b"-1", b"WITHSCORES"]),
            };
            Json::from([elements, call(client, &[b"PEXPIRETIME", &key])])
        }
        b"policy" => call(client, &[b"XGROUP", b"GETPOLICY", &key, &words[2]]),
        b"holds" => call(client, &[b"XGROUP", b"HOLDS", &key, &words[2]]),
        b"reasons" => call(client, &[b"XGROUP", b"REASONS", &key, &words[2]]),
        b"states" => {
            let entries = call(client, &[b"XRANGE", &key, b"-", b"+"]);
            let state = |entry: &Json| {
                let id = entry[0].as_str().unwrap().as_bytes();
                call(client, &[b"XGROUP", b"STATE", &key, &words[2], id])
            };
            entries.as_array().unwrap().iter().map(state).collect()
        }
        b"scheduled" => call(client, &[b"XSCHEDULED", &key, b"COUNT", b"1000"]),
        b"defaults" => call(client, &[b"XDEFAULTS", b"LIST"]),
        b"users" => call(client, &[b"ACL", b"LIST"]),
        b"config" => call(client, &[b"CONFIG", b"GET", &key]),
        b"full" => {
            let all = call(client, &[b"XINFO", b"STREAM", &key, b"FULL", b"COUNT", b"0"]);
            let lasts = |pair: &&[Json]| !pair[0].as_str().unwrap().starts_with("radix-tree");
            all.as_array().unwrap().chunks(2).filter(lasts).flatten().cloned().collect()
        }
        b"pending" => {
            let all = call(client, &[b"XPENDING", &key, &words[2], b"-", b"+", b"1000000"]);
            // All but the idle time.
            let lasting = |one: &Json| Json::from([0, 1, 3].map(|at| one[at].clone()).to_vec());
            all.as_array().unwrap().iter().map(lasting).collect()
        }
        other => panic!("a recorded reply of unknown kind: {other:?}"),
    }
}

/// Recorded replies by their names.
pub(crate) type Replies = serde_json::Map<String, Json>;

fn check(cluster: &Cluster, replies: &Replies) {
    let mut checked = 0;
    for index in 0..cluster.nodes.len() {
        let mut client = cluster.client(index);
        for (name, want) in replies.iter().filter(|(name, _)| *name != "version") {
            let got = reply_to(&mut client, name);
            assert!(got == *want, "node {}: {name}: {got}\nis not\n{want}", index + 1);
            checked += 1;
        }
    }
    assert!(checked > 30 * cluster.nodes.len(), "{checked}");
}

/// Runs Python's `tarfile`, which needs no further program for xz, in `dir`.
pub(crate) fn run_tar(dir: &Path, mode: &str, archive: &Path, names: &[&str]) {
    let python = std::env::var("WEIR_TEST_PYTHON").unwrap_or_else(|_| "python3".into());
    let mut command = Command::new(python);
    command.current_dir(dir).args(["-m", "tarfile", mode]).arg(archive).args(names);
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// The data directories that a released version has stored, and what it answered.
pub(crate) struct Stored {
    stored_at_seconds: i64,
    dir: tempfile::TempDir,
    want: Replies,
    /// The replies at the time of the backup, which lacks the last writes of some releases.
    want_of_backup: Replies,
    clocks: Clocks,
    _ports: Ports,
}

impl Stored {
    /// The cluster that has used all features of a release, with its backups.
    pub(crate) fn unpack(release: Release) -> Self {
        Self {
            stored_at_seconds: release.stored_at_seconds,
            ..Self::of_archive(&release.files().join("data.tar.xz"))
        }
    }

    /// The cluster in an archive. Its time is that of the recorded replies.
    pub(crate) fn of_archive(archive: &Path) -> Self {
        let ports = Ports::take_at(STORED_PORT).unwrap();
        let dir = tempfile::tempdir().unwrap();
        run_tar(dir.path(), "-e", archive, &["."]);
        let stored_at_seconds = dir.path().join("want.json").metadata().unwrap().mtime();
        let read = |name| -> Option<Replies> {
            let text = std::fs::read_to_string(dir.path().join(name)).ok()?;
            Some(serde_json::from_str(&text).unwrap())
        };
        let want = read("want.json").unwrap();
        let want_of_backup = read("want-backup.json").unwrap_or_else(|| want.clone());
        let clocks = Clocks::find().expect("tests/runner/fault-tools.sh installs it");
        Self { stored_at_seconds, dir, want, want_of_backup, clocks, _ports: ports }
    }

    /// The stored nodes, with the machine's clock.
    pub(crate) fn nodes(&self) -> Cluster {
        Cluster::of_files(self.dir.path(), STORED_PORT, 3)
    }

    pub(crate) fn cluster(&self) -> Cluster {
        let mut cluster = self.nodes();
        self.set_clocks_back(&mut cluster);
        cluster
    }

    /// The backup that the released version made of the stored cluster.
    fn backup(&self) -> PathBuf {
        self.dir.path().join("backup")
    }

    /// The URL of the repository into which the released version backed the stored cluster up.
    fn repository(&self) -> PathBuf {
        format!("file://{}/repository", self.dir.path().display()).into()
    }

    /// A new cluster with the contents of a backup.
    pub(crate) fn restore(&self, backup: &Path, options: &Options) -> Cluster {
        let mut cluster = Cluster::prepare(options).unwrap();
        self.set_clocks_back(&mut cluster);
        cluster.start_all().unwrap();
        printed(&cluster, &["restore", backup.to_str().unwrap()], "");
        cluster
    }

    /// Sets the nodes' clocks to the time of the stored cluster, whose request ids expire after a day.
    fn set_clocks_back(&self, cluster: &mut Cluster) {
        let variables = self.clocks.variables(0).unwrap().into_iter();
        let variables: Vec<_> = variables.map(|(name, value)| format!("{name}={value}")).collect();
        let program: Vec<_> =
            ["env"].into_iter().chain(variables.iter().map(String::as_str)).collect();
        cluster.nodes.iter_mut().for_each(|node| node.run_under(&program));
        let now_seconds = base::SystemClock.wall_ms().cast_signed() / 1000;
        self.clocks.set(0, self.stored_at_seconds - now_seconds).unwrap();
    }

    pub(crate) fn check(&self, cluster: &Cluster) {
        check(cluster, &self.want);
    }

    /// Checks restores of stopped nodes, and of the backup and the repository, which the first releases lack.
    pub(crate) fn check_backups(&self) {
        let backups = [("backup", self.backup()), ("repository", self.repository())];
        for (_, backup) in backups.iter().filter(|(name, _)| self.dir.path().join(name).exists()) {
            check(&self.restore(backup, &Options::one_node()), &self.want_of_backup);
        }
        self.check_backup_of_stopped_nodes();
    }

    /// Restores a backup of two directories, which no newer program has opened yet.
    fn check_backup_of_stopped_nodes(&self) {
        let path = |name| self.dir.path().join(name).display().to_string();
        let [backup, one, other] = ["rescued", "node-1", "node-3"].map(path);
        let made = run(&["backup", &backup, "--data-dir", &one, "--data-dir", &other]).unwrap();
        assert!(made.stdout.ends_with(b"no acknowledged write is missing\n"), "{made:?}");
        self.check(&self.restore(Path::new(&backup), &Options::one_node()));
    }
}
