//! No request takes much more memory than its leader expects. A counting allocator measures each row of the state
//! machine's tables: its peak, the growth of the state, and its reply.

use std::collections::BTreeSet;

use base::NodeId;
use streams::command::{Command, Step, Transaction};
use streams::error::Refusal;
use streams::limits::{HANDLED_ITEM_BYTES, SAVED_ITEM_BYTES, TRANSACTION_REPLY_BYTES_MAX};
use streams::memory::NodeMemory;
use streams::policy::PolicyOption;
use streams::query::Query;
use streams::reply::{Entry, Reply};
use streams::{Budgets, Headroom, ReplySize, State, UpkeepPosition};

use super::cases::{self, row_of};
use super::queue::{NOW, Queue, policy_with};
use super::states::CachedBlocks;
use crate::samples;
use crate::script::{Request, command};
use crate::scripting::Lines;

/// What any request may take beyond twice its estimate: a container that doubles, or a new chunk, such as the
/// copy of one that a trial shares with its queue. In a large queue, it
/// may also list the 10,000 ids that one search looks at.
fn fixed_bytes() -> u64 {
    test_size::of(64 << 10, 256 << 10)
}

/// How often a transaction repeats a request.
const REPETITIONS: usize = 25;

fn sizes() -> &'static [u64] {
    test_size::of(&[1000][..], &[20_000, 60_000])
}

/// A queue of each size: without an option, and with each one.
fn queues() -> impl Iterator<Item = (Option<PolicyOption>, Queue)> {
    let options = std::iter::once(None).chain(PolicyOption::ALL.iter().copied().map(Some));
    options.flat_map(|option| sizes().iter().map(move |size| (option, Queue::build(option, *size))))
}

/// The memory of one request, in bytes.
#[derive(Clone, Copy, Debug, Default)]
struct Use {
    peak: u64,
    growth: u64,
    reply: u64,
}

/// A copy of a queue's state, and the requests that have exceeded their estimates in it.
struct Trial<'a> {
    state: State,
    blocks: &'a CachedBlocks,
    name: String,
    excesses: &'a mut Vec<String>,
}

impl<'a> Trial<'a> {
    fn new(queue: &'a Queue, name: String, excesses: &'a mut Vec<String>) -> Self {
        let name = format!("{name}, with {} jobs", queue.size);
        Self { state: queue.state.clone(), blocks: &queue.blocks, name, excesses }
    }

    fn run(&mut self, request: &Request) {
        match request {
            Request::Command(command) => drop(self.propose(command)),
            Request::Query(query) => self.ask(query),
        }
    }

    /// Returns the leader's estimate of the state's growth.
    fn propose(&mut self, command: &Command) -> u64 {
        let Self { state, blocks, .. } = self;
        let memory = NodeMemory { limit_bytes: 1 << 40, ..NodeMemory::default() };
        let headroom =
            Headroom { node: NodeId(1), memory, log_entry_bytes: 1 << 38, is_disk_full: false };
        let verdict = state.judge(command, &headroom);
        let size = state.command_reply_size(command);
        let mut cost_bytes = 0;
        let (used, reserved) = measure(size, || {
            let applied = state.apply_with(Some(&Lines), None, *blocks, NOW, command).unwrap();
            cost_bytes = applied.cost_bytes;
            state.resolve(*blocks, applied.reply).unwrap()
        });
        // A reply may have an item for each argument. The request itself is in the budget of pending commands.
        let reply = reserved + command.approximate_bytes() as u64;
        // Savepoints and scripts have limits of their own, and are charged to the log entry.
        let charged = cost_bytes * (HANDLED_ITEM_BYTES / SAVED_ITEM_BYTES);
        self.compare(
            used,
            Use { peak: verdict.bytes + reply + charged, growth: verdict.bytes, reply },
        );
        verdict.bytes
    }

    fn ask(&mut self, query: &Query) {
        let Self { state, blocks, .. } = self;
        let (used, reserved) = measure(state.query_reply_size(query, None), || {
            state.resolve(*blocks, state.answer(*blocks, NOW, query).unwrap()).unwrap()
        });
        let reply = reserved + query.approximate_bytes() as u64;
        self.compare(used, Use { peak: reply, growth: 0, reply });
    }

    /// Proposes the leader's upkeep until nothing is due.
    fn finish_upkeep(&mut self) {
        let mut position = UpkeepPosition::default();
        while let due @ [_, ..] =
            &self.state.search_upkeep(self.blocks, NOW, &mut position).unwrap()[..]
        {
            due.iter().for_each(|command| _ = self.propose(command));
        }
    }

    fn compare(&mut self, used: Use, expected: Use) {
        let figures = [
            ("peak", used.peak, expected.peak),
            ("growth", used.growth, expected.growth),
            ("reply", used.reply, expected.reply),
        ];
        for (what, used, expected) in figures {
            if used > 2 * expected + fixed_bytes() {
                self.excesses
                    .push(format!("{}: {what} of {used} bytes, expected {expected}", self.name));
            }
        }
    }
}

