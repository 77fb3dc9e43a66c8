//! Says in words why an entry waits, why it was given up, and what a policy or a retention does.

use maud::{Markup, html};
use streams::ReadStory;
use streams::limits::DELIVERIES_MAX;
use streams::policy::{Due, Fate, Policy, Retention};
use streams::reply::{GroupStatus, PendingStatus};

use super::link::Link;
use super::{names, units};

/// Why an entry is pending, and what happens to it next.
pub(crate) fn waiting(entry: &PendingStatus, group: &GroupStatus) -> String {
    let who = match entry.consumer.is_empty() {
        true => "A consumer".to_owned(),
        false => names::short(&entry.consumer),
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
        let lack = match (&group.policy, entry.idle_ms) {
            (None, _) => "the group has no policy",
            (Some(_), Some(_)) => "the policy has no ack wait",
            (Some(_), None) => "the policy has no dead-letter stream",
        };
        return format!("{lack}, so it stays until it is claimed or acknowledged");
    };
    let when = units::span(in_ms);
    match (fate, in_ms) {
        (Fate::GiveUp, _) if group.is_dead_letter_blocked => {
            "it has no delivery left, but the dead-letter key is a string or is being restored"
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

pub(crate) fn story(story: &ReadStory) -> Markup {
    let ReadStory { stream, id, group, consumer, deliveries, .. } = story;
    html! {
        a href=(Link::group(stream, group)) { (names::shown(group)) }
        " gave up entry " a.name href=(Link::entry(stream, id)) { (id) }
        " of " (names::shown(stream))
        @if let Some(count) = deliveries { " after " (units::counted(*count, "delivery", "deliveries")) }
        "."
        @if !consumer.is_empty() { " " (names::shown(consumer)) " had it last." }
    }
}

pub(crate) fn policy(policy: Option<&Policy>) -> String {
    let Some(Policy { ack_wait_ms, backoff_ms, dead_letter, protect }) = policy else {
        return "no policy: as in Redis, nothing is delivered again by itself".to_owned();
    };
    let steps: Vec<String> = backoff_ms.iter().map(|ms| units::exact_span(*ms)).collect();
    let parts =
        [
            Some(ack_wait_ms.map_or("no ack wait".to_owned(), |ms| {
                format!("ack wait {}", units::exact_span(ms))
            })),
            (!steps.is_empty()).then(|| format!("back-off {}", steps.join(", "))),
            dead_letter.as_ref().map(|it| {
                format!("at most {}", units::counted(it.deliveries_max, "delivery", "deliveries"))
            }),
            protect.then(|| "protected from retention".to_owned()),
        ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" · ")
}

pub(crate) fn retention(Retention { age_ms, bytes, entries }: Retention) -> String {
    let limits =
        [age_ms.map(units::exact_span), bytes.map(units::exact_size), entries.map(units::entries)];
    let limits: Vec<String> = limits.into_iter().flatten().collect();
    if limits.is_empty() { "everything".to_owned() } else { limits.join(", ") }
}

#[cfg(test)]
mod tests {
    use streams::command::{Command, GroupStart, Stamp};
    use streams::delivery::Fetch;
    use streams::policy::DeadLetter;
    use streams::query::Query;
    use streams::reply::Reply;
    use streams::{NoBlocks, Rules, State, Texts};

    use super::*;

    /// The sentences of one entry at these times. Ann fetches at each time that is marked.
    fn told(policy: Policy, steps: &[(u64, bool)]) -> Vec<String> {
        let [key, group, consumer] = ["s", "g", "ann"].map(bytes::Bytes::from);
        let mut state = State::new();
        state.adopt_rules(Rules::Strict);
        let start = GroupStart::Last;
        let create = Command::GroupEnsure {
            key: key.clone(),
            group: group.clone(),
            start,
            policy: policy.into(),
        };
        let add = streams::command::Add {
            key: key.clone(),
            fields: Texts::of(["f", "v"]),
            ..Default::default()
        };
        for command in [create, Command::Add(add)] {
            state.apply(&NoBlocks, Stamp { now_ms: 1 }, &command).unwrap();
        }
        let pending = Query::PendingPage {
            key: key.clone(),
            group: group.clone(),
            from: base::EntryId::MIN,
            count: 1,
        };
        let groups = Query::GroupPage { key: key.clone(), from: group.clone(), count: 1 };
        let fetch = Command::Fetch(Fetch {
            key,
            group,
            consumer,
            entries_max: 1,
            bytes_max: 999,
            defers_last: false,
        });
        let step = |(seconds, fetches): &(u64, bool)| {
            let stamp = Stamp { now_ms: seconds * 1000 };
            if *fetches {
                state.apply(&NoBlocks, stamp, &fetch).unwrap();
            }
            match [&pending, &groups].map(|query| state.answer(&NoBlocks, stamp, query).unwrap()) {
                [Reply::PendingPage(entries), Reply::GroupPage(groups)] => {
                    waiting(&entries[0], &groups.items[0])
                }
                other => panic!("{other:?}"),
            }
        };
        steps.iter().map(step).collect()
    }

    #[test]
    fn the_sentence_follows_an_entry_through_its_policy() {
        let dead_letter = Some(DeadLetter { deliveries_max: 2, key: "{s}:dead".into() });
        let policy = Policy {
            ack_wait_ms: Some(10_000),
            backoff_ms: vec![5000],
            dead_letter,
            protect: false,
        };
        let sentences = told(policy, &[(1, true), (20, false), (20, true), (31, false)]);
        let ends = [
            "in 15 s it is delivered for the last time.",
            "ann got it 19 s ago and has not acknowledged it; the next consumer that reads gets its last delivery.",
            "that was its last delivery, so in 10 s it becomes a dead letter.",
            "it is about to become a dead letter.",
        ];
        sentences
            .iter()
            .zip(ends)
            .for_each(|(sentence, end)| assert!(sentence.ends_with(end), "{sentence}"));
        assert!(told(Policy::default(), &[(1, true)])[0].contains("the policy has no ack wait"));
    }
}
