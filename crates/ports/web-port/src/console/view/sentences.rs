//! Says in words why an entry waits, why it was given up, and what a policy or a retention does.

use maud::{Markup, html};
use streams::DeadLetterMetadata;
use streams::defaults::PrefixDefaults;
use streams::forecast::{Forecast, Idleness};
use streams::limits::DELIVERIES_MAX;
use streams::policy::{Due, Fate, Policy, Retention};
use streams::reply::{GroupStatus, PendingStatus};

use super::link::Link;
use super::{names, units};

/// Why an entry is pending, and what happens to it next.
pub(crate) fn waiting(entry: &PendingStatus, group: &GroupStatus) -> String {
    let who = if entry.consumer.is_empty() {
        "A consumer".to_owned()
    } else {
        names::short(&entry.consumer)
    };
    let why = match (entry.idle_ms, entry.deliveries) {
        (Some(ms), _) => {
            format!("{who} got it {} ago and has not acknowledged it", units::span(ms))
        }
        (None, 0) => "It is back in the queue".to_owned(),
        (None, DELIVERIES_MAX) => format!("{who} rejected it"),
        (None, _) => format!("{who} gave it back"),
    };
    format!("{why}; {}.", next(entry, group))
}

fn next(entry: &PendingStatus, group: &GroupStatus) -> String {
    let Some(Due { in_ms, fate }) = entry.due else {
        let is_rejected = entry.deliveries == DELIVERIES_MAX;
        let lack = match &group.policy {
            None => "the group has no policy",
            Some(policy) if entry.idle_ms.is_some() && policy.ack_wait_ms.is_none() => {
                "the policy has no ack wait"
            }
            Some(policy) if is_rejected && policy.dead_letter_stream.is_none() => {
                "the policy has no dead-letter stream"
            }
            Some(_) => return "nothing falls due until the group is resumed".to_owned(),
        };
        return format!("{lack}, so it stays until it is claimed or acknowledged");
    };
    let when = units::span(in_ms);
    match (fate, in_ms) {
        (Fate::GiveUp, _) if group.is_dead_letter_blocked => {
            "it has no delivery left, but the dead-letter key has another type or is being restored"
                .to_owned()
        }
        (Fate::GiveUp, 0) => "it is about to become a dead letter".to_owned(),
        (Fate::GiveUp, _) => {
            format!("that was its last delivery, so in {when} it becomes a dead letter")
        }
        (Fate::DeliverAgain, 0) => "the next consumer that reads gets it".to_owned(),
        (Fate::DeliverLast, 0) => "the next consumer that reads gets its last delivery".to_owned(),
        (Fate::DeliverAgain, _) => format!("in {when} it is delivered again"),
        (Fate::DeliverLast, _) => format!("in {when} it is delivered for the last time"),
    }
}

/// Renders the origin of a dead letter: which group gave up which entry, after how many deliveries, and which
/// consumer had the entry last.
pub(crate) fn metadata(metadata: &DeadLetterMetadata) -> Markup {
    let DeadLetterMetadata { stream, id, group, consumer, deliveries, .. } = metadata;
    let deliveries = deliveries.map(deliveries_text);
    html! {
        a href=(Link::group(stream, group)) { (names::shown(group)) }
        " gave up entry " a.name href=(Link::entry(stream, id)) { (id) }
        " of " (names::shown(stream))
        @if let Some(deliveries) = deliveries { " after " (deliveries) }
        "."
        @if !consumer.is_empty() { " " (names::shown(consumer)) " had it last." }
    }
}

pub(crate) fn policy(policy: Option<&Policy>) -> String {
    let Some(policy) = policy else {
        return "none; as in Redis, nothing is delivered again by itself".to_owned();
    };
    let count = |count: Option<u64>| count.map(units::count);
    let backoff = (!policy.backoff_ms.is_empty()).then(|| units::exact_spans(&policy.backoff_ms));
    let rules = [
        Some(match policy.ack_wait_ms {
            Some(ms) => format!("ack wait {}", units::exact_span(ms)),
            None => "no ack wait".to_owned(),
        }),
        backoff.map(|steps| format!("back-off {steps}")),
        policy.jitter_percent.map(|percent| format!("jitter {percent}%")),
        policy.deliveries_max.map(|max| format!("at most {}", deliveries_text(max))),
        policy.has_lone_dead_letter().then(|| "dead letters only by rejection".to_owned()),
        policy.protect.then(|| "protected from retention".to_owned()),
        policy.no_protect.then(|| "retention may remove unfinished jobs".to_owned()),
        policy.order_by.as_ref().map(|field| format!("in order by {}", names::short(field))),
        count(policy.pending_max).map(|max| format!("at most {max} pending")),
        policy.fair_by.as_ref().map(|field| format!("in turns by {}", names::short(field))),
        count(policy.per_key).map(|max| format!("at most {max} pending of one key")),
        policy.rate().map(|rate| {
            let window = units::exact_span(rate.window_ms);
            format!("at most {} in {window}", deliveries_text(rate.deliveries))
        }),
        count(policy.backlog_max).map(|max| format!("a backlog of at most {max}")),
        policy.priority_by.as_ref().map(|field| format!("priority by {}", names::short(field))),
        policy.keep_outcomes_ms.map(|ms| format!("outcomes kept for {}", units::exact_span(ms))),
        policy
            .start_within_ms
            .map(|ms| format!("jobs expire unless begun within {}", units::exact_span(ms))),
        policy.newest_wins.then(|| "the newest job of a key wins".to_owned()),
    ];
    Vec::from_iter(rules.into_iter().flatten()).join(" · ")
}

