//! XACK: acknowledges entries.

use streams::command::{Command, SettlementCommand};

use crate::protocol::arguments::{Args, ids};
use crate::protocol::error::SyntaxError;

pub(crate) fn parse(args: Args<'_>) -> Result<Command, SyntaxError> {
    let key = args[1].clone();
    let group = args[2].clone();
    Ok(Command::Settlement(SettlementCommand::Ack { key, group, ids: ids(&args[3..])? }))
}

#[cfg(test)]
mod tests {
    use base::EntryId;

    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn one_malformed_id_is_an_error() {
        let key = "s".into();
        let group = "g".into();
        let ids = vec![EntryId::new(5, 1), EntryId::new(9, 9)];
        assert_eq!(
            parse(&args("XACK s g 5-1 9-9")),
            Ok(Command::Settlement(SettlementCommand::Ack { key, group, ids }))
        );
        assert_eq!(parse(&args("XACK s g 5-1 abc")), Err(SyntaxError::InvalidId));
    }
}
