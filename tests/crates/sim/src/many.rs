//! Runs many simulations, each in its own process, so that one which panics, hangs or exhausts the
//! memory affects only its own seed.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::PathBuf;
use std::process::{Command, ExitCode, Output, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::Context;
use base::planted::Bug;
use base::{Clock, SystemClock};
use checker::ledger::{Figures, Ledger, Run};

use crate::Arguments;
use crate::options::Mode;
use crate::planted;
use crate::simulation::Report;

/// Simulations between two lines of progress.
const PROGRESS_EVERY: u64 = 100;

/// Simulations for each line in the ledger: an interruption loses at most this many.
const RECORD_EVERY: u64 = 200;

/// Every seed that is a multiple of this, and the first one, is simulated twice: the results must
/// be equal.
const REPEAT_EVERY: u64 = 100;

/// Time limit of one simulation in real seconds, enforced by `timeout`.
const SECONDS_MAX: &str = "900";

/// Lines shown of a failed simulation's output.
const LINES_SHOWN: usize = 40;

/// Numbers of the checks in `checker` that have their own line in the ledger.
const NO_DUPLICATE: u8 = 5;
const LINEARIZABILITY: u8 = 7;

/// Clock ticks per second in the kernel's CPU times.
const TICKS: f64 = 100.0;

/// Totals of many simulations.
#[derive(Clone, Default)]
struct Totals {
    runs: u64,
    failed: Vec<u64>,
    /// The last message of each failed one.
    messages: BTreeMap<u64, String>,
    /// Failed ones with replies that no order of operations explains.
    unexplained: u64,
    /// Failed ones in which an append was applied twice.
    duplicated: u64,
    report: Report,
}

/// Runs all simulations.
pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let count = arguments.seeds.unwrap_or(1);
    let variant = arguments.mode().name().or(arguments.lease.then_some("lease"));
    let campaign = &variant.map_or("simulation".to_owned(), |name| format!("simulation-{name}"));
    let ledger = arguments.record.then(|| Ledger::find(&std::env::current_dir()?)).transpose()?;
    let recorded_next = ledger.as_ref().map(|ledger| ledger.next(campaign)).transpose()?;
    let first = arguments.start.or(recorded_next).unwrap_or(1);
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let began = SystemClock.monotonic();
    let minutes = || (SystemClock.monotonic() - began).as_secs_f64() / 60.0;
    print_line(&format!(
        "{count} simulations from seed {first}, each with {} s of faults",
        arguments.seconds
    ));
    let jobs = arguments.jobs.unwrap_or(cores).max(1);
    let mut totals = Totals::default();
    let mut next = first;
    while next < first + count {
        let section = Section { first: next, count: RECORD_EVERY.min(first + count - next) };
        let recorded =
            ledger.as_ref().map(|ledger| section.begin(ledger, campaign, arguments.mode()));
        let before = totals.clone();
        run_section(arguments, &section, jobs, &minutes, &mut totals)?;
        if let Some(runs) = recorded {
            section.end(runs, &before, &totals)?;
        }
        if arguments.bug.is_some() && totals.find().is_some() {
            break;
        }
        next += section.count;
    }
    if let Some(bug) = arguments.bug {
        return Ok(totals.found(bug));
    }
    print_line(&table(&totals, minutes(), arguments));
    Ok(if totals.failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Simulations recorded together in the ledger.
struct Section {
    first: u64,
    count: u64,
}

impl Section {
    /// Begins three lines: one for the simulations, one for linearizable replies, one
    /// for retried appends. The other modes have only the first.
    fn begin(&self, ledger: &Ledger, campaign: &str, mode: Mode) -> Vec<Run> {
        let lines: &[&str] =
            if mode != Mode::Safety { &[""] } else { &["", ": one order", ": asked again"] };
        lines.iter().map(|what| ledger.begin(&format!("{campaign}{what}"), self.first)).collect()
    }

    fn end(&self, runs: Vec<Run>, before: &Totals, totals: &Totals) -> anyhow::Result<()> {
        let old = &before.report;
        let new = &totals.report;
        let figures = [
            (new.operations - old.operations, (totals.failed.len() - before.failed.len()) as u64),
            (new.explained - old.explained, totals.unexplained - before.unexplained),
            (new.retried - old.retried, totals.duplicated - before.duplicated),
        ];
        let faults = new.faults - old.faults;
        for (run, (operations, violations)) in runs.into_iter().zip(figures) {
            run.end(Figures { cases: self.count, faults, operations, violations })?;
        }
        Ok(())
    }
}

fn run_section(
    arguments: &Arguments,
    &Section { first, count }: &Section,
    jobs: usize,
    minutes: &dyn Fn() -> f64,
    totals: &mut Totals,
) -> anyhow::Result<()> {
    let program = std::env::current_exe().context("the program's own path")?;
    let next = AtomicU64::new(first);
    thread::scope(|scope| {
        let (done, runs) = mpsc::channel();
        for _ in 0..jobs {
            let done = done.clone();
            let next = &next;
            let program = &program;
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::SeqCst);
                    if seed >= first + count
                        || done
                            .send((seed, run_checked(program, seed, seed == first, arguments)))
                            .is_err()
                    {
                        return;
                    }
                }
            });
        }
        drop(done);
        for (seed, output) in runs {
            totals.add(seed, &output?);
            if arguments.bug.is_some() && totals.find().is_some() {
                // Wait for the simulations that have started: one of them may have a lower seed.
                next.store(first + count, Ordering::SeqCst);
            }
            if totals.runs.is_multiple_of(PROGRESS_EVERY) {
                print_line(&format!("{:>6.1} min  {}", minutes(), totals.line()));
            }
        }
        Ok(())
    })
}

