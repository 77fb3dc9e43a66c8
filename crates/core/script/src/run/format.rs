//! `string.format`, for the directives that `template` reads. It never calls the C library.

use bytes::Bytes;

use super::arguments::Arguments;
use super::error::{Abort, BadArgument, Outcome};
use super::item::{FRACTION_STEPS, Item};
use crate::number;
use crate::template::{self, Conversion, Directive, Padding, Piece};

/// The steps charged for each directive of `string.format`, whose output is allocated, padded and copied.
const DIRECTIVE_STEPS: usize = 20;
/// The steps charged for each digit of a `%f` or `%g` directive. The digit count is the precision or the length
/// of the formatted number, whichever is greater.
const DIGIT_STEPS: usize = 8;

pub(super) fn format(args: &mut Arguments) -> Outcome<Item> {
    let template = args.text(1)?;
    args.heap.budget.steps(template.len())?;
    let mut out = Vec::new();
    let mut position = 1;
    for piece in template::pieces(&template).ok_or(Abort::Malformed)? {
        let text = match piece {
            Piece::Text(text) => Bytes::copy_from_slice(text),
            Piece::Directive(directive) => {
                args.heap.budget.steps(DIRECTIVE_STEPS)?;
                position += 1;
                converted(&directive, position, args)?
            }
        };
        args.heap.budget.bytes(text.len())?;
        out.extend_from_slice(&text);
    }
    Ok(Item::Text(out.into()))
}

fn converted(directive: &Directive, position: usize, args: &mut Arguments) -> Outcome<Bytes> {
    if position > args.items.len() {
        return Err(args.bad(position, BadArgument::NoValue));
    }
    let text = match directive.conversion {
        Conversion::Text => return Ok(padded(args.text(position)?, directive.width, b' ')),
        Conversion::Integer => args.integer(position)?.to_string(),
        Conversion::Hexadecimal => format!("{:x}", args.integer(position)?),
        Conversion::Fixed(precision) => number::fixed(args.number(position)?, precision),
        Conversion::General(precision) => number::general(args.number(position)?, precision),
    };
    if let Conversion::Fixed(precision) | Conversion::General(precision) = directive.conversion {
        args.heap.budget.steps(FRACTION_STEPS + DIGIT_STEPS * precision.max(text.len()))?;
    }
    Ok(match (directive.padding, text.strip_prefix('-')) {
        (Padding::Spaces, _) => padded(text.into(), directive.width, b' '),
        (Padding::Zeros, None) => padded(text.into(), directive.width, b'0'),
        (Padding::Zeros, Some(digits)) => {
            let width = directive.width.saturating_sub(1);
            format!("-{digits:0>width$}").into()
        }
    })
}

fn padded(text: Bytes, width: usize, filler: u8) -> Bytes {
    if text.len() >= width {
        return text;
    }
    let mut padded = vec![filler; width - text.len()];
    padded.extend_from_slice(&text);
    padded.into()
}
