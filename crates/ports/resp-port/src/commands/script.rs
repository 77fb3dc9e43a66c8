//! EVAL, EVALSHA and SCRIPT. A script is compiled into a program that its shard runs. A script that is
//! recognized as a [`LockScript`] becomes a single command with the same effect instead.

use bytes::Bytes;
use dialect::commands::string_options::expiry_of;
use dialect::protocol::arguments::{Args, integer, is_word};
use dialect::protocol::error::SyntaxError;
use dialect::protocol::lock_script::{LockAction, LockScript};
use streams::command::Command;
use streams::scripting::{Edition, Effect, KeyScope, Script};
use streams::string::{Condition, Expiry, Extension, SetReply, StringCommand};

use super::help::write_help;
use crate::session::HandlerContext;
use crate::shared::port::PortState;
use crate::shared::scripts::{Runnable, SentBy};

pub(crate) fn eval(port: &PortState, args: Args<'_>) -> Result<Command, SyntaxError> {
    let (keys, values) = split(args)?;
    let (_, script) = port.scripts.load(&args[1], SentBy::Eval)?;
    command(port, script, keys, values)
}

pub(crate) fn eval_sha(port: &PortState, args: Args<'_>) -> Result<Command, SyntaxError> {
    let (keys, values) = split(args)?;
    let script = port.scripts.find(&args[1]).ok_or(SyntaxError::NoScript)?;
    command(port, script, keys, values)
}

pub(crate) fn eval_ro(port: &PortState, args: Args<'_>) -> Result<Command, SyntaxError> {
    read_only(eval(port, args)?)
}

pub(crate) fn eval_sha_ro(port: &PortState, args: Args<'_>) -> Result<Command, SyntaxError> {
    read_only(eval_sha(port, args)?)
}

/// Restricts a script to reads. A known lock script is refused as a write, because it has no program whose
/// calls could be checked.
fn read_only(command: Command) -> Result<Command, SyntaxError> {
    let Command::Script(script) = command else { return Err(SyntaxError::ScriptWrites) };
    Ok(Command::Script(Script { effect: Effect::Reads, ..script }))
}

/// The script's `KEYS` and `ARGV`.
fn split(args: Args<'_>) -> Result<(Args<'_>, Args<'_>), SyntaxError> {
    let count = usize::try_from(integer(&args[2])?).map_err(|_| SyntaxError::ScriptKeysNegative)?;
    args[3..].split_at_checked(count).ok_or(SyntaxError::ScriptKeysMissing)
}

pub(crate) fn command(
    port: &PortState,
    script: Runnable,
    keys: Args<'_>,
    values: Args<'_>,
) -> Result<Command, SyntaxError> {
    match script {
        Runnable::Lock(script) => lock_command(script, keys, values).map(Command::String),
        Runnable::Program { program, effect, publishes } => {
            Ok(Command::Script(Script {
                program,
                keys: keys.to_vec(),
                args: values.to_vec(),
                effect,
                entry_bytes_max: port.options.entry_bytes_max as u64,
                edition: Edition::NEWEST,
                // The connection sets these three by its user's rights.
                scope: KeyScope::Declared,
                grants: None,
                channels: publishes.then(Vec::new),
            }))
        }
    }
}

fn lock_command(
    script: LockScript,
    keys: Args<'_>,
    values: Args<'_>,
) -> Result<StringCommand, SyntaxError> {
    let value = |at: usize| values.get(script.owner_at + at).ok_or(SyntaxError::ScriptArguments);
    let key = keys.first().ok_or(SyntaxError::ScriptArguments)?;
    let owner = value(0)?;
    let set = |keys: &[Bytes], condition, reply| {
        let pairs = keys.iter().map(|key| (key.clone(), owner.clone())).collect();
        Ok(StringCommand::Set {
            pairs,
            condition,
            expiry: expiry_of("set", "PX", value(1)?)?,
            reply,
        })
    };
    let ms = || integer(value(1)?);
    let adds = value(2).is_ok_and(|it| it == "0");
    let extend = |extension, ms| {
        Ok(StringCommand::ExtendLock { key: key.clone(), owner: owner.clone(), ms, extension })
    };
    let unlock =
        |keys: &[Bytes]| Ok(StringCommand::Unlock { keys: keys.to_vec(), owner: owner.clone() });
    match script.action {
        LockAction::Acquire => set(&keys[..1], Condition::Missing, SetReply::Ok),
        LockAction::AcquireAll => set(keys, Condition::Missing, SetReply::Count),
        LockAction::Release => unlock(&keys[..1]),
        LockAction::ReleaseAll => unlock(keys),
        LockAction::Renew => extend(Extension::Set, ms()?),
        LockAction::RenewOrKeep => match ms()? {
            ms @ 1.. => extend(Extension::Set, ms),
            // Changes nothing, and tells whether the client owns the lock.
            _ => Ok(StringCommand::Set {
                pairs: vec![(key.clone(), owner.clone())],
                condition: Condition::Equal(owner.clone()),
                expiry: Expiry::Keep,
                reply: SetReply::Flag,
            }),
        },
        LockAction::RenewAll => set(keys, Condition::Equal(owner.clone()), SetReply::Count),
        LockAction::Extend => extend(Extension::Add, ms()?),
        LockAction::ExtendOrReplace if adds => extend(Extension::Add, ms()?),
        LockAction::ExtendOrReplace => extend(Extension::Replace, ms()?),
        LockAction::ExtendOrKeep => match ms()? {
            ms @ 0.. if adds => extend(Extension::Add, ms),
            ms if adds => extend(Extension::Shorten, ms),
            ms @ 1.. => extend(Extension::Replace, ms),
            _ => extend(Extension::Add, 0),
        },
        LockAction::Lifetime => {
            Ok(StringCommand::LockLifetime { key: key.clone(), owner: owner.clone() })
        }
    }
}

pub(crate) fn load(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let (hash, _) = context.port.scripts.load(&args[2], SentBy::Load)?;
    context.out.bulk(hash);
    Ok(())
}

pub(crate) fn exists(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    context.out.array(args.len() - 2);
    for hash in &args[2..] {
        context.out.unsigned(u64::from(context.port.scripts.find(hash).is_some()));
    }
    Ok(())
}

pub(crate) fn flush(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    match &args[2..] {
        [] => {}
        [mode] if is_word(mode, "ASYNC") || is_word(mode, "SYNC") => {}
        _ => return Err(SyntaxError::ScriptFlushMode),
    }
    context.port.scripts.clear();
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let lines = [
        "EXISTS <sha1> [<sha1> ...]",
        "    Return whether this node knows each script.",
        "FLUSH [ASYNC|SYNC]",
        "    Forget the scripts that were loaded at this node.",
        "LOAD <script>",
        "    Load a script at this node, and return its hash.",
    ];
    write_help(context, "SCRIPT", &lines);
    Ok(())
}
