//! Under a limit, a request does all that it would without the limit, or changes nothing and names it.
//! Random requests run on a state with tiny budgets, and on a copy that never meets its own.
//!
//! `WEIR_TEST_SEED=n` runs sequence n alone.

pub(crate) mod requests;

use std::collections::BTreeSet;

use ::script::Cost;
use streams::command::{Command, ShardCommand, Stamp, Step, Transaction};
use streams::error::Refusal;
use streams::event::Event;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Budgets, ShardSettings, ValueLimits};

use crate::long_ranges::completed;
use crate::script::command;
use crate::stored::Stored;
use requests::{Encoded, Request, Requests};

const NOW: Stamp = Stamp { now_ms: 1 };

pub(crate) const TINY: Budgets = Budgets {
    repeated_items: 10,
    read_bytes: 3000,
    read_entries: 20,
    transaction_reply_bytes: 3000,
    copy_bytes: 5000,
    // This limit puts dead letters off, and refuses nothing that these requests do.
    letters_bytes: u64::MAX,
    deletion_pages: 1,
    script: Cost { steps: 700, bytes: 6000 },
    script_reply_bytes: 5000,
    scripts_bytes: 12_000,
    value_limits: ValueLimits { strings_bytes: 3500, collections_bytes: 2500 },
    overshoot_bytes: 2000,
    large_script_bytes: 1000,
    large_transaction_bytes: 1000,
    saved_items_per_byte: 1,
};

/// No request begins small, so the rule has no exception.
const ALL_LARGE: Budgets = Budgets {
    large_script_bytes: 0,
    large_transaction_bytes: 0,
    saved_items_per_byte: u64::MAX,
    ..TINY
};

fn with(budgets: Budgets, shard: &Stored) -> Stored {
    let mut copy = shard.clone();
    copy.state = copy.state.with_budgets(budgets);
    copy
}

fn apply(shard: &mut Stored, stamp: Stamp, command: &Command) -> (Reply<Entry>, Vec<Event>) {
    let mut state = std::mem::take(&mut shard.state);
    let applied = state.apply_with(Some(&Encoded), None, shard, stamp, command).unwrap();
    let reply = state.resolve(shard, applied.reply).unwrap();
    shard.state = state;
    shard.cost_bytes = applied.cost_bytes;
    (reply, applied.events)
}

/// The hash without expired keys, which even a refused command may remove.
fn visible_hash(shard: &Stored, stamp: Stamp) -> u64 {
    let mut copy = shard.clone();
    copy.apply(stamp, &Command::Shard(ShardCommand::ExpireDue));
    copy.state.hash()
}

fn is_interrupted(reply: &Reply<Entry>) -> bool {
    match reply {
        Reply::Transaction(replies) => replies.last().is_some_and(is_interrupted),
        reply => matches!(reply, Reply::Refused(Refusal::Interrupted(_))),
    }
}

struct Comparison<'a> {
    budgets: Budgets,
    tight: Stored,
    /// A replica of `tight` that is evicted or reloaded before each command.
    saved: Stored,
    /// The kinds of outcomes so far.
    seen: &'a mut BTreeSet<String>,
}

