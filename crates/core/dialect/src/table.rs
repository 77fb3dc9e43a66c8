//! The commands on keys, each with its [`Spec`] and its parser. The RESP port adds its own to them.

mod collections;
mod keys;
mod row;
mod stream;

use std::sync::LazyLock;

use bytes::Bytes;

use crate::spec::Spec;
pub use row::{Parser, Row};

/// All commands on keys, sorted by name.
pub static COMMANDS: LazyLock<Vec<Row>> = LazyLock::new(|| {
    let mut rows = [collections::ROWS, keys::ROWS, stream::ROWS].concat();
    rows.sort_by_key(|row| row.spec.name);
    rows
});

fn lookup(rows: &'static [Row], name: &[u8]) -> Option<&'static Row> {
    rows.binary_search_by(|row| row.spec.cmp_name(name)).ok().map(|at| &rows[at])
}

/// Looks up the command or subcommand that a request names. The number of arguments is not checked.
pub fn find(words: &[Bytes]) -> Option<(Spec, Parser)> {
    let found = lookup(&COMMANDS, words.first()?)?;
    match (found.parser, words.get(1)) {
        (Parser::Container { subcommands, .. }, Some(name)) => {
            let row = lookup(subcommands, name)?;
            Some((Spec { container: Some(found.spec.name), ..row.spec }, row.parser))
        }
        _ => Some((found.spec, found.parser)),
    }
}

/// For a command with subcommands, such as XGROUP: its name in upper case, and the lines of its HELP.
pub fn help_of(container: &[u8]) -> Option<(&'static str, &'static [&'static str])> {
    let found = lookup(&COMMANDS, container)?;
    let Parser::Container { help, .. } = found.parser else { return None };
    Some((found.spec.name, help))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subcommands_are_sorted_by_name() {
        for row in COMMANDS.iter() {
            if let Parser::Container { subcommands, .. } = row.parser {
                assert!(subcommands.is_sorted_by_key(|row| row.spec.name), "{}", row.spec.name);
            }
        }
    }
}
