//! DEL, UNLINK, EXISTS, TOUCH, TYPE, DBSIZE. One request may name keys of several shards; their
//! counts are added up.

use streams::command::{Command, KeyCommand};
use streams::query::Query;

use crate::protocol::arguments::Args;
use crate::protocol::error::SyntaxError;

pub fn remove(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(Command::Key(KeyCommand::Delete { keys: args[1..].to_vec() }))
}

pub fn exists(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::Exists { keys: args[1..].to_vec() })
}

pub(crate) fn type_of(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::Type { key: args[1].clone() })
}

pub fn count(_: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::KeysCount)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn a_request_names_every_key() {
        let keys = args("a b a");
        assert_eq!(
            remove(&args("DEL a b a")),
            Ok(Command::Key(KeyCommand::Delete { keys: keys.clone() }))
        );
        assert_eq!(exists(&args("EXISTS a b a")), Ok(Query::Exists { keys }));
        assert_eq!(type_of(&args("TYPE a")), Ok(Query::Type { key: "a".into() }));
        assert_eq!(count(&args("DBSIZE")), Ok(Query::KeysCount));
    }
}
