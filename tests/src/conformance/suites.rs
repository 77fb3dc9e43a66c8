//! Published tests of streams, run from the packages of clients and servers against a node. `tests/data/conformance/suites` lists
//! which tests pass, and which are left out and why.

mod list;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::cluster::{Cluster, Options};
use crate::wait;
use list::List;

/// The longest suite takes three minutes.
const END_WAIT: Duration = Duration::from_secs(1_200);
/// Units of the servers' suites.
const UNITS: [&str; 2] = ["unit/type/stream", "unit/type/stream-cgroups"];
/// Selects redis-py's tests of locks and strings.
const OF_STRINGS: &str = "test_lock or test_set_ or test_setex or test_setnx or test_psetex \
    or test_mset or test_mget or test_get_and_set or test_getdel or test_getex or test_getset or test_append \
    or test_strlen or test_decr or test_delex or (test_incr and not float and not increx)";
/// Excludes tests that need more than a plain server.
const TAGS: &str = "-needs:debug -needs:repl";

/// One suite. `tests/data/conformance/suites/NAME.txt` lists its tests.
pub struct Suite {
    pub name: &'static str,
    kind: Kind,
    /// Versions of RESP that it supports.
    pub protocols: &'static [u8],
}

#[derive(Clone, Copy)]
enum Kind {
    /// With the expression that selects the tests.
    Pytest(&'static str),
    Libtest,
    Tcl,
}

/// Every suite.
#[rustfmt::skip]
pub const SUITES: &[Suite] = &[
    Suite { name: "redis-py", kind: Kind::Pytest("test_x or stream"), protocols: &[2, 3] },
    Suite { name: "redis-py-strings", kind: Kind::Pytest(OF_STRINGS), protocols: &[2, 3] },
    Suite { name: "redis-rs", kind: Kind::Libtest, protocols: &[2, 3] },
    Suite { name: "redis-7.2", kind: Kind::Tcl, protocols: &[2] },
    Suite { name: "valkey", kind: Kind::Tcl, protocols: &[2] },
];

/// The result of a suite compared with its list.
#[derive(Default)]
pub struct Verdict {
    pub passed: usize,
    pub left_out: usize,
    /// Tests that are listed as passing and did not pass, and unlisted tests that failed.
    pub complaints: Vec<String>,
    /// Tests that passed and are not listed as passing.
    pub news: Vec<String>,
}

/// The result of a test.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Outcome {
    Passed,
    Failed,
    NotRun,
}

impl Suite {
    /// Whether it is installed below `dir`.
    pub fn is_installed(&self, dir: &Path) -> bool {
        dir.join("installed").join(self.package()).exists()
    }

    /// Its name in `tests/data/conformance/suites/install`.
    fn package(&self) -> &'static str {
        self.name.trim_end_matches("-strings")
    }

    /// The cluster that it needs. The tests of MSET set keys without a common tag.
    pub fn options(&self) -> Options {
        match self.kind {
            Kind::Pytest(OF_STRINGS) => Options::one_shard(),
            _ => Options::default(),
        }
    }

    fn list(&self) -> PathBuf {
        here().join(format!("{}.txt", self.name))
    }

    /// Runs it against the first node, and writes its output to a file.
    ///
    /// # Errors
    /// It cannot be started, does not end, or reports no test.
    pub fn run(&self, cluster: &Cluster, dir: &Path, protocol: u8) -> anyhow::Result<Verdict> {
        let list = List::read(&self.list())?;
        let address = cluster.nodes[0].resp();
        if matches!(self.kind, Kind::Tcl) {
            super::use_older_replies(&address)?;
        }
        let log = dir.join(format!("{}-resp{protocol}.log", self.name));
        let file = File::create(&log)?;
        let mut command = self.command(&dir.join(self.package()), &address, protocol, &list);
        command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
        let mut child = command.spawn()?;
        let ended = wait::until_exit(self.name, END_WAIT, &mut child);
        if ended.is_err() {
            child.kill()?;
        }
        ended?;
        let said = String::from_utf8_lossy(&std::fs::read(&log)?).into_owned();
        let outcomes: Vec<(Outcome, String)> =
            said.lines().filter_map(|line| self.kind.outcome(line)).collect();
        anyhow::ensure!(!outcomes.is_empty(), "no test was run: see {}", log.display());
        Ok(list.compare(&outcomes))
    }

    fn command(&self, dir: &Path, address: &str, protocol: u8, list: &List) -> Command {
        match self.kind {
            Kind::Pytest(selection) => pytest(dir, selection, address, protocol),
            Kind::Libtest => libtest(dir, address, protocol),
            Kind::Tcl => tcl(dir, address, list),
        }
    }
}

/// The directory of the lists and of the programs that run the suites.
fn here() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data/conformance/suites")
}

