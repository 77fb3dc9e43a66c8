//! Runs a printed line of `weir` or redis-cli, and compares its reply with the printed one.

use std::process::Command;

use tests::cluster::{Cluster, weir};
use tests::timeouts::{self, Elections};

/// Begins the comment that has the words of a reply.
pub(crate) const REPLY_MARK: &str = "# → ";

/// Whether an output is the printed one, in which `…` stands for any text.
pub(crate) fn is_as_printed(output: &str, printed: &str) -> bool {
    let Some((before, after)) = printed.split_once('…') else { return output == printed };
    let Some(rest) = output.strip_prefix(before) else { return false };
    (0..=rest.len()).filter_map(|skipped| rest.get(skipped..)).any(|it| is_as_printed(it, after))
}

/// Runs a line for redis-cli or `weir` in a shell.
pub(crate) fn run_command(line: &str, cluster: &Cluster) {
    let address = cluster.nodes[0].resp();
    let (_, port) = address.rsplit_once(':').unwrap();
    let functions =
        r#"weir() { "$WEIR_PROGRAM" "$@"; }; redis-cli() { command redis-cli -p "$PORT" "$@"; }"#;
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("{functions}; {line}")]);
    shell.env("PORT", port).env("WEIR_NODE", cluster.nodes[0].grpc());
    shell.env("WEIR_PROGRAM", weir().unwrap());
    shell.envs(timeouts::variables(Elections::of_this_run()));
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");

    let text = String::from_utf8(output.stdout).unwrap();
    let words: Vec<&str> = text.split_whitespace().collect();
    let reply = if words.is_empty() { "nothing".to_owned() } else { words.join(" ") };
    match line.split_once(REPLY_MARK) {
        Some((_, printed)) => assert!(is_as_printed(&reply, printed), "{line}: {reply}"),
        // redis-cli exits with 0 after an error, which begins with its code in capitals.
        None if line.starts_with("redis-cli") => {
            let code = reply.split(' ').next().unwrap();
            let is_error = code != "OK" && code.bytes().all(|it| it.is_ascii_uppercase());
            assert!(!is_error, "{line}: {reply}");
        }
        None => {}
    }
}
