//! The page `/metrics`, and what each observation changes on it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use base::{NodeId, ShardId};
use bytes::Bytes;
use shard_api::ShardStatus;
use shard_api::{Pending, ProposeError};
use streams::command::{AddAll, Command};
use streams::reply::Reply;

use super::metric::Metric;
use super::observations::{APPENDS, Histogram, observer_of};
use super::refusals::{WRITES_UNKNOWN, observe_outcome};
use super::*;
use crate::backend::Backend;

#[test]
fn latencies_are_cumulative_and_end_at_infinity() {
    static HISTOGRAM: Histogram = Histogram::new();
    HISTOGRAM.observe(Duration::from_micros(100));
    HISTOGRAM.observe(Duration::from_millis(2));
    HISTOGRAM.observe(Duration::from_secs(60));
    let mut page = Page::default();
    let source = metric::Source::Histogram(&HISTOGRAM);
    Metric { name: "weir_x_seconds", help: "X.", source }.show(
        &mut page,
        None,
        &Default::default(),
        &|_| true,
    );
    let text = page.into_text();
    assert!(text.starts_with("# HELP weir_x_seconds X.\n# TYPE weir_x_seconds histogram\n"));
    assert!(text.contains("weir_x_seconds_bucket{le=\"0.0001\"} 1\n"), "{text}");
    assert!(text.contains("weir_x_seconds_bucket{le=\"0.0025\"} 2\n"), "{text}");
    assert!(text.contains("weir_x_seconds_bucket{le=\"10\"} 2\n"), "{text}");
    assert!(text.contains("weir_x_seconds_bucket{le=\"+Inf\"} 3\n"), "{text}");
    assert!(text.ends_with("weir_x_seconds_sum 60.0021\nweir_x_seconds_count 3\n"), "{text}");
}

