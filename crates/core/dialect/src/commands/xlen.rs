//! XLEN: the number of entries in a stream.

use streams::query::Query;

use crate::protocol::arguments::Args;
use crate::protocol::error::SyntaxError;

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
