//! Restores and prunes after an operator's mistake, or after damage.

use std::fs;

use tests::bucket::cost::append;
use tests::client::texts;
use tests::cluster::Deployment;

use super::buckets::{directory, name_in, printed};
use super::client;

fn with(lines: &[&str]) -> Deployment {
    let deployment = Deployment::start(1, "").unwrap();
    client(&deployment).ask_all(lines.iter().map(ToString::to_string)).unwrap();
    deployment
}

fn back_up(deployment: &Deployment, arguments: &str) -> String {
    name_in(&deployment.run(&format!("backup {arguments}")).unwrap())
}

#[test]
fn a_resumed_restore_brings_no_removed_user_or_default_back() {
    let old = with(&["XADD s 1-1 f v", "ACL SETUSER u on", "XDEFAULTS SET live KEEP-LEN 1"]);
    let new = with(&[]);
    let url = directory(&old);
    back_up(&old, &url);
    new.run(&format!("restore {url}")).unwrap();
    let mut client = client(&new);
    client.ask_all(["ACL DELUSER u", "XDEFAULTS DEL live", "FLUSHALL"].map(String::from)).unwrap();
    let said = new.run(&format!("restore {url} --resume")).unwrap();
    assert!(said.contains("--with-users-and-settings: u, the defaults of live"), "{said}");
    let answers = ["XLEN s", "ACL USERS", "XDEFAULTS LIST"].map(|line| client.text(line));
    assert_eq!(answers, [":1", "*1['default']", "*0[]"]);
}

#[test]
fn a_resumed_restore_does_not_take_the_backup_of_its_own_half() {
    let old = with(&[]);
    let new = with(&[]);
    let url = directory(&old);
    append(&old, 12, 3_000_000).unwrap();
    let whole = back_up(&old, &url);
    // A pipe that breaks off interrupts the restore at a known point.
    let pipe = old.command("backup -").unwrap().output().unwrap().stdout;
    fs::write(new.path("half"), &pipe[..pipe.len() / 2]).unwrap();
    let half = fs::File::open(new.path("half")).unwrap();
    printed(new.command("restore -").unwrap().stdin(half), 2);
    let keys_count = || texts(&client(&new).ask("KEYS *")).len();
    assert!((1..12).contains(&keys_count()));
    back_up(&new, &url);

    // The backup of the pipe is not in the repository, and the newest there is that of the half.
    new.assert_refused(&format!("restore {url} --resume"), "name the one to restore");
    new.run(&format!("restore {url} {whole} --resume")).unwrap();
    assert_eq!(keys_count(), 12);
}

#[test]
fn a_cluster_takes_its_own_backup_from_a_shared_repository() {
    let production = with(&["XADD orders 1-1 from production"]);
    let staging = with(&["XADD orders 1-1 from staging"]);
    let url = directory(&production);
    back_up(&production, &url);
    back_up(&staging, &url);
    let restore = format!("restore {url} --stream orders");
    with(&[]).assert_refused(&restore, "several clusters have backups here");
    client(&production).ask("DEL orders");
    production.run(&restore).unwrap();
    assert!(client(&production).text("XRANGE orders - +").contains("production"));
}

#[test]
fn the_backups_after_flushall_neither_hide_nor_displace_the_one_before() {
    let deployment = with(&["XADD orders 1-1 f v"]);
    let url = directory(&deployment);
    let good = back_up(&deployment, &url);
    client(&deployment).ask("FLUSHALL");
    (0..3).for_each(|_| drop(back_up(&deployment, &format!("{url} --keep-last 2"))));
    deployment.assert_refused(&format!("restore {url}"), &format!("{good} is the newest that"));

    client(&deployment).ask("XADD other 1-1 f v");
    back_up(&deployment, &url);
    deployment.assert_refused(&format!("restore {url} -s orders"), &format!("name {good} after"));
    deployment.run(&format!("restore {url} {good} --resume")).unwrap();
    assert_eq!(client(&deployment).text("XLEN orders"), ":1");
}

#[test]
fn one_bad_byte_costs_one_gap_and_the_next_backup_is_intact() {
    let old = with(&["XGROUP CREATE s0 g 0 MKSTREAM"]);
    let new = with(&[]);
    let url = directory(&old);
    let run = |on: &Deployment, line: String, code| printed(&mut on.command(&line).unwrap(), code);
    append(&old, 1, 3_000_000).unwrap();
    let first = back_up(&old, &url);
    let chunks = old.path("repository/chunks").read_dir().unwrap().map(|it| it.unwrap().path());
    let largest = chunks.max_by_key(|it| it.metadata().unwrap().len()).unwrap();
    let mut bytes = fs::read(&largest).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(largest, bytes).unwrap();

    assert!(run(&new, format!("restore {url}"), 2).contains("--partial"));
    let said = run(&new, format!("restore {url} --partial"), 2);
    let (_, gap) = said.split_once("lost: ").expect(&said);
    let lost_count: u64 =
        gap.split_once(" entries of the stream \"s0\", from ").unwrap().0.parse().unwrap();
    assert!(lost_count < 1500, "{said}");
    assert_eq!(client(&new).text("XLEN s0"), format!(":{}", 3000 - lost_count));
    assert!(client(&new).text("XINFO GROUPS s0").contains("'g'"));

    run(&old, format!("backups check {url}"), 2);
    let second = back_up(&old, &url);
    run(&old, format!("restore {url} {second} --check"), 0);
    run(&old, format!("backups rm {url} {first}"), 0);
    run(&old, format!("backups check {url}"), 0);
}
