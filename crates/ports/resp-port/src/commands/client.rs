//! CLIENT: connections set their own properties, and list, close or unblock others.

mod filter;

use std::time::Duration;

use dialect::protocol::arguments::{Args, integer, is_word};
use dialect::protocol::error::{Echo, SyntaxError};

use crate::commands::help::write_help;
use crate::dispatch::blocked::Unblock;
use crate::session::{HandlerContext, ReplyMode, Tracking};
use crate::shared::inbox::CloseReason;
use crate::shared::pause::PauseMode;
use filter::Filter;

/// Longest name of a client or its library.
const TEXT_BYTES_MAX: usize = 256;

/// Longest CLIENT PAUSE: a day. Longer ones are shortened.
const PAUSE_MS_MAX: u64 = 24 * 60 * 60 * 1000;

static HELP: &[&str] = &[
    "CACHING (YES|NO), TRACKING (ON|OFF), TRACKINGINFO, GETREDIR",
    "    For compatibility: client-side caching is not supported.",
    "GETNAME",
    "    Return the name of this connection.",
    "ID",
    "    Return the id of this connection.",
    "INFO",
    "    Describe this connection.",
    "KILL <ip:port>",
    "    Close the connection from this address.",
    "KILL <option> <value> [<option> <value> ...]",
    "    Close the connections that match all options: ID, ADDR, LADDR, USER, MAXAGE, TYPE. SKIPME",
    "    (yes by default) excludes this connection.",
    "LIST [TYPE (NORMAL|MASTER|REPLICA|PUBSUB)] [ID <client-id> ...]",
    "    Describe connections.",
    "NO-EVICT (ON|OFF), NO-TOUCH (ON|OFF)",
    "    Accepted without effect.",
    "PAUSE <milliseconds> [WRITE|ALL]",
    "    Hold back new requests.",
    "REPLY (ON|OFF|SKIP)",
    "    Turn replies on or off.",
    "SETINFO (LIB-NAME|LIB-VER) <text>",
    "    Set the name or version of the client library.",
    "SETNAME <name>",
    "    Name this connection.",
    "UNBLOCK <client-id> [TIMEOUT|ERROR]",
    "    End the blocking request of a connection.",
    "UNPAUSE",
    "    End a pause.",
];

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "CLIENT", HELP);
    Ok(())
}

pub(crate) fn id(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.out.unsigned(context.session.client.id);
    Ok(())
}

pub(crate) fn get_name(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    match context.session.client.info().name {
        name if name.is_empty() => context.out.null(),
        name => context.out.bulk(name),
    }
    Ok(())
}

pub(crate) fn set_name(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    check_text(&args[2], SyntaxError::ClientName)?;
    set_name_to(context, &args[2]);
    context.out.simple("OK");
    Ok(())
}

pub(super) fn set_name_to(context: &mut HandlerContext<'_>, name: &[u8]) {
    context.session.client.update_info(|info| info.name = text(name));
}

/// Checks a name that CLIENT LIST shows: one word of printable ASCII, at most [`TEXT_BYTES_MAX`]
/// long.
pub(super) fn check_text(given: &[u8], otherwise: SyntaxError) -> Result<(), SyntaxError> {
    let fits = given.len() <= TEXT_BYTES_MAX && given.iter().all(u8::is_ascii_graphic);
    if fits { Ok(()) } else { Err(otherwise) }
}

fn text(given: &[u8]) -> String {
    String::from_utf8_lossy(given).into_owned()
}

pub(crate) fn set_info(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let option = &args[2];
    let given = &args[3];
    if is_word(option, "LIB-NAME") {
        check_text(given, SyntaxError::ClientInfo("LIB-NAME"))?;
        context.session.client.update_info(|info| info.library_name = text(given));
    } else if is_word(option, "LIB-VER") {
        check_text(given, SyntaxError::ClientInfo("LIB-VER"))?;
        context.session.client.update_info(|info| info.library_version = text(given));
    } else {
        return Err(SyntaxError::ClientInfoOption(Echo::new(option)));
    }
    context.out.simple("OK");
    Ok(())
}

