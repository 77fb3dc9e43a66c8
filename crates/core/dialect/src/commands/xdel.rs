//! XDEL: deletes entries.

use streams::command::{Command, StreamCommand};

use crate::protocol::arguments::{Args, ids};
use crate::protocol::error::SyntaxError;

pub fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::Stream(StreamCommand::DeleteEntries {
        key: args[1].clone(),
        ids: ids(&args[2..])?,
        references: None,
    }))
}

#[cfg(test)]
mod tests {
    use base::EntryId;

    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn one_malformed_id_is_an_error() {
        let ids = vec![EntryId::new(5, 1), EntryId::new(6, 0)];
        assert_eq!(
            parse(&args("XDEL s 5-1 6")),
            Ok(Command::Stream(StreamCommand::DeleteEntries {
                key: "s".into(),
                ids,
                references: None
            }))
        );
        assert_eq!(parse(&args("XDEL s 5-1 abc")), Err(SyntaxError::InvalidId));
    }
}
