//! Data directories that are locked, damaged, emptied, of another node or cluster, or of a newer version: the node refuses
//! them with one clear line and the right exit code, and loses nothing that was acknowledged.

use std::path::{Path, PathBuf};

use anyhow::{anyhow, ensure};
use tests::cluster::{Cluster, Node, Options, edit, run, weir_command};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

fn add(cluster: &Cluster, index: usize, key: &str) {
    cluster.client(index).ask(&format!("XADD {key} * f v"));
}

fn length(cluster: &Cluster, index: usize, key: &str) -> i64 {
    cluster.client(index).ask(&format!("XLEN {key}")).as_integer().unwrap()
}

#[test]
fn a_data_directory_that_cannot_be_written_is_refused() {
    let mut cluster = Cluster::prepare(&Options::default()).unwrap();
    let file = cluster.nodes[0].file.clone();
    edit(&file, |text| text.replace("data_dir = \"node-1\"", "data_dir = \"/proc/weir\"")).unwrap();
    cluster.refuses(0, 3, &["/proc/weir"]).unwrap();
}

#[test]
fn data_that_is_locked_foreign_damaged_or_missing_is_refused() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    for index in 0..3 {
        add(&cluster, index, "kept");
    }
    refuses_a_directory_in_use(&cluster);
    cluster.nodes[2].stop().unwrap();
    refuses_data_of_another_node(&mut cluster);
    refuses_data_of_another_cluster(&mut cluster);
    refuses_a_flipped_bit(&mut cluster);
    refuses_an_emptied_directory(&mut cluster);
    assert_eq!(length(&cluster, 0, "kept"), 3, "nothing acknowledged is lost");
    add(&cluster, 1, "kept");
}

/// A journal that ends behind a whole batch looks complete; only the witness knows that more was synced.
#[test]
fn a_journal_without_its_synced_end_is_refused() {
    let mut cluster = Cluster::start(&Options::one_node()).unwrap();
    let segment = cluster.segments(0).unwrap().pop().unwrap();
    let before = std::fs::read(&segment).unwrap();
    (0..20).for_each(|_| add(&cluster, 0, "kept"));
    cluster.nodes[0].stop().unwrap();
    assert_eq!(cluster.segments(0).unwrap().pop().unwrap(), segment, "the same segment goes on");
    let whole = std::fs::read(&segment).unwrap();
    std::fs::write(&segment, before).unwrap();
    cluster.refuses(0, 2, &[segment.to_str().unwrap(), "was synced"]).unwrap();
    std::fs::write(&segment, whole).unwrap();
    cluster.start_all().unwrap();
    assert_eq!(length(&cluster, 0, "kept"), 20);
}

/// Changes the version in a file's bytes, and the checksum with it.
type MakeNewer = fn(&mut [u8]);

#[test]
fn files_of_a_newer_version_are_refused_and_left_unchanged() {
    let mut cluster = Cluster::start(&Options::one_node()).unwrap();
    add(&cluster, 0, "kept");
    cluster.nodes[0].stop().unwrap();
    let dir = cluster.data_dir(0);
    let segment = cluster.segments(0).unwrap().pop().unwrap();
    let newer: [(PathBuf, MakeNewer); 4] = [
        (dir.join("identity"), newer_file),
        (dir.join("witness"), newer_file),
        (segment, newer_segment),
        (dir.join("store").join("format"), newer_store),
    ];
    for (file, make_newer) in newer {
        let whole = std::fs::read(&file).unwrap();
        let mut bytes = whole.clone();
        make_newer(&mut bytes);
        std::fs::write(&file, &bytes).unwrap();
        let words = format!("{} has format version 99, newer than this program", file.display());
        cluster.refuses(0, 2, &[&words]).unwrap();
        let verify = run(&["verify", dir.to_str().unwrap()]).unwrap();
        let said = String::from_utf8_lossy(&verify.stderr).into_owned();
        assert_eq!((verify.status.code(), said.contains(&words)), (Some(2), true), "{said}");
        assert_eq!(std::fs::read(&file).unwrap(), bytes, "the file was changed");
        std::fs::write(&file, whole).unwrap();
    }
    cluster.start_all().unwrap();
    assert_eq!(length(&cluster, 0, "kept"), 1);
    assert!(!cluster.nodes[0].log_text().contains("damaged"), "a newer version is no damage");
}

/// `magic 8 | crc 4 | version 4 | ..`: the checksum covers everything behind it.
fn newer_file(bytes: &mut [u8]) {
    bytes[12] = 99;
    let sum = base::sum::crc32c(&bytes[12..]);
    bytes[8..12].copy_from_slice(&sum.to_le_bytes());
}

/// `magic 8 | crc 4 | version 4 | header's length 4 | ..`: the checksum covers the rest of the header.
fn newer_segment(bytes: &mut [u8]) {
    let length = u32::from_le_bytes(bytes[16..20].try_into().unwrap());
    let mut header = bytes[..usize::try_from(length).unwrap()].to_vec();
    newer_file(&mut header);
    bytes[..header.len()].copy_from_slice(&header);
}

/// `version 1 | crc 4 | payload`: the checksum covers the file's name, the version and the payload.
fn newer_store(bytes: &mut [u8]) {
    bytes[0] = 99;
    let sum = base::sum::crc32c(&[b"format", &bytes[..1], &bytes[5..]].concat());
    bytes[1..5].copy_from_slice(&sum.to_le_bytes());
}

