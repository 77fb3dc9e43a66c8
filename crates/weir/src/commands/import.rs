//! `weir import`: copies the streams, strings and collections of a running Redis into a cluster.

mod display;

use std::collections::BTreeSet;

use bytes::Bytes;
use indicatif::ProgressBar;

use super::cluster;
use crate::cli::{Import, Login, SourceLogin, Tls};
use crate::command_error::CommandError;
use crate::import::{self, Cause, Endpoint, ImportError, Omission, Server, Side, Step, ValueKind};
use crate::local::ports::{self, Port};
use crate::out;
use crate::runtime::block_on;
use display::Display;

/// The most keys that a line names without --verbose.
const KEYS_NAMED_MAX: usize = 20;

pub(crate) fn run(args: &Import) -> Result<(), CommandError> {
    let login = source_login(&args.source);
    let mut source = endpoint(Side::Source, &args.from, &login)?;
    if let Some(path) = &args.source.from_tls_pin {
        source.tls = Some(login.tls.pinned_connector(path)?);
    }
    if args.check {
        return block_on(check(&source));
    }
    let target = endpoint(Side::Target, &args.to, &args.login)?;
    block_on(async {
        let Err(error) = copy(args, &source, &target).await else { return Ok(()) };
        match obstacle(&error, &target).await {
            Some(text) => Err(CommandError::request(text)),
            None => Err(explain(&error)),
        }
    })
}

async fn check(source: &Endpoint) -> Result<(), CommandError> {
    let mut source = Server::open(Side::Source, source).await.map_err(|it| explain(&it))?;
    let bar = ProgressBar::new_spinner();
    let show = |count| {
        bar.inc(count);
        bar.set_message(format!("{} keys examined", bar.position()));
    };
    let findings = import::check(&mut source, show).await;
    bar.finish_and_clear();
    let findings = findings.map_err(|it| explain(&it))?;
    findings.refused.iter().for_each(|line| out::print(format!("refused: {line}")));
    findings.unchecked.iter().for_each(|line| out::print(format!("not checked: {line}")));
    if !findings.refused.is_empty() {
        return Err(CommandError::request("this Redis is used in ways that Weir would refuse"));
    }
    out::print("found nothing that Weir would refuse");
    Ok(())
}

async fn copy(args: &Import, source: &Endpoint, target: &Endpoint) -> Result<(), ImportError> {
    if source.address == target.address {
        return Err(ImportError::SameServer);
    }
    let source = &mut Server::open(Side::Source, source).await?;
    let target = &mut Server::open(Side::Target, target).await?;
    import::check_servers(source, target).await?;

    let mut display = Display::new(args.verbose);
    let mut show = |step: Step<'_>| display.show(step);
    let summary = import::copy_streams(source, target, args.prune, &mut show).await?;
    display.finish();
    out::print(format!("equal: {summary}"));
    let streams = import::only_at_target(source, target, "stream", "*").await?;
    name_keys("only at the target: streams", streams.iter(), args);

    // Patterns may overlap.
    let mut values = BTreeSet::new();
    for choice in choices(args) {
        let Choice { kind, pattern, replaces, .. } = choice;
        let mut show = |step: Step<'_>| display.show(step);
        let copied =
            import::copy_values(source, target, kind, pattern, replaces, &mut show).await?;
        display.finish();
        finish_pattern(args, source, target, choice, copied.len()).await?;
        values.extend(copied);
    }

    let known_keys = summary.streams + (values.len() + source.denied_keys.len()) as u64;
    name_keys("not copied: keys that the user may not read", source.denied_keys.iter(), args);
    for line in import::left_behind(source, known_keys).await? {
        out::note(format!("not copied: {line}"));
    }
    display.omitted.iter().for_each(|(omission, keys)| name_omitted(*omission, keys, args));
    Ok(())
}

fn name_omitted(omission: Omission, keys: &BTreeSet<Bytes>, args: &Import) {
    let what = match omission {
        Omission::StreamExpiry => {
            let first = keys.first().map(|key| out::word(key)).unwrap_or_default();
            let count = keys.len();
            return out::note(format!(
                "not copied: times to live of streams, such as {first}: {count}"
            ));
        }
        Omission::RequestIds => {
            "request ids of producers, so an append that is retried in Weir is added again"
        }
        Omission::FieldExpiry => "times to live of hash fields, which will not expire",
    };
    name_keys(&format!("not copied: {what}"), keys.iter(), args);
}

/// One pattern of --strings or --collections, with the options for its kind.
#[derive(Clone, Copy)]
struct Choice<'a> {
    kind: ValueKind,
    pattern: &'a str,
    replaces: bool,
    prunes: bool,
}

fn choices(args: &Import) -> impl Iterator<Item = Choice<'_>> {
    let strings = args.strings.iter().map(|pattern| Choice {
        kind: ValueKind::Strings,
        pattern,
        replaces: args.replace_strings,
        prunes: args.prune_strings,
    });
    strings.chain(args.collections.iter().map(|pattern| Choice {
        kind: ValueKind::Collections,
        pattern,
        replaces: args.replace_collections,
        prunes: args.prune_collections,
    }))
}

/// Deletes or names the keys that only the target has, and prints the result for a pattern. Keys from an
/// earlier import can't be told apart from keys that the target's own clients wrote.
async fn finish_pattern(
    args: &Import,
    source: &mut Server,
    target: &mut Server,
    choice: Choice<'_>,
    copied_count: usize,
) -> Result<(), ImportError> {
    let Choice { kind, pattern, prunes, .. } = choice;
    let dropped = import::values_only_at_target(source, target, kind, pattern).await?;
    let noun = kind.plural();
    let totals = format!("{copied_count} {noun} that match {pattern}");
    if prunes {
        import::delete_keys(target, &dropped).await?;
        name_keys(&format!("deleted: {noun}"), dropped.iter(), args);
    } else if !dropped.is_empty() {
        let count = dropped.len();
        out::print(format!("copied: {totals}; the target has {count} more"));
        let what = format!("only at the target: {noun} that --prune-{noun} would delete");
        name_keys(&what, dropped.iter(), args);
        return Ok(());
    }
    out::print(format!("equal: {totals}"));
    Ok(())
}

