//! Starts nodes with damaged files: one node against two intact peers, or all three nodes with damage. After each case
//! all entries are read and compared.

mod all_nodes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::chaos::PANICKED;
use crate::cluster::{Cluster, Node, Options};
use crate::timeouts::HANG_LIMIT;
use crate::wait;
use crate::writers::{self, Plan, Writers, WrongBytes};
use anyhow::{Context, Result, bail, ensure};
use base::{Entropy, SeededEntropy};
use checker::history::{Op, ReadEntry};
use tempfile::TempDir;

use all_nodes::Required;

use crate::damage::dump::{self, Comparison};
use crate::damage::files::{self, ARCHIVE_FILE, DAMAGES, Damage, DamagedFile};
use crate::damage::named;
use crate::damage::say;

const NODES: usize = 3;
/// The node that is damaged in cases with a single one.
const VICTIM: usize = 2;
/// Small limits, for several segments, checkpoints and files of the archive, and fast copies.
const EXTRA: &str = "[checkpoint]\ndirty_bytes = \"64KiB\"\n[journal]\nsegment_bytes = \"1MiB\"\n\
                     ballast_bytes = \"1MiB\"\nkept_bytes = \"2MiB\"\n[limits]\n\
                     disk_free_min = \"64MiB\"\nrequest_timeout_ms = 10000\n\
                     [archive]\nafter_bytes = \"1MiB\"\n";
pub(crate) const BYTES_MAX: u64 = 20_000;
/// The round of entries that is written first and never changes.
const FIRST_ROUND: u64 = 1;
const FIRST_APPENDS: u64 = 600;
/// Appends before each case, so that older copies of files differ.
const CASE_APPENDS: u64 = 40;
/// A damaged node with intact peers is ready or has ended within this.
const DECIDE_WAIT: Duration = Duration::from_secs(60);
/// Exit code of a node with damaged data.
const UNTRUSTED: i32 = 2;
/// Advice in the last message of a node that refuses to start, one of which must be there.
const ADVICE: [&str; 4] =
    ["weir node replace", "put the file back", "use the newer one", "start again"];
/// Most starts of a node whose message says to start it again.
const STARTS_MAX: u32 = 3;
/// A node that finds damage while it runs has ended within this.
const END_WAIT: Duration = Duration::from_secs(5);
/// Interval of checks for ended nodes while replicas should become equal.
const EQUAL_CHECK_EVERY: Duration = Duration::from_secs(1);
/// Words in the log of a node that repairs itself.
const REPAIRS: [&str; 3] = ["set aside", "is refilled", "damaged"];

/// Entries that were written are missing.
#[derive(Debug, thiserror::Error)]
enum Lost {
    #[error("entries are lost: node {node} returns round {round} changed")]
    Round { node: usize, round: u64 },
    #[error("entries are lost: no node returns all of them; {logs}")]
    Everywhere { logs: String },
}

/// The result of a case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    /// The damage had no effect.
    Harmless,
    /// The node found the damage and restored its data from its peers.
    Repaired,
    /// The node did not start.
    Refused,
    /// The node waits for data that no peer has.
    Waits,
    /// A promise was broken.
    Violated,
}

/// The entries of each stream, as read through a node.
type Entries = Vec<Vec<ReadEntry>>;

pub(crate) type Tallies = BTreeMap<(String, Outcome), u64>;

/// A damaged file, and the comparison of a copy of its directory with the intact one.
struct Case {
    file: DamagedFile,
    found: Comparison,
}

/// The cluster with the entries that it must have.
pub(crate) struct OnlineTest {
    cluster: Cluster,
    scratch: TempDir,
    round: u64,
    first: Entries,
    /// Cases with three damaged nodes, by what was required of the cluster.
    required: BTreeMap<(String, Required), u64>,
}

