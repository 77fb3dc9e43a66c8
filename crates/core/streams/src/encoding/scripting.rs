//! Scripts, their replies and their refusals as bytes.

use crate::api::error::Fault;
use crate::api::scripting::{Edition, Effect, Item, Message, Script, ScriptRefusal};

use super::primitives::{Decoder, Put};
use super::tags::CommandTag as Tag;

const EFFECTS: [Effect; 3] = [Effect::Reads, Effect::Changes, Effect::Grows];

const NIL: u8 = 1;
const INTEGER: u8 = 2;
const TEXT: u8 = 3;
const STATUS: u8 = 4;
const ERROR: u8 = 5;
const LIST: u8 = 6;

const UNDECLARED_KEY: u8 = 1;
const READ_ONLY: u8 = 2;
const OVER_BUDGET: u8 = 3;
const UNDECODABLE: u8 = 4;
const CHANNEL_DENIED: u8 = 5;
const OVER_LIMIT: u8 = 6;

pub(super) fn put_script(to: &mut Vec<u8>, script: &Script) {
    to.put_tag(match script.edition {
        Edition::First => Tag::Script,
        Edition::Second => Tag::ScriptSecondEdition,
        Edition::Third => Tag::ScriptThirdEdition,
        Edition::Fourth => Tag::ScriptFourthEdition,
    });
    to.put_bytes(&script.program);
    to.put_list(&script.keys, |to, key| to.put_bytes(key));
    to.put_list(&script.args, |to, arg| to.put_bytes(arg));
    to.put_choice(&EFFECTS, &script.effect);
    to.put_number(script.entry_bytes_max);
    if script.edition >= Edition::Second {
        to.put_option(script.channels.as_deref(), |to, patterns| {
            to.put_list(patterns, |to, pattern| to.put_bytes(pattern));
        });
    }
}

pub(super) fn read_script(from: &mut Decoder, edition: Edition) -> Result<Script, Fault> {
    Ok(Script {
        program: from.bytes()?,
        keys: from.list(Decoder::bytes)?,
        args: from.list(Decoder::bytes)?,
        effect: from.choice(&EFFECTS)?,
        entry_bytes_max: from.number()?,
        edition,
        channels: match edition {
            Edition::First => None,
            Edition::Second | Edition::Third | Edition::Fourth => {
                from.option(|from| from.list(Decoder::bytes))?
            }
        },
    })
}

pub(super) fn put_message(to: &mut impl Put, message: &Message) {
    to.put_bool(message.is_sharded);
    to.put_bytes(&message.channel);
    to.put_bytes(&message.payload);
}

pub(super) fn read_message(from: &mut Decoder) -> Result<Message, Fault> {
    Ok(Message { is_sharded: from.bool()?, channel: from.bytes()?, payload: from.bytes()? })
}

/// The items of one value. Their number follows from the lengths of its lists.
pub(super) fn put_items(to: &mut impl Put, items: &[Item]) {
    for item in items {
        match item {
            Item::Nil => to.put_u8(NIL),
            Item::Integer(number) => {
                to.put_u8(INTEGER);
                to.put_signed(*number);
            }
            Item::Text(text) => to.put_tagged(TEXT, &[text]),
            Item::Status(text) => to.put_tagged(STATUS, &[text]),
            Item::Error(text) => to.put_tagged(ERROR, &[text]),
            Item::List(length) => {
                to.put_u8(LIST);
                to.put_number(u64::from(*length));
            }
        }
    }
}

pub(super) fn read_items(from: &mut Decoder) -> Result<Vec<Item>, Fault> {
    let mut items = Vec::new();
    let mut missing: u64 = 1;
    while missing > 0 {
        let item = read_item(from)?;
        missing -= 1;
        if let Item::List(length) = item {
            missing += u64::from(length);
        }
        items.push(item);
    }
    Ok(items)
}

fn read_item(from: &mut Decoder) -> Result<Item, Fault> {
    Ok(match from.u8()? {
        NIL => Item::Nil,
        INTEGER => Item::Integer(from.signed()?),
        TEXT => Item::Text(from.bytes()?),
        STATUS => Item::Status(from.bytes()?),
        ERROR => Item::Error(from.bytes()?),
        LIST => Item::List(from.u32()?),
        _ => return Err(from.damaged("unknown item of a script's reply")),
    })
}

pub(super) fn put_script_refusal(to: &mut impl Put, refusal: &ScriptRefusal) {
    match refusal {
        ScriptRefusal::UndeclaredKey(key) => to.put_tagged(UNDECLARED_KEY, &[key]),
        ScriptRefusal::ReadOnly => to.put_u8(READ_ONLY),
        ScriptRefusal::OverBudget => to.put_u8(OVER_BUDGET),
        ScriptRefusal::Undecodable => to.put_u8(UNDECODABLE),
        ScriptRefusal::ChannelDenied => to.put_u8(CHANNEL_DENIED),
        ScriptRefusal::OverLimit(error) => to.put_tagged(OVER_LIMIT, &[error]),
    }
}

pub(super) fn read_script_refusal(from: &mut Decoder) -> Result<ScriptRefusal, Fault> {
    Ok(match from.u8()? {
        UNDECLARED_KEY => ScriptRefusal::UndeclaredKey(from.bytes()?),
        READ_ONLY => ScriptRefusal::ReadOnly,
        OVER_BUDGET => ScriptRefusal::OverBudget,
        UNDECODABLE => ScriptRefusal::Undecodable,
        CHANNEL_DENIED => ScriptRefusal::ChannelDenied,
        OVER_LIMIT => ScriptRefusal::OverLimit(from.bytes()?),
        _ => return Err(from.damaged("unknown refusal of a script")),
    })
}