/// Prints a line with the first keys, or with --verbose all of them. Prints nothing without keys.
fn name_keys<'a>(what: &str, keys: impl ExactSizeIterator<Item = &'a Bytes>, args: &Import) {
    let count = keys.len();
    let named_count = if args.verbose { count } else { count.min(KEYS_NAMED_MAX) };
    let names: Vec<_> = keys.take(named_count).map(|key| out::word(key)).collect();
    let rest = match count - named_count {
        0 => String::new(),
        more => format!(" and {more} more, which --verbose names"),
    };
    if count > 0 {
        out::note(format!("{what}: {}{rest}", names.join(", ")));
    }
}

fn source_login(args: &SourceLogin) -> Login {
    Login {
        user: args.from_user.clone(),
        password_file: args.from_password_file.clone(),
        tls: Tls {
            authorities: args.from_tls_ca.clone(),
            certificate: args.from_tls_cert.clone(),
            private_key: args.from_tls_key.clone(),
        },
    }
}

fn endpoint(side: Side, address: &str, login: &Login) -> Result<Endpoint, CommandError> {
    // The text is not repeated: a URL may contain a password.
    if address.contains(['@', '/']) || !cluster::has_host_and_port(address) {
        let prefix = option_prefix(side);
        return Err(CommandError::request(format!(
            "write the {side} as host:port, such as 127.0.0.1:6379; a password goes into \
             {prefix}password-file FILE"
        )));
    }
    Ok(Endpoint {
        address: address.to_owned(),
        user: login.user.clone(),
        password: login.password()?,
        tls: login.tls.connector()?,
    })
}

/// The prefix of the command-line options for logging in to the source or the target.
fn option_prefix(side: Side) -> &'static str {
    match side {
        Side::Source => "--from-",
        Side::Target => "--",
    }
}

/// Says if the import failed because the target's port has another protocol or other TLS.
async fn obstacle(error: &ImportError, target: &Endpoint) -> Option<String> {
    let (ImportError::Unreachable { side: Side::Target, .. }
    | ImportError::Disconnected { side: Side::Target, .. }
    | ImportError::Password { side: Side::Target, .. }
    | ImportError::Refused { side: Side::Target, .. }) = error
    else {
        return None;
    };
    ports::obstacle(&target.address, Port::Redis, target.tls.as_ref(), weir_client::limits::TIMEOUT)
        .await
}

/// Gives an error its exit code, and adds what to do next.
fn explain(error: &ImportError) -> CommandError {
    let request = CommandError::request(error.to_string());
    let machine = CommandError::machine(error.to_string());
    match error {
        ImportError::Unreachable { side: Side::Source, source, .. }
            if tls::is_untrusted(source) =>
        {
            machine.with_hint(
                "check the address and --from-tls-ca. If the certificate is self-signed or has only \
                 a common name, name it with --from-tls-pin FILE instead",
            )
        }
        ImportError::Unreachable { side, .. } => {
            machine.with_hint(&format!("check the address and {}tls-ca", option_prefix(*side)))
        }
        ImportError::Disconnected { side, .. } => machine.with_hint(&format!(
            "run the command again to continue. If it fails at once, check the port and {}tls-ca",
            option_prefix(*side)
        )),
        ImportError::Password { side, .. } => {
            let prefix = option_prefix(*side);
            request.with_hint(&format!("check {prefix}password-file and {prefix}user"))
        }
        ImportError::Refused { source, .. } if source.is_temporary() => {
            machine.with_hint("run the command again to continue")
        }
        ImportError::Refused { side, source, .. } => match (side, source.code.as_str()) {
            (_, "NOAUTH") => request.with_hint(&format!(
                "name the file that has the password with {}password-file FILE",
                option_prefix(*side)
            )),
            (Side::Target, "MOVED") => request
                .with_hint("use the port that answers for any key, by default 6379, with --to"),
            (Side::Source, "MOVED") => request.with_hint(
                "import each primary of that cluster. For a replica, the user needs +info and \
                 +readonly",
            ),
            _ => request,
        },
        ImportError::SameServer | ImportError::TargetNotWeir => request.with_hint(
            "name the Redis first, and the Redis port of a node of Weir with --to HOST:PORT",
        ),
        ImportError::Differs { difference, .. } => request.with_hint(match difference.cause {
            Cause::Changed => "stop the writers and consumers, and run the command again",
            Cause::Surplus => {
                "if the source has deleted it since the copy, run `weir import` with --prune"
            }
            Cause::SurplusGroup => "destroy the group at the target, or create it at the source",
            Cause::Gap | Cause::OtherContent => {
                "to copy the stream anew, rename or delete it at the target"
            }
        }),
        ImportError::StringExists { .. } => {
            request.with_hint("to replace such strings, add --replace-strings")
        }
        ImportError::CollectionExists { .. } => {
            request.with_hint("to replace such collections, add --replace-collections")
        }
        ImportError::CollectionTooLarge { .. } => {
            request.with_hint("choose a pattern for --collections that leaves it out")
        }
        ImportError::Malformed { .. }
        | ImportError::CollectionChanged { .. }
        | ImportError::CollectionOfOtherType { .. }
        | ImportError::Conflicts { .. }
        | ImportError::StringChanged { .. } => request,
    }
}
