//! XGROUP SETPOLICY, GETPOLICY and REDRIVE: when a group delivers pending entries again, when it
//! gives them up, and how they come back. Redis has none of them.

use bytes::Bytes;
use streams::command::Command;
use streams::controls::Controls;
use streams::limits::{
    JITTER_PERCENT_MAX, ORDER_FIELD_BYTES_MAX, PENDING_LIMIT_MAX, POLICY_DELIVERIES_MAX,
    POLICY_MS_MAX, POLICY_STEPS_MAX, RATE_DELIVERIES_MAX,
};
use streams::policy::{DeadLetter, Policy, RedriveRange};
use streams::query::Query;
use streams::quotas::{FairBy, Quotas, Rate};
use streams::scripting::Edition;

use super::xdelex::counted;
use crate::protocol::arguments::{Args, ids, integer, interval_end, interval_start, is_word};
use crate::protocol::error::SyntaxError;
use crate::spec::{Doc, DocGroup, ONLY_WEIR};

pub static SETPOLICY: Doc = Doc {
    summary: "Sets when a group delivers pending entries again, when it gives them up, and what \
              holds deliveries back. Without options the group has no policy, as in Redis.",
    group: DocGroup::Stream,
    since: ONLY_WEIR,
    complexity: "O(1)",
};

pub static GETPOLICY: Doc = Doc {
    summary: "Returns the policy of a group, or nil if it has none.",
    group: DocGroup::Stream,
    since: ONLY_WEIR,
    complexity: "O(1)",
};

pub static REDRIVE: Doc = Doc {
    summary: "Makes entries of a dead-letter stream pending again, for the groups that gave them \
              up. ADDMISSING adds those anew that no longer exist; then all groups get them.",
    group: DocGroup::Stream,
    since: ONLY_WEIR,
    complexity: "O(1) for each id",
};

const FAIRBY_FORM: &str = "FAIRBY <field> [PERKEY <n>]";

/// The syntax of each option of XGROUP SETPOLICY.
const FORMS: [&str; 10] = [
    "ACKWAIT <ms>",
    "BACKOFF <ms>[,<ms>...]",
    "MAXDELIVER <n> DEADLETTER <key>",
    "PROTECT",
    "ORDERBY <field>",
    "MAXPENDING <n>",
    "JITTER <percent>",
    FAIRBY_FORM,
    "RATE <n> <ms>",
    "MAXBACKLOG <n>",
];

pub fn set(args: Args<'_>) -> Result<Command, SyntaxError> {
    set_in(Edition::NEWEST, args)
}

/// XGROUP SETPOLICY as a script of this edition calls it.
pub(crate) fn set_in(edition: Edition, args: Args<'_>) -> Result<Command, SyntaxError> {
    let policy = policy(edition, &args[4..])?.map(Box::new);
    Ok(Command::SetPolicy { key: args[2].clone(), group: args[3].clone(), policy })
}

pub fn get(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::Policy { key: args[2].clone(), group: args[3].clone() })
}

pub fn redrive(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (add_missing, rest) = match &args[3..] {
        [option, rest @ ..] if is_word(option, "ADDMISSING") => (true, rest),
        rest => (false, rest),
    };
    if let [option, start, end] = rest
        && is_word(option, "RANGE")
    {
        let key = args[2].clone();
        let start = interval_start(start)?;
        let end = interval_end(end)?;
        return Ok(Command::RedriveRange(RedriveRange {
            key,
            start,
            end,
            origin: None,
            add_missing,
        }));
    }
    let [option, count, list @ ..] = rest else { return Err(SyntaxError::Syntax) };
    let (found, behind) = counted(count, list)?;
    if !is_word(option, "IDS") || !behind.is_empty() {
        return Err(SyntaxError::Syntax);
    }
    Ok(Command::Redrive { key: args[2].clone(), ids: ids(found)?, add_missing })
}

/// Parses the options; `None` if there are none.
fn policy(edition: Edition, mut rest: &[Bytes]) -> Result<Option<Policy>, SyntaxError> {
    if rest.is_empty() {
        return Ok(None);
    }
    let mut options = Options::default();
    let mut previous: &[u8] = b"";
    while let [option, behind @ ..] = rest {
        rest = if edition >= Edition::Third {
            options
                .take_any(option, behind)
                .map_err(|error| error.with_form(&form_of(option, previous)))?
        } else {
            options.take(option, behind)?
        };
        previous = option;
    }
    options.into_policy().map(Some)
}

