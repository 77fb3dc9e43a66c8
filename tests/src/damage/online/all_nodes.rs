//! Cases in which each of three nodes has a damaged file: files of three kinds, or files of one kind, damaged at
//! different places. Wrong bytes are never allowed, and entries may be missing only if a majority has lost them.

use std::fmt;
use std::time::Duration;

use crate::timeouts::HANG_LIMIT;
use crate::wait;
use crate::writers::{self, WrongBytes};
use anyhow::{Context, Result, bail, ensure};
use base::{SeededEntropy, ShardId};
use checker::history::ReadEntry;

use super::{
    BYTES_MAX, CASE_APPENDS, Case, Entries, FIRST_ROUND, Lost, NODES, OnlineTest, Outcome, Tallies,
};
use crate::damage::files;
use crate::damage::say;

/// Kinds of cases, in turn: their name, and the kind of file if it is the same on all nodes.
const MODES: [(&str, Option<&str>); 3] = [
    ("three kinds", None),
    (JOURNALS, Some("journal segment")),
    ("three stores", Some("store/db")),
];
/// In these cases no node starts until `weir repair` has restored each journal from the others.
const JOURNALS: &str = "three journals";
/// Time for a node to decide; with three damaged nodes it may wait forever.
const DECIDE_WAIT: Duration = Duration::from_secs(12);
/// Interval of checks for nodes that say to start them again.
const CHECK_EVERY: Duration = Duration::from_millis(500);
/// Files without which a node does not start, whatever else it has.
const OWN: [&str; 3] = ["identity", "witness", "damaged"];

/// What the cluster must return to its clients, given the data that is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Required {
    /// All entries: a majority runs with intact logs, and at least one of these nodes has each shard's state.
    AllEntries,
    /// All entries or no reply: a majority has intact logs, but not all of these nodes run.
    AllOrNoReply,
    /// Entries may be missing, since no majority has an intact log.
    SomeEntries,
}

impl fmt::Display for Required {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AllEntries => "all was required and answered",
            Self::AllOrNoReply => "silence was allowed",
            Self::SomeEntries => "a loss was allowed",
        })
    }
}

impl Required {
    fn of(cases: &[Option<Case>]) -> Self {
        let is_log_whole =
            |case: &&Option<Case>| case.as_ref().is_none_or(|case| case.found.is_log_whole);
        let runs = |case: &&Option<Case>| {
            let kind = |case: &Case| case.file.target.kind.clone();
            is_log_whole(case) && case.as_ref().is_none_or(|it| !OWN.contains(&kind(it).as_str()))
        };
        let has = |case: &Option<Case>, shard: ShardId| {
            case.as_ref().is_none_or(|case| !case.found.affected.contains(&shard))
        };
        let is_majority = |count: usize| count > NODES / 2;
        let running: Vec<_> = cases.iter().filter(runs).collect();
        let mut affected =
            running.iter().filter_map(|case| case.as_ref()).flat_map(|it| &it.found.affected);
        let all_had = affected.all(|shard| running.iter().any(|case| has(case, *shard)));
        if is_majority(running.len()) && all_had {
            Self::AllEntries
        } else if is_majority(cases.iter().filter(is_log_whole).count()) {
            Self::AllOrNoReply
        } else {
            Self::SomeEntries
        }
    }
}

/// The first and the last round of entries.
struct Written<'a> {
    first: &'a Entries,
    last: (u64, &'a Entries),
}

