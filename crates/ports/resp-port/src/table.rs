//! The table of all commands, each with its [`Spec`](dialect::spec::Spec) and its handler. Connections, COMMAND, arity
//! errors and the manual all read it: there is no second list of commands.

use std::sync::LazyLock;

use bytes::Bytes;
use dialect::protocol::error::{Echo, SyntaxError};
use dialect::spec::Keys::None as NoKeys;
use dialect::spec::flags::{ADMIN, MANAGES, NONE};
use dialect::spec::{DocGroup, doc};

use crate::commands::acl;
use row::Handler::{Container, Local, Users};
pub(crate) use row::{Control, Handler, LocalHandler, Row};
use row::{help, row};

mod command;
mod own;
pub(crate) mod permissions;
mod row;
pub(crate) mod script_rights;
mod subcommands;
mod unsupported;

/// The rows of this port and those of the dialect.
static COMMANDS: LazyLock<&[Row]> = LazyLock::new(|| {
    let parsed = dialect::table::COMMANDS.iter().map(Row::of_dialect);
    arranged(own::ROWS.iter().chain(READING_THE_TABLE).copied().chain(parsed), None)
});

/// The commands whose handlers read this table.
#[rustfmt::skip]
static READING_THE_TABLE: &[Row] = &[
    row("ACL", -2, NoKeys, NONE, Container(ACL),
        &doc(DocGroup::Server, "6.0.0", "Depends on the subcommand", "Container for commands about users.")),
    row("COMMAND", -1, NoKeys, NONE, Container(COMMAND),
        &doc(DocGroup::Server, "2.8.13", "O(N) in the number of commands", "Describes all commands.")),
];

#[rustfmt::skip]
static ACL: &[Row] = &[
    row("CAT", -2, NoKeys, NONE, Local(acl::categories),
        &doc(DocGroup::Server, "6.0.0", "O(N) in the number of commands",
            "Lists the command categories, or the commands of one category.")
            .with_syntax("[<category>]")),
    row("DELUSER", -3, NoKeys, MANAGES, Users(acl::delete_users),
        &doc(DocGroup::Server, "6.0.0", "O(N) in the number of users", "Deletes users and closes their connections.")
            .with_syntax("<name> [<name> ...]")
            .with_differences("it applies to the whole cluster, and cannot be in a transaction.")),
    row("DRYRUN", -4, NoKeys, ADMIN, Local(permissions::dry_run),
        &doc(DocGroup::Server, "7.0.0", "O(1)", "Says whether a user may send a request.")
            .with_syntax("<name> <command> [<argument> ...]")),
    row("GENPASS", -2, NoKeys, NONE, Local(acl::new_password),
        &doc(DocGroup::Server, "6.0.0", "O(1)", "Returns a random password.")
            .with_syntax("[<bits>]")),
    row("GETUSER", 3, NoKeys, ADMIN, Local(acl::get_user),
        &doc(DocGroup::Server, "6.0.0", "O(1)", "Describes a user.")
            .with_syntax("<name>")
            .with_differences("passwords from `security.password_file` are not listed, nor is `sanitize-payload` unless a rule has set it.")),
    help(acl::help),
    row("LIST", 2, NoKeys, ADMIN, Local(acl::list),
        &doc(DocGroup::Server, "6.0.0", "O(N) in the number of users", "Lists the users and their permissions.")),
    row("LOG", -2, NoKeys, MANAGES, Local(acl::log),
        &doc(DocGroup::Server, "6.0.0", "O(1)", "Lists recent denials and failed logins.")
            .with_syntax("[<count>|RESET]")
            .with_differences("it has the denials of this node, those of gRPC and HTTP too.")),
    row("SAVE", 2, NoKeys, ADMIN, Local(acl::save),
        &doc(DocGroup::Server, "6.0.0", "O(1)", "Does nothing: users are always on disk.")),
    row("SETUSER", -3, NoKeys, MANAGES, Users(permissions::set_user),
        &doc(DocGroup::Server, "6.0.0", "O(N) in the number of users", "Creates a user, or changes its rules.")
            .with_syntax("<name> [<rule> ...]")
            .with_differences("it applies to the whole cluster, and cannot be in a transaction. See [users](../operations/security.md#users).")),
    row("USERS", 2, NoKeys, ADMIN, Local(acl::users),
        &doc(DocGroup::Server, "6.0.0", "O(N) in the number of users", "Lists the names of the users.")),
    row("WHOAMI", 2, NoKeys, NONE, Local(acl::who_am_i),
        &doc(DocGroup::Server, "6.0.0", "O(1)", "Returns the user of this connection.")),
];

