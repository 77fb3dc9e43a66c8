//! XEXTEND: a consumer gets more time for pending entries. Redis doesn't have it.

use streams::command::{Command, SettlementCommand};

use super::xdelex::counted;
use crate::protocol::arguments::{Args, ids, is_word};
use crate::protocol::error::SyntaxError;

pub(crate) fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    if !is_word(&args[4], "IDS") {
        return Err(SyntaxError::IdsMissing);
    }
    let (found, behind) = counted(&args[5], &args[6..])?;
    if !behind.is_empty() {
        return Err(SyntaxError::IdsCountWrong);
    }
    let key = args[1].clone();
    let group = args[2].clone();
    let consumer = args[3].clone();
    Ok(Command::Settlement(SettlementCommand::Extend { key, group, consumer, ids: ids(found)? }))
}
