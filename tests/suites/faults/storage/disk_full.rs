//! Disks that fill up: appends are refused with DISKFULL, commands that free space still work, nothing acknowledged is
//! lost, and appends are accepted again once there is room. Skipped if no file system can be mounted.

use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process};
use tests::client::{Client, http_get};
use tests::cluster::{Cluster, Options, run};
use tests::machine::syscalls;
use tests::mounted::Mounted;
use tests::timeouts::HANG_LIMIT;
use tests::{skips, wait};

/// Room for the ballast, some segments, and a little more.
const DISK: &str = "size=160m";

/// With less free space than this, appends are refused.
const FREE_MIN: &str = "16MiB";
/// Bytes that [`Mount::fill`] leaves free: less than that, and enough for commands that free space.
const LEFT: u64 = 10 << 20;

const SKIPPED: &str = "full disks: no file system can be mounted here";

/// A file system in memory, mounted over a node's data directory until the value is dropped.
struct Mount(PathBuf);

impl Mount {
    fn over(dir: &Path) -> Option<Self> {
        std::fs::create_dir_all(dir).unwrap();
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", DISK, "weir-test"]).arg(dir);
        let done = mount.output().is_ok_and(|output| output.status.success());
        done.then(|| Self(dir.to_owned()))
    }

    /// Writes a file that leaves only [`LEFT`] bytes free.
    fn fill(&self) {
        use base::Disk;
        let free = base::RealDisk.free_bytes(&self.0).unwrap();
        let length = usize::try_from(free.saturating_sub(LEFT)).unwrap();
        std::fs::write(self.filler(), vec![1; length]).unwrap();
    }

    /// Removes that file.
    fn empty(&self) {
        std::fs::remove_file(self.filler()).unwrap();
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        drop(Command::new("umount").arg("-l").arg(&self.0).output());
    }
}

/// A cluster whose first `small` nodes have small disks of their own; `None` if they can't be mounted.
fn cluster_on_small_disks(small: usize) -> Option<(Cluster, Vec<Mount>)> {
    let extra = format!(
        "[limits]\ndisk_free_min = \"{FREE_MIN}\"\n[journal]\nsegment_bytes = \"4MiB\"\n\
         ballast_bytes = \"16MiB\"\nkept_bytes = \"4MiB\"\n"
    );
    let options = Options { shards: 3, ..Options::default() }.with(extra);
    let mut cluster = Cluster::prepare(&options).unwrap();
    let mounts: Option<Vec<Mount>> =
        (0..small).map(|index| Mount::over(&cluster.data_dir(index))).collect();
    let mounts = mounts?;
    cluster.start_all().unwrap();
    Some((cluster, mounts))
}

fn clients(cluster: &Cluster) -> Vec<Client> {
    (0..cluster.nodes.len()).map(|index| cluster.client(index)).collect()
}

/// Appends an entry. Returns false if the disk is full; no other error is allowed.
fn append(client: &mut Client, key: &str) -> bool {
    let reply = client.text(&format!("XADD {key} * field {}", "x".repeat(10_000)));
    let is_full = reply.starts_with("-DISKFULL disk space is low on node ");
    assert!(is_full || !reply.starts_with('-'), "{reply}");
    !is_full
}

fn until(what: &str, holds: impl FnMut() -> bool) {
    wait::until_true(what, HANG_LIMIT, holds).unwrap();
}

/// The kind and the node of each problem that `weir status` lists.
fn problems(cluster: &Cluster) -> Vec<String> {
    let status = cluster.status().unwrap();
    let brief = |it: &serde_json::Value| format!("{} {}", it["kind"].as_str().unwrap(), it["node"]);
    status["problems"].as_array().unwrap().iter().map(brief).collect()
}

/// Runs `weir health` for a node.
fn health(cluster: &Cluster, index: usize) -> anyhow::Result<()> {
    let ended = run(&["health", "--http", &cluster.nodes[index].http()]).unwrap();
    anyhow::ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    Ok(())
}

