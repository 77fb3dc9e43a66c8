//! `cjson.encode` and `cjson.decode`, with Redis's settings. They use no JSON library, because what they
//! accept, what they cost and their error texts are part of the log's format, and because a Lua string
//! need not be UTF-8.

mod read;
mod write;

use super::arguments::Arguments;
use super::error::{BadArgument, Outcome};
use super::item::Item;

pub(super) fn encode(args: &mut Arguments) -> Outcome<Item> {
    check_count(args)?;
    let item = args.get(1);
    Ok(Item::Text(write::to_json(&item, args.heap)?.into()))
}

pub(super) fn decode(args: &mut Arguments) -> Outcome<Item> {
    check_count(args)?;
    let text = args.text(1)?;
    read::of_json(&text, args.heap)
}

fn check_count(args: &Arguments) -> Outcome {
    if args.items.len() == 1 { Ok(()) } else { Err(args.bad(1, BadArgument::NotOne)) }
}
