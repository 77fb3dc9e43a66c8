//! Runs the scripts in `tests/scripts`. Each file starts from an empty state and consists of
//! blocks: commands, `---`, and the expected replies. `WEIR_TEST_UPDATE=1` writes the replies; read
//! them before you keep them. Each script runs a second time, with every stream evicted before each
//! line, and again with the later rules in the place of V10.
//!
//! ```text
//! at 100 xadd s * f 1       runs at time 100; without `at` the time stays the same
//! fill s 250                adds 250 small entries
//! evict                     makes a checkpoint, after which no sealed block is in memory
//! reload                    saves and loads the state
//! rules 12                  switches to rules V12; a script begins with V1
//! lost s                    shows how many entries each group has lost
//! upkeep                    applies what the leader proposes as time passes, until nothing is due
//! ```

use std::path::{Path, PathBuf};

use super::script::{self, Request, Words};
use super::stored::Stored;
use bytes::Bytes;
use streams::clock::Outage;
use streams::command::{Add, AddId, Command, Stamp};
use streams::query::Query;
use streams::reply::Reply;
use streams::{Rules, Texts, UpkeepPosition};

/// Scripts that pin what later rules do otherwise, with the first such rules.
const CHANGED_BY: [(&str, Rules); 4] = [
    ("before_rules_12.txt", Rules::V12),
    ("order_removals.txt", Rules::V12),
    ("defaults_idle.txt", Rules::V13),
    ("max_pending_retries.txt", Rules::V14),
];

#[derive(Default)]
struct Runner {
    shard: Stored,
    now_ms: u64,
    evicts_streams: bool,
    /// No `rules` switches to earlier ones than these.
    rules_min: Rules,
}

impl Runner {
    fn run(&mut self, line: &str) -> String {
        if self.evicts_streams {
            self.shard.evict_streams();
        }
        let mut words = Words::new(line);
        if words.take("at") {
            self.now_ms = words.number();
        }
        let stamp = Stamp { now_ms: self.now_ms };
        if words.take("fill") {
            return self.fill(&words.bytes(), words.number());
        }
        if words.take("evict") {
            self.shard.evict();
            return format!("{} blocks stored", self.shard.blocks_count());
        }
        if words.take("reload") {
            let before = self.shard.state.hash();
            self.shard.reload();
            assert_eq!(before, self.shard.state.hash(), "{line}");
            return "reloaded".to_owned();
        }
        if words.take("rules") {
            let rules = match words.number() {
                10 => Rules::V10,
                12 => Rules::V12,
                13 => Rules::V13,
                14 => Rules::V14,
                number => panic!("no rules {number}"),
            };
            self.shard.state.adopt_rules(rules.max(self.rules_min));
            return line.to_owned();
        }
        if words.take("outage") {
            let outage = Outage { from_ms: words.number(), until_ms: self.now_ms };
            self.shard.state.note_outage(outage);
            return "noted".to_owned();
        }
        if words.take("lost") {
            return self.lost(words.bytes());
        }
        if words.take("upkeep") {
            return self.upkeep();
        }
        let reply = match words.request() {
            Request::Command(command) => self.shard.apply(stamp, &command),
            Request::Query(query) => self.shard.load_and_answer(stamp, &query),
        };
        assert!(words.is_empty(), "left over in: {line}");
        script::shown(&reply)
    }

    fn upkeep(&mut self) -> String {
        let stamp = Stamp { now_ms: self.now_ms };
        let mut position = UpkeepPosition::default();
        let mut replies = Vec::new();
        loop {
            let state = &self.shard.state;
            let mut commands = state.search_upkeep(&self.shard, stamp, &mut position).unwrap();
            commands.extend(state.search_scheduled(stamp));
            commands.extend(self.shard.search_defaults(stamp).commands);
            if commands.is_empty() {
                return format!("upkeep [{}]", replies.join(", "));
            }
            for command in commands {
                if self.evicts_streams {
                    self.shard.evict_streams();
                }
                replies.push(script::shown(&self.shard.apply(stamp, &command)));
            }
        }
    }

    fn lost(&mut self, key: Bytes) -> String {
        let query = Query::GroupPage { key, from: Bytes::new(), count: u64::MAX };
        let reply = self.shard.load_and_answer(Stamp { now_ms: self.now_ms }, &query);
        let Reply::GroupPage(page) = reply else { return script::shown(&reply) };
        let lost = page
            .items
            .iter()
            .map(|it| format!("{} lost {}", it.info.name.escape_ascii(), it.lost_count));
        lost.collect::<Vec<_>>().join(", ")
    }

    fn fill(&mut self, key: &Bytes, count: u64) -> String {
        for number in 0..count {
            let fields = Texts::of([Bytes::from_static(b"f"), Bytes::from(number.to_string())]);
            let key = key.clone();
            let id = AddId::Auto;
            let add = Command::Add(Add {
                key,
                id,
                fields,
                must_exist: false,
                trim: None,
                producer: None,
            });
            self.shard.apply(Stamp { now_ms: self.now_ms }, &add);
        }
        "filled".to_owned()
    }
}

/// The file with the actual replies, and the file as it is. Empty lines separate the blocks.
fn run_file(path: &Path, evicts_streams: bool, rules_min: Rules) -> (String, String) {
    let text = std::fs::read_to_string(path).unwrap();
    let mut runner = Runner { evicts_streams, rules_min, ..Runner::default() };
    let blocks = text.trim_end().split("\n\n").map(|block| {
        let commands: Vec<&str> = block.lines().take_while(|line| *line != "---").collect();
        let mut out = commands.join("\n");
        let run = commands.iter().filter(|line| !line.starts_with('#') && !line.is_empty());
        let answers: Vec<String> = run.map(|line| runner.run(line)).collect();
        if !answers.is_empty() {
            out = format!("{out}\n---\n{}", answers.join("\n"));
        }
        out
    });
    let blocks: Vec<String> = blocks.collect();
    (blocks.join("\n\n") + "\n", text)
}

#[test]
fn scripts_get_the_expected_replies() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<PathBuf> = files.collect();
    files.sort();
    assert!(files.len() > 10);
    let mut wrong = Vec::new();
    for path in files {
        let (got, expected) = run_file(&path, false, Rules::V10);
        let changed_by = CHANGED_BY.iter().find(|(name, _)| path.ends_with(name));
        let is_same = |rules: &Rules| changed_by.is_none_or(|(_, first)| rules < first);
        for rules in
            [Rules::V10, Rules::V11, Rules::V12, Rules::V13, Rules::V14].into_iter().filter(is_same)
        {
            let evicted = run_file(&path, true, rules).0;
            let differs = evicted.lines().zip(got.lines()).enumerate().find(|(_, (a, b))| a != b);
            assert!(
                evicted == got,
                "{} with streams evicted, {rules:?}: {differs:?}",
                path.display()
            );
        }
        if got == expected {
            continue;
        }
        if test_size::updates_files() {
            std::fs::write(&path, got).unwrap();
            continue;
        }
        let differs = got.lines().zip(expected.lines()).enumerate().find(|(_, (a, b))| a != b);
        wrong.push(format!("{}: {differs:?}", path.display()));
    }
    assert!(wrong.is_empty(), "(line, (got, expected))\n{}", wrong.join("\n"));
}
