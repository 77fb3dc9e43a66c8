//! XGROUP JOBS, CANCELJOBS and REDRIVEJOBS: one step through the jobs that a selection matches. Redis has none of them.
//! A step takes several requests to a shard, so the port carries it out, and no transaction can have it.

use base::EntryId;
use bytes::Bytes;
use streams::jobs::StateKind;
use streams::limits::ITEMS_MAX;
use streams::policy::RedriveOptions;

use super::xgroup_policy::{between, set_once};
use crate::protocol::arguments::{Args, interval_end, interval_start, is_word};
use crate::protocol::error::SyntaxError;

const COUNT_DEFAULT: u64 = 100;

const SELECTION_FORM: &str = "[STATE <state>] [HAVING <field>[=<value>]] [CONTAINING <text>] [RANGE <start> <end>] [AFTER <cursor>]";

/// One step for the selected jobs of a group.
#[derive(Debug)]
pub struct SelectionRequest {
    pub key: Bytes,
    pub group: Bytes,
    pub selection: StatedSelection,
    pub action: SelectionAction,
}

#[derive(Debug, Default)]
pub struct StatedSelection {
    pub state: Option<StateKind>,
    pub having: Option<Bytes>,
    pub containing: Option<Bytes>,
    pub ids: Option<(EntryId, EntryId)>,
    pub cursor: Option<Bytes>,
}

#[derive(Debug)]
pub enum SelectionAction {
    List { count: u64 },
    Cancel { reason: Bytes, is_dry_run: bool },
    Redrive(RedriveOptions),
}

pub(crate) fn jobs(args: Args<'_>) -> Result<SelectionRequest, SyntaxError> {
    parse(args, SelectionAction::List { count: COUNT_DEFAULT }, "[COUNT <count>]")
}

pub(crate) fn cancel(args: Args<'_>) -> Result<SelectionRequest, SyntaxError> {
    parse(
        args,
        SelectionAction::Cancel { reason: Bytes::new(), is_dry_run: false },
        "[REASON <text>] [DRYRUN]",
    )
}

pub(crate) fn redrive(args: Args<'_>) -> Result<SelectionRequest, SyntaxError> {
    parse(args, SelectionAction::Redrive(RedriveOptions::default()), "[ADDMISSING] [AFRESH]")
}

fn parse(
    args: Args<'_>,
    mut action: SelectionAction,
    own_form: &str,
) -> Result<SelectionRequest, SyntaxError> {
    let mut selection = StatedSelection::default();
    let mut rest = &args[4..];
    while let [option, values @ ..] = rest {
        let taken_count = match action.take(option, values)? {
            Some(count) => count,
            None => selection
                .take(option, values)
                .map_err(|error| error.with_form(&format!("{SELECTION_FORM} {own_form}")))?,
        };
        rest = &values[taken_count..];
    }
    Ok(SelectionRequest { key: args[2].clone(), group: args[3].clone(), selection, action })
}

impl StatedSelection {
    /// Returns how many of `values` belong to the option.
    fn take(&mut self, option: &[u8], values: &[Bytes]) -> Result<usize, SyntaxError> {
        match values {
            [start, end, ..] if is_word(option, "RANGE") => {
                set_once("RANGE", &mut self.ids, (interval_start(start)?, interval_end(end)?))?;
                return Ok(2);
            }
            [name, ..] if is_word(option, "STATE") => {
                let state = StateKind::named(name);
                set_once("STATE", &mut self.state, state.ok_or(SyntaxError::NoSuchState)?)?
            }
            // A condition that is empty by a slip would leave a wider selection than was meant.
            [text, ..] if text.is_empty() => return Err(SyntaxError::Syntax),
            [field, ..] if is_word(option, "HAVING") => {
                set_once("HAVING", &mut self.having, field.clone())?
            }
            [text, ..] if is_word(option, "CONTAINING") => {
                set_once("CONTAINING", &mut self.containing, text.clone())?
            }
            [cursor, ..] if is_word(option, "AFTER") => {
                set_once("AFTER", &mut self.cursor, cursor.clone())?
            }
            _ => return Err(SyntaxError::Syntax),
        }
        Ok(1)
    }
}

impl SelectionAction {
    /// Returns how many of `values` belong to the option; `None` if it is not one of this action.
    fn take(&mut self, option: &[u8], values: &[Bytes]) -> Result<Option<usize>, SyntaxError> {
        match (self, values) {
            (Self::List { count }, [value, ..]) if is_word(option, "COUNT") => {
                *count = between("COUNT", 1, ITEMS_MAX.into(), value)?;
                return Ok(Some(1));
            }
            (Self::Cancel { reason, .. }, [text, ..]) if is_word(option, "REASON") => {
                *reason = text.clone();
                return Ok(Some(1));
            }
            (Self::Cancel { is_dry_run, .. }, _) if is_word(option, "DRYRUN") => *is_dry_run = true,
            (Self::Redrive(options), _) if is_word(option, "ADDMISSING") => {
                options.add_missing = true
            }
            (Self::Redrive(options), _) if is_word(option, "AFRESH") => options.afresh = true,
            _ => return Ok(None),
        }
        Ok(Some(0))
    }
}
