//! Scripts, their replies and their refusals as bytes.

use crate::api::error::Fault;
use crate::api::scripting::{
    Edition, Effect, Grant, Item, KeyScope, Message, Script, ScriptRefusal,
};

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};
use super::tags::CommandTag as Tag;

records! {
    Message { is_sharded, channel, payload }
    Grant { commands, key_patterns }
}

numbered! {
    Effect, "unknown Effect" {
        0 => Reads,
        1 => Changes,
        2 => Grows,
        3 => Any,
    }
    KeyScope, "unknown KeyScope" {
        0 => Declared,
        1 => Slots,
        2 => Shard,
        3 => Confined,
    }
    Item, "unknown item of a script's reply" {
        1 => Nil,
        2 => Integer(number),
        3 => Text(text),
        4 => Status(text),
        5 => Error(text),
        6 => List(length),
    }
    ScriptRefusal, "unknown refusal of a script" {
        1 => UndeclaredKey(key),
        2 => ReadOnly,
        3 => OverBudget,
        4 => Undecodable,
        5 => ChannelDenied,
        6 => OverLimit(error),
        7 => CommandDenied(path),
        8 => KeyDenied,
        9 => DiskFull,
    }
}

pub(super) fn put_script(to: &mut impl Put, script: &Script) {
    to.put_tag(match script.edition {
        Edition::First => Tag::Script,
        Edition::Second => Tag::ScriptSecondEdition,
        Edition::Third => Tag::ScriptThirdEdition,
        Edition::Fourth => Tag::ScriptFourthEdition,
        Edition::Fifth => Tag::ScriptFifthEdition,
        Edition::Sixth => Tag::ScriptSixthEdition,
    });
    to.put_bytes(&script.program);
    to.put_list(&script.keys, |to, key| to.put_bytes(key));
    to.put_list(&script.args, |to, arg| to.put_bytes(arg));
    script.effect.put(to);
    to.put_number(script.entry_bytes_max);
    if script.edition >= Edition::Second {
        script.channels.put(to);
    }
    if script.edition >= Edition::Fifth {
        script.scope.put(to);
    }
    if script.edition >= Edition::Sixth {
        script.grants.put(to);
    }
}

pub(super) fn read_script(from: &mut Decoder, edition: Edition) -> Result<Script, Fault> {
    Ok(Script {
        program: from.bytes()?,
        keys: from.list(Decoder::bytes)?,
        args: from.list(Decoder::bytes)?,
        effect: Effect::read(from)?,
        entry_bytes_max: from.number()?,
        edition,
        channels: if edition >= Edition::Second { Encoded::read(from)? } else { None },
        scope: if edition >= Edition::Fifth { KeyScope::read(from)? } else { KeyScope::Declared },
        grants: if edition >= Edition::Sixth { Encoded::read(from)? } else { None },
    })
}

/// Writes the items of one script value, without a count. The decoder derives the count from the lengths of the
/// value's lists.
pub(super) fn put_items(to: &mut impl Put, items: &[Item]) {
    items.iter().for_each(|item| item.put(to));
}

pub(super) fn read_items(from: &mut Decoder) -> Result<Vec<Item>, Fault> {
    let mut items = Vec::new();
    let mut missing: u64 = 1;
    while missing > 0 {
        let item = Item::read(from)?;
        missing -= 1;
        if let Item::List(length) = item {
            missing += u64::from(length);
        }
        items.push(item);
    }
    Ok(items)
}
