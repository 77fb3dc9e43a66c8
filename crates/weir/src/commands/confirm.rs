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