/// Runs a simulation. Some seeds run twice; different results count as a failure.
fn run_checked(
    program: &PathBuf,
    seed: u64,
    is_first: bool,
    arguments: &Arguments,
) -> anyhow::Result<Output> {
    let first = run_process(program, seed, arguments)?;
    let is_turn = is_first || seed.is_multiple_of(REPEAT_EVERY);
    if !is_turn || !first.status.success() {
        return Ok(first);
    }
    let mut again = run_process(program, seed, arguments)?;
    if again.stdout != first.stdout {
        again.stdout.clear();
        again.stderr = b"the second simulation of the same seed differs".to_vec();
    }
    Ok(again)
}

/// Runs a simulation in a process of its own.
fn run_process(program: &PathBuf, seed: u64, arguments: &Arguments) -> anyhow::Result<Output> {
    let mut command = Command::new("timeout");
    command.arg(SECONDS_MAX).arg(program).args(arguments_of(seed, arguments)).arg("--brief");
    command
        .env("RUST_BACKTRACE", "0")
        .stdin(Stdio::null())
        .output()
        .context("cannot start a process for a simulation")
}

/// The arguments that repeat a simulation.
fn arguments_of(seed: u64, arguments: &Arguments) -> Vec<OsString> {
    let mut args = vec![seed.to_string(), "--seconds".into(), arguments.seconds.to_string()];
    if !arguments.faults.is_empty() {
        let names: Vec<&str> = arguments.faults.iter().map(|kind| kind.name()).collect();
        args.extend(["--faults".to_owned(), names.join(",")]);
    }
    if arguments.lease {
        args.push("--lease".to_owned());
    }
    args.extend(arguments.mode().name().map(|name| format!("--{name}")));
    if let Some(bug) = arguments.bug {
        args.extend(["--bug".to_owned(), bug.name().to_owned()]);
    }
    args.into_iter().map(OsString::from).collect()
}

impl Totals {
    /// Prints whether a planted defect was found, and by which seed.
    fn found(&self, bug: Bug) -> ExitCode {
        let name = bug.name();
        let runs = self.runs;
        match self.find() {
            Some((seed, message)) => {
                print_line(&format!("{name} is found by seed {seed}: {message}"));
                ExitCode::SUCCESS
            }
            None => {
                print_line(&format!("{name} is not found in {runs} simulations"));
                ExitCode::FAILURE
            }
        }
    }

