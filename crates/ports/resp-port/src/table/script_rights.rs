//! What a user's script may do. This node checks the commands that the script names on its declared keys. Replicas
//! know no users, so for all that only a run shows, the script carries the user's permissions into the log.

use acl::{Command, Denial, Object, Permission, Request, Selector, User};
use bytes::Bytes;
use dialect::protocol::callable::{self, CALLABLE};
use script::Program;
use streams::scripting::{Grant, KeyScope, Script};

/// The commands of a script.
struct Calls {
    /// The user needs the permission for each of these before the script runs.
    named: Vec<&'static Command>,
    /// All that a run may call.
    possible: Vec<&'static Command>,
}

impl Calls {
    fn of(script: &Script) -> Self {
        let program = Program::decode(&script.program).expect("this node has encoded it");
        let named = callable::named_by(&program).expect("this node has checked its calls");
        let commands = |all: &callable::Commands| {
            let command =
                |path| Command::named(path).expect("rules can name every callable command");
            all.keys().copied().map(command).collect()
        };
        Self {
            named: commands(&named),
            possible: commands(if program.computes_names() { &CALLABLE } else { &named }),
        }
    }
}

/// Checks whether a user may call each command that a script names, on each of its declared keys.
pub(crate) fn check(user: &User, script: &Script) -> Result<(), Denial> {
    if user.may_do_everything() {
        return Ok(());
    }
    check_on(user, &Calls::of(script).named, |permission| {
        script.keys.iter().map(|key| Object::Key(key, permission)).collect()
    })
}

/// Writes into a script what its user may do. `widest` is the scope that the cluster's shards allow.
pub(crate) fn grant(user: &User, script: &mut Script, widest: KeyScope) {
    if user.may_do_everything() {
        script.channels.iter_mut().for_each(|patterns| *patterns = vec!["*".into()]);
    } else {
        let commands = Calls::of(script).possible;
        script.channels.iter_mut().for_each(|patterns| *patterns = channels_of(user, &commands));
        let allows_any_key =
            check_on(user, &commands, |permission| vec![Object::AllKeys(permission)]).is_ok();
        if !allows_any_key {
            script.grants =
                Some(user.selectors().flat_map(|it| grants_of(it, &commands)).collect());
        }
    }
    script.scope = widest;
}

fn check_on<'a>(
    user: &User,
    commands: &[&'static Command],
    keys: impl Fn(Permission) -> Vec<Object<'a>>,
) -> Result<(), Denial> {
    commands.iter().try_for_each(|command| {
        let objects =
            if callable::publishes(command.name) { Vec::new() } else { keys(needed_by(command)) };
        user.check(&Request { objects, ..without_objects(command) })
    })
}

/// The permission that a script needs for each key of a command.
fn needed_by(command: &Command) -> Permission {
    match command.name {
        // Their use of a key depends on their other arguments.
        "copy" | "set" | "xgroup|setpolicy" | "zrangestore" => Permission::BOTH,
        _ => command.keys,
    }
}

fn without_objects<'a>(command: &'static Command) -> Request<'a> {
    Request { command, first_argument: None, objects: Vec::new() }
}

/// The patterns of the channels to which the user may publish with those of the commands that it may call.
fn channels_of(user: &User, commands: &[&'static Command]) -> Vec<Bytes> {
    let mut commands = commands.to_vec();
    commands.retain(|it| callable::publishes(it.name) && user.check(&without_objects(it)).is_ok());
    user.channel_patterns(&commands).into_iter().map(Bytes::from).collect()
}

/// What a selector allows of these commands. Commands with the same key patterns share a grant.
fn grants_of(selector: &Selector, commands: &[&'static Command]) -> Vec<Grant> {
    let mut grants: Vec<Grant> = Vec::new();
    for command in commands.iter().filter(|it| selector.allows_command(&without_objects(it))) {
        let patterns = || selector.key_patterns(needed_by(command));
        match grants
            .iter_mut()
            .find(|grant| patterns().eq(grant.key_patterns.iter().map(|it| &it[..])))
        {
            Some(grant) => grant.commands.push(command.name.into()),
            None => grants.push(Grant {
                commands: vec![command.name.into()],
                key_patterns: patterns().map(Bytes::copy_from_slice).collect(),
            }),
        }
    }
    grants
}
