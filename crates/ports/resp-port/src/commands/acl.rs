//! ACL: the users of the cluster. SETUSER and DRYRUN need the table of commands, and are beside it.

use std::sync::Arc;

use acl::{CATEGORIES, Command, RuleError, Selector};
use bytes::Bytes;
use dialect::protocol::arguments::{Args, integer, is_word};
use dialect::protocol::error::{Echo, SyntaxError};
use futures::future::BoxFuture;
use port_common::access::{Access, ChangeError};
use resp::Writer;
use shard_api::{Outcome, ProposeError};
use streams::reply::{Entry, Reply};
use topology::UserChanges;

use crate::commands::help::write_help;
use crate::session::HandlerContext;
use crate::shared::port::PortState;

static HELP: &[&str] = &[
    "CAT [<category>]",
    "    List the categories, or the commands of one category.",
    "DELUSER <name> [<name> ...]",
    "    Delete users.",
    "DRYRUN <name> <command> [<argument> ...]",
    "    Say whether a user may send a request.",
    "GENPASS [<bits>]",
    "    Return a random password, by default of 256 bits.",
    "GETUSER <name>",
    "    Describe a user.",
    "LIST",
    "    List the users and their permissions.",
    "LOG [<count>|RESET]",
    "    List recent denials and failed logins, or forget them.",
    "SAVE",
    "    Do nothing: users are always on disk.",
    "SETUSER <name> [<rule> ...]",
    "    Create a user, or change its rules.",
    "USERS",
    "    List the names of the users.",
    "WHOAMI",
    "    Return the user of this connection.",
];

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "ACL", HELP);
    Ok(())
}

pub(crate) fn who_am_i(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.bulk(context.session.client.user());
    Ok(())
}

pub(crate) fn save(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn users(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let all = context.port.options.access.all();
    context.out.array(all.len());
    all.iter().for_each(|login| context.out.bulk(&login.name));
    Ok(())
}

pub(crate) fn list(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let access = &context.port.options.access;
    let all = access.all();
    context.out.array(all.len());
    for login in all {
        let rules = access.with_passwords(&login).rules().join(&b' ');
        context.out.bulk([b"user", &login.name[..], &rules].join(&b' '));
    }
    Ok(())
}

pub(crate) fn get_user(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let access = &context.port.options.access;
    let out = &mut context.out;
    let Some(user) = access.find(&args[2]).map(|login| access.with_passwords(&login)) else {
        out.null();
        return Ok(());
    };
    out.map(6);
    out.bulk("flags");
    out.set(user.flags().len());
    user.flags().iter().for_each(|flag| out.bulk(flag));
    out.bulk("passwords");
    out.array(user.hashes().len());
    user.hashes().iter().for_each(|hash| out.bulk(hash));
    user.selectors().take(1).for_each(|own| write_selector(out, own));
    out.bulk("selectors");
    out.array(user.selectors().count() - 1);
    for selector in user.selectors().skip(1) {
        out.map(3);
        write_selector(out, selector);
    }
    Ok(())
}

fn write_selector(out: &mut Writer<'_>, selector: &Selector) {
    for (name, rules) in [
        ("commands", selector.command_rules()),
        ("keys", selector.key_rules()),
        ("channels", selector.channel_rules()),
    ] {
        out.bulk(name);
        out.bulk(rules.join(&b' '));
    }
}

pub(crate) fn categories(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let names = match optional(args)? {
        None => CATEGORIES.to_vec(),
        Some(wanted) => {
            let category = CATEGORIES
                .iter()
                .find(|name| is_word(wanted, name))
                .ok_or_else(|| SyntaxError::NoSuchCategory(Echo::new(wanted)))?;
            Command::all().filter(|it| it.categories.contains(category)).map(|it| it.name).collect()
        }
    };
    context.out.array(names.len());
    names.iter().for_each(|name| context.out.bulk(name));
    Ok(())
}

pub(crate) fn new_password(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let bits @ 1..=4096 = optional(args)?.map_or(Ok(256), |bits| integer(bits))? else {
        return Err(SyntaxError::PasswordBits);
    };
    context.out.bulk(base::random_hex(bits.unsigned_abs().div_ceil(4) as usize));
    Ok(())
}

pub(crate) fn log(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let denials = &context.port.options.access.denials;
    let out = &mut context.out;
    let count = match optional(args)? {
        Some(word) if is_word(word, "RESET") => {
            denials.clear();
            out.simple("OK");
            return Ok(());
        }
        Some(count) => usize::try_from(integer(count)?).unwrap_or(0),
        None => 10,
    };
    let newest = denials.newest(count);
    let now_ms = context.port.clock.wall_ms();
    out.array(newest.len());
    for denied in newest {
        out.map(10);
        out.bulk("count");
        out.unsigned(denied.count);
        for (name, text) in [
            ("reason", denied.reason.as_bytes()),
            ("context", denied.context.as_bytes()),
            ("object", &denied.object),
            ("username", &denied.user),
        ] {
            out.bulk(name);
            out.bulk(text);
        }
        out.bulk("age-seconds");
        out.double(now_ms.saturating_sub(denied.updated_ms) as f64 / 1000.0);
        out.bulk("client-info");
        out.bulk(denied.client.trim_end());
        for (name, number) in [
            ("entry-id", denied.id),
            ("timestamp-created", denied.created_ms),
            ("timestamp-last-updated", denied.updated_ms),
        ] {
            out.bulk(name);
            out.unsigned(number);
        }
    }
    Ok(())
}

/// The argument of a subcommand that takes at most one.
fn optional(args: Args<'_>) -> Result<Option<&Bytes>, SyntaxError> {
    match args.len() {
        ..=3 => Ok(args.get(2)),
        _ => Err(SyntaxError::SubcommandSyntax { container: "ACL", name: Echo::new(&args[1]) }),
    }
}

pub(crate) fn delete_users(port: &PortState, args: Args<'_>) -> Result<Change, SyntaxError> {
    let names = args[2..].to_vec();
    change(port, move |access| access.deletion(&names), |count| Reply::Count(count as u64))
}

/// A valid change of users, which begins when it is first polled.
pub(crate) type Change = BoxFuture<'static, Outcome>;

/// Validates the change of users that `calculate` computes, and returns the future that makes it.
/// `reply` builds the reply from the number of changed users.
pub(crate) fn change(
    port: &PortState,
    calculate: impl Fn(&Access) -> Result<UserChanges, RuleError> + Send + Sync + 'static,
    reply: fn(usize) -> Reply<Entry>,
) -> Result<Change, SyntaxError> {
    let access = Arc::clone(&port.options.access);
    calculate(&access)?;
    Ok(Box::pin(async move {
        match access.change(calculate).await {
            Ok(count) => Ok(reply(count)),
            Err(ChangeError::Propose(error)) => Err(error),
            Err(ChangeError::Rule(_)) => {
                Err(ProposeError::Overloaded("another client has just changed this user"))
            }
        }
    }))
}
