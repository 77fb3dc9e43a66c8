//! Converts RESP replies to the types of a history.

use resp::Value;

use crate::history::{Group, Id, Outcome, Pending, ReadEntry};

/// The outcome of a change by its reply, which is missing if the connection broke. An error means
/// that nothing happened, unless it starts with `UNKNOWN`.
pub fn judge<T>(reply: Option<&Value>, found: impl Fn(&Value) -> Option<T>) -> Outcome<T> {
    let Some(reply) = reply else { return Outcome::Unknown };
    match (reply.as_error(), found(reply)) {
        (None, Some(found)) => Outcome::Ok(found),
        (Some(error), _) if !error.starts_with("UNKNOWN") => Outcome::Fail,
        _ => Outcome::Unknown,
    }
}

/// Parses `ms-seq`.
pub fn id_of(value: &Value) -> Option<Id> {
    let (ms, seq) = value.as_text()?.split_once('-')?;
    Some((ms.parse().ok()?, seq.parse().ok()?))
}

/// Formats an id as `ms-seq`.
pub fn text_of((ms, seq): Id) -> String {
    format!("{ms}-{seq}")
}

/// A non-negative number.
pub fn count_of(value: &Value) -> Option<u64> {
    u64::try_from(value.as_integer()?).ok()
}

/// Parses `[[id, [name, value, ...]], ...]`; `None` for anything else. `read` returns the value
/// that an entry's fields encode.
pub fn entries_of(value: &Value, read: impl Fn(&[Value]) -> Option<u64>) -> Option<Vec<ReadEntry>> {
    value.as_items()?.iter().map(|entry| entry_of(entry, &read)).collect()
}

/// The entries of the first stream in a reply of XREAD or XREADGROUP; empty for a null reply.
pub fn first_of(value: &Value, read: impl Fn(&[Value]) -> Option<u64>) -> Option<Vec<ReadEntry>> {
    items_of_first(value)?.iter().map(|entry| entry_of(entry, &read)).collect()
}

/// As [`first_of`], for a consumer's history. Entries removed from the stream come without fields
/// and are skipped.
pub fn history_of(value: &Value, read: impl Fn(&[Value]) -> Option<u64>) -> Option<Vec<ReadEntry>> {
    let deliveries = deliveries_of(value, read)?.into_iter();
    Some(deliveries.filter_map(|(id, value)| Some((id, value?))).collect())
}

/// As [`first_of`], with `None` as the value of an entry that comes without fields.
pub fn deliveries_of(
    value: &Value,
    read: impl Fn(&[Value]) -> Option<u64>,
) -> Option<Vec<(Id, Option<u64>)>> {
    let delivery = |entry: &Value| match entry.as_items()? {
        [id, fields, ..] if fields.is_null() => Some((id_of(id)?, None)),
        _ => entry_of(entry, &read).map(|(id, value)| (id, Some(value))),
    };
    items_of_first(value)?.iter().map(delivery).collect()
}

fn items_of_first(value: &Value) -> Option<&[Value]> {
    match value.as_items() {
        None | Some([]) => Some(&[]),
        Some([stream, ..]) => stream.as_items()?.get(1)?.as_items(),
    }
}

fn entry_of(entry: &Value, read: impl Fn(&[Value]) -> Option<u64>) -> Option<ReadEntry> {
    // With CLAIM, the idle time and the delivery count follow.
    let [id, fields, ..] = entry.as_items()? else { return None };
    Some((id_of(id)?, read(fields.as_items()?)?))
}

/// The first group in a reply of XINFO GROUPS.
pub fn group_of(reply: &Value) -> Option<Group> {
    let fields = reply.as_items()?.first()?.as_items()?;
    let field = |name: &str| {
        fields.chunks_exact(2).find(|pair| pair[0].as_text() == Some(name)).map(|pair| &pair[1])
    };
    Some(Group {
        last_delivered: id_of(field("last-delivered-id")?)?,
        entries_read: count_of(field("entries-read")?)?,
        pending: count_of(field("pending")?)?,
        lag: count_of(field("lag")?)?,
    })
}

/// The entries in a reply of XPENDING with a range.
pub fn pending_of(reply: &Value) -> Option<Vec<Pending>> {
    let line = |line: &Value| {
        let [id, _, _, deliveries] = line.as_items()? else { return None };
        Some(Pending { id: id_of(id)?, deliveries: count_of(deliveries)? })
    };
    reply.as_items()?.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;

    fn reply(text: &str) -> Value {
        let mut input = BytesMut::from(text);
        resp::ReplyParser::new().next(&mut input).unwrap().unwrap()
    }

    fn number(fields: &[Value]) -> Option<u64> {
        fields.get(1)?.as_text()?.parse().ok()
    }

    #[test]
    fn only_errors_other_than_unknown_mean_that_nothing_happened() {
        let judged = |text: &str| judge(Some(&reply(text)), id_of);
        assert_eq!(judged("+7-1\r\n"), Outcome::Ok((7, 1)));
        assert_eq!(judged("-BUSY later\r\n"), Outcome::Fail);
        assert_eq!(judged("-UNKNOWN whether\r\n"), Outcome::Unknown);
        assert_eq!(judged("+what\r\n"), Outcome::Unknown);
        assert_eq!(judge(None, id_of), Outcome::Unknown);
    }

    #[test]
    fn one_malformed_entry_invalidates_the_whole_reply() {
        let whole = "*2\r\n*2\r\n+1-0\r\n*2\r\n+v\r\n+5\r\n*2\r\n+2-0\r\n*2\r\n+v\r\n+6\r\n";
        assert_eq!(entries_of(&reply(whole), number), Some(vec![((1, 0), 5), ((2, 0), 6)]));
        assert_eq!(entries_of(&reply(&whole.replace("+6", "+x")), number), None);
        assert_eq!(first_of(&reply("*-1\r\n"), number), Some(Vec::new()));
    }

    #[test]
    fn removed_entries_in_a_consumers_history_are_skipped() {
        let text = "*1\r\n*2\r\n+s\r\n*2\r\n*2\r\n+1-0\r\n*-1\r\n*2\r\n+2-0\r\n*2\r\n+v\r\n+6\r\n";
        assert_eq!(history_of(&reply(text), number), Some(vec![((2, 0), 6)]));
        assert_eq!(history_of(&reply(&text.replace("+6", "+x")), number), None);
        assert_eq!(
            first_of(&reply(text), number),
            None,
            "only a history may contain removed entries"
        );
    }
}
