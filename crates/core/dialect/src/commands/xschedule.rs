//! XSCHEDULE, XUNSCHEDULE and XSCHEDULED: entries that are appended later. Redis has none of them.

use bytes::Bytes;
use streams::Texts;
use streams::command::{Command, ScheduleCommand};
use streams::limits::{ITEMS_MAX, REPEAT_MS_MIN, SCHEDULED_AHEAD_MS_MAX};
use streams::query::Query;
use streams::schedule::{Naming, Repeat, Schedule, When};
use streams::scripting::Edition;

use super::xgroup_jobs::request;
use super::xgroup_policy::{between, set_once};
use crate::protocol::arguments::{Args, id, integer, is_word};
use crate::protocol::error::SyntaxError;

const COUNT_DEFAULT: u64 = 100;

const EVERY_FORM: &str = "EVERY <ms> NAME <name> [REPLACE] <field> <value> ...";
const NAMING_FORM: &str = "IN <ms>|AT <unix-ms> IDMP <producer> <request-id>|NAME <name> REPLACE MAXWAIT <ms> <field> <value> ...";
const CRON_FORM: &str = "CRON <expression> [TZ <zone>] NAME <name> [REPLACE] <field> <value> ...";

/// Options of XADD that could be mistaken for the name of the first field. Unlike IFLAST, they are recognised
/// only in capitals: `maxlen` may well be a field.
const APPEND_OPTIONS: [&str; 5] = ["NOMKSTREAM", "MAXLEN", "MINID", "IDMP", "IDMPAUTO"];

pub(crate) fn schedule(args: Args<'_>) -> Result<Command, SyntaxError> {
    if let Some(command) = with_options_of_clients(args)? {
        return Ok(command);
    }
    if !is_word(&args[2], "CRON") {
        return schedule_in(Edition::NEWEST, args);
    }
    let (zone, rest) = match &args[4..] {
        [option, zone, rest @ ..] if is_word(option, "TZ") => {
            (Some(String::from_utf8_lossy(zone)), rest)
        }
        rest => (None, rest),
    };
    let cron = calendar::cron(&String::from_utf8_lossy(&args[3]), zone.as_deref())?;
    entry(Edition::NEWEST, args, Repeat::Cron(cron).into(), rest)
        .map_err(|error| error.with_form(CRON_FORM))
}

/// Parses XSCHEDULE with IDMP or MAXWAIT, which scripts don't have. `None` if it has neither. Both count only in
/// capitals.
fn with_options_of_clients(args: Args<'_>) -> Result<Option<Command>, SyntaxError> {
    let (naming, fields) = match &args[4..] {
        [option, producer, request_id, fields @ ..] if option == "IDMP" => {
            (Naming::SharedRequest(request(producer, request_id)?.into()), fields)
        }
        rest => match naming(&args[2], rest) {
            Ok((Naming::Replacing(name), [option, ms, fields @ ..])) if option == "MAXWAIT" => {
                let wait_ms_max = between("MAXWAIT", 1, SCHEDULED_AHEAD_MS_MAX, ms)?;
                (Naming::Debouncing { name, wait_ms_max }, fields)
            }
            Ok((_, [option, ..])) if option == "MAXWAIT" || option == "IDMP" => {
                return Err(SyntaxError::Syntax.with_form(NAMING_FORM));
            }
            _ => return Ok(None),
        },
    };
    let when = when(&args[2], &args[3]).map_err(|error| error.with_form(NAMING_FORM))?;
    if fields.first().is_some_and(|it| it == "NAME" || it == "REPLACE") {
        return Err(SyntaxError::Syntax.with_form(NAMING_FORM));
    }
    named_entry(Edition::NEWEST, args, when, naming, fields).map(Some)
}

/// Parses XSCHEDULE with the syntax that this edition (version) of scripts has.
pub(crate) fn schedule_in(edition: Edition, args: Args<'_>) -> Result<Command, SyntaxError> {
    let with_time = |when| entry(edition, args, when, &args[4..]);
    if edition < Edition::Third {
        return with_time(when(&args[2], &args[3])?);
    }
    if is_word(&args[2], "CRON") {
        return Err(SyntaxError::CronInScript);
    }
    if is_word(&args[2], "EVERY") {
        let every =
            between("EVERY", REPEAT_MS_MIN, SCHEDULED_AHEAD_MS_MAX, &args[3]).map(When::EveryMs);
        return every.and_then(with_time).map_err(|error| error.with_form(EVERY_FORM));
    }
    match when(&args[2], &args[3]) {
        Err(SyntaxError::DueTimeMissing) => Err(SyntaxError::DueTimeOrRepeatMissing),
        when => with_time(when?),
    }
}

