//! XGROUP SETPOLICY, GETPOLICY and REDRIVE. A consumer group's policy says when pending entries are
//! delivered again and when they are given up; REDRIVE brings such entries back. Redis has none of these
//! commands.

use std::collections::BTreeMap;

use base::Feature;
use bytes::Bytes;
use streams::command::{Command, GroupCommand, SettlementCommand};
use streams::limits::POLICY_MS_MAX;
use streams::policy::{
    OutOfRange, Policy, PolicyOption, Range, RedriveOptions, RedriveRange, Value,
};
use streams::query::Query;
use streams::scripting::Edition;

use super::xdelex::counted;
use crate::protocol::arguments::{Args, ids, integer, interval_end, interval_start, is_word};
use crate::protocol::error::SyntaxError;

/// The syntax of each option of XGROUP SETPOLICY.
const FORMS: [&str; 15] = [
    "ACKWAIT <ms>",
    "BACKOFF <ms>[,<ms>...]",
    "MAXDELIVER <n> DEADLETTER <key>",
    "PROTECT",
    "ORDERBY <field>",
    "MAXPENDING <n>",
    "JITTER <percent>",
    "FAIRBY <field> [PERKEY <n>]",
    "RATE <n> <ms>",
    "MAXBACKLOG <n>",
    "PRIORITYBY <field>",
    "KEEPOUTCOMES <ms>",
    "NOPROTECT",
    "STARTWITHIN <ms>",
    "ORDERBY <field> NEWESTWINS",
];

/// How many of [`FORMS`] the errors of scripts list. A script can store such an error, so its text never changes.
const FORMS_OF_SCRIPTS: usize = 10;

/// Who states a policy. A script has only the syntax of its edition (version).
#[derive(Clone, Copy)]
enum Author {
    Client,
    Script(Edition),
}

impl Author {
    fn has(self, feature: Feature) -> bool {
        match self {
            Self::Client => true,
            Self::Script(edition) => edition.has(feature),
        }
    }

    fn forms(self) -> &'static [&'static str] {
        match self {
            Self::Client => &FORMS,
            Self::Script(_) => &FORMS[..FORMS_OF_SCRIPTS],
        }
    }
}

pub fn set(args: Args<'_>) -> Result<Command, SyntaxError> {
    set_by(Author::Client, args)
}

/// Parses XGROUP SETPOLICY with the syntax that this edition (version) of scripts has.
pub(crate) fn set_in(edition: Edition, args: Args<'_>) -> Result<Command, SyntaxError> {
    set_by(Author::Script(edition), args)
}

fn set_by(author: Author, args: Args<'_>) -> Result<Command, SyntaxError> {
    let policy = policy(author, &args[4..])?.map(Box::new);
    Ok(Command::Group(GroupCommand::SetPolicy {
        key: args[2].clone(),
        group: args[3].clone(),
        policy,
    }))
}

pub fn get(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::Policy { key: args[2].clone(), group: args[3].clone() })
}

pub fn redrive(args: Args<'_>) -> Result<Command, SyntaxError> {
    redrive_by(Author::Client, args)
}

/// Parses XGROUP REDRIVE with the syntax that this edition of scripts has.
pub(crate) fn redrive_in(edition: Edition, args: Args<'_>) -> Result<Command, SyntaxError> {
    redrive_by(Author::Script(edition), args)
}

fn redrive_by(author: Author, args: Args<'_>) -> Result<Command, SyntaxError> {
    let mut options = RedriveOptions::default();
    let mut rest = &args[3..];
    while let [option, behind @ ..] = rest {
        if is_word(option, "ADDMISSING") && !options.add_missing {
            options.add_missing = true;
        } else if is_word(option, "AFRESH") && author.has(Feature::SavedValues) {
            options.afresh = true;
        } else {
            break;
        }
        rest = behind;
    }
    if let [option, start, end] = rest
        && is_word(option, "RANGE")
    {
        let key = args[2].clone();
        let start = interval_start(start)?;
        let end = interval_end(end)?;
        return Ok(Command::Settlement(SettlementCommand::RedriveRange(RedriveRange {
            key,
            start,
            end,
            origin: None,
            options,
        })));
    }
    let [option, count, list @ ..] = rest else { return Err(SyntaxError::Syntax) };
    let (found, behind) = counted(count, list)?;
    if !is_word(option, "IDS") || !behind.is_empty() {
        return Err(SyntaxError::Syntax);
    }
    Ok(Command::Settlement(SettlementCommand::Redrive {
        key: args[2].clone(),
        ids: ids(found)?,
        options,
    }))
}

