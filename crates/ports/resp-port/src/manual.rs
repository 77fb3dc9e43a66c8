//! The reference of all commands in docs/reference/commands.md: syntax, cost, and differences from Redis.

use std::fmt::Write;

use dialect::spec::{Doc, DocGroup, ONLY_WEIR};

use crate::table::{Control, Handler, Row, all};

/// Explains the word that [`cost`] returns.
const COSTS: &str = "
## Costs

Each command names its cost beyond its own work:

| cost | meaning |
|---|---|
| none | the node that receives the request answers it |
| read | one round trip to a majority, shared by concurrent reads |
| write | one log entry on the disks of a majority, shared by concurrent writes |
";

/// The groups in the order of the page, with their titles.
const GROUPS: [(DocGroup, &str); 14] = [
    (DocGroup::Stream, "Streams"),
    (DocGroup::String, "Strings"),
    (DocGroup::Hash, "Hashes"),
    (DocGroup::Set, "Sets"),
    (DocGroup::SortedSet, "Sorted sets"),
    (DocGroup::List, "Lists"),
    (DocGroup::Scripting, "Scripts"),
    (DocGroup::Generic, "Keys"),
    (DocGroup::Transactions, "Transactions"),
    (DocGroup::PubSub, "Publish and subscribe"),
    (DocGroup::Connection, "Connections"),
    (DocGroup::Server, "Server"),
    (DocGroup::Cluster, "Cluster"),
    (DocGroup::Sentinel, "Sentinel"),
];

/// Renders the reference of all RESP commands as Markdown.
pub fn manual() -> String {
    let mut page = COSTS.to_owned();
    for (group, title) in GROUPS {
        add(&mut page, format_args!("\n## {title}\n"));
        all()
            .iter()
            .filter(|row| row.spec.doc.group == group)
            .for_each(|row| write_entry(&mut page, row));
    }
    page
}

/// Writes the entry of a command, or of a container and its subcommands.
fn write_entry(page: &mut String, row: &Row) {
    match row.subcommands() {
        [] => write_command(page, row),
        subcommands => {
            let spec = &row.spec;
            add(page, format_args!("\n### {}\n\n{}\n", spec.name, spec.doc.summary));
            let shown = subcommands.iter().filter(|sub| sub.spec.name != "HELP");
            shown.for_each(|sub| write_command(page, sub));
        }
    }
}

fn write_command(page: &mut String, row: &Row) {
    let spec = &row.spec;
    let name = name_of(row);
    let Doc { summary, since, complexity, syntax, differences, .. } = *spec.doc;
    let level = if spec.container.is_some() { "####" } else { "###" };
    let request = format!("{name} {syntax}");
    add(page, format_args!("\n{level} {name}\n\n{summary}\n\n"));
    add(page, format_args!("    {}\n\n", request.trim_end()));
    let cost = cost(&row.handler);
    match since {
        ONLY_WEIR => add(page, format_args!("* Only in Weir. {complexity}. Cost: {cost}.\n")),
        _ => add(page, format_args!("* Since Redis {since}. {complexity}. Cost: {cost}.\n")),
    }
    if !differences.is_empty() {
        add(page, format_args!("* Differs from Redis: {differences}\n"));
    }
}

/// `XADD` or `XGROUP CREATE`.
fn name_of(row: &Row) -> String {
    row.spec.path().to_uppercase().replace('|', " ")
}

fn cost(handler: &Handler) -> &'static str {
    match handler {
        Handler::Local(_) | Handler::Container(_) => "none",
        Handler::Read(_) | Handler::ReadSlot(_) | Handler::WaitReplicas(_) => "read",
        Handler::ReadStreams(_) => "read, which is repeated while BLOCK waits",
        Handler::Write(_)
        | Handler::Script(_)
        | Handler::Transaction(Control::Exec | Control::Watch) => "write",
        Handler::ReadGroup(_) => "read, and write if entries are delivered",
        Handler::Transaction(_) => "none",
        Handler::Users(_) => "one write in the meta group, and a message to every node",
        Handler::ReadSelection(_) => "a few reads for each page of entries",
        Handler::WriteSelection(_) => {
            "a few reads for each page of entries, and one write for each job"
        }
        Handler::Defaults(_) => {
            "one read of the meta group; a change is one write there and in each shard"
        }
        Handler::Configure(_) => "none; for settings of the whole cluster one write in each shard",
    }
}

fn add(page: &mut String, text: std::fmt::Arguments<'_>) {
    page.write_fmt(text).expect("a string takes what is written to it");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::rows;

    #[test]
    fn every_command_has_an_entry() {
        let page = manual();
        for row in rows().filter(|row| row.spec.name != "HELP") {
            let name = name_of(row);
            assert!(page.contains(&format!("# {name}\n")), "{name} is missing");
        }
    }

    #[test]
    fn every_command_with_arguments_has_its_syntax() {
        for row in rows().filter(|row| row.subcommands().is_empty()) {
            let name = name_of(row);
            let arity = row.spec.arity;
            let takes_arguments = arity.unsigned_abs() as usize > name.split(' ').count();
            assert!(!takes_arguments || !row.spec.doc.syntax.is_empty(), "{name} has no syntax");
        }
    }
}
