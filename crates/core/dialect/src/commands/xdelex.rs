//! XDELEX and XACKDEL: deletion with a choice for groups that still have the entry pending.

use base::EntryId;
use bytes::Bytes;
use streams::command::{Command, References, SettlementCommand, StreamCommand};

use crate::protocol::arguments::{Args, ids, is_word};
use crate::protocol::error::SyntaxError;

pub(crate) fn delete(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (references, ids) = options(&args[2..])?;
    Ok(Command::Stream(StreamCommand::DeleteEntries {
        key: args[1].clone(),
        ids,
        references: Some(references),
    }))
}

pub(crate) fn ack_delete(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (references, ids) = options(&args[3..])?;
    let key = args[1].clone();
    let group = args[2].clone();
    Ok(Command::Settlement(SettlementCommand::AckDelete { key, group, ids, references }))
}

/// Parses KEEPREF, DELREF or ACKED.
pub(crate) fn references(arg: &[u8]) -> Option<References> {
    let named = [
        ("KEEPREF", References::Keep),
        ("DELREF", References::Delete),
        ("ACKED", References::Acked),
    ];
    named.into_iter().find(|(name, _)| is_word(arg, name)).map(|(_, references)| references)
}

/// Parses `[KEEPREF|DELREF|ACKED] IDS numids id ...`, in any order. If IDS is given twice, the last
/// one counts, as in Redis.
fn options(args: &[Bytes]) -> Result<(References, Vec<EntryId>), SyntaxError> {
    let mut given = None;
    let mut list = None;
    let mut rest = args;
    while let [option, behind @ ..] = rest {
        rest = match (references(option).filter(|_| given.is_none()), behind) {
            (Some(references), _) => {
                given = Some(references);
                behind
            }
            (None, [count, behind @ ..]) if is_word(option, "IDS") => {
                let (found, behind) = counted(count, behind)?;
                list = Some(found);
                behind
            }
            _ => return Err(SyntaxError::Syntax),
        };
    }
    let list = list.ok_or(SyntaxError::IdsMissing)?;
    Ok((given.unwrap_or_default(), ids(list)?))
}

/// Splits a list into its first `count` items and the rest.
pub(super) fn counted<'a>(
    count: &[u8],
    list: &'a [Bytes],
) -> Result<(&'a [Bytes], &'a [Bytes]), SyntaxError> {
    let count = resp::signed(count).filter(|count| *count > 0);
    let count = count.ok_or(SyntaxError::IdsCountNotPositive)?;
    let count = usize::try_from(count).unwrap_or(usize::MAX);
    list.split_at_checked(count).ok_or(SyntaxError::IdsCountWrong)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::arguments::args;

    #[test]
    fn ids_are_counted_and_references_are_kept_by_default() {
        let list = vec![EntryId::new(5, 1), EntryId::new(6, 0)];
        let all = |references| {
            let key = "s".into();
            let group = "g".into();
            let ids = list.clone();
            let deleted = Command::Stream(StreamCommand::DeleteEntries {
                key,
                ids: ids.clone(),
                references: Some(references),
            });
            (
                deleted,
                Command::Settlement(SettlementCommand::AckDelete {
                    key: "s".into(),
                    group,
                    ids,
                    references,
                }),
            )
        };
        let (deleted, acked) = all(References::Keep);
        assert_eq!(delete(&args("XDELEX s IDS 2 5-1 6")), Ok(deleted.clone()));
        assert_eq!(delete(&args("XDELEX s keepref ids 2 5-1 6")), Ok(deleted));
        assert_eq!(ack_delete(&args("XACKDEL s g IDS 2 5-1 6")), Ok(acked));
        let (deleted, acked) = all(References::Acked);
        assert_eq!(delete(&args("XDELEX s acked IDS 2 5-1 6")), Ok(deleted));
        assert_eq!(ack_delete(&args("XACKDEL s g ACKED IDS 2 5-1 6")), Ok(acked));
        let (deleted, acked) = all(References::Delete);
        assert_eq!(delete(&args("XDELEX s DELREF IDS 2 5-1 6")), Ok(deleted.clone()));
        assert_eq!(ack_delete(&args("XACKDEL s g DelRef IDS 2 5-1 6")), Ok(acked.clone()));
        assert_eq!(delete(&args("XDELEX s IDS 2 5-1 6 DELREF")), Ok(deleted.clone()));
        assert_eq!(ack_delete(&args("XACKDEL s g IDS 2 5-1 6 delref")), Ok(acked));
        assert_eq!(delete(&args("XDELEX s IDS 1 9-9 DELREF IDS 2 5-1 6")), Ok(deleted));
    }

    #[test]
    fn wrong_requests_are_refused_in_redis_order() {
        use SyntaxError as E;
        for (options, error) in [
            ("IDS 0 5-1", E::IdsCountNotPositive),
            ("IDS -1 5-1", E::IdsCountNotPositive),
            ("IDS x 5-1", E::IdsCountNotPositive),
            ("IDS 2 5-1", E::IdsCountWrong),
            ("IDS 1 5-1 6-1", E::Syntax),
            ("IDS 1 5-1 ACKED KEEPREF", E::Syntax),
            ("KEEPREF IDS", E::Syntax),
            ("KEEPREF", E::IdsMissing),
            ("IDS 1 x", E::InvalidId),
            ("KEEPREF DELREF IDS 1 5-1", E::Syntax),
            ("ACKED ACKED IDS 1 5-1", E::Syntax),
            ("FOO IDS 1 5-1", E::Syntax),
            ("KEEPREF 1 5-1", E::Syntax),
        ] {
            let deleted = format!("XDELEX s {options}");
            let acked = format!("XACKDEL s g {options}");
            assert_eq!(delete(&args(&deleted)), Err(error.clone()), "{options}");
            assert_eq!(ack_delete(&args(&acked)), Err(error), "{options}");
        }
    }
}
