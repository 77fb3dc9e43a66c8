//! The plain port acts as one server, however many shards and nodes are behind it.

use std::time::Duration;

use base::{NodeId, ShardId};
use futures::future::join_all;
use shard_api::ClusterView;
use tokio::time::Instant;

use super::asking::requests_of;
use super::scenario_with;
use super::splits::{DEPARTS, MIDDLE, OLD, STAYS, one_shard};

#[test]
fn no_job_arrives_before_its_state_before_during_or_after_a_split() {
    scenario_with(one_shard, async |cluster| {
        let check = async |node: NodeId, state_tag: &str, jobs_tag: &str| {
            let state = format!("{{{state_tag}}}state{node}");
            let jobs = format!("{{{jobs_tag}}}jobs{node}");
            let mut producer = cluster.connect(node);
            let mut worker = cluster.connect(cluster.other(node));
            let mut turns_after_split = 0;
            for job in 1.. {
                let store = requests_of(&[
                    format!("HSET {state} {job} v"),
                    format!("XADD {jobs} {job} f v"),
                ]);
                let wait = requests_of(&[format!("XREAD BLOCK 0 STREAMS {jobs} {}", job - 1)]);
                let work = async {
                    worker.send(&wait).await;
                    worker.send(&requests_of(&[format!("HGET {state} {job}")])).await
                };
                let (_, found) = tokio::join!(producer.send(&store), work);
                assert_eq!(found[0].as_text(), Some("v"), "seed {}, job {job}", cluster.seed());
                turns_after_split += u32::from(cluster.node(node).map().len() > 1);
                if turns_after_split == 50 {
                    break;
                }
            }
        };
        let checks = cluster
            .all()
            .into_iter()
            .flat_map(|node| [check(node, STAYS, DEPARTS), check(node, DEPARTS, STAYS)]);
        tokio::join!(join_all(checks), cluster.split(OLD, MIDDLE));
    });
}

#[test]
fn a_ready_reply_does_not_wait_for_later_requests_that_ask_a_frozen_node() {
    scenario_with(one_shard, async |cluster| {
        let leader = cluster.leader(ShardId(0));
        cluster.net.isolate(cluster.other(leader));
        let mut connection = cluster.connect(leader);
        let began = Instant::now();
        let count = "PUBSUB NUMSUB news";
        connection.write(&requests_of(&["XADD s 1 f v", count, count, count])).await;
        assert_eq!(connection.receive().await.unwrap().as_text(), Some("1-0"));
        assert!(began.elapsed() < Duration::from_millis(100), "{:?}", began.elapsed());
        for _ in 0..3 {
            assert!(connection.receive().await.is_some());
        }
    });
}
