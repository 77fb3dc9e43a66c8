//! The permissions that a request needs, and the subcommands of ACL that look commands up.

use acl::{Denial, Object, Permission, Request, User};
use dialect::commands::xgroup_policy;
use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::error::{Echo, SyntaxError};
use dialect::spec::{Keys, Spec};
use port_common::rights;
use streams::command::{Command, GroupCommand};
use streams::policy::Policy;
use streams::reply::Reply;

use super::{find, unsupported};
use crate::commands::acl::{Change, change};
use crate::session::HandlerContext;
use crate::shared::port::PortState;
use crate::shared::sentinel;
use crate::shared::subscriptions::ChannelKind;

/// Checks whether a user may send a request.
pub(crate) fn check(user: &User, spec: &Spec, args: Args<'_>) -> Result<(), Denial> {
    if user.may_do_everything() || spec.flags.no_auth {
        return Ok(());
    }
    let command = spec.for_acl().ok_or(Denial::Command(spec.name))?;
    let permission = |at| match command.name {
        "zrangestore" if at > 0 => Permission::READ,
        _ if at > 0 && matches!(spec.keys, Keys::Both(_)) => Permission::WRITE,
        "set" if args[3..].iter().any(|option| is_word(option, "GET")) => Permission::BOTH,
        _ => command.keys,
    };
    let keys = spec.keys.of(args).enumerate();
    let mut objects: Vec<_> = keys.map(|(at, key)| Object::Key(key, permission(at))).collect();
    let arguments = args[1..].iter().map(|arg| &arg[..]);
    let policy = policy(spec, args);
    match command.name {
        "publish" | "spublish" => objects.push(Object::Channel(&args[1])),
        "subscribe" => objects.extend(subscriptions(ChannelKind::Channel, arguments)),
        "ssubscribe" => objects.extend(subscriptions(ChannelKind::Sharded, arguments)),
        "psubscribe" => objects.extend(subscriptions(ChannelKind::Pattern, arguments)),
        // RANDOMKEY may pick any key. Replying nil for a hidden one would claim that the database is empty.
        "randomkey" => objects.push(Object::AllKeys(Permission::ANY)),
        "xgroup|redrive" => objects.push(rights::of_redrive(None)),
        "xdefaults|set" | "xdefaults|del" => objects.push(rights::of_defaults()),
        _ if let Some(policy) = &policy => objects.extend(rights::of_policy(&args[2], policy)),
        _ => {}
    }
    user.check(&Request { command, first_argument: args.get(1).map(|arg| &arg[..]), objects })
}

/// The ACL objects (channels or patterns) that a user needs permission for to subscribe to `names`. Sentinel's
/// events need no permission.
pub(crate) fn subscriptions<'a>(
    kind: ChannelKind,
    names: impl Iterator<Item = &'a [u8]>,
) -> impl Iterator<Item = Object<'a>> {
    names.filter(move |name| !sentinel::is_for_events(kind, name)).map(move |name| match kind {
        ChannelKind::Channel | ChannelKind::Sharded => Object::Channel(name),
        ChannelKind::Pattern => Object::ChannelPattern(name),
    })
}

fn policy(spec: &Spec, args: Args<'_>) -> Option<Box<Policy>> {
    match (spec.name == "SETPOLICY").then(|| xgroup_policy::set(args))? {
        Ok(Command::Group(GroupCommand::SetPolicy { policy, .. })) => policy,
        _ => None,
    }
}

pub(super) fn set_user(port: &PortState, args: Args<'_>) -> Result<Change, SyntaxError> {
    // Rules that were written for Redis may name commands that Weir does not have.
    let is_of_redis = |name: &str| unsupported::reason_of_path(name).is_some();
    let args = args.to_vec();
    change(port, move |access| access.edit(&args[2], &args[3..], is_of_redis), |_| Reply::Ok)
}

pub(super) fn dry_run(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let name = &args[2];
    let request = &args[3..];
    let login = context
        .port
        .options
        .access
        .find(name)
        .ok_or_else(|| SyntaxError::UserNotFound(Echo::new(name)))?;
    let row = find(request).map_err(|error| match error {
        SyntaxError::Arity(_) => error,
        _ => SyntaxError::CommandNotFound(Echo::new(&request[0])),
    })?;
    match check(&login.user, &row.spec, request) {
        Ok(()) => context.out.simple("OK"),
        Err(denial) => context.out.bulk(denial.explain(name)),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn rules_know_every_command() {
        for row in super::super::rows().filter(|row| row.subcommands().is_empty()) {
            assert!(row.spec.for_acl().is_some(), "{}", row.spec.path());
        }
    }
}
