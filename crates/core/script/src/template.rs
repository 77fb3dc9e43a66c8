//! Parses the template, the first argument of `string.format`: text with directives
//! `%[0][width][.precision]letter`. This module formats nothing itself. The compiler uses it to refuse
//! unsupported directives before a run.

/// Lua allows two digits for a width and for a precision.
const DIGITS_MAX: usize = 2;

pub(crate) enum Piece<'a> {
    Text(&'a [u8]),
    Directive(Directive),
}

pub(crate) struct Directive {
    pub(crate) padding: Padding,
    pub(crate) width: usize,
    pub(crate) conversion: Conversion,
}

#[derive(Clone, Copy)]
pub(crate) enum Padding {
    Spaces,
    Zeros,
}

#[derive(Clone, Copy)]
pub(crate) enum Conversion {
    /// Formats the argument as a decimal integer: `%d` and `%i`.
    Integer,
    /// Formats the argument as a hexadecimal integer: `%x`.
    Hexadecimal,
    /// Formats the argument as a fixed-point number with this precision: `%f`.
    Fixed(usize),
    /// Formats the argument as a number with this many significant digits: `%g`.
    General(usize),
    /// Formats the argument as a string: `%s`.
    Text,
}

/// Splits a `string.format` template into text and directives; `None` if a directive is not supported.
pub(crate) fn pieces(mut template: &[u8]) -> Option<Vec<Piece<'_>>> {
    let mut pieces = Vec::new();
    while !template.is_empty() {
        if let Some(rest) = template.strip_prefix(b"%%") {
            pieces.push(Piece::Text(b"%"));
            template = rest;
        } else if take(&mut template, b'%') {
            pieces.push(Piece::Directive(directive(&mut template)?));
        } else {
            let length = template.iter().take_while(|byte| **byte != b'%').count();
            pieces.push(Piece::Text(template.split_off(..length)?));
        }
    }
    Some(pieces)
}

fn directive(rest: &mut &[u8]) -> Option<Directive> {
    const DEFAULT_PRECISION: usize = 6;
    let padding = if take(rest, b'0') { Padding::Zeros } else { Padding::Spaces };
    let width = take_number(rest);
    let precision = take(rest, b'.').then(|| take_number(rest));
    let conversion = match (rest.split_off_first()?, precision) {
        (b'd' | b'i', None) => Conversion::Integer,
        (b'x', None) => Conversion::Hexadecimal,
        (b's', None) => Conversion::Text,
        (b'f', _) => Conversion::Fixed(precision.unwrap_or(DEFAULT_PRECISION)),
        (b'g', _) => Conversion::General(precision.unwrap_or(DEFAULT_PRECISION)),
        _ => return None,
    };
    Some(Directive { padding, width, conversion })
}

fn take(rest: &mut &[u8], byte: u8) -> bool {
    rest.first() == Some(&byte) && rest.split_off_first().is_some()
}

fn take_number(rest: &mut &[u8]) -> usize {
    let length = rest.iter().take(DIGITS_MAX).take_while(|byte| byte.is_ascii_digit()).count();
    let (digits, after) = rest.split_at(length);
    *rest = after;
    digits.iter().fold(0, |number, digit| number * 10 + usize::from(digit - b'0'))
}