/// Parses the options; `None` if there are none.
fn policy(author: Author, mut rest: &[Bytes]) -> Result<Option<Policy>, SyntaxError> {
    if rest.is_empty() {
        return Ok(None);
    }
    let mut stated = BTreeMap::new();
    let mut previous: &[u8] = b"";
    while let [keyword, behind @ ..] = rest {
        rest = match take(author, &mut stated, keyword, behind) {
            Err(error) if author.has(Feature::ThirdEdition) => {
                return Err(error.with_form(&form_of(author, keyword, previous)));
            }
            taken => taken?,
        };
        previous = keyword;
    }
    let mut policy = Policy::default();
    stated.into_iter().for_each(|(option, value)| policy.set(option, Some(value)));
    if policy.has_lone_dead_letter() && !author.has(Feature::PolicyPatches) {
        return Err(SyntaxError::DeadLetterAlone);
    }
    match policy.incomplete() {
        None => Ok(Some(policy)),
        Some(PolicyOption::MaxDeliver) => Err(SyntaxError::DeadLetterAlone),
        Some(option) => Err(SyntaxError::Syntax.with_form(&form_of(
            author,
            option.row().keyword.as_bytes(),
            b"",
        ))),
    }
}

/// The syntax to show in the error for an invalid option. If `option` starts with a digit, it is taken as an
/// extra value of `previous`, whose syntax is shown. For an unknown word, the syntax of all options is shown.
fn form_of(author: Author, option: &[u8], previous: &[u8]) -> String {
    let meant = if option.first().is_some_and(u8::is_ascii_digit) { previous } else { option };
    let has_it =
        |form: &&str| form.split(' ').any(|word| is_word(meant, word.trim_start_matches('[')));
    let forms = || author.forms().iter().copied();
    let all = || Vec::from_iter(forms().map(|form| format!("[{form}]"))).join(" ");
    forms().find(has_it).map_or_else(all, str::to_owned)
}

/// Parses the values of one keyword into `stated`, and returns the arguments behind them.
fn take<'a>(
    author: Author,
    stated: &mut BTreeMap<PolicyOption, Value>,
    keyword: &[u8],
    behind: &'a [Bytes],
) -> Result<&'a [Bytes], SyntaxError> {
    let is_meant = |option: &PolicyOption| {
        is_word(keyword, option.row().keyword) && author.has(option.row().feature)
    };
    let options = Vec::from_iter(PolicyOption::ALL.iter().copied().filter(is_meant));
    let first = *options.first().ok_or(SyntaxError::Syntax)?;
    if first.row().range == Range::Flag {
        stated.insert(first, Value::Flag);
        return Ok(behind);
    }
    let (texts, rest) = behind.split_at_checked(options.len()).ok_or(SyntaxError::Syntax)?;
    let is_repeated = stated.contains_key(&first);
    for (option, text) in options.into_iter().zip(texts) {
        stated.insert(option, value(option, text)?);
    }
    if is_repeated { Err(SyntaxError::SpecifiedTwice(first.row().keyword)) } else { Ok(rest) }
}

fn value(option: PolicyOption, text: &Bytes) -> Result<Value, SyntaxError> {
    let range = option.row().range;
    let name = match option {
        PolicyOption::RateDeliveries => "<n> of RATE <n> <ms>",
        PolicyOption::RateWindow => "<ms> of RATE <n> <ms>",
        _ => option.row().keyword,
    };
    let (least, most) = range.numbers().into_inner();
    let number = |text: &[u8]| between(name, least, most, text);
    let value = match range {
        Range::Flag => Value::Flag,
        Range::Count(_) | Range::Percent | Range::Millis => Value::Number(number(text)?),
        Range::Steps => {
            Value::Steps(text.split(|byte| *byte == b',').map(number).collect::<Result<_, _>>()?)
        }
        Range::Field | Range::Key => Value::Name(text.clone()),
    };
    range.check(&value).map(|()| value).map_err(|error| match error {
        OutOfRange::Number { .. } => SyntaxError::NotBetween { name, least, most },
        OutOfRange::Length { .. } if range == Range::Steps => SyntaxError::BackoffSteps,
        OutOfRange::Length { allowed, .. } => SyntaxError::FieldLength(name, *allowed.end()),
    })
}

/// Stores the `value` of the option `name`; fails if the request has already given that option.
pub(super) fn set_once<T>(
    name: &'static str,
    option: &mut Option<T>,
    value: T,
) -> Result<(), SyntaxError> {
    match option.replace(value) {
        None => Ok(()),
        Some(_) => Err(SyntaxError::SpecifiedTwice(name)),
    }
}

/// Parses the number of an option, from `least` to `most`.
pub fn between(
    name: &'static str,
    least: u64,
    most: u64,
    value: &[u8],
) -> Result<u64, SyntaxError> {
    let number = u64::try_from(integer(value)?).ok();
    let number = number.filter(|number| (least..=most).contains(number));
    number.ok_or(SyntaxError::NotBetween { name, least, most })
}

/// Parses a time from `least` to [`POLICY_MS_MAX`].
pub fn milliseconds(name: &'static str, least: u64, value: &[u8]) -> Result<u64, SyntaxError> {
    between(name, least, POLICY_MS_MAX, value)
}

#[cfg(test)]
mod tests {
    use streams::limits::{PENDING_LIMIT_MAX, POLICY_DELIVERIES_MAX};

