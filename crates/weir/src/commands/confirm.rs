//! Asks the user before a change that can destroy data.

use std::io::{IsTerminal, stdin};

use crate::command_error::CommandError;
use crate::out;

/// Fails unless the user accepts the `danger`. A script can't be asked: it must say --yes.
pub(super) fn ask(danger: &str) -> Result<(), CommandError> {
    if !stdin().is_terminal() {
        let text = format!("{danger}; nothing was changed: add --yes to go on");
        return Err(CommandError::request(text));
    }
    out::note(format!("{danger}. Go on? [y/N]"));
    let mut answer = String::new();
    let unreadable = |error| CommandError::machine(format!("cannot read the answer: {error}"));
    stdin().read_line(&mut answer).map_err(unreadable)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(CommandError::request("nothing was changed")),
    }
}

/// Asks only at a terminal, and otherwise says what will happen. For a change that scripts run regularly.
pub(super) fn ask_or_tell(danger: &str, yes: bool) -> Result<(), CommandError> {
    if !yes && stdin().is_terminal() {
        return ask(danger);
    }
    out::note(danger);
    Ok(())
}

/// A number of entries, which a missing permission may leave unknown.
pub(super) fn entries(count: Option<u64>) -> String {
    match count {
        Some(1) => "1 entry".to_owned(),
        Some(count) => format!("{count} entries"),
        None => "the entries".to_owned(),
    }
}
