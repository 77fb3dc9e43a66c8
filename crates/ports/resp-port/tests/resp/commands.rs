//! One script for every row of the table of commands, in both protocols.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base::Clock;
use resp::Value;

use crate::client::{Client, request};
use crate::script::{describe_difference, matches, read};
use crate::test_server::{START_MS, TestServer};

fn scripts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts/commands")
}

/// `xadd`, `xgroup-create`: containers have a script for each subcommand.
async fn rows(client: &mut Client) -> BTreeSet<String> {
    client.send(request("COMMAND")).await;
    let reply = client.reply().await.expect("a reply");
    let mut names = BTreeSet::new();
    for row in reply.as_items().expect("rows") {
        let row = row.as_items().expect("a row");
        let subcommands = row[9].as_items().expect("subcommands");
        if subcommands.is_empty() {
            names.insert(name(row));
        }
        names.extend(subcommands.iter().map(|sub| name(sub.as_items().expect("a row"))));
    }
    names
}

fn name(row: &[Value]) -> String {
    row[0].as_text().expect("a name").replace('|', "-")
}

#[tokio::test]
async fn every_row_of_the_table_has_a_script() {
    let server = TestServer::open();
    let rows = rows(&mut server.client().await).await;
    let files = std::fs::read_dir(scripts()).unwrap().map(|file| file.unwrap().path());
    let written: BTreeSet<String> =
        files.map(|file| file.file_stem().unwrap().to_str().unwrap().to_owned()).collect();
    let missing: Vec<_> = rows.difference(&written).collect();
    let unknown: Vec<_> = written.difference(&rows).collect();
    assert!(missing.is_empty() && unknown.is_empty(), "missing {missing:?}, unknown {unknown:?}");
}

#[tokio::test]
async fn every_script_gets_the_written_replies() {
    let mut differences = String::new();
    let mut files: Vec<_> =
        std::fs::read_dir(scripts()).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    for file in files {
        let before = differences.len();
        for protocol in [2, 3] {
            run(&file, protocol, &mut differences).await;
        }
        if differences.len() > before {
            differences.insert_str(before, &format!("{}\n", file.display()));
        }
    }
    assert!(differences.is_empty(), "\n{differences}");
}

async fn run(file: &Path, protocol: u8, differences: &mut String) {
    let server = TestServer::open();
    let mut client = server.client().await;
    if protocol == 3 {
        client.call("HELLO 3").await;
    }
    for step in read(file) {
        if let Some(at_ms) = step.at_ms {
            let passed = server.clock.wall_ms() - START_MS;
            server.clock.advance(Duration::from_millis(at_ms - passed));
        }
        let got = client.call_inline(&step.request).await;
        let expected = &step.replies[usize::from(protocol) - 2];
        if !matches(expected, &got) {
            describe_difference(differences, &step, protocol, expected, &got);
        }
    }
}

/// A shard without entries must not use up MAXCOUNT.
#[tokio::test]
async fn a_group_read_with_maxcount_1_finds_the_entry_in_any_shard() {
    let server = TestServer::open();
    let mut client = server.client().await;
    for key in ["a", "b", "c", "d"] {
        assert_eq!(client.call(&format!("XGROUP CREATE {key} g 0 MKSTREAM")).await, "+OK");
    }
    for key in ["a", "b", "c", "d"] {
        client.call(&format!("XADD {key} 1-1 f v")).await;
        let read = client.call("XREADGROUP GROUP g x MAXCOUNT 1 STREAMS a b c d > > > >").await;
        assert!(read.contains(&format!("'{key}'")) && read.contains("'1-1'"), "{key}: {read}");
    }
}
