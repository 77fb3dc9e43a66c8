//! Power cuts in software: a process writes to a loop-mounted file system, which is shut down without writing anything
//! back and mounted again. What is left must contain everything that was acknowledged.
//!
//! ```text
//! parent (another file system)     child (the file system that is cut)
//!   spawns          ->               churns; reports each acknowledgement through a pipe
//!   cuts, kills, mounts again
//!   spawns          ->               recovers, compares, reports what there is
//!   and so on with the same data
//! ```

mod activity;
mod churn;
mod cluster;
mod data_dir;
mod expect;
mod failing;
mod model;
mod recover;
mod rounds;

use std::fs::File;
use std::io::{BufReader, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, ExitCode, Stdio};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use base::{Entropy, SeededEntropy};
use rustix::process::{Pid, Signal, kill_process};

use crate::mounted::{Mounted, ROOMY_BYTES, Skipped};
use crate::skips::NOTHING_DONE;
use cluster::ensure_written;
use expect::{Expectation, Line, take_lines};

/// Cut the power under journal and store, or under whole clusters, and compare what is left with what was acknowledged
#[derive(clap::Args)]
pub struct Arguments {
    #[command(subcommand)]
    role: Role,
}

#[derive(clap::Subcommand)]
enum Role {
    /// Cut the power under journal and store in one process.
    Run(RunArguments),
    /// Cut the power under clusters of real nodes.
    Cluster(cluster::ClusterArguments),
    /// Let syncs of real nodes fail.
    Failing(failing::FailingArguments),
    /// The child of `run` that writes until it is killed.
    #[command(hide = true)]
    Churn {
        dir: PathBuf,
        seed: u64,
        #[arg(action = clap::ArgAction::Set)]
        control: bool,
    },
    /// The child of `run` that recovers, and compares with the expectation on its input.
    #[command(hide = true)]
    Recover { dir: PathBuf },
}

#[derive(clap::Args)]
struct RunArguments {
    /// Directory for images and mount points
    dir: PathBuf,
    /// Power cuts on each file system
    #[arg(long, default_value_t = 100)]
    cuts: u64,
    /// File systems
    #[arg(long, value_delimiter = ',', default_value = "ext4,xfs")]
    fs: Vec<String>,
    /// Seed of the workload; the moments of the cuts still vary
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Disable the journal's syncs and expect losses, to prove that the test can fail
    #[arg(long)]
    control: bool,
}

/// Results on one file system.
#[derive(Debug, Default)]
struct Verdict {
    cuts: u64,
    entries: u64,
    checkpoints: u64,
    votes: u64,
    failures: Vec<String>,
}

