//! XADD: appends an entry to a stream.

use base::EntryId;
use bytes::Bytes;
use streams::Texts;
use streams::command::{Add, AddId, AddOptions, Command, Producer, Trim};

use super::xtrim::TrimOptions;
use crate::protocol::arguments::{Args, Sequence, id as parse_id, id_parts, is_word};
use crate::protocol::error::SyntaxError;

/// The arguments of an XADD request between its key and its fields.
struct Head {
    id: AddId,
    must_exist: bool,
    trim: Option<Trim>,
    producer: Option<Producer>,
    last_id: Option<EntryId>,
    /// The index of the first field's name among the arguments.
    fields_at: usize,
}

/// The options of an XADD request that can be joined with others, and the index of its first field.
/// `None` if the request is invalid, or has to stay alone.
pub fn for_joining(args: Args<'_>) -> Option<(AddOptions, usize)> {
    let Head { id, must_exist, trim, producer, last_id, fields_at } = parse_head(args).ok()?;
    let options = AddOptions::for_joining(id, must_exist, trim, producer)?;
    last_id.is_none().then_some((options, fields_at))
}

pub fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    let Head { id, must_exist, trim, producer, last_id, fields_at } = parse_head(args)?;
    let key = args[1].clone();
    let fields = Texts::of(&args[fields_at..]);
    Ok(Command::Add(Add { key, id, fields, must_exist, last_id, trim, producer }))
}

fn parse_head(args: Args<'_>) -> Result<Head, SyntaxError> {
    let mut trim = TrimOptions::default();
    let mut must_exist = false;
    let mut id = None;
    let mut producer = None;
    let mut last_id = None;
    let mut at = 2;
    while at < args.len() && id.is_none() {
        if args[at][..] == *b"*" {
            id = Some(AddId::Auto);
            at += 1;
        } else if let Some(taken) = trim.take(&args[at..])? {
            at += taken;
        } else if is_word(&args[at], "NOMKSTREAM") {
            must_exist = true;
            at += 1;
        } else if is_word(&args[at], "IFLAST") && at + 1 < args.len() {
            if last_id.replace(parse_id(&args[at + 1])?).is_some() {
                return Err(SyntaxError::SpecifiedTwice("IFLAST"));
            }
            at += 2;
        } else if let Some(given) = ProducerOption::at(&args[at..])? {
            if producer.is_some() {
                return Err(SyntaxError::IdmpTwice);
            }
            at += given.args_count();
            producer = Some(given);
        } else {
            id = Some(add_id(&args[at])?);
            at += 1;
        }
    }
    let trim = trim.finish(None)?;
    if producer.is_some() && id.is_some_and(|id| id != AddId::Auto) {
        return Err(SyntaxError::IdmpNeedsAutoId);
    }
    let fields = &args[at..];
    let Some(id) = id.filter(|_| !fields.is_empty() && fields.len().is_multiple_of(2)) else {
        return Err(SyntaxError::Arity("xadd".to_owned()));
    };
    if id == AddId::Exact(EntryId::MIN) {
        return Err(SyntaxError::AddZero);
    }
    let producer = producer.map(|producer| producer.with_fields(fields));
    Ok(Head { id, must_exist, trim, producer, last_id, fields_at: at })
}

/// The options of idempotent producers: IDMP and IDMPAUTO.
enum ProducerOption {
    Given(Producer),
    /// IDMPAUTO: the id is a hash of the fields.
    Auto(Bytes),
}

impl ProducerOption {
    /// Parses the option at the start of `args`, if it is IDMP or IDMPAUTO.
    fn at(args: &[Bytes]) -> Result<Option<Self>, SyntaxError> {
        match args {
            [option, name, id, ..] if is_word(option, "IDMP") => {
                Ok(Some(Self::Given(producer(name, id)?)))
            }
            [option, name, ..] if is_word(option, "IDMPAUTO") => {
                if name.is_empty() {
                    return Err(SyntaxError::IdmpProducerEmpty("IDMPAUTO"));
                }
                Ok(Some(Self::Auto(name.clone())))
            }
            _ => Ok(None),
        }
    }

    fn args_count(&self) -> usize {
        match self {
            Self::Given(_) => 3,
            Self::Auto(_) => 2,
        }
    }

    fn with_fields(self, fields: &[Bytes]) -> Producer {
        match self {
            Self::Given(producer) => producer,
            Self::Auto(name) => Producer::new(name, streams::id_of_fields(fields)),
        }
    }
}

/// Parses the two values of XADD's option IDMP: the producer's name and its idempotency id.
pub fn producer(name: &Bytes, id: &Bytes) -> Result<Producer, SyntaxError> {
    if name.is_empty() {
        return Err(SyntaxError::IdmpProducerEmpty("IDMP"));
    }
    if id.is_empty() {
        return Err(SyntaxError::IdmpIdEmpty);
    }
    Ok(Producer::new(name.clone(), id.clone()))
}

fn add_id(arg: &[u8]) -> Result<AddId, SyntaxError> {
    Ok(match id_parts(arg)? {
        (ms, Sequence::Given(seq)) => AddId::Exact(EntryId::new(ms, seq)),
        (ms, Sequence::Missing) => AddId::Exact(EntryId::new(ms, 0)),
        (ms, Sequence::Any) => AddId::Ms(ms),
    })
}

