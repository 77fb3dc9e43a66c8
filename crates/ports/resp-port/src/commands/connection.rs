//! PING, ECHO, SELECT, QUIT, RESET, AUTH, HELLO: commands that concern only the connection.

use dialect::protocol::arguments::{Args, integer, is_word};
use dialect::protocol::error::{Echo, SyntaxError};
use port_common::access::denials::FAILED_LOGIN;
use resp::Protocol;

use super::client::{check_text, set_name_to};
use crate::commands::pubsub;
use crate::session::{HandlerContext, ReplyMode, Tracking};

pub(crate) fn ping(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    match args {
        [_] if pubsub::reply_to_ping(context, b"") => {}
        [_, message] if pubsub::reply_to_ping(context, message) => {}
        [_] => context.out.simple("PONG"),
        [_, message] => context.out.bulk(message),
        _ => return Err(SyntaxError::Arity("ping".to_owned())),
    }
    Ok(())
}

pub(crate) fn echo(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    context.out.bulk(&args[1]);
    Ok(())
}

pub(crate) fn select(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let database = integer(&args[1])?;
    context.session.wants_other_database = database != 0;
    if database != 0 {
        // ioredis reports the error as an event, and then uses the connection all the same.
        if context.port.counters.other_databases.add_and_should_log() {
            tracing::warn!(
                client = %context.session.client.address,
                database,
                "a client selects a database other than 0, the only one: give it database 0 and a prefix for its keys"
            );
        }
        return Err(SyntaxError::SelectOther);
    }
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn quit(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.session.is_quitting = true;
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn reset(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.session.protocol = Protocol::Resp2;
    context.session.reply_mode = ReplyMode::On;
    context.session.tracking = Tracking::Off;
    context.session.wants_other_database = false;
    context.session.reads_local_replica = false;
    context.session.is_subscriber = false;
    context.port.clients.set_monitor(&context.session.client, false);
    context.port.channels.unsubscribe_all(&context.session.client);
    context.session.client.inbox.clear();
    context.session.set_login(context.port, context.port.options.access.anonymous());
    context.session.client.update_info(|info| {
        info.name.clear();
        info.resp3 = false;
        info.queued_count = None;
        info.watched_count = 0;
    });
    context.session.transaction = Default::default();
    context.out.simple("RESET");
    Ok(())
}

pub(crate) fn auth(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    match args {
        [_, _] if context.port.options.access.anonymous().is_some() => {
            return Err(SyntaxError::NoPasswordSet);
        }
        [_, password] => log_in(context, acl::DEFAULT.as_bytes(), password)?,
        [_, user, password] => log_in(context, user, password)?,
        _ => return Err(SyntaxError::Syntax),
    }
    context.out.simple("OK");
    Ok(())
}

/// Authenticates the client. If the node has no password, the user `default` may give any, as in
/// Redis.
fn log_in(
    context: &mut HandlerContext<'_>,
    user: &[u8],
    password: &[u8],
) -> Result<(), SyntaxError> {
    let login = context.port.options.access.log_in(user, Some(password));
    if login.is_none() {
        context.session.record_denial(context.port, FAILED_LOGIN, user);
        if context.port.counters.logins_failed.add_and_should_log() {
            tracing::warn!(client = %context.session.client.address, "wrong password or user");
        }
        return Err(SyntaxError::WrongPassword);
    }
    context.session.set_login(context.port, login);
    Ok(())
}

pub(crate) fn hello(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let mut protocol = context.session.protocol;
    let mut login = None;
    let mut name = None;
    if let [_, version, options @ ..] = args {
        protocol = match resp::signed(version).ok_or(SyntaxError::ProtocolNotInteger)? {
            2 => Protocol::Resp2,
            3 => Protocol::Resp3,
            _ => return Err(SyntaxError::NoProtocol),
        };
        let mut options = options;
        loop {
            options = match options {
                [] => break,
                [option, user, password, rest @ ..] if is_word(option, "AUTH") => {
                    login = Some((user, password));
                    rest
                }
                [option, given, rest @ ..] if is_word(option, "SETNAME") => {
                    check_text(given, SyntaxError::ClientName)?;
                    name = Some(given);
                    rest
                }
                [option, ..] => return Err(SyntaxError::HelloOption(Echo::new(option))),
            };
        }
    }
    if let Some((user, password)) = login {
        log_in(context, user, password)?;
    }
    if !context.session.is_authenticated() {
        return Err(SyntaxError::HelloNeedsAuth);
    }
    if let Some(name) = name {
        set_name_to(context, name);
    }
    context.session.protocol = protocol;
    context.session.client.update_info(|info| info.resp3 = protocol == Protocol::Resp3);
    write_hello(context, protocol);
    Ok(())
}

fn write_hello(context: &mut HandlerContext<'_>, protocol: Protocol) {
    let id = context.session.client.id;
    let mode = context.port.options.mode.name();
    context.out.switch(protocol);
    let out = &mut context.out;
    out.map(7);
    for (name, value) in [("server", "weir"), ("version", context.port.redis_version())] {
        out.bulk(name);
        out.bulk(value);
    }
    out.bulk("proto");
    out.integer(if protocol == Protocol::Resp3 { 3 } else { 2 });
    out.bulk("id");
    out.unsigned(id);
    for (name, value) in [("mode", mode), ("role", "master")] {
        out.bulk(name);
        out.bulk(value);
    }
    out.bulk("modules");
    out.array(0);
}