#[test]
#[ignore = "needs root"]
fn with_full_disks_on_a_majority_appends_are_refused_and_space_can_still_be_freed() {
    let Some((cluster, mounts)) = cluster_on_small_disks(2) else {
        skips::skip(SKIPPED);
        return;
    };
    let mut clients = clients(&cluster);
    let mut added = 0;
    for client in &mut clients {
        added += i64::from(append(client, "s")) + i64::from(append(client, "s"));
    }
    assert_eq!(added, 6, "the disks are not full yet");
    clients[0].ask("XGROUP CREATE s g 0");
    let read = clients[0].ask("XREADGROUP GROUP g c COUNT 2 STREAMS s >");
    let stream = &read.as_items().unwrap()[0].as_items().unwrap()[1].as_items().unwrap()[0];
    let id = stream.as_items().unwrap()[0].as_text().unwrap();

    mounts.iter().for_each(Mount::fill);
    for (index, client) in clients.iter_mut().enumerate() {
        until(&format!("node {} to refuse", index + 1), || {
            let accepted = append(client, "s");
            added += i64::from(accepted);
            !accepted
        });
    }
    let expected = ["disk_full 1", "disk_full 2", "appends_refused null"];
    until("both disks to be listed", || problems(&cluster) == expected);
    assert!(
        health(&cluster, 2)
            .unwrap_err()
            .to_string()
            .contains("appends to shards 0, 1, 2 are refused")
    );
    let client = &mut clients[2];
    assert_eq!(client.text("XLEN s"), format!(":{added}"), "acknowledged entries are missing");
    assert!(client.text("XGROUP CREATE s other 0").starts_with("-DISKFULL"));
    assert!(client.text("EVAL redis.call('xadd',KEYS[1],'*',1,2) 1 s").starts_with("-DISKFULL"));
    let computed = "EVAL return(redis.call(unpack(ARGV))) 1 s";
    assert!(client.text(&format!("{computed} XADD s * f v")).starts_with("-DISKFULL"));
    assert_eq!(client.text(&format!("{computed} PUBLISH c m")), ":0");
    assert_eq!(client.text("EVAL return(redis.call('xdel',KEYS[1],1)) 1 s"), ":0");
    assert_eq!(client.text(&format!("XACK s g {id}")), ":1");
    assert_eq!(client.text(&format!("XDEL s {id}")), ":1");
    assert_eq!(client.text("XTRIM s MAXLEN 2"), format!(":{}", added - 3));
    assert_eq!(client.text("XLEN s"), ":2");
    assert!(!append(client, "s"), "the disks are still full");

    mounts.iter().for_each(Mount::empty);
    for client in &mut clients {
        until("appends to be accepted again", || append(client, "s"));
    }
    assert_eq!(clients[0].text("XLEN s"), ":5");
}

#[test]
#[ignore = "needs root"]
fn a_leader_with_a_full_disk_hands_over_without_refusing_an_append_and_is_named() {
    let Some((cluster, mounts)) = cluster_on_small_disks(1) else {
        skips::skip(SKIPPED);
        return;
    };
    // Leaders are balanced: each node comes to lead one of the three shards.
    until("the first node to lead a shard", || cluster.leaders().contains(&1));
    mounts[0].fill();
    let mut clients = clients(&cluster);
    let mut append_everywhere = || {
        for (key, client) in (0..6).zip([0, 1, 2].into_iter().cycle()) {
            assert!(append(&mut clients[client], &format!("key-{key}")));
        }
    };
    until("the first node to lead nothing", || {
        append_everywhere();
        !cluster.leaders().contains(&1)
    });
    append_everywhere();
    until("the full disk to be the only problem", || problems(&cluster) == ["disk_full 1"]);
    assert_eq!(cluster.status().unwrap()["ready"], false);
    assert!(health(&cluster, 0).unwrap_err().to_string().contains("its disk is full"));
    until("a node with space to be healthy", || health(&cluster, 1).is_ok());
    assert_eq!(http_get(&cluster.nodes[0].http(), "/readyz").unwrap().0, 200, "it still serves");
    mounts[0].empty();
    until("the problem to end", || problems(&cluster).is_empty());
}

