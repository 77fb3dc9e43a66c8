//! Consumer groups, lists and conditions through `weir-client`.

use std::time::{Duration, UNIX_EPOCH};

use futures::{StreamExt, TryStreamExt};
use tests::cluster::Cluster;
use tests::grpc::{block_on, client, numbered};
use tests::timeouts::{self, HANG_LIMIT};
use tokio::sync::{mpsc, watch};
use weir_client::{
    Client, Conditions, Consumer, ConsumerGroup, ConsumerOptions, Delivery, EntryId, Error,
    PendingEntry, Policy, Position, Settled, Verdict,
};

use crate::{one_node, three_nodes};

/// Longer than any test, so that only a settlement makes an entry due.
pub(crate) const HOUR: Duration = Duration::from_secs(3600);

/// Runs a test on the group `g` of a stream with the entries 1-0, 2-0 and so on.
pub(crate) fn with_group(
    stream: &'static str,
    entries: usize,
    policy: Policy,
    test: impl AsyncFnOnce(Client, ConsumerGroup),
) {
    with_group_in(&one_node(), stream, entries, policy, test);
}

/// As [`with_group`], for a test that also has another client of the cluster.
pub(crate) fn with_group_in(
    cluster: &Cluster,
    stream: &'static str,
    entries: usize,
    policy: Policy,
    test: impl AsyncFnOnce(Client, ConsumerGroup),
) {
    let lines = (1..=entries).map(|ms| format!("XADD {stream} {ms} name value!"));
    cluster.client(0).ask_all(lines).unwrap();
    block_on(async {
        let client = client(cluster, cluster.nodes.len() - 1);
        let group = client.group(stream, "g");
        group.create(policy, Position::Start).await.unwrap();
        tokio::time::timeout(HANG_LIMIT, test(client, group)).await.expect("the test hangs");
    });
}

pub(crate) fn patient() -> Policy {
    Policy::default().ack_wait(HOUR)
}

pub(crate) fn credit(entries: u32) -> ConsumerOptions {
    ConsumerOptions::default().credit(entries)
}

/// The next delivery, which must have this id and this delivery count.
pub(crate) async fn next(consumer: &mut Consumer, ms: u64, deliveries: u64) -> Delivery {
    let delivery = consumer.next().await.unwrap().unwrap();
    assert_eq!((delivery.entry.id.ms, delivery.deliveries), (ms, deliveries));
    delivery
}

#[test]
fn a_group_is_created_once_then_changed_moved_and_deleted() {
    with_group("managed", 5, Policy::default(), async |client, group| {
        group.create(Policy::default(), Position::End).await.unwrap();
        assert_eq!(group.status().await.unwrap().lag, 5);
        assert!(matches!(group.create(patient(), Position::Start).await, Err(Error::Exists(_))));
        let full = patient().backoff([HOUR]).dead_letter(3, "{managed}:dead").protect();
        for policy in [Some(full), None] {
            group.set_policy(policy.clone()).await.unwrap();
            assert_eq!(group.status().await.unwrap().policy, policy);
        }
        for invalid in [patient().dead_letter(3, "elsewhere"), patient().ack_wait(1000 * HOUR)] {
            assert!(matches!(group.set_policy(Some(invalid)).await, Err(Error::Invalid(_))));
        }
        let id = EntryId::new(3, 0);
        let time = UNIX_EPOCH + Duration::from_millis(3);
        for (position, lag) in [
            (Position::End, 0),
            (Position::After(id), 2),
            (Position::Time(time), 3),
            (Position::Start, 5),
        ] {
            group.seek(position).await.unwrap();
            assert_eq!(group.status().await.unwrap().lag, lag, "{position:?}");
        }
        client.group("managed", "later").create(patient(), Position::End).await.unwrap();
        assert_eq!((group.delete().await, group.delete().await), (Ok(true), Ok(false)));
        let working =
            group.worker().run(|_, _| async { Verdict::Ack }, std::future::pending::<()>());
        assert!(matches!(working.await, Err(Error::NotFound(_))));
    });
}

