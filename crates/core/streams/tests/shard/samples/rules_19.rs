//! Samples of what format 19 adds.

use base::EntryId;
use streams::command::{Command, Stamp, Terms};
use streams::error::Refusal;
use streams::jobs::{JobState, JobStates, Progress, StateKind};
use streams::letters::{LetterPlace, LetterStream, Renaming, Renamings, Whereabouts};
use streams::query::Query;
use streams::reply::Reply;
use streams::{Batch, ContentHash, Rules, State};

use crate::script::command;
use crate::stored::Stored;

const ID: EntryId = EntryId::new(1, 2);

pub(super) fn commands() -> Vec<Command> {
    let lines = [
        "cancelmany s g 1-2 3 reason r",
        "cancelscheduled s g 1-2",
        "completeown s g ann 1-2 r",
        "tidylinks s",
        "xschedule s in 5 request p 1 k a",
    ];
    let mut all = Vec::from(lines.map(command));
    all.extend(StateKind::ALL.map(|it| command(&format!("cancelmany s g 1 state {}", it.name()))));
    // With every combination of the other flags that say which parts of a producer follow.
    for flags in 0..32 {
        let mut add = crate::request_ids::following(3, 2);
        let producer = add.producer.as_mut().unwrap();
        let has = |flag: u8| flags & flag != 0;
        producer.former_name = has(1).then(|| "old".into());
        producer.answered = has(2).then_some(1);
        producer.follows = has(4).then_some(2);
        producer.content = has(8).then(|| ContentHash::of(&[]));
        producer.former_id = has(16).then(|| b"all"[..].into());
        producer.terms =
            Some(Terms { first_wins: has(8), scheduled_name: has(1).then(|| "n".into()) }.into());
        all.extend(super::rules_15::in_each_form(add));
    }
    all
}

pub(super) fn queries() -> Vec<Query> {
    vec![
        Query::Whereabouts { key: "s".into(), group: Some("g".into()), ids: vec![ID] },
        Query::Whereabouts { key: "s".into(), group: None, ids: Vec::new() },
    ]
}

pub(super) fn replies<E>() -> Vec<Reply<E>> {
    let renamings = Renamings(vec![Renaming { from: "a".into(), to: "b".into(), up_to: ID }]);
    let whereabouts = Whereabouts {
        now_ms: 9,
        last_id: ID,
        sequence_max: Some(3),
        groups_count: 4,
        keeps_outcomes: true,
        has_copies: true,
        letter_streams: vec![LetterStream {
            key: "d".into(),
            last_id: ID,
            renamings,
            is_present: true,
        }],
        letters: Some(vec![None, Some(LetterPlace { key: "d".into(), id: ID })]),
    };
    let jobs = JobStates {
        states: vec![JobState::Unknown],
        keeps_outcomes: false,
        progress: vec![Progress::default()],
        copies: vec![(ID, EntryId::new(3, 4))],
    };
    let refusals = [
        Refusal::LettersUnindexed,
        Refusal::TooManyLinks,
        Refusal::RequestIdOfOtherKind,
        Refusal::RequestRepeats,
    ];
    [Reply::Whereabouts(whereabouts.into()), Reply::Jobs(jobs)]
        .into_iter()
        .chain(refusals.map(Reply::Refused))
        .collect()
}

pub(super) fn batch() -> Batch {
    Batch { rules: Rules::V19, ..Batch::default() }
}

pub(crate) fn state() -> State {
    let lines = [
        "ensure s g 0 deadletter {s}d",
        "xaddall s k=a k=b",
        "xreadgroup group g ann streams s >",
        "xnack s g fatal 1-0 1-1",
        "xdel s 1-0",
        "xredrive {s}d addmissing 1-0",
        "xgroup setpolicy s g deadletter {s}e",
        "rename s {s}t",
        "xschedule {s}t at 1 request p 1 k a",
        "xscheduledue {s}t",
    ];
    let mut shard = Stored::under(Rules::V19);
    lines.iter().for_each(|line| drop(shard.apply(Stamp { now_ms: 1 }, &command(line))));
    shard.state
}
