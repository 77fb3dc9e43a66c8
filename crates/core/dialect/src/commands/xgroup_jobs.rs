//! XGROUP STATE, COMPLETE and CANCEL: asking about one job of a group, and ending it. Redis has none of them.

use bytes::Bytes;
use streams::command::{Command, SettlementCommand};
use streams::delivery::cut_reason;
use streams::jobs::JobResult;
use streams::query::Query;

use super::xread::{MayBlock, block};
use crate::protocol::arguments::{Args, id, is_word};
use crate::protocol::error::SyntaxError;

pub(crate) fn state(args: Args<'_>) -> MayBlock<Query> {
    let block = match &args[5..] {
        [] => None,
        [option, ms] if is_word(option, "BLOCK") => Some(block(ms)?),
        _ => {
            return Err(
                SyntaxError::Syntax.with_form("XGROUP STATE <key> <group> <id> [BLOCK <ms>]")
            );
        }
    };
    let ids = vec![id(&args[4])?];
    Ok((Query::Jobs { key: args[2].clone(), group: args[3].clone(), ids }, block))
}

pub(crate) fn complete(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::Settlement(SettlementCommand::Complete {
        key: args[2].clone(),
        group: args[3].clone(),
        id: id(&args[4])?,
        result: JobResult::of(args[5].clone()),
    }))
}

pub(crate) fn cancel(args: Args<'_>) -> Result<Command, SyntaxError> {
    let reason = match &args[5..] {
        [] => Bytes::new(),
        [option, text] if is_word(option, "REASON") => cut_reason(text),
        _ => {
            return Err(
                SyntaxError::Syntax.with_form("XGROUP CANCEL <key> <group> <id> [REASON <text>]")
            );
        }
    };
    Ok(Command::Settlement(SettlementCommand::Cancel {
        key: args[2].clone(),
        group: args[3].clone(),
        id: id(&args[4])?,
        reason,
    }))
}