#[rustfmt::skip]
static COMMAND: &[Row] = &[
    row("COUNT", 2, NoKeys, NONE, Local(command::count),
        &doc(DocGroup::Server, "2.8.13", "O(1)", "Returns the number of commands.")),
    row("DOCS", -2, NoKeys, NONE, Local(command::docs),
        &doc(DocGroup::Server, "7.0.0", "O(N) in the number of commands", "Returns documentation about commands.")
            .with_syntax("[<command> ...]")),
    row("GETKEYS", -3, NoKeys, NONE, Local(command::get_keys),
        &doc(DocGroup::Server, "2.8.13", "O(N) in the number of arguments", "Returns the keys of a request.")
            .with_syntax("<command> [<argument> ...]")),
    row("GETKEYSANDFLAGS", -3, NoKeys, NONE, Local(command::get_keys_and_flags),
        &doc(DocGroup::Server, "7.0.0", "O(N) in the number of arguments",
            "Returns the keys of a request, and how the command uses them.")
            .with_syntax("<command> [<argument> ...]")),
    help(command::help),
    row("INFO", -2, NoKeys, NONE, Local(command::info),
        &doc(DocGroup::Server, "2.8.13", "O(N) in the number of commands", "Returns the arity, flags and key positions of commands.")
            .with_syntax("[<command> ...]")),
    row("LIST", -2, NoKeys, NONE, Local(command::list),
        &doc(DocGroup::Server, "7.0.0", "O(N) in the number of commands", "Lists the names of commands.")
            .with_syntax("[FILTERBY MODULE <name>|ACLCAT <category>|PATTERN <pattern>]")),
];

/// Sorts rows and their subcommands by name, and sets each subcommand's `container` to the name of its parent
/// command.
fn arranged(rows: impl Iterator<Item = Row>, container: Option<&'static str>) -> &'static [Row] {
    let mut rows = Vec::from_iter(rows);
    rows.sort_by_key(|row| row.spec.name);
    for row in &mut rows {
        row.spec.container = container;
        if let Container(subcommands) = &mut row.handler {
            *subcommands = arranged(subcommands.iter().copied(), Some(row.spec.name));
        }
    }
    rows.leak()
}

/// Every command, sorted by name; a container stands for its subcommands.
pub(crate) fn all() -> &'static [Row] {
    &COMMANDS
}

/// Every row: each command, and behind a container its subcommands.
pub(crate) fn rows() -> impl Iterator<Item = &'static Row> {
    all().iter().flat_map(|row| std::iter::once(row).chain(row.subcommands()))
}

/// The row with this path (`xadd` or `xgroup|create`), ignoring case.
pub(crate) fn by_path(path: &[u8]) -> Option<&'static Row> {
    let Some(bar) = path.iter().position(|byte| *byte == b'|') else {
        return lookup(all(), path);
    };
    let container = lookup(all(), &path[..bar])?;
    lookup(container.subcommands(), &path[bar + 1..])
}

/// Returns the row of the command in a request, or of its subcommand. Unknown commands and wrong
/// numbers of arguments are checked in the same order as in Redis, and get the same errors.
pub(crate) fn find(args: &[Bytes]) -> Result<&'static Row, SyntaxError> {
    let (name, rest) = args.split_first().ok_or(SyntaxError::Syntax)?;
    let found = lookup(all(), name).ok_or_else(|| match unsupported::reason(name) {
        Some(reason) => SyntaxError::UnsupportedCommand { name: Echo::new(name), reason },
        None => SyntaxError::UnknownCommand { name: Echo::new(name), args: Echo::list(rest) },
    })?;
    let row = match (&found.handler, rest.first()) {
        (Container(subcommands), Some(name)) => {
            lookup(subcommands, name).ok_or_else(|| unknown_subcommand(found.spec.name, name))?
        }
        // COMMAND alone means COMMAND INFO. Other containers need a subcommand, as their arity
        // says.
        (Container(subcommands), None) if found.spec.accepts(args.len()) => {
            return lookup(subcommands, b"INFO").ok_or(SyntaxError::Syntax);
        }
        _ => found,
    };
    if row.spec.accepts(args.len()) { Ok(row) } else { Err(SyntaxError::Arity(row.spec.path())) }
}

/// Why Weir refuses a command of Redis, such as `blpop` or `function|load`; `None` if it has the command.
pub fn why_unsupported(path: &str) -> Option<&'static str> {
    let reason = unsupported::reason_of_path(path);
    reason.or_else(|| by_path(path.as_bytes()).is_none().then_some("Weir has no such command"))
}

fn unknown_subcommand(container: &'static str, name: &[u8]) -> SyntaxError {
    let reason = unsupported::reason_of_subcommand(container, name);
    let name = Echo::new(name);
    match reason {
        Some(reason) => SyntaxError::UnsupportedSubcommand { container, name, reason },
        None => SyntaxError::UnknownSubcommand { container, name },
    }
}

/// The row with this name, ignoring case.
pub(crate) fn lookup(rows: &'static [Row], name: &[u8]) -> Option<&'static Row> {
    rows.binary_search_by(|row| row.spec.cmp_name(name)).ok().map(|at| &rows[at])
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