impl Comparison<'_> {
    fn query(&mut self, stamp: Stamp, query: &Query) {
        let expected = with(Budgets::default(), &self.tight).load_and_answer(stamp, query);
        match self.tight.load_and_answer(stamp, query) {
            Reply::Refused(limit) if limit.is_limit() => {}
            first => assert_eq!(completed(&mut self.tight, stamp, first), Some(expected)),
        }
    }

    /// `steps` are those of the command, and of its scripts.
    fn command(&mut self, stamp: Stamp, command: &Command, steps: &[Step]) {
        let mut free = with(Budgets::default(), &self.tight);
        let (reply, events) = self.replicate(stamp, command);
        let counted =
            self.tight.state.counters().interrupted_count - free.state.counters().interrupted_count;
        assert_eq!(counted, u64::from(is_interrupted(&reply)));
        match reply {
            Reply::Refused(limit) if limit.is_limit() => {
                assert_eq!(
                    visible_hash(&self.tight, stamp),
                    visible_hash(&free, stamp),
                    "{command:?}"
                );
                assert!(events.iter().all(|it| matches!(it, Event::Expired { .. })), "{events:?}");
                self.seen.insert(format!("{limit:?}"));
            }
            reply if is_interrupted(&reply) => {
                let flushes = steps.contains(&Step::Command(Command::Shard(ShardCommand::Flush)));
                assert!(self.budgets.large_script_bytes > 0 || flushes, "{command:?}: {reply:?}");
                self.assert_first_steps_stay(&free, stamp, steps);
                self.seen.insert("Interrupted".to_owned());
            }
            reply => {
                assert_eq!((reply, events), apply(&mut free, stamp, command), "{command:?}");
                assert_eq!(self.tight.state.hash(), free.state.hash(), "{command:?}");
            }
        }
        let state = &self.tight.state;
        assert!(
            state.strings_bytes() as usize
                <= TINY.value_limits.strings_bytes as usize + TINY.overshoot_bytes
        );
        assert!(
            state.collections_bytes() as usize
                <= TINY.value_limits.collections_bytes as usize + TINY.overshoot_bytes
        );
    }

    fn replicate(&mut self, stamp: Stamp, command: &Command) -> (Reply<Entry>, Vec<Event>) {
        if stamp.now_ms.is_multiple_of(2) {
            self.saved.reload();
            self.saved = with(self.budgets, &self.saved);
        } else if !stamp.now_ms.is_multiple_of(3) {
            self.saved.evict_streams();
        }
        let outcome = apply(&mut self.tight, stamp, command);
        assert_eq!(apply(&mut self.saved, stamp, command), outcome, "{command:?}");
        assert_eq!(self.saved.state.hash(), self.tight.state.hash(), "{command:?}");
        assert_eq!(self.saved.cost_bytes, self.tight.cost_bytes);
        assert_eq!(self.saved.state.scheduled_next_ms(), self.tight.state.scheduled_next_ms());
        outcome
    }

    fn assert_first_steps_stay(&self, before: &Stored, stamp: Stamp, steps: &[Step]) {
        let mut hashes = (1..=steps.len()).map(|count| {
            let mut shard = before.clone();
            let first = Transaction { watched: Vec::new(), steps: steps[..count].to_vec() };
            shard.apply(stamp, &Command::Transaction(first));
            visible_hash(&shard, stamp)
        });
        let hash = visible_hash(&self.tight, stamp);
        assert!(hashes.any(|it| it == hash), "{steps:?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn under_any_limit_a_request_is_whole_or_changes_nothing() {
    let given = std::env::var("WEIR_TEST_SEED").ok().and_then(|text| text.parse::<u64>().ok());
    let mut seen = BTreeSet::new();
    for seed in given.map_or(0..test_size::of(150, 20_000), |seed| seed..seed + 1) {
        println!("WEIR_TEST_SEED={seed}");
        let budgets = if seed % 2 == 0 { TINY } else { ALL_LARGE };
        let tight = with(budgets, &Stored::default());
        let mut comparison = Comparison { budgets, saved: tight.clone(), tight, seen: &mut seen };
        for (stamp, request) in Requests::new(seed) {
            match request {
                Request::Query(query) => comparison.query(stamp, &query),
                Request::Command(command, steps) => comparison.command(stamp, &command, &steps),
            }
        }
    }
    let kinds = [
        "Interrupted",
        "ReadTooLarge",
        "TransactionReadsTooMuch",
        "TooBigToCopy",
        "String(Full",
        "Collection(Full",
        "OverBudget",
        "steps",
        "bytes",
    ];
    for kind in kinds.iter().filter(|_| given.is_none()) {
        assert!(seen.iter().any(|it| it.contains(kind)), "no request met {kind}: {seen:?}");
    }
}

/// A stream of 20 blocks with ten entries each. The first two entries of each block are pending.
fn with_scattered_pending_entries() -> Stored {
    let mut shard = with(Budgets { read_bytes: 1000, ..Budgets::default() }, &Stored::default());
    let settings = ShardSettings { revision: 1, block_entries_max: 10, ..ShardSettings::default() };
    shard.apply(NOW, &Command::Shard(ShardCommand::SetSettings(settings)));
    for number in 1..=200 {
        shard.apply(NOW, &command(&format!("xadd s {number}-0 f twenty-bytes-of-text")));
    }
    shard.apply(NOW, &command("xgroup create s g 0"));
    shard.apply(NOW, &command("xreadgroup group g ann streams s >"));
    for number in (1..=200).filter(|number| (number - 1) % 10 >= 2) {
        shard.apply(NOW, &command(&format!("xack s g {number}-0")));
    }
    shard
}

#[test]
fn an_exact_trim_that_would_read_too_much_changes_nothing() {
    let mut shard = with_scattered_pending_entries();
    let before = shard.state.hash();
    for line in ["xtrim s maxlen 0 acked", "xtrim s minid 999 acked", "xadd s maxlen 0 acked * f v"]
    {
        let (reply, _) = apply(&mut shard, NOW, &command(line));
        assert_eq!(reply, Reply::Refused(Refusal::TrimReadsTooMuch), "{line}");
        assert_eq!(shard.state.hash(), before, "{line}");
    }
}

#[test]
fn small_trims_get_past_any_number_of_blocks_that_earlier_ones_have_cut() {
    let mut shard = with_scattered_pending_entries();
    for length in (40..200).step_by(16).rev() {
        let (reply, _) =
            apply(&mut shard, NOW, &command(&format!("xtrim s maxlen {length} acked")));
        assert_eq!(reply, Reply::Count(16), "to {length}");
    }
}

#[test]
fn a_pending_id_without_an_entry_keeps_no_other_entry_from_a_trim() {
    for hides_the_deletion in [false, true] {
        let mut shard = with_scattered_pending_entries();
        // Of the first block, 1 and 3 remain; 1 and 2 are pending.
        shard.apply(NOW, &command("xdel s 2-0 4-0 5-0 6-0 7-0 8-0 9-0 10-0"));
        if hides_the_deletion {
            shard.apply(NOW, &command("xsetid s 200-0 maxdeletedid 0-1"));
        }
        assert_eq!(apply(&mut shard, NOW, &command("xtrim s minid 11 acked")).0, Reply::Count(1));
    }
}
