//! The numbers of HINCRBYFLOAT. Redis adds them as C's `long double`, whose precision depends on the
//! processor, and keeps 17 decimal places. Replicas must agree, so Weir adds those places exactly.

use std::fmt;

const PLACES: usize = 17;
const UNITS_OF_ONE: u128 = 10u128.pow(PLACES as u32);

/// A bound on the zeros to append to a number's digits. Any non-zero `i128` overflows with fewer zeros than
/// this.
const ZEROS_MAX: i64 = 40;

/// A number with 17 decimal places, between about -1.7e21 and 1.7e21.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Decimal {
    /// The number times 10^17.
    pub(crate) units: i128,
}

/// Why a text is no [`Decimal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadDecimal {
    Malformed,
    TooLarge,
}

impl Decimal {
    /// Parses a text such as `-1.5` or `2e3`, and rounds it to 17 decimal places.
    pub fn parse(text: &[u8]) -> Result<Self, BadDecimal> {
        let text = str::from_utf8(text).map_err(|_| BadDecimal::Malformed)?;
        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let exponent: i32 = exponent.parse().map_err(|_| BadDecimal::Malformed)?;
        let unsigned = mantissa.strip_prefix(['+', '-']).unwrap_or(mantissa);
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let digits = [whole.as_bytes(), fraction.as_bytes()].concat();
        if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
            return Err(BadDecimal::Malformed);
        }
        let kept_count = (whole.len() + PLACES) as i64 + i64::from(exponent);
        let units = leading_number(&digits, kept_count).ok_or(BadDecimal::TooLarge)?;
        Ok(Self { units: if mantissa.starts_with('-') { -units } else { units } })
    }

    pub(crate) fn checked_add(self, other: Self) -> Option<Self> {
        self.units.checked_add(other.units).map(|units| Self { units })
    }
}

/// The number that the first `count` digits make, rounded by the next digit. Digits beyond the end
/// count as zeros, and a negative `count` gives 0. `None` if the number overflows.
fn leading_number(digits: &[u8], count: i64) -> Option<i128> {
    let digit_at = |at: i64| {
        let digit = usize::try_from(at).ok().and_then(|at| digits.get(at));
        digit.map_or(0, |digit| i128::from(digit - b'0'))
    };
    let mut number: i128 = 0;
    for at in 0..count.min(digits.len() as i64 + ZEROS_MAX) {
        number = number.checked_mul(10)?.checked_add(digit_at(at))?;
    }
    number.checked_add((digit_at(count) >= 5).into())
}

/// Formats the number as Redis does: without an exponent, and without trailing zeros in the fraction.
impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.units < 0 { "-" } else { "" };
        let whole = self.units.unsigned_abs() / UNITS_OF_ONE;
        let fraction = self.units.unsigned_abs() % UNITS_OF_ONE;
        let places = format!(".{fraction:0PLACES$}");
        write!(f, "{sign}{whole}{}", places.trim_end_matches('0').trim_end_matches('.'))
    }
}

#[cfg(test)]
mod tests {
    use base::{Entropy, SeededEntropy};

    use super::*;

    fn shown(text: &str) -> Result<String, BadDecimal> {
        Decimal::parse(text.as_bytes()).map(|it| it.to_string())
    }

    #[test]
    fn a_number_is_rounded_to_17_places_or_refused_with_its_cause() {
        for (text, expected) in [
            ("+010.500", "10.5"),
            ("-.5E1", "-5"),
            ("100.", "100"),
            ("-0", "0"),
            ("5e-18", "0.00000000000000001"),
            ("-4e-18", "0"),
            ("1e-2147483648", "0"),
            ("0e2147483647", "0"),
            ("1.7e21", "1700000000000000000000"),
        ] {
            assert_eq!(shown(text).as_deref(), Ok(expected), "{text}");
        }
        for text in ["", ".", "-", "+-1", " 1", "1 ", "1e", "e1", "1.2.3", "1,5", "inf", "0x10"] {
            assert_eq!(shown(text), Err(BadDecimal::Malformed), "{text}");
        }
        for text in ["1.8e21", "-1e2147483647"] {
            assert_eq!(shown(text), Err(BadDecimal::TooLarge), "{text}");
        }
    }

    #[test]
    fn every_number_is_read_as_it_was_written() {
        let random = SeededEntropy::new(1);
        for _ in 0..10_000 {
            let digits = i128::from(random.below(u64::MAX)) - i128::from(i64::MAX);
            let number = Decimal { units: digits * 10i128.pow(random.below(20) as u32) };
            assert_eq!(Decimal::parse(number.to_string().as_bytes()), Ok(number));
        }
    }
}
