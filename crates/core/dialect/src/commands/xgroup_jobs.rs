//! XGROUP STATE, SAVE, COMPLETE and CANCEL: asking about one job of a group, saving its progress, and ending it. Redis has
//! none of them.

use bytes::Bytes;
use streams::command::{Command, SettlementCommand};
use streams::delivery::cut_reason;
use streams::jobs::{JobName, JobRequest, JobResult};
use streams::limits::SAVED_BYTES_MAX;
use streams::query::Query;

use super::xgroup_policy::{between, set_once};
use super::xread::{MayBlock, block};
use crate::protocol::arguments::{Args, id, is_word};
use crate::protocol::error::SyntaxError;

const STATE_FORM: &str =
    "XGROUP STATE <key> <group> <id>|IDMP <producer> <request-id> [SEEN <version>] [BLOCK <ms>]";
const COMPLETE_FORM: &str = "XGROUP COMPLETE <key> <group> [<consumer>] <id> <result>";
const CANCEL_FORM: &str =
    "XGROUP CANCEL <key> <group> <id>|IDMP <producer> <request-id> [REASON <text>]";

pub(crate) fn state(args: Args<'_>) -> MayBlock<Query> {
    let (job, options) = job_name(&args[4..], STATE_FORM)?;
    let mut blocks = None;
    let mut seen = None;
    for pair in options.chunks(2) {
        match pair {
            [option, ms] if is_word(option, "BLOCK") => set_once("BLOCK", &mut blocks, block(ms)?)?,
            [option, version] if is_word(option, "SEEN") => {
                set_once("SEEN", &mut seen, between("SEEN", 0, i64::MAX.unsigned_abs(), version)?)?
            }
            _ => return Err(SyntaxError::Syntax.with_form(STATE_FORM)),
        }
    }
    let key = args[2].clone();
    let group = args[3].clone();
    Ok((Query::for_job(key, group, job, seen), blocks))
}

pub(crate) fn save(args: Args<'_>) -> Result<Command, SyntaxError> {
    if args[6].len() > SAVED_BYTES_MAX {
        return Err(SyntaxError::SavedTooLarge(args[6].len()));
    }
    Ok(Command::Settlement(SettlementCommand::Save {
        key: args[2].clone(),
        group: args[3].clone(),
        consumer: args[4].clone(),
        id: id(&args[5])?,
        value: args[6].clone(),
    }))
}

pub(crate) fn complete(args: Args<'_>) -> Result<Command, SyntaxError> {
    let key = args[2].clone();
    let group = args[3].clone();
    Ok(Command::Settlement(match &args[4..] {
        [job, result] => SettlementCommand::Complete {
            key,
            group,
            id: id(job)?,
            result: JobResult::of(result.clone()),
        },
        [consumer, job, result] => SettlementCommand::CompleteOwn {
            key,
            group,
            consumer: consumer.clone(),
            id: id(job)?,
            result: JobResult::of(result.clone()),
        },
        _ => return Err(SyntaxError::Syntax.with_form(COMPLETE_FORM)),
    }))
}

pub(crate) fn cancel(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (job, options) = job_name(&args[4..], CANCEL_FORM)?;
    let reason = match options {
        [] => Bytes::new(),
        [option, text] if is_word(option, "REASON") => cut_reason(text),
        _ => return Err(SyntaxError::Syntax.with_form(CANCEL_FORM)),
    };
    Ok(Command::Settlement(SettlementCommand::Cancel {
        key: args[2].clone(),
        group: args[3].clone(),
        job,
        reason,
    }))
}

/// Parses the name of a job, and returns the arguments behind it.
fn job_name<'a>(words: &'a [Bytes], form: &str) -> Result<(JobName, &'a [Bytes]), SyntaxError> {
    match words {
        [option, producer, request_id, rest @ ..] if is_word(option, "IDMP") => {
            Ok((JobName::Request(request(producer, request_id)?.into()), rest))
        }
        [word, rest @ ..] if !is_word(word, "IDMP") => Ok((JobName::Id(id(word)?), rest)),
        _ => Err(SyntaxError::Syntax.with_form(form)),
    }
}

/// Parses the two arguments of IDMP.
pub(super) fn request(producer: &Bytes, request_id: &Bytes) -> Result<JobRequest, SyntaxError> {
    super::xadd::producer(producer, request_id).map(|it| JobRequest::new(it.name, it.id))
}
