//! The permissions that a request needs, and the subcommands of ACL that look commands up.

use acl::{Denial, Object, Permission, Request, User};
use bytes::Bytes;
use dialect::commands::xgroup_policy;
use dialect::protocol::arguments::{Args, is_word};
use dialect::protocol::callable;
use dialect::protocol::error::{Echo, SyntaxError};
use dialect::spec::{Keys, Spec};
use port_common::rights;
use script::Program;
use streams::command::Command;
use streams::policy::Policy;
use streams::reply::Reply;
use streams::scripting::Script;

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
        "xgroup|redrive" => objects.push(rights::of_redrive(None)),
        "xdefaults|set" | "xdefaults|del" => objects.push(rights::of_defaults()),
        _ if let Some(policy) = &policy => objects.extend(rights::of_policy(&args[2], policy)),
        _ => {}
    }
    user.check(&Request { command, first_argument: args.get(1).map(|arg| &arg[..]), objects })
}

/// Checks whether a user may call each command that a script names, on each of its keys.
pub(crate) fn check_calls(user: &User, script: &Script) -> Result<(), Denial> {
    check_calls_on(user, script, |permission| {
        script.keys.iter().map(|key| Object::Key(key, permission)).collect()
    })
}

/// Whether a user may call each command that a script names, on all keys.
pub(crate) fn allows_any_key(user: &User, script: &Script) -> bool {
    check_calls_on(user, script, |permission| vec![Object::AllKeys(permission)]).is_ok()
}

fn check_calls_on<'a>(
    user: &User,
    script: &Script,
    keys: impl Fn(Permission) -> Vec<Object<'a>>,
) -> Result<(), Denial> {
    if user.may_do_everything() {
        return Ok(());
    }
    for command in commands_of(script) {
        if callable::publishes(command.name) {
            user.check(&Request { command, first_argument: None, objects: Vec::new() })?;
            continue;
        }
        let permission = match command.name {
            // Their use of a key depends on arguments that only a run knows.
            "copy" | "set" | "xgroup|setpolicy" | "zrangestore" => Permission::BOTH,
            _ => command.keys,
        };
        user.check(&Request { command, first_argument: None, objects: keys(permission) })?;
    }
    Ok(())
}

/// The patterns of the channels to which a user's script may publish. The channels are known only when
/// the script runs, so the replicas compare them with these patterns.
pub(crate) fn channels_of(user: &User, script: &Script) -> Vec<Bytes> {
    let mut commands = commands_of(script);
    commands.retain(|command| callable::publishes(command.name));
    user.channel_patterns(&commands).into_iter().map(Bytes::from).collect()
}

/// The commands that a script names, and that its edition can call.
fn commands_of(script: &Script) -> Vec<&'static acl::Command> {
    let program = Program::decode(&script.program).expect("this node has encoded it");
    let mut named = callable::named_by(&program).expect("this node has checked its calls");
    named.commands.retain(|_, it| it.since <= script.edition);
    let command = |path| acl::Command::named(path).expect("rules can name every callable command");
    named.commands.into_keys().map(command).collect()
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
        Ok(Command::SetPolicy { policy, .. }) => policy,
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
