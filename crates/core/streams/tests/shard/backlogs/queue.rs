//! A shard with a busy queue, in which each request finds much to do. Its group has one option of the policy.

use std::collections::BTreeSet;

use base::EntryId;
use bytes::Bytes;
use streams::collection::{Change, End, FieldMode, Score, ScoreCondition};
use streams::command::{CollectionCommand, Command, Stamp};
use streams::limits::RESULT_BYTES_MAX;
use streams::list::ListChange;
use streams::policy::{PolicyOption, Range};
use streams::reply::{Entry, Reply};
use streams::restore::Piece;
use streams::{NoBlocks, State};

use super::states::CachedBlocks;
use crate::script::command;
use crate::stored::Stored;

/// The time at which the shard is built. Delays and timeouts are over at [`NOW`].
const BUILT: Stamp = Stamp { now_ms: 1_000_000 };
pub(super) const NOW: Stamp = Stamp { now_ms: BUILT.now_ms + 5000 };

/// One in so many of the older jobs is still pending, so that each lies in another page of outcomes.
const LATE_EVERY: usize = 40;

/// The shard has these keys:
///
/// | key | content |
/// |---|---|
/// | `s` | `size` jobs, and the group `g`. A quarter has ended, a quarter is pending, and a half was never delivered |
/// | `{s}d` | the dead letters of `g`, if its policy makes any |
/// | `{s}groups`, `{s}later`, `{s}ids` | many groups and consumers, scheduled entries, and request ids |
/// | `{s}hash`, `{s}set`, `{s}sorted`, `{s}list`, `{s}text` | large collections, and a long string |
/// | `{s}:1` and so on | small streams |
pub(super) struct Queue {
    pub(super) size: u64,
    pub(super) state: State,
    pub(super) blocks: CachedBlocks,
    /// The backup of `s`.
    pub(super) pieces: Vec<Piece>,
    /// Jobs with their tokens: one that has ended with the longest result, the pending ones among those that have
    /// ended, and all pending ones.
    done: Job,
    late: Vec<Job>,
    pending: Vec<Job>,
    unread: Vec<EntryId>,
}

type Job = (EntryId, u64);

/// The words of a policy that has these options, and those that they need. `field` is the value of an option that names a
/// field. `k` is shared by two jobs, `u` belongs to one job, and `p` is a priority.
pub(super) fn policy_with(options: &[(PolicyOption, &str)]) -> String {
    let needed = options.iter().flat_map(|(it, _)| it.row().needs).map(|it| (*it, "k"));
    let mut all = Vec::from_iter(options.iter().copied().chain(needed));
    all.sort_by_key(|(option, _)| *option);
    all.dedup_by_key(|(option, _)| *option);
    let words = all.into_iter().map(|(option, field)| {
        let value = match option.row().range {
            Range::Flag => String::new(),
            Range::Count(_) if option == PolicyOption::MaxDeliver => 1.to_string(),
            Range::Count(most) => most.to_string(),
            Range::Percent => 50.to_string(),
            Range::Millis if option == PolicyOption::KeepOutcomes => 3_600_000.to_string(),
            // No job is late when the shard is built, and those of the first 5 s are at `NOW`.
            Range::Millis if option == PolicyOption::StartWithin => BUILT.now_ms.to_string(),
            Range::Millis | Range::Steps => 1000.to_string(),
            Range::Field if option == PolicyOption::PriorityBy => "p".to_owned(),
            Range::Field => field.to_owned(),
            Range::Key => "{s}d".to_owned(),
        };
        let is_second_value = option == PolicyOption::RateWindow;
        let keyword = if is_second_value { "" } else { option.row().keyword };
        format!("{} {value}", keyword.to_lowercase())
    });
    Vec::from_iter(words).join(" ")
}

/// The names of the elements of each collection.
pub(super) fn names(count: u64) -> Vec<Bytes> {
    (1..=count).map(|it| format!("element-{it:012}").into()).collect()
}