#[test]
fn a_label_cannot_break_out_of_its_line() {
    assert_eq!(text::label("stream", "a\"b\\c\nd"), r#"stream="a\"b\\c\nd""#);
}

#[test]
fn labels_of_different_names_differ_and_are_short() {
    let long = vec![b'k'; 1 << 20];
    let longer = [&long[..], b"k"].concat();
    let of_binary = text::name_label("stream", b"\xff");
    let imitation = of_binary["stream=\"".len()..of_binary.len() - 1].replace("\\\\", "\\");
    let names = [&b"\xff"[..], br"\xff", imitation.as_bytes(), &long, &longer, &[0xff; 1 << 20]];
    let labels = names.map(|name| text::name_label("stream", name));
    assert!(labels.iter().all(|label| label.len() < 250), "{labels:?}");
    assert_eq!(std::collections::BTreeSet::from(labels.clone()).len(), names.len(), "{labels:?}");
    assert_eq!(text::name_label("stream", "größe".as_bytes()), "stream=\"größe\"");
}

#[test]
fn counters_and_histograms_are_there_from_the_start() {
    let text = render(None, &Groups::default(), &|_| true);
    for name in [
        "weir_appends_acknowledged_total",
        "weir_append_latency_seconds",
        "weir_journal_sync_seconds",
    ] {
        assert!(text.contains(&format!("# TYPE {name} ")), "{name}");
    }
}

#[test]
fn every_metric_has_one_type_line_and_a_proper_name() {
    let shard =
        |id| ShardStatus { shard: ShardId(id), lag: vec![(NodeId(2), 5)], ..Default::default() };
    let status = shard_api::NodeStatus { shards: vec![shard(0), shard(1)], ..Default::default() };
    let text = render(Some(&Facts { status, ..Facts::default() }), &Groups::default(), &|_| true);
    let heads: Vec<&str> = text
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE "))
        .map(|line| line.split(' ').next().unwrap())
        .collect();
    let unique: std::collections::BTreeSet<_> = heads.iter().collect();
    assert_eq!(heads.len(), unique.len(), "{heads:?}");
    assert!(heads.iter().all(|name| name.starts_with("weir_")), "{heads:?}");
    assert!(text.contains("weir_follower_lag_entries{shard=\"1\",node=\"2\"} 5\n"), "{text}");
}

#[tokio::test]
async fn an_added_entry_is_counted_and_a_lost_answer_is_not() {
    let before = APPENDS.load(Ordering::Relaxed);
    let (sender, pending) = Pending::new();
    sender.send(Ok(Reply::Added(base::EntryId { ms: 1, seq: 1 }))).unwrap();
    pending.observed(1, observer_of(&Command::Void)).await.unwrap();
    assert_eq!(APPENDS.load(Ordering::Relaxed), before + 1);

    let unknown = WRITES_UNKNOWN.load(Ordering::Relaxed);
    let lost = Pending::ready(Err(ProposeError::Unknown));
    lost.observed(1, observer_of(&Command::Void)).await.unwrap_err();
    assert_eq!(APPENDS.load(Ordering::Relaxed), before + 1);
    assert_eq!(WRITES_UNKNOWN.load(Ordering::Relaxed), unknown + 1);

    // A blocked consumer's read is a write, too. This one ends with the task that would wake it.
    let read = streams::command::ReadGroup::default();
    let subscription =
        shard_api::Subscriber::new().0.subscribe(shard_api::Wait::with_group_read(read));
    let mut subscription = subscription.observed(|outcome| observe_outcome(1, outcome));
    std::future::poll_fn(|context| subscription.poll_woken(context)).await;
    assert_eq!(WRITES_UNKNOWN.load(Ordering::Relaxed), unknown + 2);

    // Claims and extensions reply with ids, too.
    let two_ids = || Pending::ready(Ok(Reply::Ids(vec![base::EntryId::MIN; 2])));
    two_ids().observed(1, observer_of(&Command::Void)).await.unwrap();
    two_ids().observed(1, observer_of(&Command::AddAll(AddAll::default()))).await.unwrap();
    assert_eq!(APPENDS.load(Ordering::Relaxed), before + 3);
}

#[tokio::test]
async fn every_group_is_shown_by_the_leader_of_its_shard_alone() {
    let shards = fake_shards::sample::shard();
    let led_by = |node| ShardStatus {
        shard: ShardId(0),
        leader: Some(NodeId(node)),
        ..ShardStatus::default()
    };
    shards.update_status(|status| status.shards = vec![led_by(1)]);
    let backend = Backend::of_fake(shards.clone());
    let clock = base::ManualClock::at(5_000);
    let groups = Groups::default();
    groups.refresh(&backend, |_, _| None, &clock).await;
    assert_eq!(
        shards.counts().reads,
        7,
        "one question for the streams, two for their groups, two for what holds them, two for their oldest entries"
    );
    assert!(!render(None, &groups, &|_| false).contains("stream=\""));
    let text = render(None, &groups, &|_| true);
    let lag = |group: &str| format!("weir_group_lag_entries{{stream=\"s\",group=\"{group}\"}}");
    assert!(text.contains(&format!("{} 2\n", lag("h"))), "{text}");
    assert!(text.contains(&lag("g")), "{text}");
    let oldest = "weir_group_oldest_unacknowledged_milliseconds{stream=\"s\",group=";
    assert!(text.contains(&format!("{oldest}\"g\"}} 4999\n")), "a pending entry: {text}");
    assert!(text.contains(&format!("{oldest}\"h\"}} 4998\n")), "an undelivered entry: {text}");
    shards.update_status(|status| status.shards = vec![led_by(2)]);
    groups.read_streams.note(&Bytes::from_static(b"s"));
    groups.refresh(&backend, |_, _| None, &clock).await;
    assert!(
        !render(None, &groups, &|_| true).contains("weir_group_lag_entries{"),
        "two nodes show it"
    );
}

#[test]
fn a_noted_stream_does_not_keep_its_request_in_memory() {
    let request = Bytes::from(vec![b'x'; 1 << 20]);
    let groups = Groups::default();
    groups.read_streams.note(&request.slice(0..3));
    assert!(request.is_unique());
}