/// Runs the campaign. The exit code is 0 if nothing was lost, and [`NOTHING_DONE`] if the machine allows no power cuts.
pub fn run(arguments: Arguments) -> ExitCode {
    match arguments.role.play() {
        Ok(code) => code,
        Err(error) => {
            say(&format!("power-cut: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

impl Role {
    fn play(self) -> Result<ExitCode> {
        match self {
            Role::Run(arguments) => run_cuts(&arguments),
            Role::Failing(arguments) => failing::run(&arguments),
            Role::Cluster(arguments) => cluster::run(&arguments),
            Role::Churn { dir, seed, control } => {
                let Err(error) = churn::churn(&dir, seed, control);
                let _ = writeln!(std::io::stderr(), "churn: {error:#}");
                Ok(ExitCode::from(churn::FAILED))
            }
            Role::Recover { dir } => {
                let mut expected = String::new();
                std::io::stdin().read_to_string(&mut expected)?;
                let lines = recover::recover(&dir, &Expectation::parse(&expected)?)?;
                let mut out = std::io::stdout().lock();
                lines.iter().try_for_each(|line| writeln!(out, "{line}"))?;
                Ok(ExitCode::SUCCESS)
            }
        }
    }
}

fn run_cuts(arguments: &RunArguments) -> Result<ExitCode> {
    let mut good = true;
    let mut skipped = 0;
    for fs in &arguments.fs {
        let image = arguments.dir.join(format!("{fs}.image"));
        let mounted = match Mounted::make(fs, ROOMY_BYTES, &image, &arguments.dir.join(fs))? {
            Ok(mounted) => mounted,
            Err(Skipped(why)) => {
                say(&format!("SKIPPED: power cuts on {fs}: {why}"));
                skipped += 1;
                continue;
            }
        };
        let verdict = cut_often(arguments, &mounted)?;
        good &= report(fs, &verdict, arguments.control);
        drop(mounted);
        std::fs::remove_file(&image)?;
    }
    say(&format!("file systems skipped: {skipped}"));
    Ok(if !good {
        ExitCode::FAILURE
    } else if skipped == arguments.fs.len() {
        ExitCode::from(NOTHING_DONE)
    } else {
        ExitCode::SUCCESS
    })
}

fn report(fs: &str, verdict: &Verdict, control: bool) -> bool {
    let Verdict { cuts, entries, checkpoints, votes, failures } = verdict;
    say(&format!(
        "{fs}: {cuts} cuts, acknowledged: {entries} entries, {checkpoints} checkpoints, \
         {votes} votes; {} times something was lost or did not open",
        failures.len()
    ));
    failures.iter().for_each(|failure| say(&format!("  {failure}")));
    let written =
        [*entries, *checkpoints].into_iter().try_for_each(|count| ensure_written(count).map(drop));
    if let Err(error) = &written {
        say(&format!("  {error}"));
    }
    written.is_ok() && failures.is_empty() != control
}

/// Cuts the power of one file system many times, always with the same data.
fn cut_often(arguments: &RunArguments, mounted: &Mounted) -> Result<Verdict> {
    let entropy = SeededEntropy::new(arguments.seed);
    let mut verdict = Verdict::default();
    let mut expected = Expectation::default();
    for number in 0..arguments.cuts {
        let data = mounted.dir().join(format!("data-{}", verdict.failures.len()));
        let acknowledged = churn_and_cut(arguments, mounted, &data, &entropy, expected)?;
        verdict.cuts += 1;
        verdict.entries += acknowledged.entries;
        verdict.checkpoints += acknowledged.checkpoints;
        verdict.votes += acknowledged.votes;
        expected = match recovered(&data, &acknowledged.expectation) {
            Ok(expected) => expected,
            Err(error) => {
                verdict.failures.push(format!("cut {number}: {error:#}"));
                Expectation::default()
            }
        };
        if (number + 1) % 10 == 0 {
            let done = number + 1;
            let all = arguments.cuts;
            let name = mounted.dir().file_name().unwrap_or_default().display();
            say(&format!("{name}: {done} of {all} cuts"));
        }
    }
    Ok(verdict)
}

/// What a child acknowledged until the cut.
#[derive(Default)]
struct Acknowledgements {
    expectation: Expectation,
    ready: bool,
    entries: u64,
    checkpoints: u64,
    votes: u64,
}

impl Acknowledgements {
    fn take(&mut self, line: Line) {
        match line {
            Line::Ready => self.ready = true,
            Line::Entry { .. } => self.entries += 1,
            Line::Checkpoint { .. } => self.checkpoints += 1,
            Line::Vote { .. } => self.votes += 1,
            Line::Cancelled { .. } | Line::Truncated { .. } => {}
        }
        self.expectation.take(line);
    }
}

fn churn_and_cut(
    arguments: &RunArguments,
    mounted: &Mounted,
    data: &Path,
    entropy: &SeededEntropy,
    expectation: Expectation,
) -> Result<Acknowledgements> {
    let seed = entropy.next_u64().to_string();
    let control = arguments.control.to_string();
    let said = arguments.dir.join("churn.stderr");
    let mut child = role("churn", data, &[&seed, &control])
        .stdout(Stdio::piped())
        .stderr(File::create(&said)?)
        .spawn()?;
    let acknowledged =
        Arc::new(Mutex::new(Acknowledgements { expectation, ..Acknowledgements::default() }));
    let out = child.stdout.take().context("the child's pipe")?;
    let reader = listen(BufReader::new(out), Arc::clone(&acknowledged));
    // One of six cuts hits the child while it creates or opens journal and store.
    let (ready, wait_ms) = match entropy.below(6) {
        0 => (Ok(()), entropy.below(400)),
        _ => (wait_until_ready(&mut child, &acknowledged), 100 + entropy.below(2_400)),
    };
    let cut = ready.and_then(|()| {
        std::thread::sleep(Duration::from_millis(wait_ms));
        // A child that has ended by now met an error. Errors after the cut are expected, since not all threads stop at once.
        ensure!(child.try_wait()?.is_none(), "the child ended before the cut: {}", text(&said));
        // The child is paused before the cut: otherwise it might acknowledge syncs that the file system reports as done while
        // it shuts down.
        stop(&child)?;
        mounted.cut()
    });
    // This ends the paused child and its pipe, so that all acknowledgements have been read.
    child.kill()?;
    child.wait()?;
    let listened = reader.join().expect("the reader doesn't panic");
    cut?;
    listened?;
    mounted.mount_again()?;
    let mut acknowledged = acknowledged.lock().unwrap_or_else(PoisonError::into_inner);
    Ok(std::mem::take(&mut *acknowledged))
}

fn stop(child: &Child) -> Result<()> {
    let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
    Ok(kill_process(pid.context("the child's id")?, Signal::STOP)?)
}

fn text(said: &Path) -> String {
    std::fs::read_to_string(said).unwrap_or_default().trim().to_owned()
}

fn listen(
    pipe: BufReader<ChildStdout>,
    acknowledged: Arc<Mutex<Acknowledgements>>,
) -> std::thread::JoinHandle<Result<()>> {
    std::thread::spawn(move || {
        take_lines(pipe, |line| {
            acknowledged.lock().unwrap_or_else(PoisonError::into_inner).take(line)
        })
    })
}

fn wait_until_ready(child: &mut Child, acknowledged: &Mutex<Acknowledgements>) -> Result<()> {
    for _ in 0..6_000 {
        if acknowledged.lock().unwrap_or_else(PoisonError::into_inner).ready {
            return Ok(());
        }
        if child.try_wait()?.is_some() {
            bail!("the child was never ready");
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    bail!("the child was not ready within a minute");
}

/// Recovers after a cut and compares with the expectation. Returns what the next cycle must find.
fn recovered(data: &Path, expected: &Expectation) -> Result<Expectation> {
    let mut child = role("recover", data, &[])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
    let mut input = child.stdin.take().context("the child's input")?;
    input.write_all(expected.to_string().as_bytes())?;
    drop(input);
    let output = child.wait_with_output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        bail!("{}: {} {}", output.status, text.trim(), errors.trim());
    }
    Expectation::parse(&text)
}

fn role(name: &str, data: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("this program has a path"));
    command.args(["power-cut", name]).arg(data).args(arguments);
    command
}

fn say(text: &str) {
    // A closed standard output is ignored, since the exit code carries the verdict, too.
    let _ = writeln!(std::io::stdout(), "{text}");
}
