//! `weir demo`, over the history of a small repository.

use std::path::Path;
use std::process::{Command, Output};

use tests::cluster::weir_command;

fn git(dir: &Path, arguments: &[&str]) {
    let identity = ["-c", "user.name=a", "-c", "user.email=a@example.org"];
    let mut git = Command::new("git");
    let done = git.current_dir(dir).args(identity).args(arguments).output().unwrap();
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

fn history(dir: &Path, commits: usize) {
    git(dir, &["init", "-q"]);
    for number in 0..commits {
        let folder = dir.join(["src", "docs", "a b"][number % 3]);
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("file.txt"), "line\n".repeat(number % 7 + 1)).unwrap();
        std::fs::write(dir.join("top"), number.to_string()).unwrap();
        git(dir, &["add", "-A"]);
        git(dir, &["commit", "-q", "-m", &format!("commit {number}")]);
    }
}

fn demo(from: &Path) -> Output {
    weir_command().unwrap().arg("demo").arg("--from").arg(from).output().unwrap()
}

#[test]
#[ignore = "needs git"]
fn the_demo_loses_nothing_while_it_kills_a_leader() {
    let dir = tempfile::tempdir().unwrap();
    history(dir.path(), 40);
    let output = demo(dir.path());
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let said = text(&output.stdout) + &text(&output.stderr);
    assert!(output.status.success(), "{said}");
    for wanted in
        ["killed node", "restarted node", "lost                   0", "the counts are equal"]
    {
        assert!(said.contains(wanted), "`{wanted}` is missing:\n{said}");
    }
}

#[test]
fn without_a_repository_the_demo_says_that_its_events_are_made_up() {
    let dir = tempfile::tempdir().unwrap();
    let mut demo = weir_command().unwrap();
    let output = demo.arg("demo").current_dir(dir.path()).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    for wanted in ["event log: generated", "lost                   0", "the counts are equal"] {
        assert!(said.contains(wanted), "`{wanted}` is missing:\n{said}");
    }
}

#[test]
#[ignore = "needs git"]
fn a_directory_without_history_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let output = demo(dir.path());
    assert!(!output.status.success());
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains("--from"), "{errors}");
}
