//! XADDALL and XADDMULTI: append entries to one stream or to several, all or none. Redis doesn't have them.

use bytes::Bytes;
use streams::Texts;
use streams::command::{AddAll, AddMulti, Command};
use streams::limits::ITEMS_MAX;

use super::xadd::producer;
use super::xgroup_policy::set_once;
use crate::protocol::arguments::{Args, id, is_word};
use crate::protocol::error::SyntaxError;
use crate::spec::Keys;

pub(crate) fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    match of_stream(&args[1], &args[2..])? {
        (add, []) => Ok(Command::AddAll(add)),
        _ => Err(SyntaxError::FieldsCountWrong),
    }
}

pub(crate) fn parse_multi(args: Args<'_>) -> Result<Command, SyntaxError> {
    let keys = Keys::Counted { at: 1, step: 1 }.of(args);
    let (producer, mut rest) = match &args[2 + keys.len()..] {
        [option, name, request, behind @ ..] if is_word(option, "IDMP") => {
            (Some(producer(name, request)?), behind)
        }
        behind => (None, behind),
    };
    let mut appends = Vec::new();
    for key in keys {
        let (add, behind) = match rest {
            [option, named, own @ ..] if is_word(option, "TO") && named == key => {
                of_stream(key, own)?
            }
            _ => return Err(SyntaxError::StreamsNotAsCounted),
        };
        if add.producer.is_some() {
            return Err(SyntaxError::Syntax);
        }
        appends.push(AddAll { producer: producer.clone(), ..add });
        rest = behind;
    }
    if !rest.is_empty() {
        return Err(SyntaxError::StreamsNotAsCounted);
    }
    Ok(Command::AddMulti(AddMulti::new(appends)?))
}

/// Parses the options and entries for one stream. Also returns the arguments from the next TO on.
fn of_stream<'a>(key: &Bytes, mut rest: Args<'a>) -> Result<(AddAll, Args<'a>), SyntaxError> {
    let mut add = AddAll { key: key.clone(), ..AddAll::default() };
    while rest.first().is_some_and(|word| !is_word(word, "TO")) {
        rest = match rest {
            [option, count, texts @ ..] if is_word(option, "FIELDS") => {
                if add.entries.len() == ITEMS_MAX as usize {
                    return Err(SyntaxError::TooManyEntries(ITEMS_MAX));
                }
                let (fields, behind) = counted_pairs(count, texts)?;
                add.entries.push(Texts::of(fields));
                behind
            }
            [option, last_id, behind @ ..] if is_word(option, "IFLAST") => {
                set_once("IFLAST", &mut add.last_id, id(last_id)?)?;
                behind
            }
            [option, name, request, behind @ ..] if is_word(option, "IDMP") => {
                set_once("IDMP", &mut add.producer, producer(name, request)?)?;
                behind
            }
            _ => return Err(SyntaxError::FieldsCountWrong),
        };
    }
    if add.entries.is_empty() {
        return Err(SyntaxError::FieldsCountWrong);
    }
    Ok((add, rest))
}

/// Splits `texts` into its first `count` field-value pairs and the remaining arguments.
fn counted_pairs<'a>(
    count: &[u8],
    texts: &'a [Bytes],
) -> Result<(&'a [Bytes], &'a [Bytes]), SyntaxError> {
    let pairs = resp::signed(count).filter(|count| *count > 0);
    let pairs = pairs.ok_or(SyntaxError::NotPositive("the count of FIELDS"))?;
    let texts_count = usize::try_from(pairs).unwrap_or(usize::MAX).saturating_mul(2);
    texts.split_at_checked(texts_count).ok_or(SyntaxError::FieldsCountWrong)
}

#[cfg(test)]
mod tests {
    use base::EntryId;
    use streams::command::Producer;

    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn options_come_before_or_after_the_entries() {
        let expected = AddAll {
            key: "s".into(),
            last_id: Some(EntryId::new(5, 1)),
            producer: Some(Producer::new("p".into(), "7".into())),
            entries: vec![Texts::of(["a", "1"]), Texts::of(["FIELDS", "2", "IFLAST", "3"])],
        };
        for line in [
            "XADDALL s IFLAST 5-1 IDMP p 7 FIELDS 1 a 1 FIELDS 2 FIELDS 2 IFLAST 3",
            "XADDALL s idmp p 7 fields 1 a 1 fields 2 FIELDS 2 IFLAST 3 iflast 5-1",
        ] {
            assert_eq!(parse(&args(line)), Ok(Command::AddAll(expected.clone())), "{line}");
        }
    }

    #[test]
    fn slips_are_refused_with_their_cause() {
        use SyntaxError as E;
        let most = "FIELDS 1 a 1 ".repeat(1000);
        assert!(parse(&args(&format!("XADDALL s {most}"))).is_ok());
        for (rest, error) in [
            ("* a 1 b 2", E::FieldsCountWrong),
            ("FIELDS 2 a 1", E::FieldsCountWrong),
            ("FIELDS 1 a 1 b 2", E::FieldsCountWrong),
            ("FIELDS 9223372036854775807 a 1", E::FieldsCountWrong),
            ("IFLAST 5-1 IDMP p 7", E::FieldsCountWrong),
            ("FIELDS a 1 b 2", E::NotPositive("the count of FIELDS")),
            ("FIELDS 0 FIELDS 1 a 1", E::NotPositive("the count of FIELDS")),
            ("IFLAST x FIELDS 1 a 1", E::InvalidId),
            ("IFLAST 1 IFLAST 1 FIELDS 1 a 1", E::SpecifiedTwice("IFLAST")),
            (&format!("{most} FIELDS 1 a 1"), E::TooManyEntries(1000)),
        ] {
            assert_eq!(parse(&args(&format!("XADDALL s {rest}"))), Err(error), "{rest}");
        }
    }
}
