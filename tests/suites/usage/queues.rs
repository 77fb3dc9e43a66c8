//! Scheduled entries, atomic appends, controls of groups and a clean stop, through `weir-client`.

use std::time::{Duration, UNIX_EPOCH};

use futures::{StreamExt, TryStreamExt};
use weir_client::{
    Append, AppendAll, Conditions, Controls, EntryId, Error, Pause, Position, Quotas, Repeat,
    Schedule, ScheduledEntry, Settled, Verdict, When,
};

use crate::groups::{HOUR, credit, next, patient, with_group, with_group_in};
use crate::{one_node, three_nodes};

#[test]
fn a_scheduled_entry_is_kept_replaced_cancelled_or_appended() {
    with_group("reminders", 0, patient(), async |client, group| {
        let entry = |when, text: &'static str| Schedule::to("reminders", when).field("text", text);
        let made = client.schedule(entry(When::In(2 * HOUR), "last")).await.unwrap();
        for delay in [HOUR, 3 * HOUR] {
            client.schedule(entry(When::In(delay), "first").name("named")).await.unwrap();
        }
        let other = client.schedule(entry(When::In(HOUR), "other").name("named")).await;
        assert!(matches!(other, Err(Error::Refused(it)) if it.reason == "SCHEDULED_DIFFERS"));
        let listed: Vec<ScheduledEntry> =
            client.scheduled("reminders").try_collect().await.unwrap();
        let listed: Vec<_> =
            listed.into_iter().map(|it| (it.name, it.fields[0].1.clone())).collect();
        assert_eq!(listed, [("named".into(), "first".into()), (made.clone(), "last".into())]);

        client.schedule(entry(When::At(UNIX_EPOCH), "due").replacing("named")).await.unwrap();
        let delivery = group.consume(credit(1)).next().await.unwrap().unwrap();
        assert_eq!(delivery.entry.value("text").unwrap(), "due");
        assert_eq!(client.unschedule("reminders", "named").await, Ok(false));
        assert_eq!(client.scheduled_count("reminders").await, Ok(1));
        assert_eq!(client.unschedule("reminders", made).await, Ok(true));
    });
}

#[test]
fn the_list_of_scheduled_entries_is_complete_across_pages() {
    const COUNT: u64 = 1100;
    let cluster = one_node();
    with_group_in(&cluster, "backlog", 0, patient(), async |client, _| {
        let line = |number| format!("XSCHEDULE backlog IN 3600000 NAME {number} f v");
        cluster.client(0).ask_all((0..COUNT).map(line)).unwrap();
        let names: Vec<_> = client.scheduled("backlog").map(|it| it.unwrap().name).collect().await;
        assert_eq!(names, (0..COUNT).map(|number| number.to_string()).collect::<Vec<_>>());
    });
}

#[test]
fn an_atomic_append_adds_all_entries_once_or_none() {
    with_group("cart", 0, patient(), async |client, _| {
        let events = || AppendAll::to("cart").entry([("is", "opened")]).entry([("item", "7")]);
        let first = |request| Conditions::default().last_id(EntryId::MIN).once("shop", request);
        let ids = client.append_all(events(), first("a")).await.unwrap();
        assert_eq!(ids[0].next(), Some(ids[1]));
        assert_eq!(client.append_all(events(), first("a")).await.as_ref(), Ok(&ids));
        let refused = client.append_all(events(), first("b")).await;
        assert!(
            matches!(refused, Err(Error::Refused(it)) if it.metadata["last_id"] == ids[1].to_string())
        );
        assert_eq!(client.describe("cart").await.unwrap().length, 2);
    });
}

#[test]
fn a_program_that_knows_no_controls_leaves_them_as_they_are() {
    let controls = Controls::default().order_by("name").pending_max(7).jitter_percent(20);
    with_group("controlled", 0, patient().controls(controls.clone()), async |_, group| {
        group.create(patient(), Position::Start).await.unwrap();
        group.set_policy(Some(patient().protect())).await.unwrap();
        let policy = group.status().await.unwrap().policy;
        assert_eq!(policy, Some(patient().protect().controls(controls)));
        group.set_policy(Some(patient().controls(Controls::default()))).await.unwrap();
        assert_eq!(group.status().await.unwrap().policy, Some(patient()));
    });
}