/// Returns what making a reply takes, and what a node reserves for it. A reply of unknown size gets its reservation once
/// it is made.
fn measure(size: ReplySize, make_reply: impl FnOnce() -> Reply<Entry>) -> (Use, u64) {
    let before = fuzz::allocated_bytes();
    let (reply, peak) = fuzz::peak_bytes_of(make_reply);
    let reserved = match size {
        // It has made replies up to its limit.
        _ if reply == Reply::Refused(Refusal::TransactionReadsTooMuch) => {
            TRANSACTION_REPLY_BYTES_MAX
        }
        ReplySize::About(bytes) => bytes,
        ReplySize::Unknown => reply.approximate_bytes() as u64,
    };
    // Its texts may be slices of blocks, which it keeps in memory.
    let approximate_bytes = reply.approximate_bytes() as u64;
    let with_reply = fuzz::allocated_bytes();
    drop(reply);
    let reply = bytes_between(fuzz::allocated_bytes(), with_reply).max(approximate_bytes);
    (
        Use { peak: peak as u64, growth: bytes_between(before, fuzz::allocated_bytes()), reply },
        reserved,
    )
}

fn bytes_between(lower: isize, upper: isize) -> u64 {
    (upper - lower).try_into().unwrap_or(0)
}

/// A transaction with all these requests. One that is a transaction itself gives its steps.
fn transaction_of(requests: &[Request]) -> Command {
    let steps = requests.iter().cloned().flat_map(|request| match request {
        Request::Command(Command::Transaction(inner)) => inner.steps,
        Request::Command(command) => vec![Step::Command(command)],
        Request::Query(query) => vec![Step::Query(query)],
    });
    Command::Transaction(Transaction { watched: Vec::new(), steps: steps.collect() })
}

/// Whether the options of the queue's group can make a difference to a request.
fn concerns_group(request: &Request) -> bool {
    let is_of_group = |key: &bytes::Bytes| key == "s" || key == "{s}d";
    match request {
        Request::Command(command) => {
            command.keys().next().is_none() || command.keys().any(is_of_group)
        }
        Request::Query(query) => query.keys().any(is_of_group),
    }
}

/// Another test makes sure that each tag of the encoding has a sample.
#[test]
fn every_row_has_a_case() {
    let queue = Queue::build(None, 1000);
    let firsts = cases::all(&queue, 1).flat_map(|(_, requests)| requests);
    let all = firsts.chain(cases::restore(&queue).map(Request::Command));
    let covered = BTreeSet::from_iter(all.map(|it| row_of(&it)));
    let commands = samples::commands().into_iter().map(Request::Command);
    let rows = commands.chain(samples::queries().into_iter().map(Request::Query));
    let missing =
        BTreeSet::from_iter(rows.map(|it| row_of(&it)).filter(|it| !covered.contains(it)));
    assert!(missing.is_empty(), "add a case to backlogs/cases.rs for {missing:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn no_request_takes_more_than_twice_the_estimate() {
    let mut excesses = Vec::new();
    for (option, queue) in queues() {
        for (name, requests) in cases::all(&queue, REPETITIONS) {
            if option.is_none() || concerns_group(&requests[0]) {
                Trial::new(&queue, format!("{name}, {option:?}"), &mut excesses).run(&requests[0]);
                Trial::new(&queue, format!("{name}, repeated, {option:?}"), &mut excesses)
                    .propose(&transaction_of(&requests));
            }
        }
        let mut trial = Trial::new(&queue, format!("restore, {option:?}"), &mut excesses);
        cases::restore(&queue).for_each(|piece| _ = trial.propose(&piece));
    }
    assert!(excesses.is_empty(), "{}", excesses.join("\n"));
}

/// A reply of unknown size has no estimate, so its limit must hold. The step that crosses the limit is still answered.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn a_transaction_stops_at_its_limit_whatever_returns_the_data() {
    const LIMIT_BYTES: u64 = 16 << 10;
    let budgets = Budgets { transaction_reply_bytes: LIMIT_BYTES, ..Budgets::default() };
    for option in [None, Some(PolicyOption::KeepOutcomes)] {
        let queue = Queue::build(option, sizes()[0]);
        for (name, requests) in cases::all(&queue, REPETITIONS) {
            let [once, repeated] = [1, REPETITIONS].map(|count| {
                let transaction = transaction_of(&requests[..count]);
                let mut state = queue.state.clone().with_budgets(budgets);
                let applied =
                    state.apply_with(Some(&Lines), None, &queue.blocks, NOW, &transaction);
                let reply = state.resolve(&queue.blocks, applied.unwrap().reply).unwrap();
                reply.approximate_bytes().saturating_sub(2 * transaction.approximate_bytes()) as u64
            });
            assert!(repeated <= 2 * (LIMIT_BYTES + once), "{name}, {option:?}: {repeated} bytes");
        }
    }
}

/// The upkeep that a change of policy causes belongs to its estimate, since the leader can refuse only the change.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn no_change_of_one_option_takes_more_than_twice_the_estimate() {
    let mut excesses = Vec::new();
    for (option, queue) in queues() {
        let with = |changed| {
            Vec::from_iter([(changed, "u")].into_iter().chain(option.map(|it| (it, "k"))))
        };
        let policies = PolicyOption::ALL.iter().map(|it| policy_with(&with(*it)));
        for policy in policies.chain([String::new()]) {
            let mut trial =
                Trial::new(&queue, format!("from {option:?} to {policy}"), &mut excesses);
            let before = trial.state.footprint().lasting() as u64;
            let growth = trial.propose(&command(&format!("xgroup setpolicy s g {policy}")));
            trial.finish_upkeep();
            let grown = (trial.state.footprint().lasting() as u64).saturating_sub(before);
            trial
                .compare(Use { growth: grown, ..Use::default() }, Use { growth, ..Use::default() });
            for read in ["fetch s g ann 1 call 2", "xreadgroup group g ann count 1000 streams s >"]
            {
                trial.propose(&command(read));
            }
        }
    }
    assert!(excesses.is_empty(), "{}", excesses.join("\n"));
}