/// Builds the XSCHEDULE command from `rest`, the arguments that follow the time option.
fn entry(
    edition: Edition,
    args: Args<'_>,
    when: When,
    rest: &[Bytes],
) -> Result<Command, SyntaxError> {
    let (naming, fields) = naming(&args[2], rest)?;
    named_entry(edition, args, when, naming, fields)
}

/// As [`entry`], for the arguments that follow the name.
fn named_entry(
    edition: Edition,
    args: Args<'_>,
    when: When,
    naming: Naming,
    fields: &[Bytes],
) -> Result<Command, SyntaxError> {
    let (no_overlap, fields) = match fields {
        // With an even number of further arguments, it is the name of a field, as it has always been.
        [option, fields @ ..]
            if edition >= Edition::Fourth
                && is_word(option, "NOOVERLAP")
                && fields.len().is_multiple_of(2) =>
        {
            (true, fields)
        }
        fields => (false, fields),
    };
    // Taken for a field and its value, these two would silently have no effect.
    let is_swapped =
        matches!(fields, [first, second, ..] if first == "NOOVERLAP" && second == "REPLACE");
    if no_overlap && when.repeat().is_none() || is_swapped && edition >= Edition::Fourth {
        return Err(SyntaxError::NoOverlapMisplaced);
    }
    // Taken for a field, a misplaced TZ would leave the entry in UTC.
    let lacks_zone = matches!(when, When::Cron(_)) && !is_word(&args[4], "TZ");
    let has_late_zone =
        lacks_zone && fields.iter().step_by(2).any(|name| is_option(&args[2], name, "TZ"));
    if when.repeat().is_some() && naming == Naming::Made || has_late_zone {
        return Err(SyntaxError::Syntax);
    }
    if edition >= Edition::Second
        && let Some(option) = fields.first().and_then(|first| append_option(&args[2], first))
    {
        return Err(SyntaxError::OptionOfAppend(option));
    }
    if fields.is_empty() || !fields.len().is_multiple_of(2) {
        return Err(SyntaxError::Arity("xschedule".to_owned()));
    }
    let entry =
        Schedule { key: args[1].clone(), when, naming, no_overlap, fields: Texts::of(fields) };
    entry.when.check()?;
    Ok(Command::Schedule(ScheduleCommand::Add(entry)))
}

pub(crate) fn unschedule(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::Schedule(ScheduleCommand::Remove { key: args[1].clone(), name: args[2].clone() }))
}

pub(crate) fn list(args: Args<'_>) -> Result<Query, SyntaxError> {
    let mut after = None;
    let mut count = None;
    for pair in args[2..].chunks(2) {
        match pair {
            [option, cursor] if is_word(option, "AFTER") => {
                let position = id(cursor).map_err(|_| SyntaxError::Cursor)?;
                set_once("AFTER", &mut after, position)?;
            }
            [option, value] if is_word(option, "COUNT") => {
                set_once("COUNT", &mut count, between("COUNT", 1, ITEMS_MAX.into(), value)?)?;
            }
            _ => return Err(SyntaxError::Syntax),
        }
    }
    Ok(Query::Scheduled { key: args[1].clone(), after, count: count.unwrap_or(COUNT_DEFAULT) })
}

fn when(option: &[u8], value: &[u8]) -> Result<When, SyntaxError> {
    let ms = || u64::try_from(integer(value)?).map_err(|_| SyntaxError::DueTimeNegative);
    if is_word(option, "IN") {
        Ok(When::InMs(ms()?))
    } else if is_word(option, "AT") {
        Ok(When::AtMs(ms()?))
    } else {
        Err(SyntaxError::DueTimeMissing)
    }
}

/// Nothing separates the options from the fields, and `name` is a common field. Taken for the
/// option, it would vanish, and a second entry with the same value would be dropped. So a request
/// whose `time_option` is in capitals has its other options in capitals, too.
fn is_option(time_option: &[u8], arg: &[u8], option: &str) -> bool {
    if time_option.iter().all(u8::is_ascii_uppercase) {
        arg == option.as_bytes()
    } else {
        is_word(arg, option)
    }
}

fn append_option(time_option: &[u8], arg: &[u8]) -> Option<&'static str> {
    let in_capitals = APPEND_OPTIONS.into_iter().find(|option| arg == option.as_bytes());
    in_capitals.or(is_option(time_option, arg, "IFLAST").then_some("IFLAST"))
}

/// Parses NAME and REPLACE, and returns the fields behind them.
fn naming<'a>(time_option: &[u8], rest: &'a [Bytes]) -> Result<(Naming, &'a [Bytes]), SyntaxError> {
    let is_option = |arg: &[u8], option: &str| is_option(time_option, arg, option);
    match rest {
        [option, name, replace, fields @ ..]
            if is_option(option, "NAME") && is_option(replace, "REPLACE") =>
        {
            Ok((Naming::Replacing(name.clone()), fields))
        }
        [option, name, fields @ ..] if is_option(option, "NAME") => {
            Ok((Naming::Given(name.clone()), fields))
        }
        [option, ..] if is_option(option, "REPLACE") => Err(SyntaxError::ReplaceWithoutName),
        fields => Ok((Naming::Made, fields)),
    }
}