impl OnlineTest {
    /// Runs the case with this number.
    pub(crate) fn damage_all_nodes(
        &mut self,
        number: u64,
        entropy: &SeededEntropy,
        tallies: &mut Tallies,
    ) -> Result<()> {
        let last = self.write(CASE_APPENDS)?;
        self.cluster.stop()?;
        let (mode, common) = MODES[usize::try_from(number % 3).expect("of three")];
        let cases = self.damage_each_node(common, entropy)?;
        let required = Required::of(&cases);
        let (outcomes, mut judged) = self.check_all(&cases, required, &last);
        if mode == JOURNALS && judged.is_ok() {
            judged = self.repair_all(&last);
        }
        let damage: Vec<_> = cases.iter().flatten().map(|case| case.file.to_string()).collect();
        for (case, outcome) in cases.iter().zip(outcomes) {
            let outcome = outcome.unwrap_or_else(|error| {
                say(&format!("WRONG: {}: {error:#}", damage.join(", ")));
                Outcome::Violated
            });
            let Some(case) = case else { continue };
            *tallies.entry((format!("{mode}: {}", case.name()), outcome)).or_default() += 1;
        }
        match judged {
            Ok(()) => *self.required.entry((mode.to_owned(), required)).or_default() += 1,
            Err(error) => {
                say(&format!(
                    "WRONG ({required:?} was required): {}: {error:#}",
                    damage.join(", ")
                ));
                *tallies.entry((format!("{mode}: all nodes"), Outcome::Violated)).or_default() += 1;
            }
        }
        for node in 0..NODES {
            self.cluster.nodes[node].kill();
            files::copy_dir(&self.whole(node), &self.cluster.data_dir(node))?;
        }
        self.start_all().context("as they were before the damage")?;
        self.same(0, FIRST_ROUND, &self.first)?;
        self.same(0, self.round - 1, &last)
    }

    fn damage_each_node(
        &self,
        common: Option<&str>,
        entropy: &SeededEntropy,
    ) -> Result<Vec<Option<Case>>> {
        let mut cases: Vec<Option<Case>> = Vec::new();
        for node in 0..NODES {
            files::copy_dir(&self.cluster.data_dir(node), &self.whole(node))?;
            let file = if let Some(kind) = common {
                let files = files::targets(&self.cluster.data_dir(node))?;
                files::flip_in_part(&files, kind, (node, NODES), entropy)?
            } else {
                let taken = cases.iter().flatten().map(|case| case.file.target.kind.clone());
                // The simulation damages the archives of all nodes.
                let taken = taken.chain([files::ARCHIVE_FILE.to_owned()]);
                self.damage_file(node, &taken.collect::<Vec<_>>(), entropy)?
            };
            cases.push(file.map(|file| self.case(node, file)).transpose()?);
        }
        Ok(cases)
    }

    /// Starts all nodes. Returns the result of each, and whether the cluster returned what was required.
    fn check_all(
        &mut self,
        cases: &[Option<Case>],
        required: Required,
        last: &Entries,
    ) -> (Vec<Result<Outcome>>, Result<()>) {
        let log_starts: Vec<_> =
            self.cluster.nodes.iter().map(|node| node.log_text().len()).collect();
        if let Err(error) = self.cluster.nodes.iter_mut().try_for_each(|node| node.start()) {
            return (Vec::new(), Err(error));
        }
        let decided =
            |node: usize| self.decided(node, log_starts[node], DECIDE_WAIT, cases[node].as_ref());
        let outcomes = (0..NODES).map(decided).collect();
        let first = self.first.clone();
        let written = Written { first: &first, last: (self.round - 1, last) };
        let judged = match required {
            Required::AllEntries => self.all_is_answered(&written),
            Required::AllOrNoReply | Required::SomeEntries => {
                (0..NODES).try_for_each(|node| self.judge(node, required, &written).map(drop))
            }
        };
        (outcomes, judged)
    }

    /// Repairs each journal from the other two. Then the cluster must have all entries.
    fn repair_all(&mut self, last: &Entries) -> Result<()> {
        self.cluster.nodes.iter_mut().for_each(crate::cluster::Node::kill);
        let mut repaired = 0;
        for node in 0..NODES {
            let dir = self.cluster.data_dir(node);
            let mut words = vec!["repair".to_owned(), dir.display().to_string()];
            for other in (0..NODES).filter(|other| *other != node) {
                words.extend([
                    "--from".to_owned(),
                    self.cluster.data_dir(other).display().to_string(),
                ]);
            }
            let words: Vec<&str> = words.iter().map(String::as_str).collect();
            let output = crate::cluster::run(&words)?;
            let error = String::from_utf8_lossy(&output.stderr).into_owned();
            ensure!(matches!(output.status.code(), Some(0 | 2)), "weir repair: {error}");
            repaired += usize::from(output.status.success());
            // A journal whose newest segment has no header can not be repaired; the other two are enough.
            ensure!(repaired + 1 > node, "weir repair repairs neither of two nodes: {error}");
        }
        for node in &mut self.cluster.nodes {
            node.start()?;
        }
        let first = self.first.clone();
        self.all_is_answered(&Written { first: &first, last: (self.round - 1, last) })
            .context("after weir repair")
    }