#[test]
fn entries_of_one_key_come_one_at_a_time_and_a_pause_holds_them_back() {
    let ordered = patient().controls(Controls::default().order_by("name"));
    let cluster = three_nodes();
    with_group_in(&cluster, "ordered", 2, ordered, async |_, group| {
        cluster.client(0).ask("XADD ordered 3 name other");
        let mut consumer = group.consume(credit(10));
        let first = next(&mut consumer, 1, 1).await;
        let _other = next(&mut consumer, 3, 1).await;
        let [key] = &group.holds(10).await.unwrap().blocking_keys[..] else { panic!("one key") };
        assert_eq!((key.pending_id, key.blocked_count), (first.entry.id, 1));
        assert_eq!(key.value, "value!");

        group.pause(Pause::UntilResumed).await.unwrap();
        assert_eq!(first.ack().await, Ok(Settled::Done));
        let status = group.status().await.unwrap();
        assert_eq!((status.holds.pause, status.pending_count), (Some(Pause::UntilResumed), 1));
        group.resume().await.unwrap();
        next(&mut consumer, 2, 1).await;
    });
}

#[test]
fn a_closed_consumer_finishes_its_deliveries_and_holds_no_others() {
    with_group("closing", 2, patient(), async |_, group| {
        let mut consumer = group.consume(credit(1000));
        let begun = next(&mut consumer, 1, 1).await;
        let closed = consumer.close();
        assert_eq!(begun.extend().await, Ok(Settled::Done));
        assert_eq!(begun.ack().await, Ok(Settled::Done));
        closed.await.unwrap();
        let pending: Vec<_> = group.pending(None, Duration::ZERO).try_collect().await.unwrap();
        let pending: Vec<_> = pending.iter().map(|it| (it.id.ms, it.idle, it.deliveries)).collect();
        assert_eq!(pending, [(2, None, 0)]);
    });
}

#[test]
fn quotas_outlast_a_program_that_knows_none_and_a_retry_keeps_its_reason() {
    let quotas =
        Quotas::default().fair_by("name").rate(1, Duration::from_millis(20)).backlog_max(2);
    with_group("tenants", 2, patient().quotas(quotas.clone()), async |client, group| {
        let limited = patient().controls(Controls::default().pending_max(7));
        for policy in [patient(), limited.clone()] {
            group.set_policy(Some(policy.clone())).await.unwrap();
            group.create(policy, Position::Start).await.unwrap();
        }
        let ordered =
            group.set_policy(Some(patient().controls(Controls::default().order_by("name")))).await;
        assert!(matches!(ordered, Err(Error::Refused(it)) if it.reason == "FAIR_BESIDE_ORDER"));
        assert_eq!(group.status().await.unwrap().policy, Some(limited.quotas(quotas)));
        let refused = client.append(Append::to("tenants").field("name", "ada")).await;
        assert!(matches!(refused, Err(Error::Exhausted(it)) if it.reason == "BACKLOG_FULL"));

        let mut consumer = group.consume(credit(1));
        let retry = Verdict::RetryBecause { reason: "503".to_owned(), delay: Some(HOUR) };
        next(&mut consumer, 1, 1).await.settle(retry).await.unwrap();
        next(&mut consumer, 2, 1).await.settle(Verdict::ReleaseAfter(HOUR)).await.unwrap();
        let pending = group.pending(None, Duration::ZERO).map_ok(|it| (it.deliveries, it.reason));
        assert_eq!(pending.try_collect().await, Ok(vec![(1, Some("503".to_owned())), (0, None)]));
    });
}

#[test]
fn a_repeat_is_listed_with_its_rule_and_comes_again() {
    with_group("beats", 0, patient(), async |client, group| {
        let cron =
            Repeat::Cron { expression: "* * * * * *".to_owned(), zone: "Asia/Tokyo".to_owned() };
        client
            .schedule(Schedule::repeating("beats", "n", cron.clone()).field("f", "v"))
            .await
            .unwrap();
        let seconds = group.consume(credit(2)).take(2).map_ok(|it| (it.entry.id.ms / 1000, it));
        let seconds: Vec<_> = seconds.try_collect().await.unwrap();
        assert!(seconds[0].0 < seconds[1].0);
        assert_eq!(client.scheduled("beats").next().await.unwrap().unwrap().repeat, Some(cron));
    });
}