#[test]
fn a_consumer_gets_no_more_than_its_credit_in_entries_or_bytes() {
    // An entry has 10 bytes, and one may overdraw the credit.
    for (stream, options) in [("by-entries", credit(2)), ("by-bytes", credit(100).credit_bytes(15))]
    {
        with_group(stream, 10, patient(), async |_, group| {
            let mut consumer = group.consume(options);
            let first = next(&mut consumer, 1, 1).await;
            let second = next(&mut consumer, 2, 1).await;
            // A further fetch would be in the log before this.
            assert_eq!(second.extend().await, Ok(Settled::Done));
            assert_eq!(group.status().await.unwrap().pending_count, 2);
            assert_eq!(first.ack().await, Ok(Settled::Done));
            let third = next(&mut consumer, 3, 1).await;
            third.extend().await.unwrap();
            assert_eq!(group.status().await.unwrap().lag, 7);
        });
    }
}

#[test]
fn a_dropped_delivery_is_retried_and_an_unseen_one_does_not_count() {
    with_group("dropped", 2, patient(), async |_, group| {
        let mut consumer = group.consume(credit(10));
        let seen = next(&mut consumer, 1, 1).await;
        let closed = consumer.close();
        drop(seen);
        closed.await.unwrap();
        let again = group.consume(credit(10)).take(2).try_collect::<Vec<_>>().await.unwrap();
        let mut again: Vec<_> = again.iter().map(|it| (it.entry.id.ms, it.deliveries)).collect();
        again.sort_unstable();
        assert_eq!(again, [(1, 2), (2, 1)]);
    });
}

#[test]
fn a_former_owner_can_not_settle() {
    with_group("overdue", 1, patient().ack_wait(Duration::from_millis(200)), async |_, group| {
        let former = next(&mut group.consume(credit(1)), 1, 1).await;
        let owner = next(&mut group.consume(credit(1)), 1, 2).await;
        assert_eq!(former.ack().await, Ok(Settled::NotYours));
        assert_eq!(owner.ack().await, Ok(Settled::Done));
    });
}

#[test]
fn entries_that_were_only_given_back_share_their_last_deliveries() {
    with_group("last", 3, patient().dead_letter(2, "{last}:dead"), async |_, group| {
        let mut consumer = group.consume(credit(10));
        for count in [1, 2] {
            let all: Vec<Delivery> = consumer.by_ref().take(3).try_collect().await.unwrap();
            for delivery in all {
                assert_eq!(delivery.deliveries, count);
                delivery.settle(Verdict::RetryAfter(Duration::ZERO)).await.unwrap();
            }
        }
    });
}

async fn first_pending(group: &ConsumerGroup) -> PendingEntry {
    group.pending(None, Duration::ZERO).next().await.unwrap().unwrap()
}

#[test]
fn a_worker_extends_running_handlers_and_waits_for_them_at_shutdown() {
    let ack_wait = Duration::from_secs(3);
    with_group("slow", 2, patient().ack_wait(ack_wait), async |_, group| {
        let (starts, mut started) = mpsc::unbounded_channel();
        let may_finish = watch::Sender::new(false);
        let handler = |_, _| {
            starts.send(()).unwrap();
            let mut may_finish = may_finish.subscribe();
            async move { may_finish.wait_for(|it| *it).await.map(|_| Verdict::Ack).unwrap() }
        };
        let shutdown = async {
            started.recv().await.unwrap();
            started.recv().await.unwrap();
            // Only an extension shortens the idle time of an entry that is not delivered again.
            let mut before = first_pending(&group).await;
            loop {
                tokio::time::sleep(Duration::from_millis(50)).await;
                let now = first_pending(&group).await;
                if now.deliveries == before.deliveries && now.idle < before.idle {
                    break;
                }
                before = now;
            }
            if timeouts::is_strict() {
                // The worker has credit left, so it would get an overdue entry.
                assert!(tokio::time::timeout(ack_wait * 3 / 2, started.recv()).await.is_err());
            }
            may_finish.send_replace(true);
        };
        group.worker().concurrency(3).run(handler, shutdown).await.unwrap();
        assert_eq!(group.status().await.unwrap().pending_count, 0);
    });
}