    /// The first simulation that reported a problem. One that hangs proves nothing.
    fn find(&self) -> Option<(&u64, &String)> {
        self.messages.iter().find(|(_, message)| *message != planted::HANGS)
    }

    fn add(&mut self, seed: u64, output: &Output) {
        self.runs += 1;
        let report: Option<Report> = serde_json::from_slice(&output.stdout).ok();
        match report.filter(|_| output.status.success()) {
            Some(report) => self.report.add(&report),
            None => {
                self.failed.push(seed);
                let why = String::from_utf8_lossy(&output.stderr);
                self.messages.insert(seed, planted::panic_message(&why));
                self.unexplained += u64::from(breaks(&why, LINEARIZABILITY));
                self.duplicated += u64::from(breaks(&why, NO_DUPLICATE));
                let why: Vec<&str> = why.lines().take(LINES_SHOWN).collect();
                print_line(&format!("seed {seed} ({}):\n{}", output.status, why.join("\n")));
            }
        }
    }

    fn line(&self) -> String {
        let Report { faults, operations, replaced, .. } = self.report;
        let failed = self.failed.len();
        format!(
            "{:>6} done  {faults:>8} faults  {operations:>10} replies  {replaced:>5} replaced  \
             {failed} failed",
            self.runs
        )
    }
}

/// Whether a simulation's output reports a violation of a check.
fn breaks(output: &str, check: u8) -> bool {
    output.contains(&format!("check: {check},"))
}

fn table(totals: &Totals, minutes: f64, arguments: &Arguments) -> String {
    let simulated = totals.report.simulated.as_secs_f64();
    let cpu = children_seconds().unwrap_or(0.0);
    let Report {
        faults,
        operations,
        explained,
        left_out,
        retried,
        compared,
        replaced,
        split,
        promoted,
        ..
    } = totals.report;
    let mut rows = vec![
        ("simulations", totals.runs.to_string()),
        ("simulated time", format!("{:.1} h in {minutes:.1} min", simulated / 3600.0)),
        ("simulated seconds per CPU second", format!("{:.1}", simulated / cpu.max(0.01))),
        ("faults", faults.to_string()),
        ("replies checked", operations.to_string()),
        ("linearizable", format!("{explained} ({left_out} in windows too large)")),
        ("appends retried", retried.to_string()),
        ("replica states compared", compared.to_string()),
        ("nodes replaced", replaced.to_string()),
        ("shards split", split.to_string()),
        ("nodes promoted", promoted.to_string()),
        ("failed simulations", totals.failed.len().to_string()),
    ];
    for seed in &totals.failed {
        let words = arguments_of(*seed, arguments).join(OsStr::new(" "));
        rows.push(("  repeat with", format!("scripts/sim {}", words.display())));
    }
    rows.iter().map(|(name, value)| format!("{name:<32} {value}\n")).collect()
}

impl Report {
    fn add(&mut self, other: &Self) {
        self.simulated += other.simulated;
        self.faults += other.faults;
        self.operations += other.operations;
        self.explained += other.explained;
        self.left_out += other.left_out;
        self.retried += other.retried;
        self.compared += other.compared;
        self.replaced += other.replaced;
        self.split += other.split;
        self.promoted += other.promoted;
    }
}

/// CPU seconds of all child processes that have ended.
fn children_seconds() -> Option<f64> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // Fields after the process's name, which may contain anything: the children's user and system
    // time are 14 and 15.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = |at: usize| fields.get(at)?.parse::<f64>().ok();
    Some(Duration::from_secs_f64((ticks(13)? + ticks(14)?) / TICKS).as_secs_f64())
}

#[expect(clippy::print_stdout, reason = "the figures are the program's output")]
pub(crate) fn print_line(text: &str) {
    println!("{text}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_check_is_recognised_by_its_number() {
        let violation = checker::Violation { check: LINEARIZABILITY, text: String::new() };
        let output = format!("violations: {:#?}", [violation]);
        assert!(breaks(&output, LINEARIZABILITY), "{output}");
        assert!(!breaks(&output, NO_DUPLICATE), "{output}");
    }
}