/// Handles CLIENT NO-EVICT and CLIENT NO-TOUCH: accepts ON or OFF and replies OK, without any effect.
pub(crate) fn on_off(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    if !is_word(&args[2], "ON") && !is_word(&args[2], "OFF") {
        return Err(SyntaxError::Syntax);
    }
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn info(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    let line = context.session.client.line(context.port.now_ms());
    context.out.verbatim(&line);
    Ok(())
}

pub(crate) fn list(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let wanted = Filter::of_list(&args[2..])?;
    let now_ms = context.port.now_ms();
    let clients = context.port.clients.list();
    let lines = clients.iter().filter(|client| wanted.matches(client, now_ms));
    let lines: String = lines.map(|client| client.line(now_ms)).collect();
    context.out.verbatim(&lines);
    Ok(())
}

pub(crate) fn kill(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let me = context.session.client.id;
    // The form with only an address replies OK or an error, not a count.
    let by_address = args.len() == 3;
    let (wanted, skip_me) = match &args[2..] {
        [address] => (Filter::of_address(address), false),
        options => Filter::of_kill(options, &context.port.options.access)?,
    };
    let now_ms = context.port.now_ms();
    let mut killed = 0;
    for client in context.port.clients.list() {
        let is_me = client.id == me;
        if !wanted.matches(&client, now_ms) || (is_me && skip_me) {
            continue;
        }
        killed += 1;
        if is_me {
            // After the reply to this request.
            context.session.is_quitting = true;
        } else {
            if client.is_blocked() {
                context.session.killed.push(client.clone());
            }
            client.inbox.close(CloseReason::Killed);
        }
    }
    match (by_address, killed) {
        (false, _) => context.out.unsigned(killed),
        (true, 0) => return Err(SyntaxError::NoSuchClient),
        (true, _) => context.out.simple("OK"),
    }
    Ok(())
}

pub(crate) fn pause(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let mode = match &args[3..] {
        [] => PauseMode::All,
        [mode] if is_word(mode, "ALL") => PauseMode::All,
        [mode] if is_word(mode, "WRITE") => PauseMode::Writes,
        _ => return Err(SyntaxError::PauseMode),
    };
    let length = resp::signed(&args[2]).ok_or(SyntaxError::TimeoutNotInteger)?;
    let length = u64::try_from(length).map_err(|_| SyntaxError::TimeoutNegative)?;
    context.port.pause.set(Duration::from_millis(length.min(PAUSE_MS_MAX)), mode);
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn unpause(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    context.port.pause.end();
    context.port.clients.wake_all();
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn reply(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    context.session.reply_mode = match &args[2] {
        mode if is_word(mode, "ON") => {
            context.out.simple("OK");
            ReplyMode::On
        }
        mode if is_word(mode, "OFF") => ReplyMode::Off,
        // SKIP has no effect while replies are off.
        mode if is_word(mode, "SKIP") && context.session.reply_mode == ReplyMode::Off => {
            ReplyMode::Off
        }
        mode if is_word(mode, "SKIP") => ReplyMode::Skip,
        _ => return Err(SyntaxError::Syntax),
    };
    Ok(())
}

pub(crate) fn unblock(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let how = match &args[3..] {
        [] => Unblock::Timeout,
        [how] if is_word(how, "TIMEOUT") => Unblock::Timeout,
        [how] if is_word(how, "ERROR") => Unblock::Error,
        _ => return Err(SyntaxError::UnblockReason),
    };
    let id = u64::try_from(integer(&args[2])?).unwrap_or(0);
    context.out.unsigned(context.port.clients.unblock(id, how).into());
    Ok(())
}

pub(crate) fn tracking(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    context.session.tracking = match &args[2..] {
        [mode, ..] if is_word(mode, "OFF") => Tracking::Off,
        [mode, option] if is_word(mode, "ON") && is_word(option, "OPTIN") => Tracking::OptIn,
        [mode, ..] if is_word(mode, "ON") => return Err(SyntaxError::NoTracking),
        _ => return Err(SyntaxError::Syntax),
    };
    context.out.simple("OK");
    Ok(())
}

pub(crate) fn caching(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    if !is_word(&args[2], "YES") && !is_word(&args[2], "NO") {
        return Err(SyntaxError::Syntax);
    }
    Err(match context.session.tracking {
        Tracking::Off => SyntaxError::NotTracking,
        Tracking::OptIn | Tracking::WouldCache => SyntaxError::NoCaching,
    })
}

pub(crate) fn get_redirection(
    context: &mut HandlerContext<'_>,
    _: Args<'_>,
) -> Result<(), SyntaxError> {
    context.out.integer(-1);
    Ok(())
}

pub(crate) fn tracking_info(
    context: &mut HandlerContext<'_>,
    _: Args<'_>,
) -> Result<(), SyntaxError> {
    let out = &mut context.out;
    out.map(3);
    out.bulk("flags");
    out.set(1);
    out.bulk("off");
    out.bulk("redirect");
    out.integer(-1);
    out.bulk("prefixes");
    out.array(0);
    Ok(())
}