/// The syntax to show for a wrong option. A number is one value too many for the `previous` option, and
/// an unknown word gets all options.
fn form_of(option: &[u8], previous: &[u8]) -> String {
    let meant = if option.first().is_some_and(u8::is_ascii_digit) { previous } else { option };
    let has_it =
        |form: &&str| form.split(' ').any(|word| is_word(meant, word.trim_start_matches('[')));
    FORMS
        .into_iter()
        .find(has_it)
        .map_or_else(|| FORMS.map(|form| format!("[{form}]")).join(" "), str::to_owned)
}

/// The options of XGROUP SETPOLICY, as far as they are parsed.
#[derive(Default)]
struct Options {
    ack_wait_ms: Option<u64>,
    backoff_ms: Option<Vec<u64>>,
    deliveries_max: Option<u64>,
    dead_letter_key: Option<Bytes>,
    protect: bool,
    order_by: Option<Bytes>,
    pending_max: Option<u64>,
    jitter_percent: Option<u64>,
    fair_by: Option<Bytes>,
    per_key: Option<u64>,
    rate: Option<Rate>,
    backlog_max: Option<u64>,
}

impl Options {
    /// Parses one option, and returns the arguments behind its values.
    fn take_any<'a>(
        &mut self,
        option: &[u8],
        behind: &'a [Bytes],
    ) -> Result<&'a [Bytes], SyntaxError> {
        let limit = |name, slot: &mut Option<u64>, value: &Bytes| {
            set_once(name, slot, between(name, 1, PENDING_LIMIT_MAX, value)?)
        };
        match behind {
            [field, rest @ ..] if is_word(option, "FAIRBY") => {
                set_once("FAIRBY", &mut self.fair_by, key_field(field, SyntaxError::FairField)?)
                    .map(|()| rest)
            }
            [count, rest @ ..] if is_word(option, "PERKEY") => {
                limit("PERKEY", &mut self.per_key, count).map(|()| rest)
            }
            [count, rest @ ..] if is_word(option, "MAXBACKLOG") => {
                limit("MAXBACKLOG", &mut self.backlog_max, count).map(|()| rest)
            }
            [count, ms, rest @ ..] if is_word(option, "RATE") => {
                let deliveries = between("<n> of RATE <n> <ms>", 1, RATE_DELIVERIES_MAX, count)?;
                let window_ms = milliseconds("<ms> of RATE <n> <ms>", 1, ms)?;
                set_once("RATE", &mut self.rate, Rate { deliveries, window_ms }).map(|()| rest)
            }
            _ => self.take(option, behind),
        }
    }

    /// [`Options::take_any`] without the quotas, which earlier editions don't have.
    fn take<'a>(&mut self, option: &[u8], behind: &'a [Bytes]) -> Result<&'a [Bytes], SyntaxError> {
        if is_word(option, "PROTECT") {
            self.protect = true;
            return Ok(behind);
        }
        let (value, rest) = behind.split_first().ok_or(SyntaxError::Syntax)?;
        self.set(option, value).map(|()| rest)
    }

    fn set(&mut self, option: &[u8], value: &Bytes) -> Result<(), SyntaxError> {
        let number = |name, slot: &mut Option<u64>, least, most| {
            set_once(name, slot, between(name, least, most, value)?)
        };
        if is_word(option, "ACKWAIT") {
            number("ACKWAIT", &mut self.ack_wait_ms, 1, POLICY_MS_MAX)
        } else if is_word(option, "BACKOFF") {
            set_once("BACKOFF", &mut self.backoff_ms, steps(value)?)
        } else if is_word(option, "MAXDELIVER") {
            number("MAXDELIVER", &mut self.deliveries_max, 1, POLICY_DELIVERIES_MAX)
        } else if is_word(option, "DEADLETTER") {
            set_once("DEADLETTER", &mut self.dead_letter_key, value.clone())
        } else if is_word(option, "ORDERBY") {
            set_once("ORDERBY", &mut self.order_by, key_field(value, SyntaxError::OrderField)?)
        } else if is_word(option, "MAXPENDING") {
            number("MAXPENDING", &mut self.pending_max, 1, PENDING_LIMIT_MAX)
        } else if is_word(option, "JITTER") {
            number("JITTER", &mut self.jitter_percent, 0, JITTER_PERCENT_MAX.into())
        } else {
            Err(SyntaxError::Syntax)
        }
    }

    fn into_policy(self) -> Result<Policy, SyntaxError> {
        let dead_letter = match (self.deliveries_max, self.dead_letter_key) {
            (Some(deliveries_max), Some(key)) => Some(DeadLetter { deliveries_max, key }),
            (None, None) => None,
            _ => return Err(SyntaxError::DeadLetterAlone),
        };
        let jitter_percent = u8::try_from(self.jitter_percent.unwrap_or(0));
        let controls = Controls {
            order_by: self.order_by,
            pending_max: self.pending_max,
            jitter_percent: jitter_percent.expect("JITTER is at most 100"),
        };
        if self.per_key.is_some() && self.fair_by.is_none() {
            return Err(SyntaxError::Syntax.with_form(FAIRBY_FORM));
        }
        let fair_by = self.fair_by.map(|field| FairBy { field, per_key: self.per_key });
        Ok(Policy {
            ack_wait_ms: self.ack_wait_ms,
            backoff_ms: self.backoff_ms.unwrap_or_default(),
            dead_letter,
            protect: self.protect,
            controls,
            quotas: Quotas { fair_by, rate: self.rate, backlog_max: self.backlog_max },
        })
    }
}

