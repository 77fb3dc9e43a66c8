//! Failed syncs under load: the n-th sync of a node's thread returns EIO without syncing. The node must end by itself and
//! acknowledge nothing more. Then the power is cut, and everything acknowledged must be there.
//!
//! Each thread counts its own syncs, so the failed file is known only afterwards; the table shows its kind. A case without a
//! failed sync is an error, and so is a run without any failed sync of the journal.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use crate::cluster::{Cluster, Options, edit};
use crate::mounted::{Mounted, ROOMY_BYTES, Skipped};
use crate::skips::NOTHING_DONE;
use crate::timeouts::HANG_LIMIT;
use crate::wait;
use crate::writers::{self, Plan, Writers};
use anyhow::{Context, Result, bail, ensure};
use base::Clock;
use checker::history::{Op, OpKind};
use checker::ledger::{Figures, Ledger};

use crate::power_cut::say;

const CAMPAIGN: &str = "failing-sync";
/// Small limits, so that the store and the archive are synced as well as the journal.
const EXTRA: &str = "[checkpoint]\ndirty_bytes = \"64KiB\"\n[journal]\nsegment_bytes = \"1MiB\"\n\
                     ballast_bytes = \"16MiB\"\nkept_bytes = \"1MiB\"\n[limits]\n\
                     disk_free_min = \"64MiB\"\n[archive]\nafter_bytes = \"64KiB\"\n";
const WRITERS: usize = 4;
const WRITER_PAUSE: Duration = Duration::from_millis(2);
const BYTES_MAX: u64 = 50_000;
/// Tolerance between the clocks of strace and of this process.
const CLOCKS_APART: Duration = Duration::from_millis(2);
/// Exit code of a node after an error of the machine.
const MACHINE: i32 = 3;
/// Cases between two progress lines.
const PROGRESS_EVERY: u64 = 10;

#[derive(clap::Args)]
pub(crate) struct FailingArguments {
    /// Directory for images and mount points
    dir: PathBuf,
    /// Number of the first sync that fails
    #[arg(long, default_value_t = 1)]
    first: u64,
    /// Number of the last one; each fails in a node of its own
    #[arg(long, default_value_t = 200)]
    last: u64,
    /// File system
    #[arg(long, default_value = "ext4")]
    fs: String,
    /// Add a line to tests/data/ledger.csv
    #[arg(long)]
    ledger: bool,
}

/// Results for one kind of file.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    cases: u64,
    acknowledged: u64,
    /// Cases in which nothing may be acknowledged after the failed sync: those of the journal.
    judged: u64,
    /// Appends of these cases that were sent after the failed sync.
    sent_after: u64,
    wrong: u64,
}

impl Tally {
    fn add(&mut self, other: &Self) {
        self.cases += other.cases;
        self.acknowledged += other.acknowledged;
        self.judged += other.judged;
        self.sent_after += other.sent_after;
        self.wrong += other.wrong;
    }
}

/// The result of a case.
struct CaseResult {
    kind: String,
    acknowledged: u64,
    /// Appends sent after the failed sync, if none of them may be acknowledged.
    sent_after: Option<u64>,
    verdict: Result<()>,
}

/// A failed sync.
struct FailedSync {
    /// Time as in [`wait::now`].
    at: Duration,
    path: String,
}