/// The changes that fill the collections, with their keys.
pub(super) fn fillings(names: &[Bytes]) -> [(&'static str, Change); 4] {
    let fields = names.iter().map(|it| (it.clone(), it.clone())).collect();
    let scored = names.iter().zip(1..).map(|(it, at)| (it.clone(), Score::new(at.into()).unwrap()));
    let members = scored.collect();
    let push = ListChange::Push { end: End::Highest, items: names.to_vec(), creates_list: true };
    [
        ("{s}hash", Change::SetFields { fields, mode: FieldMode::Counted }),
        ("{s}set", Change::AddMembers { members: names.to_vec() }),
        (
            "{s}sorted",
            Change::SetScores { members, condition: ScoreCondition::ALWAYS, counts_changed: false },
        ),
        ("{s}list", Change::List(push)),
    ]
}

fn apply(state: &mut State, command: &Command) -> Reply<Entry> {
    let reply = state.apply(&NoBlocks, BUILT, command).unwrap().reply;
    assert!(!matches!(reply, Reply::Refused(_)), "{reply:?}");
    state.resolve(&NoBlocks, reply).unwrap()
}

fn run(state: &mut State, line: &str) -> Reply<Entry> {
    apply(state, &command(line))
}

fn listed(ids: impl IntoIterator<Item = EntryId>) -> String {
    Vec::from_iter(ids.into_iter().map(|it| it.to_string())).join(" ")
}

fn ids_of(jobs: &[Job]) -> String {
    listed(jobs.iter().map(|(id, _)| *id))
}

impl Queue {
    /// Only the shard without an option has other keys than `s` and `{s}d`.
    pub(super) fn build(option: Option<PolicyOption>, size: u64) -> Self {
        let mut shard = Stored::default();
        let state = &mut shard.state;
        for number in 1..=size {
            let key = number % (size / 2);
            let level = number % 5 + 1;
            run(state, &format!("xadd s {number} k {key} u {number} p {level} text {number:0300}"));
        }
        let policy = option.map(|it| policy_with(&[(it, "k")])).unwrap_or_default();
        run(state, "xgroup create s g 0");
        run(state, &format!("xgroup setpolicy s g {policy}"));

        let mut older = deliver(state, size / 2);
        let mut pending = older.split_off(older.len() / 2);
        let done = older.remove(0);
        let late = Vec::from_iter(older.iter().copied().step_by(LATE_EVERY));
        run(state, &format!("xcomplete s g {} {}", done.0, "r".repeat(RESULT_BYTES_MAX)));
        let ended =
            Vec::from_iter(older.iter().copied().filter(|it| late.binary_search(it).is_err()));
        if policy.contains("deadletter") {
            for jobs in ended.chunks(1000) {
                run(state, &format!("xnack s g fatal {} reason failed", ids_of(jobs)));
            }
        }
        for (id, _) in ended {
            run(state, &format!("xcomplete s g {id} {id:>080}"));
        }
        let delivered = BTreeSet::from_iter(older.iter().chain(&pending).map(|(id, _)| *id));
        let all = (2..=size).map(|ms| EntryId::new(ms, 0));
        let unread = all.filter(|id| !delivered.contains(id) && *id != done.0).collect();
        pending.splice(..0, late.iter().copied());

        if option.is_none() {
            add_other_keys(state, size);
        }
        let mut pieces = shard.export();
        pieces.retain(|it| it.key == "s");
        let blocks = CachedBlocks::of(&shard);
        Self { size, state: shard.state, blocks, pieces, done, late, pending, unread }
    }

    /// Fills in the words in capitals. `NEXT` is another late job in each repetition of the line.
    pub(super) fn line(&self, line: &str, repetition: usize) -> String {
        let settlements = |action: &str| {
            let each = self.pending.iter().map(|(id, number)| format!("{id} {number} {action}"));
            Vec::from_iter(each).join(" ")
        };
        let word = |word: &str| match word {
            "SIZE" | "LENGTH" => self.size.to_string(),
            "DONE" => self.done.0.to_string(),
            "NEXT" => self.late[repetition % self.late.len()].0.to_string(),
            "LATE" => ids_of(&self.late),
            "PENDING" => ids_of(&self.pending),
            "UNREAD" => listed(self.unread.iter().copied()),
            "AHEAD" => self.unread[repetition % self.unread.len()].to_string(),
            "LETTERS" => listed((0..self.size / 4).map(|it| EntryId::new(BUILT.now_ms, it))),
            "NAME" => format!("name{repetition}"),
            "LONG" => "x".repeat(RESULT_BYTES_MAX),
            _ => word
                .strip_prefix("EACH-")
                .map_or(word.to_owned(), |it| settlements(&it.replace('-', " "))),
        };
        Vec::from_iter(line.split(' ').map(word)).join(" ")
    }
}

/// Delivers about `count` jobs, or as many as the policy allows. Returns them in the order of their ids.
fn deliver(state: &mut State, count: u64) -> Vec<Job> {
    let mut jobs = Vec::new();
    while (jobs.len() as u64) < count
        && let Reply::Fetched { entries, .. } = run(state, "fetch s g c0 250 call 1")
    {
        jobs.extend(entries.iter().map(|it| (it.entry.id, it.number)));
    }
    jobs.sort_unstable();
    jobs
}

fn add_other_keys(state: &mut State, size: u64) {
    for number in 0..size {
        run(state, &format!("xschedule {{s}}later in 100 name name{number} f {number:0200}"));
        run(state, &format!("xadd {{s}}ids idmp p {number} * f v"));
    }
    for number in 0..size / 4 {
        run(state, &format!("xadd {{s}}:{number} * f v"));
        run(state, &format!("pexpire {{s}}:{number} 6000"));
        run(state, &format!("xgroup create {{s}}groups g{number} 0 mkstream"));
        run(state, &format!("xgroup createconsumer {{s}}groups g0 c{number}"));
    }
    for (key, change) in fillings(&names(size)) {
        apply(state, &Command::Collection(CollectionCommand::Change { key: key.into(), change }));
    }
    run(state, &format!("mset {{s}}text {}", "x".repeat(100_000)));
}