fn pytest(dir: &Path, selection: &str, address: &str, protocol: u8) -> Command {
    let mut command = Command::new(dir.join("venv/bin/python"));
    command.current_dir(dir.join("redis-8.1.0")).env("PYTHONPATH", here());
    command.env("PYTHONDONTWRITEBYTECODE", "1");
    // Without the package's configuration, which requires plugins that no test of streams needs.
    command.args(["-m", "pytest", "-q", "-c", "/dev/null", "--rootdir", ".", "-p", "redis_py"]);
    command.args(["-p", "no:cacheprovider", "-o", "asyncio_mode=auto", "-o", "timeout=60"]);
    command.args(["--redis-url", &format!("redis://{address}/0")]);
    command.args(["--protocol", &protocol.to_string(), "-k", selection]);
    command.args(["tests/test_lock.py", "tests/test_asyncio/test_lock.py"]);
    command.args(["tests/test_commands.py", "tests/test_asyncio/test_commands.py"]);
    command
}

fn libtest(dir: &Path, address: &str, protocol: u8) -> Command {
    let own = here().join("bin");
    let path = std::env::var("PATH").unwrap_or_default();
    let mut command = Command::new("cargo");
    command.current_dir(dir).env("CARGO_TARGET_DIR", dir.join("target"));
    command.env("PATH", format!("{}:{path}", own.display())).env("WEIR_TEST_ADDRESS", address);
    command.env("PROTOCOL", format!("RESP{protocol}"));
    command.args(["test", "--locked", "--test", "test_streams", "--", "--test-threads", "1"]);
    command
}

fn tcl(dir: &Path, address: &str, list: &List) -> Command {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let mut command = Command::new("tclsh");
    command.current_dir(dir).args(["tests/test_helper.tcl", "--host", host, "--port", port]);
    command.args(["--singledb", "--ignore-encoding", "--ignore-digest", "--clients", "1"]);
    command.args(["--durable", "--dont-clean", "--tags", TAGS]);
    for unit in UNITS {
        command.args(["--single", unit]);
    }
    // Left-out tests are not even started: what they leave behind would make later ones fail.
    for name in list.left_out() {
        command.args(["--skiptest", name]);
    }
    command
}

impl Kind {
    /// The result that a line of output reports.
    fn outcome(self, line: &str) -> Option<(Outcome, String)> {
        match self {
            Self::Pytest(_) => marked(line, "[passed] ", "[failed] ", "[skipped] "),
            Self::Libtest => {
                let (name, variant) = line.strip_prefix("test ")?.split_once(" ... ")?;
                let variant = match variant {
                    "ok" => Outcome::Passed,
                    "FAILED" => Outcome::Failed,
                    _ => Outcome::NotRun,
                };
                Some((variant, name.to_owned()))
            }
            Self::Tcl => {
                let line = line.replace("\x1b[0m", "");
                let (before, after) = line.split_once(']')?;
                let mark = before.rsplit_once('m').map_or(before, |(_, mark)| mark);
                let line = format!("[{}]{after}", mark.trim_start_matches('['));
                let (variant, name) = marked(&line, "[ok]: ", "[err]: ", "[skip]: ")?;
                let end = if variant == Outcome::Passed { " (" } else { " in tests/" };
                Some((variant, name.rsplit_once(end).map_or(&*name, |(name, _)| name).to_owned()))
            }
        }
    }
}

fn marked(line: &str, passed: &str, failed: &str, not_run: &str) -> Option<(Outcome, String)> {
    let marks = [(Outcome::Passed, passed), (Outcome::Failed, failed), (Outcome::NotRun, not_run)];
    marks
        .into_iter()
        .find_map(|(variant, mark)| Some((variant, line.strip_prefix(mark)?.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_parsed_from_the_output_of_each_kind_of_suite() {
        let check = |kind: Kind, line: &str, variant, name: &str| {
            assert_eq!(kind.outcome(line), Some((variant, name.to_owned())), "{line}");
        };
        check(
            Kind::Pytest(""),
            "[failed] tests/a.py::A::test_x[one]",
            Outcome::Failed,
            "tests/a.py::A::test_x[one]",
        );
        check(Kind::Libtest, "test a::b ... ok", Outcome::Passed, "a::b");
        check(Kind::Libtest, "test a::b ... FAILED", Outcome::Failed, "a::b");
        check(
            Kind::Tcl,
            "[\x1b[0;32mok\x1b[0m]: XADD (not XDEL) (12 ms)",
            Outcome::Passed,
            "XADD (not XDEL)",
        );
        check(Kind::Tcl, "[err]: XADD in tests/unit/type/stream.tcl", Outcome::Failed, "XADD");
        check(Kind::Tcl, "[skip]: XADD (not XDEL)", Outcome::NotRun, "XADD (not XDEL)");
        assert_eq!(Kind::Tcl.outcome("*** [err]: XADD in tests/unit/type/stream.tcl"), None);
    }

    #[test]
    fn every_suite_is_installed_by_the_script_and_has_its_list() {
        let script = std::fs::read_to_string(here().join("install")).unwrap();
        for suite in SUITES {
            assert!(script.contains(suite.package()), "{}", suite.name);
            let list = List::read(&suite.list()).unwrap();
            assert!(list.passes() > 40, "{}: {}", suite.name, list.passes());
        }
    }
}