pub(crate) fn run(arguments: &FailingArguments) -> Result<ExitCode> {
    let mount = arguments.dir.join("failing");
    let mounted =
        Mounted::make(&arguments.fs, ROOMY_BYTES, &mount.with_extension("image"), &mount)?;
    let skipped = match (&mounted, std::process::Command::new("strace").arg("-V").output()) {
        (Err(Skipped(why)), _) => Some(why.clone()),
        (_, Err(error)) => Some(format!("strace: {error}")),
        _ => None,
    };
    let (Ok(mounted), None) = (mounted, &skipped) else {
        say(&format!("SKIPPED: failing syncs: {}", skipped.unwrap_or_default()));
        return Ok(ExitCode::from(NOTHING_DONE));
    };
    let here = std::env::current_dir()?;
    let ledger = arguments.ledger.then(|| Ledger::find(&here)).transpose()?;
    let recorded = ledger.map(|ledger| ledger.begin(CAMPAIGN, arguments.first));
    let mut tallies: BTreeMap<String, Tally> = BTreeMap::new();
    for call in arguments.first..=arguments.last {
        let mut case = Case::prepare(&mounted, call)?;
        let CaseResult { kind, acknowledged, sent_after, verdict } = case.run()?;
        tallies.entry(kind).or_default().add(&Tally {
            cases: 1,
            acknowledged,
            judged: sent_after.is_some().into(),
            sent_after: sent_after.unwrap_or(0),
            wrong: verdict.is_err().into(),
        });
        if let Err(error) = verdict {
            say(&format!("sync {call}: {error:#}"));
        }
        if call % PROGRESS_EVERY == 0 {
            say(&format!("{call} of {} syncs", arguments.last));
        }
    }
    let sum = report(&tallies);
    if let Some(run) = recorded {
        // Only failed syncs of the journal count as faults.
        let operations = sum.acknowledged;
        let violations = sum.wrong;
        run.end(Figures { cases: sum.cases, faults: sum.judged, operations, violations })?;
    }
    ensure!(sum.judged > 0, "all calls that failed were of the store: nobody counts on these");
    Ok(if sum.wrong == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn report(tallies: &BTreeMap<String, Tally>) -> Tally {
    say("                                              of a sync that clients count on:");
    say(
        "the sync that failed      cases  acknowledged  judged  sent after  went on, lost, or told nothing",
    );
    let line = |name: &str, tally: &Tally| {
        let Tally { cases, acknowledged, judged, sent_after, wrong } = tally;
        let counted = format!("{judged:>8}{sent_after:>12}");
        say(&format!("{name:<24}{cases:>7}{acknowledged:>14}{counted}{wrong:>32}"));
    };
    let mut sum = Tally::default();
    for (kind, tally) in tallies {
        line(kind, tally);
        sum.add(tally);
    }
    line("all", &sum);
    say(&format!("of them syncs of the store, or none      {:>8}", sum.cases - sum.judged));
    sum
}

impl FailedSync {
    /// Whether replies depend on the sync. The data of the store is in the journal as well, so a failed sync there only has to
    /// end the node.
    fn is_counted_on(&self) -> bool {
        !self.path.contains("/store/") && !self.path.contains("/archive")
    }

    fn sent_after<'a>(&self, ops: &'a [Op]) -> impl Iterator<Item = &'a Op> {
        let after = self.at + CLOCKS_APART;
        ops.iter().filter(move |op| op.call > after)
    }
}

/// A cluster of one node, and the sync that fails.
struct Case<'a> {
    cluster: Cluster,
    mounted: &'a Mounted,
    data: PathBuf,
    call: u64,
}

impl<'a> Case<'a> {
    fn prepare(mounted: &'a Mounted, call: u64) -> Result<Self> {
        let extra = EXTRA.to_owned();
        let cluster = Cluster::prepare(&Options { shards: 3, extra, ..Options::one_node() })?;
        let data = mounted.dir().join(format!("data-{call}"));
        let named = format!("{data:?}");
        edit(&cluster.nodes[0].file, |text| text.replace("\"node-1\"", &named))?;
        Ok(Self { cluster, mounted, data, call })
    }

    fn trace(&self) -> PathBuf {
        self.cluster.dir().join("trace")
    }