impl OnlineTest {
    /// Starts a cluster, writes entries, and keeps an older copy of each node's directory.
    pub(crate) fn make() -> Result<Self> {
        let options = Options { shards: 3, extra: EXTRA.to_owned(), ..Options::default() };
        let cluster = Cluster::start(&options)?;
        // Copies are kept in memory if possible, since the disk does not matter here.
        let in_memory = Path::new("/dev/shm");
        let scratch = if in_memory.is_dir() { in_memory.to_owned() } else { std::env::temp_dir() };
        let scratch = tempfile::Builder::new().prefix("weir-damage-").tempdir_in(scratch)?;
        let required = BTreeMap::new();
        let mut test = Self { cluster, scratch, round: FIRST_ROUND, first: Vec::new(), required };
        test.first = test.write(FIRST_APPENDS)?;
        test.cluster.stop()?;
        for node in 0..NODES {
            files::copy_dir(&test.cluster.data_dir(node), &test.old(node))?;
        }
        test.start_all()?;
        test.write(FIRST_APPENDS)?;
        test.cluster.stop()?;
        Ok(test)
    }

    pub(crate) fn scratch(&self) -> &Path {
        self.scratch.path()
    }

    /// The data directory of the victim, which must not run.
    pub(crate) fn victim(&self) -> PathBuf {
        self.cluster.data_dir(VICTIM)
    }

    /// The older copy of a node's directory.
    fn old(&self, node: usize) -> PathBuf {
        self.scratch.path().join(format!("old-{node}"))
    }

    pub(crate) fn victims_old(&self) -> PathBuf {
        self.old(VICTIM)
    }

    fn whole(&self, node: usize) -> PathBuf {
        self.scratch.path().join(format!("whole-{node}"))
    }

    /// Starts all stopped nodes. A node whose message says to start it again is started again, as a supervisor would: it may
    /// find damage of an earlier case late.
    pub(crate) fn start_all(&mut self) -> Result<()> {
        let mut left = STARTS_MAX;
        loop {
            for node in &mut self.cluster.nodes {
                if !node.is_running() {
                    node.start()?;
                }
            }
            left -= 1;
            let ready = self.cluster.wait_ready(HANG_LIMIT).and_then(|()| {
                ensure!(self.all_run(), "a node ended: {}", self.cluster.describe());
                Ok(())
            });
            match ready {
                Err(error) if left > 0 && self.is_to_start_again(&error) => {}
                done => return done,
            }
        }
    }

    /// Whether an error comes from a node that has ended and says to start it again. Wrong or missing entries are an error in
    /// any case.
    fn is_to_start_again(&mut self, error: &anyhow::Error) -> bool {
        if error.is::<WrongBytes>() || error.is::<Lost>() {
            return false;
        }
        let ended = |node: &mut Node| !node.is_running() && node.own_line().contains("start again");
        let any_ended = || self.cluster.nodes.iter_mut().any(ended);
        wait::until_true("a node to end and say so", END_WAIT, any_ended).is_ok()
    }

    /// Runs a round of appends through all nodes and checks it. If a node ends meanwhile and says to start it again, another
    /// round follows. Returns the entries.
    fn write(&mut self, appends: u64) -> Result<Entries> {
        let (ops, entries) = match self.try_write(appends) {
            Err(error) if self.is_to_start_again(&error) => {
                self.round += 1;
                self.start_all()?;
                self.try_write(appends)?
            }
            done => done?,
        };
        writers::check(&ops, entries.clone(), Vec::new())?;
        self.round += 1;
        entries.into_iter().next().context("a node's answers")
    }

    /// Runs a round of appends through all nodes. Returns its history, and the entries as read through each node.
    fn try_write(&mut self, appends: u64) -> Result<(Vec<Op>, Vec<Entries>)> {
        let addresses = self.cluster.nodes.iter().map(|node| node.resp()).collect();
        let plan =
            Plan { addresses, round: self.round, sizes: BYTES_MAX.into(), ..Plan::default() };
        let writers = Writers::start(&plan);
        writers.wait_more(appends, HANG_LIMIT)?;
        let ops = writers.finish()?;
        self.wait_equal()?;
        let read = |node: usize| self.read(node, self.round);
        let entries = (0..NODES).map(read).collect::<Result<Vec<_>>>()?;
        Ok((ops, entries))
    }

