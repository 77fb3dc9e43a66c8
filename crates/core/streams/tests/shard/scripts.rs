//! Runs the scripts in `tests/scripts`. Each file starts from an empty state and consists of
//! blocks: commands, `---`, and the expected replies. `WEIR_TEST_UPDATE=1` writes the replies; read
//! them before you keep them.
//!
//! A script runs under each version of the rules, and again with every stream evicted before each line.
//! The replies behind `---` are those of the newest rules. Where older rules reply otherwise, theirs
//! follow behind a line such as `--- up to V12`.
//!
//! ```text
//! at 100 xadd s * f 1       runs at time 100; without `at` the time stays the same
//! fill s 250                adds 250 small entries
//! evict                     makes a checkpoint, after which no sealed block is in memory
//! reload                    saves and loads the state
//! since V12                 as a block of its own: the script needs these rules or later ones
//! upgrade                   switches to the newest rules
//! lost s                    shows how many entries each group has lost
//! obstacles                 shows the entries that `weir status` would name
//! upkeep                    applies what the leader proposes as time passes, until nothing is due
//! upkeep links              also shows the replies of the steps that tidy references, which depend on what is loaded
//! ```

use std::path::{Path, PathBuf};

use super::script::{self, Request, Words};
use super::stored::Stored;
use bytes::Bytes;
use streams::clock::Outage;
use streams::command::{Add, AddId, Command, Stamp, StreamCommand};
use streams::controls::Obstacle;
use streams::query::Query;
use streams::reply::Reply;
use streams::{Rules, Texts, UpkeepPosition};

struct Runner {
    shard: Stored,
    now_ms: u64,
    evicts_streams: bool,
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
        if words.take("upgrade") {
            self.shard.state.adopt_rules(Rules::NEWEST);
            return "upgraded".to_owned();
        }
        if words.take("outage") {
            let outage = Outage { from_ms: words.number(), until_ms: self.now_ms };
            self.shard.state.note_outage(outage);
            return "noted".to_owned();
        }
        if words.take("lost") {
            return self.lost(words.bytes());
        }
        if words.take("obstacles") {
            let all = self.shard.state.obstacles(&self.shard, stamp);
            let shown = |it: &Obstacle| {
                let tenant = it.tenant.iter().map(|it| format!(" {}", it.escape_ascii()));
                format!("{} {:?}{}", it.id, it.kind, String::from_iter(tenant))
            };
            return format!("{:?}", Vec::from_iter(all.iter().map(shown)));
        }
        if words.take("upkeep") {
            return self.upkeep(words.take("links"));
        }
        let reply = match words.request() {
            Request::Command(command) => self.shard.apply(stamp, &command),
            Request::Query(query) => self.shard.load_and_answer(stamp, &query),
        };
        assert!(words.is_empty(), "left over in: {line}");
        script::shown(&reply)
    }

    fn upkeep(&mut self, shows_links: bool) -> String {
        let stamp = Stamp { now_ms: self.now_ms };
        let mut position = UpkeepPosition::default();
        let mut replies = Vec::new();
        loop {
            self.shard.wake_due(stamp);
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
                let reply = self.shard.apply(stamp, &command);
                if shows_links
                    || !matches!(command, Command::Stream(StreamCommand::TidyLinks { .. }))
                {
                    replies.push(script::shown(&reply));
                }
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
                last_id: None,
            });
            self.shard.apply(Stamp { now_ms: self.now_ms }, &add);
        }
        "filled".to_owned()
    }
}

/// The lines of a block that precede its replies.
fn head_of(block: &str) -> Vec<&str> {
    block.lines().take_while(|line| *line != "---").collect()
}

/// The replies to each block.
fn replies(blocks: &[Vec<&str>], rules: Rules, evicts_streams: bool) -> Vec<String> {
    let mut runner = Runner { shard: Stored::under(rules), now_ms: 0, evicts_streams };
    let run_block = |lines: &Vec<&str>| {
        let is_command = |line: &str| !line.starts_with('#') && !line.starts_with("since ");
        let commands = lines.iter().filter(|line| !line.is_empty() && is_command(line));
        Vec::from_iter(commands.map(|line| runner.run(line))).join("\n")
    };
    blocks.iter().map(run_block).collect()
}

/// A script with its actual replies. Empty lines separate the blocks.
fn with_actual_replies(path: &Path, script: &str) -> String {
    let blocks = Vec::from_iter(script.trim_end().split("\n\n").map(head_of));
    let oldest = script.lines().find_map(|line| line.strip_prefix("since "));
    let mut written = Vec::from_iter(blocks.iter().map(|lines| lines.join("\n")));
    let mut of_newer = vec![String::new(); blocks.len()];
    for rules in Rules::ALL.into_iter().rev() {
        let name = format!("{rules:?}");
        let got = replies(&blocks, rules, false);
        for (evicted, in_memory) in replies(&blocks, rules, true).iter().zip(&got) {
            assert_eq!(evicted, in_memory, "{} with streams evicted, {name}", path.display());
        }
        let scope = if rules == Rules::NEWEST { String::new() } else { format!(" up to {name}") };
        for at in (0..blocks.len()).filter(|at| got[*at] != of_newer[*at]) {
            written[at] += &format!("\n---{scope}\n{}", got[at]);
        }
        if oldest == Some(&name) {
            break;
        }
        of_newer = got;
    }
    written.join("\n\n") + "\n"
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
        let expected = std::fs::read_to_string(&path).unwrap();
        let got = with_actual_replies(&path, &expected);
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