#[cfg(test)]
mod tests {
    use streams::command::{Keep, References, Trim};

    use super::*;
    use crate::protocol::arguments::args;

    fn check(line: &str, expected: Result<(AddId, &str, bool, Option<Trim>), SyntaxError>) {
        let expected = expected.map(|(id, fields, must_exist, trim)| {
            let key = Bytes::from("s");
            let fields = Texts::of(args(fields));
            Command::Add(Add { key, id, fields, must_exist, trim, producer: None, last_id: None })
        });
        assert_eq!(parse(&args(line)), expected, "{line}");
    }

    #[test]
    fn an_entry_has_an_id_and_fields() {
        check("XADD s * a 1", Ok((AddId::Auto, "a 1", false, None)));
        check("XADD s 5-1 a 1 b 2", Ok((AddId::Exact(EntryId::new(5, 1)), "a 1 b 2", false, None)));
        check("XADD s 6 c 3", Ok((AddId::Exact(EntryId::new(6, 0)), "c 3", false, None)));
        check("XADD s 0-* c 3", Ok((AddId::Ms(0), "c 3", false, None)));
        let keep = Keep::Newest(9);
        let limit = Some(5);
        let references = References::Delete;
        let trim = Trim { keep, approximate: true, limit, references };
        check(
            "XADD s nomkstream LIMIT 5 delref MAXLEN ~ 9 * MAXLEN 5",
            Ok((AddId::Auto, "MAXLEN 5", true, Some(trim))),
        );
    }

    #[test]
    fn a_producer_gives_an_id_or_uses_a_hash_of_the_fields() {
        let once = |line: &str| match parse(&args(line)) {
            Ok(Command::Add(add)) => add.producer,
            other => panic!("{other:?}"),
        };
        let given = Producer::new("p".into(), "7".into());
        assert_eq!(once("XADD s idmp p 7 * a 1"), Some(given));
        let made = Producer::new("p".into(), streams::id_of_fields(&args("a 1 b 2")));
        assert_eq!(once("XADD s MAXLEN 5 IDMPAUTO p * b 2 a 1"), Some(made));
        assert_eq!(once("XADD s * IDMP p"), None);
        let refused = |list: &[&'static str]| {
            let list: Vec<Bytes> =
                list.iter().map(|arg| Bytes::from_static(arg.as_bytes())).collect();
            parse(&list)
        };
        use SyntaxError as E;
        for (line, error) in [
            ("XADD s IDMP p 7 5-1 a", E::IdmpNeedsAutoId),
            ("XADD s IDMP p 7 5-* a 1", E::IdmpNeedsAutoId),
            ("XADD s IDMP p 7 IDMP p 8 * a 1", E::IdmpTwice),
            ("XADD s IDMPAUTO p IDMP p 8 * a 1", E::IdmpTwice),
            ("XADD s IDMP p1 * f v", E::InvalidId),
            ("XADD s IDMP p 7 * a", E::Arity("xadd".to_owned())),
        ] {
            assert_eq!(parse(&args(line)), Err(error), "{line}");
        }
        let empty = refused(&["XADD", "s", "IDMP", "", "7", "*", "a", "1"]);
        assert_eq!(empty, Err(E::IdmpProducerEmpty("IDMP")));
        assert_eq!(refused(&["XADD", "s", "IDMP", "p", "", "*", "a", "1"]), Err(E::IdmpIdEmpty));
        let empty = refused(&["XADD", "s", "IDMPAUTO", "", "*", "a", "1"]);
        assert_eq!(empty, Err(E::IdmpProducerEmpty("IDMPAUTO")));
    }

    #[test]
    fn wrong_requests_are_refused_in_redis_order() {
        let arity = || Err(SyntaxError::Arity("xadd".to_owned()));
        check("XADD s * a", arity());
        check("XADD s 7-1 f v g", arity());
        check("XADD s NOMKSTREAM MAXLEN 5", arity());
        check("XADD s 0-0 a", arity());
        check("XADD s 0-0 a 1", Err(SyntaxError::AddZero));
        check("XADD s 0 a 1", Err(SyntaxError::AddZero));
        check("XADD s - a 1", Err(SyntaxError::InvalidId));
        check("XADD s ACKED KEEPREF * a 1", Err(SyntaxError::InvalidId));
        check("XADD s ACKED ACKED * a 1", Err(SyntaxError::InvalidId));
        check("XADD s LIMIT", Err(SyntaxError::InvalidId));
        check("XADD s LIMIT 5 * a", Err(SyntaxError::LimitWithoutTrim));
        check("XADD s LIMIT 0 * a 1", Err(SyntaxError::LimitWithoutTilde));
        check("XADD s MAXLEN 10 LIMIT 5 * a 1", Err(SyntaxError::LimitWithoutTilde));
        check("XADD s MAXLEN abc * a 1", Err(SyntaxError::NotInteger));
        check("XADD s MAXLEN 1 MINID 2 * a 1", Err(SyntaxError::TrimTwice));
    }
}
