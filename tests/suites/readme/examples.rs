//! The examples in the documents that show their replies, run by a shell as they are printed.

use std::process::Command;

use tests::cluster::{Cluster, Options};

use crate::Printed;

const PAGES: [&str; 6] = [
    "README.md",
    "docs/reference/groups.md",
    "docs/guides/tenants.md",
    "docs/guides/schedules.md",
    "docs/guides/retention.md",
    "docs/reference/appends.md",
];

/// Begins the comment that has the words of a reply.
const REPLY_MARK: &str = "# → ";

/// Whether a reply has the printed words, in which `…` stands for any text.
fn is_as_printed(reply: &str, printed: &str) -> bool {
    let Some((before, after)) = printed.split_once('…') else { return reply == printed };
    let Some(rest) = reply.strip_prefix(before) else { return false };
    (0..=rest.len()).any(|skipped| is_as_printed(&rest[skipped..], after))
}

/// The words that a line prints.
fn run(line: &str, port: &str) -> String {
    let line = line.replacen("redis-cli", &format!("redis-cli -p {port}"), 1);
    let output = Command::new("sh").args(["-c", &line]).output().unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let words: Vec<&str> = text.split_whitespace().collect();
    if words.is_empty() { "nothing".to_owned() } else { words.join(" ") }
}

#[test]
#[ignore = "needs redis-cli"]
fn the_examples_of_the_documents_reply_what_is_printed() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let address = cluster.nodes[0].resp();
    let (_, port) = address.rsplit_once(':').unwrap();
    let pages = PAGES.map(Printed::unchanged);
    let mut examples: Vec<&str> = pages.iter().flat_map(|page| page.blocks("sh")).collect();
    examples.retain(|block| block.contains(REPLY_MARK));
    assert_eq!(examples.len(), 13);

    for line in examples.into_iter().flat_map(str::lines) {
        let reply = run(line, port);
        match line.split_once(REPLY_MARK) {
            Some((_, printed)) => assert!(is_as_printed(&reply, printed), "{line}: {reply}"),
            // An error begins with its code in capitals.
            None => {
                let code = reply.split(' ').next().unwrap();
                let is_error = code != "OK" && code.bytes().all(|it| it.is_ascii_uppercase());
                assert!(!is_error, "{line}: {reply}");
            }
        }
    }
}
