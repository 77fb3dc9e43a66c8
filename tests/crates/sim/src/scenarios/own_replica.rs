//! Readers that wait at a follower's own replica, while that replica falls behind.

use std::time::Duration;

use base::ShardId;
use tokio::time::{sleep, timeout};

use super::scenario_with;
use super::splits::one_shard;

const READ: &str = "XREAD BLOCK 0 STREAMS s 0";

#[test]
fn a_reader_does_not_wait_for_a_replica_that_gets_no_log_entries() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let follower = cluster.other(leader);
        let append = async {
            sleep(Duration::from_secs(1)).await;
            cluster.net.hold_log_entries(follower);
            cluster.ask(leader, &["XADD s 1-1 a 1"]).await;
        };
        let (replies, ()) = tokio::join!(
            timeout(Duration::from_millis(2100), cluster.ask(follower, &[READ])),
            append
        );
        assert!(replies.unwrap()[0].to_string().contains("1-1"));
    });
}

#[test]
fn a_blocked_read_never_returns_to_a_state_before_its_barrier() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let follower = cluster.other(leader);
        cluster.ask(follower, &["XADD s 1-1 a 1", READ]).await;
        cluster.net.hold_log_entries(follower);
        cluster.ask(leader, &["XDEL s 1-1"]).await;
        let replies = cluster.ask(follower, &["XREAD BLOCK 500 STREAMS s 0"]).await;
        assert!(replies[0].is_null(), "{}", replies[0]);
    });
}
