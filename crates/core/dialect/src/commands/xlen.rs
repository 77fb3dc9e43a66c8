//! XLEN: the number of entries in a stream.

use streams::query::Query;

use crate::protocol::arguments::Args;
use crate::protocol::error::SyntaxError;
use crate::spec::{Doc, DocGroup};

pub static DOC: Doc = Doc {
    summary: "Returns the number of entries in a stream.",
    group: DocGroup::Stream,
    since: "5.0.0",
    complexity: "O(1)",
};

pub fn parse(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(Query::Length { key: args[1].clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn xlen_is_a_query_of_the_length() {
        assert_eq!(parse(&args("XLEN s")), Ok(Query::Length { key: "s".into() }));
    }
}
