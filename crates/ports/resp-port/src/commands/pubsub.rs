//! Pub/Sub: messages from client to client across all nodes of the cluster. They are delivered at
//! most once and never stored.

use std::collections::BTreeMap;

use bytes::Bytes;
use dialect::commands::publish;
use dialect::protocol::arguments::Args;
use dialect::protocol::error::SyntaxError;
use streams::scripting::Message;

use crate::commands::help::write_help;
use crate::session::HandlerContext;
use crate::shared::census::{self, Question};
use crate::shared::port::PortState;
use crate::shared::subscriptions::ChannelKind;

static HELP: &[&str] = &[
    "CHANNELS [<pattern>]",
    "    List the channels with subscribers.",
    "NUMPAT",
    "    Return the number of patterns with subscribers.",
    "NUMSUB [<channel> ...]",
    "    Return the number of subscribers of each channel.",
    "SHARDCHANNELS [<pattern>], SHARDNUMSUB [<channel> ...]",
    "    As CHANNELS and NUMSUB, for the channels of SSUBSCRIBE.",
];

pub(crate) fn help(context: &mut HandlerContext<'_>, _: Args<'_>) -> Result<(), SyntaxError> {
    write_help(context, "PUBSUB", HELP);
    Ok(())
}

pub(crate) fn subscribe(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    add_subscriptions(context, ChannelKind::Channel, "subscribe", &args[1..])
}

pub(crate) fn subscribe_by_pattern(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    add_subscriptions(context, ChannelKind::Pattern, "psubscribe", &args[1..])
}

pub(crate) fn subscribe_sharded(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    add_subscriptions(context, ChannelKind::Sharded, "ssubscribe", &args[1..])
}

pub(crate) fn unsubscribe(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    remove_subscriptions(context, ChannelKind::Channel, "unsubscribe", &args[1..]);
    Ok(())
}

pub(crate) fn unsubscribe_by_pattern(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    remove_subscriptions(context, ChannelKind::Pattern, "punsubscribe", &args[1..]);
    Ok(())
}

pub(crate) fn unsubscribe_sharded(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    remove_subscriptions(context, ChannelKind::Sharded, "sunsubscribe", &args[1..]);
    Ok(())
}

/// Subscribes to names of one kind. Each one gets its own confirmation.
fn add_subscriptions(
    context: &mut HandlerContext<'_>,
    kind: ChannelKind,
    verb: &str,
    names: &[Bytes],
) -> Result<(), SyntaxError> {
    if !context.session.client.subscriptions().has_room_for(kind, names) {
        return Err(SyntaxError::SubscriptionsFull);
    }
    for name in names {
        context.port.channels.subscribe(&context.session.client, kind, name);
        confirm(context, kind, verb, Some(name));
    }
    Ok(())
}

/// Ends the subscriptions to these names, or to all of this kind.
fn remove_subscriptions(
    context: &mut HandlerContext<'_>,
    kind: ChannelKind,
    verb: &str,
    names: &[Bytes],
) {
    let client = &context.session.client;
    let all = if names.is_empty() { client.subscriptions().names(kind) } else { Vec::new() };
    let names = if names.is_empty() { &all } else { names };
    if names.is_empty() {
        confirm(context, kind, verb, None);
    }
    for name in names {
        context.port.channels.unsubscribe(&context.session.client, kind, name);
        confirm(context, kind, verb, Some(name));
    }
    context.port.channels.drop_messages(&context.session.client, kind, names);
}

fn confirm(context: &mut HandlerContext<'_>, kind: ChannelKind, verb: &str, name: Option<&Bytes>) {
    let counts = context.session.client.subscriptions().counts();
    context.session.is_subscriber = !counts.is_zero();
    let count = counts.confirmed(kind);
    let out = &mut context.out;
    out.push(3);
    out.bulk(verb);
    match name {
        Some(name) => out.bulk(name),
        None => out.null(),
    }
    out.unsigned(count as u64);
}

/// Replies to PING in the subscribed state of RESP2, where every reply is an array. Returns whether
/// it did.
pub(super) fn reply_to_ping(context: &mut HandlerContext<'_>, message: &[u8]) -> bool {
    let is_subscribed = context.session.is_in_subscribed_state();
    if is_subscribed {
        context.out.array(2);
        context.out.bulk("pong");
        context.out.bulk(message);
    }
    is_subscribed
}

/// PUBLISH and SPUBLISH.
pub(crate) fn publish(context: &mut HandlerContext<'_>, args: Args<'_>) -> Result<(), SyntaxError> {
    let message = message_to_send(context.port, args)?;
    context.out.unsigned(send(context.port, message));
    Ok(())
}

/// The message of a PUBLISH. Fails if this node can't send messages.
pub(crate) fn message_to_send(port: &PortState, args: Args<'_>) -> Result<Message, SyntaxError> {
    let message = publish::message_of(args, port.options.entry_bytes_max)?;
    port.shards.bus().map(|_| message).ok_or(SyntaxError::NoBus)
}

/// Sends a message to all nodes, and returns the reply to its PUBLISH.
pub(crate) fn send(port: &PortState, message: Message) -> u64 {
    let reached = count_reached(port, &message);
    if let Some(bus) = port.shards.bus() {
        bus.publish(&message.into());
    }
    reached as u64
}

/// The reply to PUBLISH: the number of the subscribers at this node that a message reaches.
pub(crate) fn count_reached(port: &PortState, message: &Message) -> usize {
    let kind = if message.is_sharded { ChannelKind::Sharded } else { ChannelKind::Channel };
    port.channels.count_reached(kind, &message.channel)
}

pub(crate) fn channels(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    if args.len() > 3 {
        let subcommand = args[1].to_ascii_lowercase();
        return Err(SyntaxError::Arity(format!("pubsub|{}", subcommand.escape_ascii())));
    }
    let found = subscribers(context, args)?;
    context.out.array(found.len());
    found.keys().for_each(|name| context.out.bulk(name));
    Ok(())
}

pub(crate) fn count_patterns(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let found = subscribers(context, args)?;
    context.out.unsigned(found.len() as u64);
    Ok(())
}

pub(crate) fn count_subscribers(
    context: &mut HandlerContext<'_>,
    args: Args<'_>,
) -> Result<(), SyntaxError> {
    let found = subscribers(context, args)?;
    let names = &args[2..];
    context.out.array(names.len() * 2);
    for name in names {
        context.out.bulk(name);
        context.out.unsigned(found.get(name).copied().unwrap_or(0).into());
    }
    Ok(())
}

/// The names that a PUBSUB request asks for, with their subscribers here and at the peers that were asked.
fn subscribers(
    context: &HandlerContext<'_>,
    args: Args<'_>,
) -> Result<BTreeMap<Bytes, u32>, SyntaxError> {
    let question = Question::of(args);
    let mut counts = context.port.channels.count(&question);
    if let Some(of_peers) = &context.session.subscribers_at_peers {
        let of_peers = of_peers.as_ref().map_err(|node| SyntaxError::PeerSilent(*node))?;
        census::add(&mut counts, question.select(of_peers, |count| *count));
    }
    Ok(counts.into_iter().map(|((_, name), count)| (name, count)).collect())
}