    /// Lets the sync fail under load, and checks the data after a power cut.
    fn run(&mut self) -> Result<CaseResult> {
        let inject = format!("inject=fdatasync,fsync:error=EIO:when={}", self.call);
        let trace = self.trace().display().to_string();
        let strace = ["strace", "-f", "-qq", "--seccomp-bpf", "-ttt", "-y", "-o", &trace];
        let calls = ["-e", "trace=fdatasync,fsync", "-e", &inject];
        let node = &mut self.cluster.nodes[0];
        node.run_under(&[&strace[..], &calls].concat());
        let plan = Plan {
            addresses: vec![node.resp()],
            round: self.call,
            writers: WRITERS,
            sizes: BYTES_MAX.into(),
            pause: WRITER_PAUSE,
            ..Plan::default()
        };
        node.start()?;
        let writers = Writers::start(&plan);
        let ended = node.wait_end(HANG_LIMIT);
        let said = node.own_line();
        node.kill();
        self.mounted.cut()?;
        let ops = writers.finish()?;
        self.mounted.mount_again()?;
        let failed = first_failed(&self.trace())?;
        let path = failed.as_ref().map_or("", |failed| failed.path.as_str());
        let kind = self.kind(path);
        let counted_on = failed.as_ref().filter(|failed| failed.is_counted_on());
        let sent_after = counted_on.map(|failed| failed.sent_after(&ops).count() as u64);
        let verdict = self.judge(&ops, failed.as_ref(), ended, &said);
        let verdict = verdict.with_context(|| format!("{path} (the node said: {said})"));
        self.cluster.nodes[0].kill();
        match std::fs::remove_dir_all(&self.data) {
            // The very first sync is that of the directory itself.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
            removed => removed.context("the data of a case")?,
        }
        Ok(CaseResult { kind, acknowledged: writers::acknowledged(&ops), sent_after, verdict })
    }

    /// Kind of a file: the first two names of its path below the data directory.
    fn kind(&self, path: &str) -> String {
        let within = path.strip_prefix(&*self.data.to_string_lossy());
        let parts = within.map(|within| within.split('/').skip(1).collect::<Vec<_>>());
        match parts.as_deref() {
            None => "directory above".to_owned(),
            Some([]) => "data directory".to_owned(),
            Some([file]) => (*file).to_owned(),
            Some(["journal", ..]) => "journal/*".to_owned(),
            Some(["archive", ..]) => "archive/*".to_owned(),
            Some(["store", file, ..]) if file.starts_with("snap.") => "store/snap.*".to_owned(),
            Some([dir, file, ..]) => format!("{dir}/{file}"),
        }
    }

    fn judge(
        &mut self,
        ops: &[Op],
        failed: Option<&FailedSync>,
        ended: Result<Option<i32>>,
        said: &str,
    ) -> Result<()> {
        let failed = failed.context("no sync failed")?;
        let code = ended.context("it went on")?;
        ensure!(code == Some(MACHINE), "exit code {code:?}, not {MACHINE}");
        ensure!(said.contains("sync"), "it doesn't say what failed");
        if failed.is_counted_on() {
            let done =
                |op: &&Op| matches!(&op.what, OpKind::Add { outcome, .. } if outcome.is_done());
            let late = failed.sent_after(ops).filter(done).count();
            ensure!(late == 0, "{late} appends that were sent after it were acknowledged");
        }
        let node = &mut self.cluster.nodes[0];
        node.run_under(&[]);
        node.start()?;
        node.wait_ready(HANG_LIMIT)?;
        let entries = writers::read_all(&node.resp(), self.call, BYTES_MAX, HANG_LIMIT)?;
        writers::check(ops, vec![entries], Vec::new())
    }
}

/// The first sync that strace let fail.
fn first_failed(trace: &Path) -> Result<Option<FailedSync>> {
    let text = std::fs::read_to_string(trace).context("strace's file")?;
    let lines: Vec<&str> = text.lines().collect();
    let Some(index) = lines.iter().position(|line| line.contains("(INJECTED)")) else {
        return Ok(None);
    };
    let mut line = lines[index];
    if line.contains("resumed>") {
        // Calls of other threads may be listed between its two halves.
        let thread = line.split(' ').next().unwrap_or_default();
        let begun = lines[..index].iter().rev().find(|line| line.starts_with(thread));
        line = begun.context("a call that begins")?;
    }
    let time = line.split_whitespace().nth(1).and_then(|word| word.parse::<f64>().ok());
    let path = line.split_once('<').and_then(|(_, rest)| rest.split_once('>'));
    let (Some(time), Some((path, _))) = (time, path) else { bail!("strace says: {line}") };
    let since = Duration::from_millis(base::SystemClock.wall_ms());
    let at = wait::now().saturating_sub(since.saturating_sub(Duration::from_secs_f64(time)));
    Ok(Some(FailedSync { at, path: path.to_owned() }))
}