/// Routed by another number of shards, keys whose slot has moved would be hidden.
#[test]
fn another_number_of_shards_in_the_file_of_a_formed_cluster_hides_no_key() {
    let mut cluster = Cluster::start(&Options::default()).unwrap();
    let keys: Vec<String> = (0..20).map(|number| format!("key-{number}")).collect();
    keys.iter().for_each(|key| add(&cluster, 0, key));
    cluster.nodes.iter_mut().for_each(Node::kill);
    let file = cluster.dir().join("cluster.toml");
    cluster.nodes[0].start().unwrap();
    // The first node has read the old number once it listens.
    wait::until("the first node", HANG_LIMIT, || Ok(cluster.nodes[0].client()?)).unwrap();
    edit(&file, |text| text.replace("shards = 8", "shards = 4")).unwrap();
    cluster.nodes[1..].iter_mut().for_each(|node| node.start().unwrap());
    cluster.wait_ready(HANG_LIMIT).unwrap();
    let log = cluster.nodes[1].log_text();
    assert!(log.contains("the cluster has 8 shards; `shards = 4` in cluster.toml"), "{log}");
    keys.iter().for_each(|key| assert_eq!(length(&cluster, 1, key), 1, "{key}"));
}

/// A second process on the first node's data directory, with ports of its own.
fn refuses_a_directory_in_use(cluster: &Cluster) {
    let mut second = weir_command().unwrap();
    second.args(["server", "--config"]).arg(&cluster.nodes[0].file);
    let free = Cluster::prepare(&Options::default()).unwrap();
    let port = |offset: u16| {
        let first: u16 = free.nodes[0].resp().rsplit_once(':').unwrap().1.parse().unwrap();
        format!("127.0.0.1:{}", first + offset)
    };
    for (offset, name) in ["RESP", "RESP_CLUSTER", "GRPC", "PEER", "HTTP"].iter().enumerate() {
        second.env(format!("WEIR_LISTEN__{name}"), port(u16::try_from(offset).unwrap()));
    }
    let output = second.output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(3), "{text}");
    assert!(text.lines().last().unwrap().contains("locked"), "{text}");
}

fn refuses_data_of_another_node(cluster: &mut Cluster) {
    let file = cluster.nodes[2].file.clone();
    let other = cluster.dir().join("other");
    // The files of a running node change while they are copied.
    cluster.nodes[1].kill();
    copy_dir(&cluster.data_dir(1), &other);
    cluster.nodes[1].start().unwrap();
    edit(&file, |text| text.replace("\"node-3\"", "\"other\"")).unwrap();
    cluster.refuses(2, 2, &["belongs to node 2", "this is node 3"]).unwrap();
    edit(&file, |text| text.replace("\"other\"", "\"node-3\"")).unwrap();
}

/// Peers compare the section `[cluster]`, so a node whose cluster has another name is never ready.
fn refuses_data_of_another_cluster(cluster: &mut Cluster) {
    let file = cluster.nodes[2].file.clone();
    let text = std::fs::read_to_string(cluster.dir().join("cluster.toml")).unwrap();
    let renamed = text.replace("name = \"test\"", "name = \"production\"");
    std::fs::write(cluster.dir().join("other.toml"), renamed).unwrap();
    edit(&file, |text| text.replace("\"cluster.toml\"", "\"other.toml\"")).unwrap();
    cluster.nodes[2].start().unwrap();
    wait::until("the node to log the difference", HANG_LIMIT, || {
        let log = cluster.nodes[2].log_text();
        ensure!(log.contains("[cluster]"), cluster.nodes[2].log_end());
        Ok(())
    })
    .unwrap();
    wait::until("it to be not ready", HANG_LIMIT, || match cluster.nodes[2].ready() {
        Ok(()) => Err(anyhow!("it is")),
        Err(_) => Ok(()),
    })
    .unwrap();
    cluster.nodes[2].kill();
    edit(&file, |text| text.replace("\"other.toml\"", "\"cluster.toml\"")).unwrap();
}

/// A bit that flips in the synced part of the journal. `weir verify` finds it as well.
fn refuses_a_flipped_bit(cluster: &mut Cluster) {
    let segment = &cluster.segments(2).unwrap()[0];
    let whole = std::fs::read(segment).unwrap();
    let written = whole.iter().rposition(|byte| *byte != 0).unwrap();
    let mut broken = whole.clone();
    broken[written / 2] ^= 0x40;
    std::fs::write(segment, broken).unwrap();
    let name = segment.file_name().unwrap().to_str().unwrap().to_owned();
    cluster.refuses(2, 2, &[&name]).unwrap();
    let verify = run(&["verify", cluster.data_dir(2).to_str().unwrap()]).unwrap();
    assert_eq!(verify.status.code(), Some(2), "{}", String::from_utf8_lossy(&verify.stderr));
    std::fs::write(segment, whole).unwrap();
    let verify = run(&["verify", cluster.data_dir(2).to_str().unwrap()]).unwrap();
    assert_eq!(verify.status.code(), Some(0), "{}", String::from_utf8_lossy(&verify.stderr));
}

fn refuses_an_emptied_directory(cluster: &mut Cluster) {
    std::fs::remove_dir_all(cluster.data_dir(2)).unwrap();
    cluster.refuses(2, 2, &["weir node replace 3"]).unwrap();
}

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}
