//! DEL, UNLINK, EXISTS, TOUCH, TYPE, DBSIZE. One request may name keys of several shards; their
//! counts are added up.

use streams::command::{Command, KeyCommand};
use streams::query::Query;

use crate::protocol::arguments::Args;
use crate::protocol::error::SyntaxError;
use crate::spec::{Doc, DocGroup};

pub static DEL: Doc = Doc {
    summary: "Deletes keys. Each shard deletes its own keys atomically; several shards are not \
              atomic together.",
    group: DocGroup::Generic,
    since: "1.0.0",
    complexity: "O(1) for each key",
};

pub static UNLINK: Doc = Doc {
    summary: "Deletes keys, exactly as DEL does: the contents are always freed in the background.",
    group: DocGroup::Generic,
    since: "4.0.0",
    complexity: "O(1) for each key",
};

pub static EXISTS: Doc = Doc {
    summary: "Counts how many of the given keys exist. A key that is given twice counts twice.",
    group: DocGroup::Generic,
    since: "1.0.0",
    complexity: "O(1) for each key",
};

pub static TOUCH: Doc = Doc {
    summary: "Counts how many of the given keys exist, as EXISTS does: keys have no access times.",
    group: DocGroup::Generic,
    since: "3.2.1",
    complexity: "O(1) for each key",
};

pub static TYPE: Doc = Doc {
    summary: "Returns the type of a key: `stream`, `string`, `hash`, `set`, `zset`, or `none` if \
              it does not exist.",
    group: DocGroup::Generic,
    since: "1.0.0",
    complexity: "O(1)",
};

pub(crate) static DBSIZE: Doc = Doc {
    summary: "Returns the number of keys in all shards.",
    group: DocGroup::Server,
    since: "1.0.0",
    complexity: "O(1) for each shard",
};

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