/// With default settings, on volumes as small containers have them.
#[test]
#[ignore = "needs root"]
fn a_small_volume_accepts_appends_until_it_is_nearly_full_and_again_after_a_trim() {
    for mib in [512, 1024] {
        let mut cluster = Cluster::prepare(&Options::one_node()).unwrap();
        let image = cluster.dir().join("image");
        let made = Mounted::make("ext4", mib << 20, &image, &cluster.data_dir(0)).unwrap();
        let Ok(volume) = made else { return skips::skip(SKIPPED) };
        cluster.start_all().unwrap();
        let mut client = cluster.client(0);
        until("appends to be accepted", || append(&mut client, "s"));

        let free = || base::Disk::free_bytes(&base::RealDisk, volume.dir()).unwrap();
        let filler = volume.dir().join("filler");
        let length = (free() - (30 << 20)).to_string();
        let filled = Command::new("fallocate").args(["-l", &length]).arg(&filler).status();
        assert!(filled.unwrap().success());
        until("appends to be refused", || !append(&mut client, "s"));
        client.ask("XTRIM s MAXLEN 1");
        std::fs::remove_file(&filler).unwrap();
        until("appends to be accepted again", || append(&mut client, "s"));
        cluster.stop().unwrap();
    }
}

#[test]
#[ignore = "needs root"]
fn an_exhausted_quota_is_reported_as_a_full_disk_and_does_not_end_the_node() {
    if let Err(why) = syscalls::check() {
        return skips::skip(&format!("quotas: {why:#}"));
    }
    let mut cluster = Cluster::start(&Options::one_node()).unwrap();
    let mut client = cluster.client(0);
    assert!(append(&mut client, "s") && append(&mut client, "s"));
    let pid = cluster.nodes[0].pid().unwrap().to_string();
    let mut strace = Command::new("strace");
    strace.args(["-f", "-qqq", "-o", "/dev/null", "-p", &pid, "-e", "trace=pwrite64"]);
    strace.args(["-e", "inject=pwrite64:error=EDQUOT:when=1"]);
    for segment in cluster.segments(0).unwrap() {
        strace.arg("-P").arg(segment);
    }
    let mut strace = strace.spawn().unwrap();
    until("appends to be refused", || !append(&mut client, "s"));
    let length = client.ask("XLEN s").as_integer().unwrap();
    assert_eq!(client.text("XTRIM s MAXLEN 1"), format!(":{}", length - 1));
    // SIGTERM, since a killed strace would leave the node's threads stopped.
    let tracer = Pid::from_raw(i32::try_from(strace.id()).unwrap()).unwrap();
    kill_process(tracer, Signal::TERM).unwrap();
    strace.wait().unwrap();
    assert!(cluster.nodes[0].is_running(), "{}", cluster.nodes[0].log_end());
}

#[test]
#[ignore = "needs root"]
fn a_full_volume_of_the_archive_is_named_and_ends_no_node() {
    let extra = "[archive]\nafter_bytes = \"1MiB\"\n[checkpoint]\ndirty_bytes = \"256KiB\"\n";
    let mut cluster = Cluster::start(&Options::one_node().with(extra)).unwrap();
    cluster.stop().unwrap();
    let Some(volume) = Mount::over(&cluster.data_dir(0).join("archive")) else {
        return skips::skip(SKIPPED);
    };
    std::fs::write(volume.filler(), vec![1; 200 << 20]).unwrap_err();
    cluster.start_all().unwrap();
    let mut client = cluster.client(0);
    assert!((0..400).all(|_| append(&mut client, "s")));
    until("the volume to be named", || problems(&cluster).contains(&"disk_full 1".to_owned()));
    let (_, metrics) = http_get(&cluster.nodes[0].http(), "/metrics").unwrap();
    assert!(metrics.contains("\nweir_disk_free_bytes 0\n"), "{metrics}");
    cluster.restart(0).unwrap();
    assert_eq!(cluster.client(0).text("XLEN s"), ":400");

    let enlarged = Command::new("mount").args(["-o", "remount,size=1g"]).arg(&volume.0).status();
    assert!(enlarged.unwrap().success());
    let mut client = cluster.client(0);
    let has_files = || std::fs::read_dir(&volume.0).unwrap().count() > 1;
    until("history in the archive", || append(&mut client, "s") && has_files());
    until("the problem to end", || problems(&cluster).is_empty());
}
