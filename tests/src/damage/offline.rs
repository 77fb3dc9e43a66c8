//! Damages files of a stopped node one by one. `weir verify` must find each, and the directory must then open with the written
//! data or be refused. No node is started, so there can be thousands of cases.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::cluster::weir;
use crate::program::Program;
use crate::{timeouts, wait};
use anyhow::{Context, Result, ensure};
use base::SeededEntropy;

use crate::damage::dump::{self, Dump, Opened};
use crate::damage::files::{self, Damage, DamagedFile, Target};
use crate::damage::named;
use crate::damage::say;

/// Interval of progress lines.
const PROGRESS_EVERY: Duration = Duration::from_secs(15);
/// `weir verify` has ended within this. If damage sends it into an endless loop, it can fill the memory in minutes.
const VERIFY_WAIT: Duration = Duration::from_secs(20);

/// Results for one kind of damage.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) cases: u64,
    found: u64,
    opened: BTreeMap<Opened, u64>,
    /// Cases that `weir verify` did not find, or whose message names neither file nor shard.
    missed: u64,
}

pub(crate) type Tallies = BTreeMap<(String, Damage), Tally>;

/// A copy of a node's directory, an older copy, and the data in it.
pub(crate) struct OfflineTest {
    dir: PathBuf,
    old: PathBuf,
    opened: PathBuf,
    whole: Dump,
}

impl OfflineTest {
    /// Copies a stopped node's directory `from`; `old` is an older copy of it.
    pub(crate) fn new(from: &Path, old: &Path, scratch: &Path) -> Result<Self> {
        let dir = scratch.join("damaged");
        let opened = scratch.join("opened");
        files::copy_dir(from, &dir)?;
        files::copy_dir(from, &opened)?;
        let whole = dump::dump(&opened).context("the directory before any damage")?;
        let (code, message) = verify(&dir, scratch)?;
        ensure!(code == Some(0), "before any damage: {message}");
        Ok(Self { dir, old: old.to_owned(), opened, whole })
    }

    /// Runs this many cases.
    pub(crate) fn run(
        &self,
        cases: u64,
        damage: Damage,
        entropy: &SeededEntropy,
        tallies: &mut Tallies,
    ) -> Result<()> {
        let mut files = files::targets(&self.dir)?;
        // Files that have not changed since the older copy are left out.
        let differs = |target: &Target| {
            let within = target.path.strip_prefix(&self.dir).unwrap_or(&target.path);
            let old = std::fs::read(self.old.join(within));
            old.is_ok_and(|old| std::fs::read(&target.path).is_ok_and(|now| now != old))
        };
        files.retain(|target| damage != Damage::Old || differs(target));
        let mut reported = wait::now();
        let mut done = 0;
        // Some choices change nothing and are repeated, so the attempts are bounded.
        for _ in 0..cases * 20 {
            if done == cases {
                break;
            }
            let Some(target) = files::choose(&files, entropy) else { break };
            let within = target.path.strip_prefix(&self.dir).context("a file of the copy")?;
            let old = self.old.join(within);
            let Some(file) = files::damage(target, damage, Some(&old), entropy)? else {
                continue;
            };
            done += 1;
            let tally = tallies.entry((target.kind.clone(), damage)).or_default();
            self.judge(&file, tally)?;
            file.undo()?;
            if wait::now() - reported >= PROGRESS_EVERY {
                reported = wait::now();
                say(&format!("{damage:?}: {done} of {cases} verified and opened"));
            }
        }
        Ok(())
    }

    fn judge(&self, file: &DamagedFile, tally: &mut Tally) -> Result<()> {
        let scratch = self.dir.parent().context("the scratch directory")?;
        let (code, message) = verify(&self.dir, scratch).with_context(|| file.to_string())?;
        files::copy_dir(&self.dir, &self.opened)?;
        let found = dump::dump(&self.opened);
        let compared = dump::compare(&self.whole, &found);
        let opened = compared.opened;
        tally.cases += 1;
        tally.found += u64::from(code != Some(0));
        *tally.opened.entry(opened).or_default() += 1;
        // A difference that `weir verify` does not find would need several older files that match each other, which damage to
        // a single file can not cause.
        let unseen = code == Some(0) && opened != Opened::Same;
        let unnamed = match code {
            Some(0) => None,
            _ => named::missing(&self.dir, &file.target, &compared.affected, &message),
        };
        if unseen || unnamed.is_some() || !matches!(code, Some(0..=2)) || opened == Opened::Wrong {
            tally.missed += u64::from(opened != Opened::Wrong);
            let error = found.err().map(|error| format!("{error:#}")).unwrap_or_default();
            let unnamed = unnamed.unwrap_or_default();
            say(&format!(
                "WRONG: {file}: {opened:?} {error}; {unnamed}; verify: {code:?} {message}"
            ));
        }
        Ok(())
    }
}

impl Tally {
    /// Number of cases that broke a promise.
    pub(crate) fn violations(&self) -> u64 {
        self.missed + self.of(Opened::Wrong)
    }

    fn of(&self, opened: Opened) -> u64 {
        self.opened.get(&opened).copied().unwrap_or_default()
    }
}

fn verify(dir: &Path, scratch: &Path) -> Result<(Option<i32>, String)> {
    let mut command = Command::new(weir()?);
    command.arg("verify").arg(dir).arg("--scratch").arg(scratch);
    let mut program = Program::start(command, scratch.join("verify.txt"));
    let status =
        program.wait_for_exit(timeouts::bound(VERIFY_WAIT)).context("`weir verify` did not end")?;
    Ok((status.code(), program.output()))
}

/// Prints the table.
pub(crate) fn report(tallies: &Tallies) {
    say(
        "\nat rest, `weir verify` and opened     cases   found refused  damaged   older shorter harmless   wrong unfound",
    );
    let line = |name: &str, tally: &Tally| {
        let of = |opened| tally.of(opened);
        say(&format!(
            "{name:<36}{:>7}{:>8}{:>8}{:>9}{:>8}{:>8}{:>9}{:>8}{:>8}",
            tally.cases,
            tally.found,
            of(Opened::Refused),
            of(Opened::ShardDamaged),
            of(Opened::Older),
            of(Opened::Shorter),
            of(Opened::Same),
            of(Opened::Wrong),
            tally.missed,
        ));
    };
    for ((kind, damage), tally) in tallies {
        line(&format!("{kind}, {damage:?}"), tally);
    }
}