#[cfg(test)]
mod tests {
    use base::EntryId;
    use streams::schedule::DueTimeInSeconds;

    use super::*;
    use crate::protocol::arguments::args;

    fn check(line: &str, when: When, naming: Naming, fields: &str) {
        let expected = Schedule {
            key: "s".into(),
            when,
            naming,
            no_overlap: false,
            fields: Texts::of(args(fields)),
        };
        assert_eq!(
            schedule(&args(line)),
            Ok(Command::Schedule(ScheduleCommand::Add(expected))),
            "{line}"
        );
    }

    const SOON: When = When::InMs(5);

    #[test]
    fn an_entry_has_a_time_and_may_have_a_name() {
        check("XSCHEDULE s IN 5 a 1", SOON, Naming::Made, "a 1");
        check("XSCHEDULE s AT 0 a 1 b 2", When::AtMs(0), Naming::Made, "a 1 b 2");
        check("XSCHEDULE s IN 5 NAME n a 1", SOON, Naming::Given("n".into()), "a 1");
        check("xschedule s in 5 name n replace a 1", SOON, Naming::Replacing("n".into()), "a 1");
    }

    #[test]
    fn a_field_called_name_is_not_taken_for_the_option() {
        check("XSCHEDULE s IN 5 name ann age 7", SOON, Naming::Made, "name ann age 7");
        check("XSCHEDULE s IN 5 NAME n NAME ann", SOON, Naming::Given("n".into()), "NAME ann");
        check("XSCHEDULE s IN 5 NAME n replace 1", SOON, Naming::Given("n".into()), "replace 1");
    }

    #[test]
    fn slips_are_refused_with_their_cause() {
        use SyntaxError as E;
        let arity = || E::Arity("xschedule".to_owned());
        for (rest, error) in [
            ("5000 a 1 b", E::DueTimeOrRepeatMissing),
            ("IN 5s a 1", E::NotInteger),
            ("IN -1 a 1", E::DueTimeNegative),
            ("AT 1800000000 a 1", E::Seconds(DueTimeInSeconds)),
            ("IN 5 a 1 b", arity()),
            ("IN 5 NAME n", arity()),
            ("IN 5 NAME n REPLACE a", arity()),
            ("IN 5 REPLACE a 1", E::ReplaceWithoutName),
            ("IN 5 REPLACE NAME n a 1", E::ReplaceWithoutName),
            ("IN 5 NAME n NOOVERLAP a 1", E::NoOverlapMisplaced),
            ("EVERY 50 NAME n NOOVERLAP REPLACE a 1", E::NoOverlapMisplaced),
            ("IN 5 IFLAST 0-0 n 2", E::OptionOfAppend("IFLAST")),
            ("in 5 iflast 0-0 n 2", E::OptionOfAppend("IFLAST")),
            ("IN 5 NAME n REPLACE IFLAST 0-0 n 2", E::OptionOfAppend("IFLAST")),
            ("IN 5 MAXLEN ~ 10 n 2", E::OptionOfAppend("MAXLEN")),
        ] {
            assert_eq!(schedule(&args(&format!("XSCHEDULE s {rest}"))), Err(error), "{rest}");
        }
    }

    #[test]
    fn a_script_of_the_first_edition_still_takes_an_option_of_xadd_for_a_field() {
        let parsed = schedule_in(Edition::First, &args("XSCHEDULE s IN 5 IFLAST 0-0"));
        let Ok(Command::Schedule(ScheduleCommand::Add(entry))) = parsed else {
            panic!("{parsed:?}")
        };
        assert_eq!(entry.fields, Texts::of(["IFLAST", "0-0"]));
        check("xschedule s in 5 maxlen 7", When::InMs(5), Naming::Made, "maxlen 7");
    }

    #[test]
    fn a_list_has_a_cursor_and_a_bounded_count() {
        let parsed = |rest: &str| list(&args(&format!("XSCHEDULED s {rest}")));
        let query = |after, count| Ok(Query::Scheduled { key: "s".into(), after, count });
        assert_eq!(parsed(""), query(None, 100));
        assert_eq!(parsed("count 7 after 5-1"), query(Some(EntryId::new(5, 1)), 7));
        assert_eq!(parsed("AFTER x"), Err(SyntaxError::Cursor));
        assert_eq!(parsed("COUNT"), Err(SyntaxError::Syntax));
        let too_many = SyntaxError::NotBetween { name: "COUNT", least: 1, most: 1000 };
        assert_eq!(parsed("COUNT 1001"), Err(too_many));
    }
}