    use super::*;
    use crate::protocol::arguments::args;

    fn parse(options: &str) -> Result<Option<Policy>, SyntaxError> {
        match set(&args(&format!("XGROUP SETPOLICY s g {options}")))? {
            Command::Group(GroupCommand::SetPolicy { policy, .. }) => {
                Ok(policy.map(|policy| *policy))
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn options_come_in_any_order_and_none_removes_the_policy() {
        let all = Policy {
            ack_wait_ms: Some(30_000),
            backoff_ms: vec![0, 100, 5_000],
            deliveries_max: Some(5),
            dead_letter_stream: Some("{s}:dead".into()),
            protect: true,
            order_by: Some("user".into()),
            pending_max: Some(9),
            jitter_percent: Some(20),
            ..Policy::default()
        };
        for options in [
            "ACKWAIT 30000 BACKOFF 0,100,5000 MAXDELIVER 5 DEADLETTER {s}:dead PROTECT \
             ORDERBY user MAXPENDING 9 JITTER 20",
            "jitter 20 maxpending 9 orderby user \
             protect deadletter {s}:dead maxdeliver 5 backoff 0,100,5000 ackwait 30000",
        ] {
            assert_eq!(parse(options), Ok(Some(all.clone())), "{options}");
        }
        assert_eq!(parse(""), Ok(None));
        assert_eq!(parse("PROTECT"), Ok(Some(Policy { protect: true, ..Policy::default() })));
    }

    #[test]
    fn wrong_options_are_refused_with_their_name() {
        use SyntaxError as E;
        let range = |name, least, most| E::NotBetween { name, least, most };
        for (options, error) in [
            ("ACKWAIT", E::Syntax.with_form("ACKWAIT <ms>")),
            ("ACKWAIT x", E::NotInteger.with_form("ACKWAIT <ms>")),
            ("ACKWAIT 0", range("ACKWAIT", 1, POLICY_MS_MAX)),
            ("ACKWAIT 2592000001", range("ACKWAIT", 1, POLICY_MS_MAX)),
            ("ACKWAIT 1 ACKWAIT 1", E::SpecifiedTwice("ACKWAIT")),
            ("BACKOFF 1,,2", E::NotInteger.with_form("BACKOFF <ms>[,<ms>...]")),
            ("BACKOFF -1", range("BACKOFF", 0, POLICY_MS_MAX)),
            (&format!("BACKOFF {}", ["1"; 33].join(",")), E::BackoffSteps),
            ("MAXDELIVER 3", E::DeadLetterAlone),
            ("DEADLETTER d PERKEY 1", E::Syntax.with_form("FAIRBY <field> [PERKEY <n>]")),
            ("MAXDELIVER 101 DEADLETTER d", range("MAXDELIVER", 1, POLICY_DELIVERIES_MAX)),
            ("MAXPENDING 0", range("MAXPENDING", 1, PENDING_LIMIT_MAX)),
            ("JITTER 101", range("JITTER", 0, 100)),
            ("JITTER 20%", E::NotInteger.with_form("JITTER <percent>")),
            ("ORDERBY a ORDERBY b", E::SpecifiedTwice("ORDERBY")),
            (&format!("ORDERBY {}", "f".repeat(1025)), E::FieldLength("ORDERBY", 1024)),
            ("FOO 1", E::Syntax.with_form(&format!("[{}]", FORMS.join("] [")))),
        ] {
            assert_eq!(parse(options), Err(error), "{options}");
        }
    }

    #[test]
    fn every_option_of_the_table_has_its_syntax_for_errors() {
        for option in PolicyOption::ALL {
            let form = form_of(Author::Client, option.row().keyword.as_bytes(), b"");
            assert!(FORMS.contains(&form.as_str()), "add {option:?} to FORMS");
        }
    }

    #[test]
    fn scripts_neither_have_the_options_of_jobs_nor_name_them_in_errors() {
        let error =
            set_in(Edition::NEWEST, &args("XGROUP SETPOLICY s g PRIORITYBY p")).unwrap_err();
        assert!(error.to_string().ends_with("[MAXBACKLOG <n>]"), "{error}");
    }

    #[test]
    fn dead_letters_are_named_by_id() {
        let ids = vec![base::EntryId::new(5, 1), base::EntryId::new(6, 0)];
        let command = |add_missing| {
            Ok(Command::Settlement(SettlementCommand::Redrive {
                key: "d".into(),
                ids: ids.clone(),
                options: RedriveOptions { add_missing, afresh: false },
            }))
        };
        assert_eq!(redrive(&args("XGROUP REDRIVE d IDS 2 5-1 6")), command(false));
        assert_eq!(redrive(&args("XGROUP REDRIVE d ADDMISSING IDS 2 5-1 6")), command(true));
        assert_eq!(redrive(&args("XGROUP REDRIVE d IDS 1 5-1 6")), Err(SyntaxError::Syntax));
        assert_eq!(redrive(&args("XGROUP REDRIVE d 5-1")), Err(SyntaxError::Syntax));
    }
}
