//! Waits for the end of a job, which their node's own replica wakes.

use std::time::Duration;

use base::ShardId;
use tokio::time::{Instant, sleep};

use super::scenario_with;
use super::splits::one_shard;

const WAIT: &str = "XGROUP STATE s g 1-1 BLOCK 0";
const DELIVER: &str = "XREADGROUP GROUP g c STREAMS s >";

const PREPARE: [&str; 4] = [
    "DEL s",
    "XGROUP CREATE s g 0 MKSTREAM",
    "XGROUP SETPOLICY s g KEEPOUTCOMES 60000",
    "XADD s 1-1 a 1",
];

/// Long enough for a polling wait to read only every 250 ms, and no multiple of that.
const JOB_TIME: Duration = Duration::from_millis(2130);

/// Each way in which a wait can end, and a word of its reply.
const ENDS: [(&[&str], &str); 9] = [
    (&[DELIVER, "XACK s g 1-1"], "done"),
    (&["XREADGROUP GROUP g c NOACK STREAMS s >"], "done"),
    (&["XGROUP CANCEL s g 1-1"], "cancelled"),
    (&["XDEL s 1-1"], "unknown"),
    (&["XTRIM s MAXLEN 0"], "unknown"),
    (&["XGROUP SETID s g $"], "unknown"),
    (&["XGROUP SETPOLICY s g ACKWAIT 1000"], "waiting"),
    (&["XGROUP DESTROY s g"], "NOGROUP"),
    (&["DEL s"], "NOGROUP"),
];

#[test]
fn each_end_of_a_job_wakes_its_wait_at_the_leader_and_at_a_follower() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(ShardId(0));
        for node in [leader, cluster.other(leader)] {
            for (commands, word) in ENDS {
                cluster.ask(leader, &PREPARE).await;
                let end = async {
                    sleep(JOB_TIME).await;
                    cluster.ask(leader, commands).await;
                    Instant::now()
                };
                let wait = async { (cluster.ask(node, &[WAIT]).await, Instant::now()) };
                let ((replies, woken_at), ended_at) = tokio::join!(wait, end);
                assert!(replies[0].to_string().contains(word), "{commands:?}: {}", replies[0]);
                let late = woken_at.saturating_duration_since(ended_at);
                assert!(late < Duration::from_millis(30), "{commands:?} at node {node}: {late:?}");
            }
        }
    });
}

#[test]
fn a_wait_polls_while_its_replica_gets_no_log_entries() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(ShardId(0));
        let follower = cluster.other(leader);
        cluster.ask(leader, &PREPARE).await;
        let began = Instant::now();
        let end = async {
            sleep(Duration::from_secs(1)).await;
            cluster.net.hold_log_entries(follower);
            cluster.ask(leader, &["XGROUP CANCEL s g 1-1"]).await;
        };
        let (replies, ()) = tokio::join!(cluster.ask(follower, &[WAIT]), end);
        assert!(replies[0].to_string().contains("cancelled"), "{}", replies[0]);
        assert!(began.elapsed() < Duration::from_secs(3), "{:?}", began.elapsed());
    });
}

#[test]
fn a_wait_whose_time_is_over_reports_the_present_state() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(ShardId(0));
        cluster.ask(leader, &PREPARE).await;
        let deliver = async {
            sleep(Duration::from_secs(1)).await;
            cluster.ask(leader, &[DELIVER]).await;
        };
        let wait = cluster.ask(cluster.other(leader), &["XGROUP STATE s g 1-1 BLOCK 2000"]);
        let (replies, ()) = tokio::join!(wait, deliver);
        assert!(replies[0].to_string().contains("running"), "{}", replies[0]);
    });
}
