//! Random backups, restored with random options into random clusters.

use std::collections::BTreeMap;

use base::{Entropy, SeededEntropy};
use tests::client::Client;
use tests::cluster::Deployment;
use tests::test_size;

use super::buckets::{directory, name_in, outcome};
use super::client;

const KEYS: [&str; 4] = ["a:1", "a:2", "b:1", "plain"];
const PREFIXES: [&str; 2] = ["a:", "b:"];
const USERS: [&str; 2] = ["ann", "bob"];
const SETTING: &str = "stream-node-max-entries";

/// The lowest limit of a default. Only the streams of backups are longer.
const TIGHT: u64 = 2;

/// All that a cluster has, by the name that a restore prints for it.
type Contents = BTreeMap<String, String>;

fn contents(client: &mut Client) -> Contents {
    let mut all = Contents::new();
    for key in KEYS {
        if client.text(&format!("EXISTS {key}")) == ":1" {
            let questions = [
                "XRANGE # - +",
                "XINFO GROUPS #",
                "XPENDING # g",
                "XGROUP GETPOLICY # g",
                "GET #",
                "HGETALL #",
                "PEXPIRETIME #",
            ];
            let answers = questions.map(|line| client.text(&line.replace('#', key)));
            all.insert(key.to_owned(), answers.join(" "));
        }
    }
    let defaults = client.text("XDEFAULTS LIST");
    for prefix in PREFIXES {
        let limits =
            defaults.split_once(&format!("'{prefix}'")).and_then(|it| it.1.split_once(']'));
        all.extend(limits.map(|it| (format!("the defaults of {prefix}"), it.0.to_owned())));
    }
    for user in USERS {
        let rules = Some(client.text(&format!("ACL GETUSER {user}"))).filter(|it| it.contains('~'));
        all.extend(rules.map(|rules| (user.to_owned(), rules)));
    }
    all
}

/// Replaces all contents. No default removes one of these entries.
fn fill(client: &mut Client, random: &SeededEntropy, length_max: u64) {
    let mut lines = vec!["FLUSHALL".to_owned()];
    lines.push(format!("CONFIG SET {SETTING} {}", 1 + random.below(2)));
    for prefix in PREFIXES {
        lines.push(match random.below(3) {
            0 => format!("XDEFAULTS DEL {prefix}"),
            1 => format!("XDEFAULTS SET {prefix} KEEP-LEN 1000"),
            _ => format!("XDEFAULTS SET {prefix} KEEP-LEN {length_max}"),
        });
    }
    for user in USERS {
        lines.push(match random.below(3) {
            0 => format!("ACL DELUSER {user}"),
            number => format!("ACL SETUSER {user} reset on >secret ~{number}"),
        });
    }
    let is_empty = random.below(4) == 0;
    for key in KEYS.into_iter().filter(|_| !is_empty && random.below(2) == 0) {
        let value = random.next_u64();
        match random.below(5) {
            0 => lines.push(format!("SET {key} {value}")),
            1 => lines.push(format!("HSET {key} f {value}")),
            _ => {
                let count = 1 + random.below(length_max);
                lines.extend((0..count).map(|_| format!("XADD {key} * f {value}")));
                lines.push(format!("XGROUP CREATE {key} g 0"));
                lines.push(format!("XREADGROUP GROUP g c COUNT 1 STREAMS {key} >"));
            }
        }
        lines.extend((random.below(3) == 0).then(|| format!("EXPIRE {key} 100000")));
    }
    client.ask_all(lines).unwrap();
}

/// The exit code, and all that is printed.
fn run(deployment: &Deployment, line: &str) -> (i32, String) {
    outcome(&mut deployment.command(line).unwrap())
}

#[test]
fn a_restore_harms_nothing_names_each_difference_and_does_what_its_dry_run_says() {
    let seed = test_size::seed();
    let random = SeededEntropy::new(seed);
    let source = Deployment::start(1, "--shards 2").unwrap();
    let target = Deployment::start(1, "--shards 3").unwrap();
    let url = directory(&source);
    let mut from = client(&source);
    let mut into = client(&target);
    for round in 0..test_size::of(20, 1000) {
        fill(&mut from, &random, 4 * TIGHT);
        fill(&mut into, &random, TIGHT);
        let saved = contents(&mut from);
        let before = contents(&mut into);
        let name = name_in(&source.run(&format!("backup {url} --keep-last 1")).unwrap());
        let options = ["--resume", "--resume", "--accept-defaults", "--with-users-and-settings"];
        let mut options = Vec::from_iter(options.into_iter().filter(|_| random.below(2) == 0));
        options.dedup();
        let line = format!("restore {url} {name} {}", options.join(" "));

        let (foreseen, _) = run(&target, &format!("{line} --dry-run"));
        assert_eq!(contents(&mut into), before, "seed {seed}, round {round}: the dry run");
        let (code, said) = run(&target, &line);
        let after = contents(&mut into);
        let context = format!("seed {seed}, round {round}: {line}\n{said}{saved:#?}{before:#?}");
        assert_eq!(code, foreseen, "{context}");
        assert!(before.iter().all(|(name, it)| after.get(name) == Some(it)), "{context}");
        if !said.contains("restored ") || said.contains("nothing was restored") {
            assert!(code != 0 && after == before, "{context}");
            continue;
        }
        for (name, value) in &saved {
            let is_named = said.contains(name.as_str());
            assert!(after.get(name) == Some(value) || is_named, "{name}: {context}");
        }
        for key in KEYS.into_iter().filter(|it| saved.contains_key(*it)) {
            let limit = after.get(&format!("the defaults of {}", &key[..2]));
            let is_tight = limit.is_some_and(|it| it.ends_with(&format!(":{TIGHT}")));
            let length = from.text(&format!("XLEN {key}"))[1..].parse().unwrap_or(0);
            let is_trimmed = is_tight && length > TIGHT && !before.contains_key(key);
            assert!(!is_trimmed || options.contains(&"--accept-defaults"), "{key}: {context}");
            assert!(after.contains_key(key), "{key}: {context}");
        }
        let setting = format!("CONFIG GET {SETTING}");
        assert!(from.text(&setting) == into.text(&setting) || said.contains(SETTING), "{context}");
    }
}
