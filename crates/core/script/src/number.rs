//! Lua's numbers, which are doubles: to text, from text, and their powers. The result is the same on
//! every machine: only exactly rounded operations are used, and the sign of a NaN never shows.

/// The number of significant digits with which Lua's `tostring` and `..` format a number.
const TEXT_DIGITS: usize = 14;
/// Whole numbers below this have at most [`TEXT_DIGITS`] digits.
const SHORT_INTEGERS_END: f64 = 1e14;
/// 2^63: whole numbers below this fit an `i64`.
const INTEGERS_END: f64 = 9_223_372_036_854_775_808.0;

/// The number as an integer, if it is a whole one that fits.
pub(crate) fn exact_integer(number: f64) -> Option<i64> {
    let integer = truncate(number);
    (integer as f64 == number).then_some(integer)
}

/// Converts a number to an integer by dropping the fraction. A number that doesn't fit becomes
/// `i64::MIN`, as in Redis on x86-64.
pub(crate) fn truncate(number: f64) -> i64 {
    if number.abs() < INTEGERS_END { number as i64 } else { i64::MIN }
}

/// Whether the number is whole and has at most 14 digits, so that it is cheaply written as an integer.
pub(crate) fn is_short_integer(number: f64) -> bool {
    number.abs() < SHORT_INTEGERS_END && exact_integer(number).is_some()
}

/// Formats a number as Lua's `tostring` does.
pub(crate) fn to_text(number: f64) -> String {
    if is_short_integer(number) {
        return format!("{}{}", sign(number), truncate(number.abs()));
    }
    general(number, TEXT_DIGITS)
}

/// Formats a number as C's `%.{precision}f` does.
pub(crate) fn fixed(number: f64, precision: usize) -> String {
    not_finite(number).unwrap_or_else(|| format!("{number:.precision$}"))
}

/// Formats a number as C's `%.{precision}g` does.
pub(crate) fn general(number: f64, precision: usize) -> String {
    const PLAIN_EXPONENT_MIN: i32 = -4;
    if let Some(text) = not_finite(number) {
        return text;
    }
    let precision = precision.max(1);
    let decimal = Decimal::of(&scientific(number, precision));
    if (PLAIN_EXPONENT_MIN..precision as i32).contains(&decimal.exponent) {
        format!("{}{}", sign(number), decimal.plain())
    } else {
        format!("{}{}e{:+03}", sign(number), decimal.mantissa(), decimal.exponent)
    }
}

/// A text that reads back as the same number, as Redis 8 writes an argument of a call or a score.
pub fn exact_text(number: f64) -> String {
    /// A number is written without an exponent if the power of ten of its last significant digit is in this
    /// range: up to 6 decimal places, or up to 7 trailing zeros.
    const PLAIN_SCALES: std::ops::RangeInclusive<i32> = -6..=7;
    /// A number whose decimal exponent is in this range is written without an exponent, however many decimal
    /// places it has.
    const PLAIN_EXPONENTS: std::ops::RangeInclusive<i32> = -3..=3;
    if let Some(text) = not_finite(number) {
        return text;
    }
    if let Some(integer) = exact_integer(number).filter(|_| number.abs() <= INTEGERS_END / 2.0) {
        return integer.to_string();
    }
    let mut shorter = [15, 16].into_iter().map(|digits| scientific(number, digits));
    let exact = shorter.find(|text| text.parse() == Ok(number.abs()));
    let decimal = Decimal::of(&exact.unwrap_or_else(|| scientific(number, 17)));
    let scale = decimal.exponent + 1 - decimal.digits.len() as i32;
    if PLAIN_SCALES.contains(&scale) || PLAIN_EXPONENTS.contains(&decimal.exponent) {
        format!("{}{}", sign(number), decimal.plain())
    } else {
        format!("{}{}e{:+}", sign(number), decimal.mantissa(), decimal.exponent)
    }
}

fn sign(number: f64) -> &'static str {
    if number.is_sign_negative() { "-" } else { "" }
}

fn not_finite(number: f64) -> Option<String> {
    if number.is_nan() {
        return Some("nan".to_owned());
    }
    number.is_infinite().then(|| format!("{}inf", sign(number)))
}