    /// Waits until the replicas are equal. Ends early if a node has ended.
    fn wait_equal(&mut self) -> Result<()> {
        let end = wait::now() + HANG_LIMIT;
        loop {
            match self.cluster.wait_equal(EQUAL_CHECK_EVERY) {
                Err(_) if self.all_run() && wait::now() < end => {}
                done => return done.with_context(|| self.cluster.describe()),
            }
        }
    }

    fn all_run(&mut self) -> bool {
        self.cluster.nodes.iter_mut().all(Node::is_running)
    }

    fn read(&self, node: usize, round: u64) -> Result<Entries> {
        writers::read_all(&self.cluster.nodes[node].resp(), round, BYTES_MAX, HANG_LIMIT)
    }

    /// Runs a case with one damaged file of one node and two intact peers.
    pub(crate) fn damage_one_node(
        &mut self,
        entropy: &SeededEntropy,
        tallies: &mut Tallies,
    ) -> Result<()> {
        let last = self.write(CASE_APPENDS)?;
        if entropy.below(2) == 0 {
            self.cluster.nodes[VICTIM].kill();
        } else {
            self.cluster.nodes[VICTIM].stop()?;
        }
        files::copy_dir(&self.victim(), &self.whole(VICTIM))?;
        let Some(file) = self.damage_file(VICTIM, &[], entropy)? else { return self.start_all() };
        let case = self.case(VICTIM, file)?;
        let verdict = match self.check_one(&case, &last) {
            Err(error) if self.is_to_start_again(&error) => self.check_one(&case, &last),
            done => done,
        };
        let outcome = verdict.unwrap_or_else(|error| {
            say(&format!("WRONG: {}: {error:#}", case.file));
            Outcome::Violated
        });
        // What nobody has read is not repaired before the next scrub, and would count for later cases.
        if case.file.target.kind == ARCHIVE_FILE {
            case.file.undo()?;
        }
        let name = case.name();
        *tallies.entry((name, outcome.clone())).or_default() += 1;
        if !matches!(outcome, Outcome::Harmless | Outcome::Repaired) {
            self.cluster.nodes[VICTIM].kill();
            files::copy_dir(&self.whole(VICTIM), &self.victim())?;
        }
        self.start_all().context("as it was before the damage")?;
        let whole = self.whole(VICTIM);
        let old = self.old(VICTIM);
        std::fs::remove_dir_all(&old)?;
        Ok(std::fs::rename(whole, old)?)
    }

    /// Damages a file of a node whose kind is not in `taken`.
    fn damage_file(
        &self,
        node: usize,
        taken: &[String],
        entropy: &SeededEntropy,
    ) -> Result<Option<DamagedFile>> {
        let dir = self.cluster.data_dir(node);
        let files = files::targets(&dir)?;
        for _ in 0..100 {
            let Some(target) = files::choose(&files, entropy) else { break };
            if taken.contains(&target.kind) {
                continue;
            }
            let draw = usize::try_from(entropy.below(8)).expect("few");
            let damage = DAMAGES.get(draw).copied().unwrap_or(Damage::Flip);
            let old = self.old(node).join(target.path.strip_prefix(&dir)?);
            if let Some(file) = files::damage(target, damage, Some(&old), entropy)? {
                return Ok(Some(file));
            }
        }
        Ok(None)
    }

    /// Compares copies of a node's directory before and after the damage.
    fn case(&self, node: usize, file: DamagedFile) -> Result<Case> {
        let copy = self.scratch.path().join("copy");
        files::copy_dir(&self.whole(node), &copy)?;
        let whole = dump::dump(&copy).context("a directory before any damage")?;
        files::copy_dir(&self.cluster.data_dir(node), &copy)?;
        let found = dump::compare(&whole, &dump::dump(&copy));
        Ok(Case { file, found })
    }

    /// Starts the victim and checks its behaviour; `last` is the newest round.
    fn check_one(&mut self, case: &Case, last: &[Vec<ReadEntry>]) -> Result<Outcome> {
        let node = &mut self.cluster.nodes[VICTIM];
        let log_start = node.log_text().len();
        node.start()?;
        let outcome =
            self.decided(VICTIM, log_start, crate::timeouts::bound(DECIDE_WAIT), Some(case))?;
        match outcome {
            Outcome::Harmless | Outcome::Repaired => {
                self.same(VICTIM, FIRST_ROUND, &self.first)?;
                self.same(VICTIM, self.round - 1, last)?;
                self.wait_equal()?;
            }
            Outcome::Waits => {
                bail!("neither ready nor ended: {}", self.cluster.nodes[VICTIM].log_end())
            }
            Outcome::Refused | Outcome::Violated => {}
        }
        Ok(outcome)
    }