    /// Waits until a node returns all entries. Nodes that say to start them again are started again.
    fn all_is_answered(&mut self, written: &Written<'_>) -> Result<()> {
        let end = wait::now() + HANG_LIMIT;
        loop {
            for node in 0..NODES {
                if self.judge(node, Required::AllEntries, written)? {
                    return Ok(());
                }
            }
            let ends: Vec<_> = self.cluster.nodes.iter().map(super::Node::log_end).collect();
            ensure!(wait::now() < end, Lost::Everywhere { logs: ends.join("; ") });
            for node in &mut self.cluster.nodes {
                if !node.is_running() && node.own_line().contains("start again") {
                    node.start()?;
                }
            }
            wait::pause(CHECK_EVERY);
        }
    }

    /// Whether a node returns all entries. No reply is allowed, a different one is an error.
    fn judge(&self, node: usize, required: Required, written: &Written<'_>) -> Result<bool> {
        let address = self.cluster.nodes[node].resp();
        let mut all = true;
        for (round, expected) in [(FIRST_ROUND, written.first), written.last] {
            for (stream, expected) in expected.iter().enumerate() {
                match writers::read_stream(&address, round, stream, BYTES_MAX) {
                    Err(error) if error.is::<WrongBytes>() => return Err(error),
                    Err(_) => all = false,
                    Ok(found) if found == *expected => {}
                    Ok(found)
                        if required == Required::SomeEntries && is_within(&found, expected) =>
                    {
                        all = false
                    }
                    Ok(_) => bail!(Lost::Round { node: node + 1, round }),
                }
            }
        }
        Ok(all)
    }
}

/// Whether all found entries were written, and are in their order.
fn is_within(found: &[ReadEntry], expected: &[ReadEntry]) -> bool {
    let mut rest = expected.iter();
    found.iter().all(|seen| rest.any(|it| it == seen))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::damage::dump::{Comparison, Opened};
    use crate::damage::files::DamagedFile;

    fn case(kind: &str, is_log_whole: bool, affected: &[u16]) -> Option<Case> {
        let affected: BTreeSet<_> = affected.iter().map(|shard| ShardId(*shard)).collect();
        let opened = Opened::ShardDamaged;
        let found = Comparison { opened, is_log_whole, damaged: affected.clone(), affected };
        Some(Case { file: DamagedFile::of_kind(kind), found })
    }

    #[test]
    fn all_entries_are_required_where_a_majority_runs_and_some_of_it_has_each_state() {
        let store = |affected: &[u16]| case("store/db", true, affected);
        let segment = || case("journal segment", false, &[0, 1, 2]);
        let required = |cases: [Option<Case>; 3]| Required::of(&cases);
        assert_eq!(required([store(&[0]), store(&[1]), store(&[2])]), Required::AllEntries);
        assert_eq!(required([store(&[0, 1]), store(&[0, 1]), store(&[2])]), Required::AllEntries);
        assert_eq!(required([store(&[0]), store(&[0]), store(&[0])]), Required::AllOrNoReply);
        assert_eq!(required([segment(), store(&[0]), None]), Required::AllEntries);
        assert_eq!(required([segment(), store(&[0]), store(&[0])]), Required::AllOrNoReply);
        assert_eq!(required([segment(), segment(), None]), Required::SomeEntries);
        assert_eq!(required([case("witness", true, &[]), segment(), None]), Required::AllOrNoReply);
    }

    #[test]
    fn a_loss_leaves_what_was_written_in_its_order() {
        let seen =
            |values: &[u64]| values.iter().map(|it| ((*it, 0), *it)).collect::<Vec<ReadEntry>>();
        let written = seen(&[1, 2, 3]);
        assert!(is_within(&seen(&[]), &written) && is_within(&seen(&[1, 3]), &written));
        assert!(!is_within(&seen(&[3, 1]), &written) && !is_within(&seen(&[1, 4]), &written));
    }
}