/// Formats the absolute value with `digits` significant digits, such as `1.50e3`.
fn scientific(number: f64, digits: usize) -> String {
    format!("{:.*e}", digits - 1, number.abs())
}

/// The absolute value of a number, as decimal digits and an exponent.
struct Decimal {
    /// The significant digits. There is at least one, and needless trailing zeros are removed.
    digits: String,
    /// The power of ten of the first digit.
    exponent: i32,
}

impl Decimal {
    fn of(scientific: &str) -> Self {
        let (mantissa, exponent) = scientific.split_once('e').expect("`{:e}` writes an exponent");
        let mut digits = mantissa.replace('.', "");
        digits.truncate(digits.trim_end_matches('0').len().max(1));
        Self { digits, exponent: exponent.parse().expect("`{:e}` writes a decimal exponent") }
    }

    fn mantissa(&self) -> String {
        self.with_point_after(1)
    }

    fn plain(&self) -> String {
        let places = self.exponent.unsigned_abs() as usize;
        if self.exponent < 0 {
            format!("0.{}{}", "0".repeat(places - 1), self.digits)
        } else {
            self.with_point_after(places + 1)
        }
    }

    fn with_point_after(&self, count: usize) -> String {
        if self.digits.len() <= count {
            return format!("{:0<count$}", self.digits);
        }
        let (whole, fraction) = self.digits.split_at(count);
        format!("{whole}.{fraction}")
    }
}

/// Parses a number as Lua's `tonumber` does, except that a hexadecimal number must be whole and fit 128
/// bits.
pub(crate) fn parse(text: &[u8]) -> Option<f64> {
    let text = trimmed(text)?;
    let (is_negative, magnitude) = split_sign(text);
    let Some(digits) = without_hex_prefix(magnitude) else {
        return text.parse().ok();
    };
    let number = unsigned(digits, 16)? as f64;
    Some(if is_negative { -number } else { number })
}

/// Parses a number as Lua's `tonumber` does with a base from 2 to 36. As in C, a negative number wraps
/// around.
pub(crate) fn parse_in_base(text: &[u8], base: u32) -> Option<f64> {
    let (is_negative, magnitude) = split_sign(trimmed(text)?);
    let digits = without_hex_prefix(magnitude).filter(|_| base == 16).unwrap_or(magnitude);
    let number = match u64::try_from(unsigned(digits, base)?) {
        Ok(number) if is_negative => number.wrapping_neg(),
        Ok(number) => number,
        Err(_) => u64::MAX,
    };
    Some(number as f64)
}

/// The text up to its first zero byte, which is all that C sees of it.
pub(crate) fn until_zero(text: &[u8]) -> &[u8] {
    text.split(|byte| *byte == 0).next().unwrap_or_default()
}

fn trimmed(text: &[u8]) -> Option<&str> {
    let is_visible = |byte: &u8| !matches!(byte, b' ' | b'\t'..=b'\r');
    let text = until_zero(text);
    let first = text.iter().position(is_visible)?;
    let last = text.iter().rposition(is_visible)?;
    std::str::from_utf8(&text[first..=last]).ok()
}

fn split_sign(text: &str) -> (bool, &str) {
    (text.starts_with('-'), text.strip_prefix(['-', '+']).unwrap_or(text))
}

fn without_hex_prefix(text: &str) -> Option<&str> {
    text.strip_prefix("0x").or_else(|| text.strip_prefix("0X"))
}

fn unsigned(digits: &str, base: u32) -> Option<u128> {
    u128::from_str_radix(digits, base).ok().filter(|_| !digits.starts_with('+'))
}

/// A power by repeated squaring. `pow` of the C library differs between machines in its last digit.
pub(crate) fn power(base: f64, exponent: i64) -> f64 {
    let mut result = 1.0;
    let mut square = base;
    let mut rest = exponent.unsigned_abs();
    while rest > 0 {
        if rest % 2 == 1 {
            result *= square;
        }
        square *= square;
        rest /= 2;
    }
    if exponent < 0 { 1.0 / result } else { result }
}
