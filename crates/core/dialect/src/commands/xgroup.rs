//! XGROUP: creates, moves and deletes groups and their consumers.

use bytes::Bytes;
use streams::command::{Command, GroupCommand, GroupStart};

use crate::protocol::arguments::{Args, id, id_or_end, integer, is_word};
use crate::protocol::error::{Echo, SyntaxError};

pub static HELP: &[&str] = &[
    "CANCEL <key> <groupname> <id>|IDMP <producer> <request-id> [REASON <text>]",
    "    End a job, and return the state in which it was.",
    "CANCELJOBS <key> <groupname> <selection> [REASON <text>] [DRYRUN]",
    "    Cancel the next jobs that a selection matches. See JOBS.",
    "COMPLETE <key> <groupname> <id> <result>",
    "    Acknowledge an entry with a result.",
    "CREATE <key> <groupname> <id|$> [MKSTREAM] [ENTRIESREAD entries_read]",
    "    Create a group; with MKSTREAM also its stream, if it does not exist.",
    "CREATECONSUMER <key> <groupname> <consumer>",
    "    Create a consumer.",
    "DELCONSUMER <key> <groupname> <consumer>",
    "    Delete a consumer and its pending entries.",
    "DESTROY <key> <groupname>",
    "    Delete a group.",
    "GETPOLICY <key> <groupname>",
    "    Return the policy of a group.",
    "HOLDS <key> <groupname> [COUNT <count>]",
    "    Return the pause of a group, and the keys that block most entries.",
    "JOBS <key> <groupname> [STATE <state>] [HAVING <field>[=<value>]]",
    "    [CONTAINING <text>] [RANGE <start> <end>] [AFTER <cursor>] [COUNT <count>]",
    "    List the next jobs that a selection matches.",
    "PAUSE <key> <groupname> [FOR <ms>]",
    "    Stop the deliveries of a group.",
    "REASONS <key> <groupname> [<start> <end>]",
    "    Return why pending entries were last given back.",
    "REDRIVE <dead-letter-key> [ADDMISSING] [AFRESH] IDS <numids> <id> [<id> ...]",
    "    Make entries that groups gave up pending again.",
    "REDRIVEJOBS <key> <groupname> <selection> [ADDMISSING] [AFRESH]",
    "    Redrive the next dead letters that a selection matches. See JOBS.",
    "RESUME <key> <groupname>",
    "    End the pause of a group.",
    "SAVE <key> <groupname> <consumer> <id> <value>",
    "    Save the progress of a job, and extend its time.",
    "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
    "    Set the last delivered id of a group.",
    "SETPOLICY <key> <groupname> [ACKWAIT <ms>] [BACKOFF <ms>[,<ms>...]]",
    "    [MAXDELIVER <count> DEADLETTER <key>] [PROTECT|NOPROTECT]",
    "    [ORDERBY <field>] [MAXPENDING <count>] [JITTER <percent>]",
    "    [FAIRBY <field> [PERKEY <count>]] [RATE <count> <ms>] [MAXBACKLOG <count>]",
    "    [PRIORITYBY <field>] [KEEPOUTCOMES <ms>] [STARTWITHIN <ms>|NEWESTWINS]",
    "    Set when pending entries are delivered again, and when they are given up.",
    "STATE <key> <groupname> <id>|IDMP <producer> <request-id>",
    "    [SEEN <version>] [BLOCK <ms>]",
    "    Return the state of a job; with BLOCK once it has ended, or with SEEN changed.",
];

pub fn create(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (make_stream, entries_read) = options(args, true)?;
    let start = start(&args[4], id)?;
    let (key, group) = key_and_group(args);
    Ok(Command::Group(GroupCommand::Create { key, group, start, make_stream, entries_read }))
}

pub(crate) fn set_id(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (_, entries_read) = options(args, false)?;
    let start = start(&args[4], |arg| id_or_end(arg, 0))?;
    let (key, group) = key_and_group(args);
    Ok(Command::Group(GroupCommand::SetId { key, group, start, entries_read }))
}

pub fn destroy(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (key, group) = key_and_group(args);
    Ok(Command::Group(GroupCommand::Destroy { key, group }))
}

pub(crate) fn create_consumer(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (key, group) = key_and_group(args);
    Ok(Command::Group(GroupCommand::CreateConsumer { key, group, consumer: args[4].clone() }))
}

pub(crate) fn delete_consumer(args: Args<'_>) -> Result<Command, SyntaxError> {
    let (key, group) = key_and_group(args);
    Ok(Command::Group(GroupCommand::DeleteConsumer { key, group, consumer: args[4].clone() }))
}

fn key_and_group(args: Args<'_>) -> (Bytes, Bytes) {
    (args[2].clone(), args[3].clone())
}