    /// Waits until a started node is ready or has ended, and checks its messages. Its log had `log_start` bytes before the start.
    fn decided(
        &mut self,
        index: usize,
        log_start: usize,
        limit: Duration,
        case: Option<&Case>,
    ) -> Result<Outcome> {
        let dir = self.cluster.data_dir(index);
        let node = &mut self.cluster.nodes[index];
        let is_ready = wait::until("a decision", limit, || match node.ready() {
            Ok(()) => Ok(true),
            Err(_) if !node.is_running() => Ok(false),
            Err(why) => Err(why),
        });
        let text = node.log_text();
        let new_log = text.get(log_start..).unwrap_or_default();
        match is_ready {
            Err(_) => Ok(Outcome::Waits),
            Ok(true) if REPAIRS.iter().any(|word| new_log.contains(word)) => {
                case.map_or(Ok(()), |case| case.is_named_where_repaired(&dir, new_log))?;
                Ok(Outcome::Repaired)
            }
            Ok(true) => Ok(Outcome::Harmless),
            Ok(false) => {
                let code = node.wait_end(HANG_LIMIT)?;
                let line = node.own_line();
                ensure!(code == Some(UNTRUSTED), "exit code {code:?}: {line}");
                ensure!(!line.contains(PANICKED), "{line}");
                ensure!(line.contains(&dir.display().to_string()), "it names no place: {line}");
                // A node that asks for another start may have found damage of an earlier case in its store.
                let asks_for_restart = line.contains("start again");
                let case = case.filter(|case| !asks_for_restart || case.is_of_store());
                case.map_or(Ok(()), |case| case.is_named_where_refused(&dir, &line))?;
                let helps = ADVICE.iter().any(|words| line.contains(words));
                ensure!(helps, "it doesn't say what to do: {line}");
                Ok(Outcome::Refused)
            }
        }
    }

    fn same(&self, node: usize, round: u64, expected: &[Vec<ReadEntry>]) -> Result<()> {
        let found = self.read(node, round)?;
        ensure!(found == expected, Lost::Round { node: node + 1, round });
        Ok(())
    }
}

impl Case {
    /// Name in the table.
    fn name(&self) -> String {
        format!("{}, {:?}", self.file.target.kind, self.file.damage)
    }

    fn is_of_store(&self) -> bool {
        self.file.target.kind.starts_with("store/")
    }

    /// Shards need not be named, since a node ends at the first damage that it finds.
    fn is_named_where_refused(&self, dir: &Path, line: &str) -> Result<()> {
        let unnamed = named::missing(dir, &self.file.target, &BTreeSet::new(), line);
        unnamed.map_or(Ok(()), |why| bail!("{why}: {line}"))
    }

    /// Only damage to the store is repaired; if another file was damaged, the repair belongs to an earlier case. Shards with an
    /// older checkpoint need no repair if their log continues from there.
    fn is_named_where_repaired(&self, dir: &Path, new_log: &str) -> Result<()> {
        if !self.is_of_store() {
            return Ok(());
        }
        let unnamed = named::missing(dir, &self.file.target, &self.found.damaged, new_log);
        unnamed.map_or(Ok(()), |why| bail!("{why}: {new_log}"))
    }
}

/// Prints the table.
pub(crate) fn report(test: &OnlineTest, tallies: &Tallies) {
    say("\na node started, two whole peers; or all three damaged                      cases");
    for ((name, outcome), count) in tallies {
        let outcome = format!("{outcome:?}").to_lowercase();
        say(&format!("{name:<48}{outcome:<26}{count:>6}"));
    }
    for ((mode, required), count) in &test.required {
        say(&format!("{mode:<48}{:<26}{count:>6}", required.to_string()));
    }
}