/// Describes in words which entries a stream keeps under this retention.
pub(crate) fn retention(retention: Retention) -> String {
    let mut limits = Vec::new();
    limits.extend(retention.age_ms.map(units::exact_span));
    limits.extend(retention.bytes.map(units::exact_size));
    limits.extend(retention.entries.map(units::entries));
    if limits.is_empty() { "everything".to_owned() } else { limits.join(", ") }
}

/// Describes a stream's retention, and where it comes from.
pub(crate) fn retention_with_origin(forecast: &Forecast) -> String {
    let limits = retention(forecast.retention());
    match &forecast.defaults {
        _ if forecast.own_retention.is_set() => format!("{limits}, by its own retention"),
        Some(it) if it.retention.is_set() => {
            format!("{limits}, by the defaults of {}", names::short(&it.prefix))
        }
        Some(_) | None => limits,
    }
}

/// Says when a stream is deleted for being idle; `None` if it never is.
pub(crate) fn idleness(forecast: &Forecast) -> Option<String> {
    let PrefixDefaults { prefix, idle_ms, .. } = forecast.defaults.as_ref()?;
    let rule = format!(
        "The defaults of {} delete a stream after {} without an append.",
        names::short(prefix),
        units::exact_span((*idle_ms)?)
    );
    match forecast.idleness {
        Idleness::Unlimited => None,
        Idleness::DeletedIn(ms) => Some(format!("{rule} This one goes in {}.", units::span(ms))),
        Idleness::Needed => Some(format!(
            "{rule} This one stays while it has unfinished jobs, scheduled entries or dead letters."
        )),
    }
}

fn deliveries_text(count: u64) -> String {
    units::counted(count, "delivery", "deliveries")
}

#[cfg(test)]
mod tests {
    use base::EntryId;
    use bytes::Bytes;
    use streams::command::{
        Add, Command, DeliveryCommand, GroupCommand, GroupStart, Receiver, Stamp,
    };
    use streams::controls::Pause;
    use streams::delivery::Fetch;
    use streams::query::Query;
    use streams::reply::Reply;
    use streams::{NoBlocks, Rules, State, Texts};

    use super::*;

    const KEY: Bytes = Bytes::from_static(b"s");
    const GROUP: Bytes = Bytes::from_static(b"g");

    fn at(seconds: u64) -> Stamp {
        Stamp { now_ms: seconds * 1000 }
    }

    /// A stream with one entry, and a group that has not read it.
    fn group_with(policy: Policy) -> State {
        let mut state = State::new();
        state.adopt_rules(Rules::NEWEST);
        let start = GroupStart::Last;
        let create = Command::Group(GroupCommand::Ensure {
            key: KEY,
            group: GROUP,
            start,
            policy: policy.into(),
        });
        let add = Add { key: KEY, fields: Texts::of(["f", "v"]), ..Add::default() };
        state.apply(&NoBlocks, at(1), &create).unwrap();
        state.apply(&NoBlocks, at(1), &Command::Add(add)).unwrap();
        state
    }

    fn ann_fetches(state: &mut State, stamp: Stamp) {
        let fetch = Fetch {
            key: KEY,
            group: GROUP,
            consumer: "ann".into(),
            entries_max: 1,
            bytes_max: 999,
            receiver: Receiver::OwnReply,
        };
        state.apply(&NoBlocks, stamp, &Command::Delivery(DeliveryCommand::Fetch(fetch))).unwrap();
    }

    #[track_caller]
    fn assert_says(state: &State, stamp: Stamp, words: &str) {
        let answer = |query| state.answer(&NoBlocks, stamp, &query).unwrap();
        let pending = Query::PendingPage { key: KEY, group: GROUP, from: EntryId::MIN, count: 1 };
        let groups = Query::GroupPage { key: KEY, from: GROUP, count: 1 };
        let Reply::PendingPage(entries) = answer(pending) else { panic!("no pending entries") };
        let Reply::GroupPage(groups) = answer(groups) else { panic!("no groups") };
        let sentence = waiting(&entries[0], &groups.items[0]);
        assert!(sentence.contains(words), "{sentence}");
    }

    #[test]
    fn the_sentence_follows_an_entry_through_its_policy() {
        let policy = Policy {
            ack_wait_ms: Some(10_000),
            backoff_ms: vec![5000],
            deliveries_max: Some(2),
            dead_letter_stream: Some("{s}:dead".into()),
            ..Policy::default()
        };
        let mut state = group_with(policy);
        ann_fetches(&mut state, at(1));
        assert_says(&state, at(1), "in 15 s it is delivered for the last time.");
        assert_says(&state, at(20), "ann got it 19 s ago and has not acknowledged it;");
        assert_says(&state, at(20), "the next consumer that reads gets its last delivery.");
        ann_fetches(&mut state, at(20));
        assert_says(&state, at(20), "its last delivery, so in 10 s it becomes a dead letter.");
        assert_says(&state, at(31), "it is about to become a dead letter.");
    }

    #[test]
    fn the_sentence_promises_no_delivery_during_a_pause() {
        let mut state = group_with(Policy { ack_wait_ms: Some(1000), ..Policy::default() });
        ann_fetches(&mut state, at(1));
        for (pause, words) in [
            (Pause::ForMs(30_000), "in 30 s it is delivered again."),
            (Pause::UntilResumed, "nothing falls due until the group is resumed."),
        ] {
            let pause = Command::Group(GroupCommand::Pause { key: KEY, group: GROUP, pause });
            state.apply(&NoBlocks, at(5), &pause).unwrap();
            assert_says(&state, at(5), words);
        }
    }

    #[test]
    fn the_sentence_names_what_the_policy_lacks() {
        let mut state = group_with(Policy::default());
        ann_fetches(&mut state, at(1));
        assert_says(&state, at(1), "the policy has no ack wait");
    }
}