fn start(
    arg: &[u8],
    parse: impl Fn(&[u8]) -> Result<base::EntryId, SyntaxError>,
) -> Result<GroupStart, SyntaxError> {
    if arg == b"$" { Ok(GroupStart::Last) } else { parse(arg).map(GroupStart::After) }
}

/// Parses ENTRIESREAD, and for CREATE also MKSTREAM.
fn options(args: Args<'_>, creating: bool) -> Result<(bool, Option<u64>), SyntaxError> {
    let mut make_stream = false;
    let mut entries_read = None;
    let mut rest = &args[5..];
    // As in Redis, a repeated option is an error only if the request becomes too long.
    let most = if creating { 8 } else { 7 };
    loop {
        rest = match rest {
            [] if args.len() <= most => return Ok((make_stream, entries_read)),
            [option, rest @ ..] if creating && is_word(option, "MKSTREAM") => {
                make_stream = true;
                rest
            }
            [option, value, rest @ ..] if is_word(option, "ENTRIESREAD") => {
                entries_read = match integer(value)? {
                    -1 => None,
                    read => Some(u64::try_from(read).map_err(|_| SyntaxError::EntriesRead)?),
                };
                rest
            }
            _ => {
                let name = Echo::new(&args[1]);
                return Err(SyntaxError::SubcommandSyntax { container: "XGROUP", name });
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use base::EntryId;

    use super::*;
    use crate::protocol::arguments::args;

    fn create_of(start: GroupStart, make_stream: bool, entries_read: Option<u64>) -> Command {
        let key = "s".into();
        let group = "g".into();
        Command::Group(GroupCommand::Create { key, group, start, make_stream, entries_read })
    }

    #[test]
    fn a_group_starts_at_an_id_or_at_the_end() {
        let at = |ms| GroupStart::After(EntryId::new(ms, 0));
        for (line, expected) in [
            ("XGROUP CREATE s g $", create_of(GroupStart::Last, false, None)),
            ("XGROUP CREATE s g 0 MKSTREAM", create_of(at(0), true, None)),
            ("XGROUP CREATE s g 5 ENTRIESREAD 3 mkstream", create_of(at(5), true, Some(3))),
            ("XGROUP CREATE s g 5 ENTRIESREAD -1", create_of(at(5), false, None)),
        ] {
            assert_eq!(create(&args(line)), Ok(expected), "{line}");
        }
        // SETID accepts `-` and `+`, CREATE does not, as in Redis.
        assert_eq!(
            set_id(&args("XGROUP SETID s g -")),
            Ok(Command::Group(GroupCommand::SetId {
                key: "s".into(),
                group: "g".into(),
                start: at(0),
                entries_read: None
            }))
        );
    }

    #[test]
    fn wrong_requests_are_refused_in_redis_order() {
        let syntax = |name: &str| SyntaxError::SubcommandSyntax {
            container: "XGROUP",
            name: Echo::new(name.as_bytes()),
        };
        for (line, error) in [
            ("XGROUP CREATE s g abc", SyntaxError::InvalidId),
            ("XGROUP CREATE s g -", SyntaxError::InvalidId),
            ("XGROUP CREATE s g abc FOO", syntax("CREATE")),
            ("XGROUP create s g 0 ENTRIESREAD", syntax("create")),
            ("XGROUP CREATE s g 0 ENTRIESREAD -3", SyntaxError::EntriesRead),
            ("XGROUP CREATE s g 0 ENTRIESREAD x", SyntaxError::NotInteger),
            ("XGROUP CREATE s g 0 ENTRIESREAD 1 MKSTREAM MKSTREAM", syntax("CREATE")),
        ] {
            assert_eq!(create(&args(line)), Err(error), "{line}");
        }
        assert!(create(&args("XGROUP CREATE s g 0 MKSTREAM MKSTREAM MKSTREAM")).is_ok());
        for options in ["MKSTREAM", "ENTRIESREAD 1 ENTRIESREAD 2"] {
            let line = format!("XGROUP SETID s g 0 {options}");
            assert_eq!(set_id(&args(&line)), Err(syntax("SETID")), "{line}");
        }
    }

    #[test]
    fn other_subcommands_name_group_and_consumer() {
        let key = Bytes::from("s");
        let group = Bytes::from("g");
        let consumer = Bytes::from("c");
        let named = (key.clone(), group.clone(), consumer.clone());
        assert_eq!(
            destroy(&args("XGROUP DESTROY s g")),
            Ok(Command::Group(GroupCommand::Destroy { key, group }))
        );
        let (key, group, consumer) = named.clone();
        assert_eq!(
            create_consumer(&args("XGROUP CREATECONSUMER s g c")),
            Ok(Command::Group(GroupCommand::CreateConsumer { key, group, consumer }))
        );
        let (key, group, consumer) = named;
        assert_eq!(
            delete_consumer(&args("XGROUP DELCONSUMER s g c")),
            Ok(Command::Group(GroupCommand::DeleteConsumer { key, group, consumer }))
        );
    }
}