/// Fails if the option has a value already.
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

fn key_field(field: &Bytes, error: fn(usize) -> SyntaxError) -> Result<Bytes, SyntaxError> {
    match field.len() {
        1..=ORDER_FIELD_BYTES_MAX => Ok(field.clone()),
        _ => Err(error(ORDER_FIELD_BYTES_MAX)),
    }
}

fn steps(value: &[u8]) -> Result<Vec<u64>, SyntaxError> {
    let steps = value.split(|byte| *byte == b',');
    let steps: Vec<u64> =
        steps.map(|step| milliseconds("BACKOFF", 0, step)).collect::<Result<_, _>>()?;
    if steps.len() > POLICY_STEPS_MAX { Err(SyntaxError::BackoffSteps) } else { Ok(steps) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::arguments::args;

    fn parse(options: &str) -> Result<Option<Policy>, SyntaxError> {
        match set(&args(&format!("XGROUP SETPOLICY s g {options}")))? {
            Command::SetPolicy { policy, .. } => Ok(policy.map(|policy| *policy)),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn options_come_in_any_order_and_none_removes_the_policy() {
        let dead_letter = Some(DeadLetter { deliveries_max: 5, key: "{s}:dead".into() });
        let all = Policy {
            ack_wait_ms: Some(30_000),
            backoff_ms: vec![0, 100, 5_000],
            dead_letter,
            protect: true,
            quotas: Quotas::default(),
            controls: Controls {
                order_by: Some("user".into()),
                pending_max: Some(9),
                jitter_percent: 20,
            },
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
            ("DEADLETTER d", E::DeadLetterAlone),
            ("MAXDELIVER 101 DEADLETTER d", range("MAXDELIVER", 1, POLICY_DELIVERIES_MAX)),
            ("MAXPENDING 0", range("MAXPENDING", 1, PENDING_LIMIT_MAX)),
            ("JITTER 101", range("JITTER", 0, 100)),
            ("JITTER 20%", E::NotInteger.with_form("JITTER <percent>")),
            ("ORDERBY a ORDERBY b", E::SpecifiedTwice("ORDERBY")),
            (&format!("ORDERBY {}", "f".repeat(1025)), E::OrderField(1024)),
            ("FOO 1", E::Syntax.with_form(&format!("[{}]", FORMS.join("] [")))),
        ] {
            assert_eq!(parse(options), Err(error), "{options}");
        }
    }

    #[test]
    fn dead_letters_are_named_by_id() {
        let ids = vec![base::EntryId::new(5, 1), base::EntryId::new(6, 0)];
        let command =
            |add_missing| Ok(Command::Redrive { key: "d".into(), ids: ids.clone(), add_missing });
        assert_eq!(redrive(&args("XGROUP REDRIVE d IDS 2 5-1 6")), command(false));
        assert_eq!(redrive(&args("XGROUP REDRIVE d ADDMISSING IDS 2 5-1 6")), command(true));
        assert_eq!(redrive(&args("XGROUP REDRIVE d IDS 1 5-1 6")), Err(SyntaxError::Syntax));
        assert_eq!(redrive(&args("XGROUP REDRIVE d 5-1")), Err(SyntaxError::Syntax));
    }
}