#[test]
fn a_worker_that_ends_with_its_runtime_uses_up_no_delivery() {
    let cluster = one_node();
    with_group_in(&cluster, "ending", 1, patient(), async |_, group| {
        let (begins, mut begun) = mpsc::unbounded_channel();
        let handler = |_, _| {
            begins.send(()).unwrap();
            std::future::pending()
        };
        tokio::select! {
            ended = group.worker().run(handler, std::future::pending::<()>()) => panic!("{ended:?}"),
            _ = begun.recv() => {}
        }
    });
    let state = cluster.client(0).text("XGROUP STATE ending g 1");
    assert!(state.contains("retrying") && state.contains("'deliveries', :0"), "{state}");
}

#[test]
fn many_entries_are_listed_given_up_and_redriven_in_steps() {
    with_group("many", 1100, patient().dead_letter(5, "{many}:dead"), async |_, group| {
        let mut consumer = group.consume(credit(1100));
        let all: Vec<Delivery> = consumer.by_ref().take(1100).try_collect().await.unwrap();
        let pending = group.pending(None, Duration::ZERO).map(|it| it.unwrap().id.ms);
        assert!(pending.collect::<Vec<_>>().await.into_iter().eq(1..=1100));
        all.into_iter().for_each(|it| drop(it.settle(Verdict::DeadLetter("€".repeat(9000)))));
        consumer.close().await.unwrap();
        assert_eq!(group.status().await.unwrap().dead_letters_count, 1100);
        let steps = group.redrive_all(false).map(|step| step.unwrap().redriven);
        assert_eq!(steps.collect::<Vec<_>>().await, [250, 250, 250, 250, 100]);
        next(&mut group.consume(credit(1)), 1, 1).await;
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn lists_are_complete_and_ordered_across_pages_and_shards() {
    let cluster = three_nodes();
    // The long names end the pages of single shards early.
    let name =
        |number| format!("listed:{number:04}{}", "x".repeat(if number < 100 { 40_000 } else { 0 }));
    let names: Vec<String> = (0..1200).map(name).collect();
    let create = |name| {
        [
            format!("XGROUP CREATE {name} g 0 MKSTREAM"),
            format!("XGROUP CREATE listing {name} 0 MKSTREAM"),
        ]
    };
    cluster.client(0).ask_all(names.iter().flat_map(create)).unwrap();
    cluster.client(0).ask("SET listed:string 1");
    block_on(async {
        let client = client(&cluster, 2);
        let streams: Vec<_> =
            client.streams("listed:").map(|it| it.unwrap().stream).collect().await;
        let groups: Vec<_> = client.groups("listing").map(|it| it.unwrap().name).collect().await;
        assert!(streams == names && groups == names, "{} and {}", streams.len(), groups.len());
        let all: Vec<_> = client.all_groups().try_collect().await.unwrap();
        let all = all.into_iter().filter(|(stream, _)| stream.starts_with(b"list"));
        let all: Vec<_> = all.map(|(stream, group)| (stream, group.name)).collect();
        let of_listed = streams.into_iter().map(|stream| (stream, "g".into()));
        let of_listing = groups.into_iter().map(|group| ("listing".into(), group));
        assert!(all.iter().cloned().eq(of_listed.chain(of_listing)), "{} groups", all.len());
        assert_eq!(client.delete_stream("listing").await, Ok(true));
    });
}

#[test]
fn a_repeated_append_gets_its_own_id_whatever_the_last_id_is() {
    with_group("events", 0, patient(), async |client, _| {
        let first = |request| Conditions::default().last_id(EntryId::MIN).once("shop", request);
        let id = client.append_if(numbered("events", 1), first("a")).await.unwrap();
        assert_eq!(client.append_if(numbered("events", 1), first("a")).await, Ok(id));
        let refused = client.append_if(numbered("events", 2), first("b")).await;
        assert!(
            matches!(refused, Err(Error::Refused(it)) if it.metadata["last_id"] == id.to_string())
        );
        assert_eq!(client.delete_entries("events", &[id]).await, Ok(1));
    });
}
