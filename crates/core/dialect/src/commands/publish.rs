//! Parses PUBLISH and SPUBLISH into the message to publish.

use streams::scripting::Message;

use crate::protocol::arguments::{Args, is_word};
use crate::protocol::error::{Echo, SyntaxError};

/// The channels that Redis Sentinel's clients subscribe to; node-redis spells one without its `+`. No
/// client may publish to them, because a forged message could send other clients, with their passwords,
/// to any address.
pub const SENTINEL_CHANNELS: [&str; 10] = [
    "+switch-master",
    "+sdown",
    "-sdown",
    "+odown",
    "-odown",
    "+replica-reconf-done",
    "+sentinel",
    "+slave",
    "+slave-reconf-done",
    "switch-master",
];

/// Parses PUBLISH or SPUBLISH.
pub fn message_of(args: Args<'_>, bytes_max: usize) -> Result<Message, SyntaxError> {
    let is_sharded = is_word(&args[0], "SPUBLISH");
    let message = Message { is_sharded, channel: args[1].clone(), payload: args[2].clone() };
    if message.channel.len() + message.payload.len() > bytes_max {
        return Err(SyntaxError::MessageTooBig);
    }
    if !is_sharded && SENTINEL_CHANNELS.iter().any(|it| message.channel == it) {
        return Err(SyntaxError::SentinelChannel(Echo::new(&message.channel)));
    }
    Ok(message)
}
