//! Clusters of each release that were killed with work undone: every node has log entries to replay, the third node
//! lags, and the leader has an append that is not committed.

mod long;

use std::path::Path;

use tests::cluster::Cluster;
use tests::test_size;
use tests::timeouts::HANG_LIMIT;

use crate::versions::released::{RELEASES, Stored};
use crate::versions::upgrade::{StoreState, wait_for_old_format};

const ARCHIVE: &str = "crashed.tar.xz";

/// The index of the node that lacks the last third of the acknowledged writes.
const LAGGING: usize = 2;

/// The key of the append that is not committed.
const TAIL: &str = "uncommitted-tail";

/// Whether a node's journal has the append that is not committed.
fn has_tail(cluster: &Cluster, index: usize) -> bool {
    let has_it = |bytes: Vec<u8>| bytes.windows(TAIL.len()).any(|it| it == TAIL.as_bytes());
    cluster.segments(index).unwrap().iter().any(|path| has_it(std::fs::read(path).unwrap()))
}

/// Starts the lagging node with one other, which must then lead. The former leader commits its last append, and the
/// former follower replaces it.
fn assert_opens_whole(archive: &Path, keeps_tails: &[bool]) {
    for &keeps_tail in keeps_tails {
        let stored = Stored::of_archive(archive);
        let mut cluster = stored.cluster();
        let first = (0..LAGGING).find(|index| has_tail(&cluster, *index) == keeps_tail).unwrap();
        for index in [first, LAGGING] {
            cluster.nodes[index].start().unwrap();
        }
        cluster.wait_ready(HANG_LIMIT).unwrap();
        cluster.client(LAGGING).ask("XADD newest * f v");
        cluster.start_all().unwrap();
        stored.check(&cluster);
        let length = cluster.client(0).ask(&format!("XLEN {TAIL}")).as_integer();
        assert_eq!(length, Some(keeps_tail.into()), "{}", archive.display());
        cluster.wait_equal(HANG_LIMIT).unwrap();
    }
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn a_crashed_cluster_of_each_release_opens_whole() {
    for (at, release) in RELEASES.iter().enumerate() {
        let keeps_tails: &[bool] =
            if test_size::is_long() { &[true, false] } else { &[at % 2 == 0] };
        assert_opens_whole(&release.files().join(ARCHIVE), keeps_tails);
    }
}

#[test]
#[ignore = "needs Python and libfaketime"]
fn a_lone_node_on_older_data_says_why_it_waits_and_leaves_its_store_to_the_old_program() {
    for release in &RELEASES[..RELEASES.len() - 1] {
        let stored = Stored::of_archive(&release.files().join(ARCHIVE));
        let mut cluster = stored.cluster();
        let before = StoreState::of(&cluster, 0);
        cluster.nodes[0].start().unwrap();
        wait_for_old_format(&cluster, 0);
        cluster.nodes[0].stop().unwrap();
        assert_eq!(StoreState::of(&cluster, 0), before, "{}", release.commit);
    }
}
