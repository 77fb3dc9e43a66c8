//! XSETID: sets the last id of a stream.

use streams::command::{Command, StreamCommand};

use crate::protocol::arguments::{Args, id, integer, is_word};
use crate::protocol::error::SyntaxError;

pub fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    let last_id = id(&args[2])?;
    let mut entries_added = None;
    let mut max_deleted_id = None;
    let mut options = &args[3..];
    while let [option, value, rest @ ..] = options {
        if is_word(option, "ENTRIESADDED") {
            let added = u64::try_from(integer(value)?);
            entries_added = Some(added.map_err(|_| SyntaxError::EntriesAddedNegative)?);
        } else if is_word(option, "MAXDELETEDID") {
            let deleted = id(value)?;
            if last_id < deleted {
                return Err(SyntaxError::SetIdBelowGivenDeleted);
            }
            max_deleted_id = Some(deleted);
        } else {
            return Err(SyntaxError::Syntax);
        }
        options = rest;
    }
    match options {
        [] => {
            let key = args[1].clone();
            Ok(Command::Stream(StreamCommand::SetId {
                key,
                last_id,
                entries_added,
                max_deleted_id,
            }))
        }
        _ => Err(SyntaxError::Syntax),
    }
}

#[cfg(test)]
mod tests {
    use base::EntryId;

    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn counters_are_optional() {
        let set_id = |entries_added, max_deleted_id| {
            Command::Stream(StreamCommand::SetId {
                key: "s".into(),
                last_id: EntryId::new(9, 9),
                entries_added,
                max_deleted_id,
            })
        };
        assert_eq!(parse(&args("XSETID s 9-9")), Ok(set_id(None, None)));
        let both = "XSETID s 9-9 maxdeletedid 5-1 ENTRIESADDED 9";
        assert_eq!(parse(&args(both)), Ok(set_id(Some(9), Some(EntryId::new(5, 1)))));
    }

    #[test]
    fn wrong_requests_are_refused_in_redis_order() {
        for (line, error) in [
            ("XSETID s x FOO", SyntaxError::InvalidId),
            ("XSETID s 9-9 FOO", SyntaxError::Syntax),
            ("XSETID s 9-9 ENTRIESADDED", SyntaxError::Syntax),
            ("XSETID s 9-9 ENTRIESADDED x", SyntaxError::NotInteger),
            ("XSETID s 9-9 ENTRIESADDED -1", SyntaxError::EntriesAddedNegative),
            ("XSETID s 9-9 MAXDELETEDID 10-0", SyntaxError::SetIdBelowGivenDeleted),
        ] {
            assert_eq!(parse(&args(line)), Err(error), "{line}");
        }
    }
}
