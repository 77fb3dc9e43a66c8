//! The caller's deadline, from its `grpc-timeout`.

use std::time::Duration;

use tonic::Request;

use crate::deadline::Deadline;

impl Deadline {
    /// Attaches its deadline to a call whose headers have just been read.
    pub fn attach<T>(request: &mut http::Request<T>) {
        let timeout = request.headers().get("grpc-timeout").and_then(|value| value.to_str().ok());
        if let Some(deadline) = timeout.and_then(parse).and_then(Self::after) {
            request.extensions_mut().insert(deadline);
        }
    }

    /// The deadline attached to a call, if it has one.
    pub fn of<T>(request: &Request<T>) -> Option<Self> {
        request.extensions().get().copied()
    }
}

/// Parses a `grpc-timeout`: a number of at most 8 digits and a unit.
fn parse(timeout: &str) -> Option<Duration> {
    let (digits, unit) = timeout.split_at_checked(timeout.len().checked_sub(1)?)?;
    if digits.len() > 8 || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let number: u64 = digits.parse().ok()?;
    Some(match unit {
        "H" => Duration::from_secs(3600 * number),
        "M" => Duration::from_secs(60 * number),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_unit_of_a_timeout_parses_and_other_texts_do_not() {
        for (text, nanos) in [
            ("2H", 7_200_000_000_000),
            ("3M", 180_000_000_000),
            ("5S", 5_000_000_000),
            ("500m", 500_000_000),
            ("7u", 7_000),
            ("99999999n", 99_999_999),
        ] {
            assert_eq!(parse(text), Some(Duration::from_nanos(nanos)), "{text}");
        }
        for text in ["", "5", "S", "123456789S", "+5S", "-5S", "5s", "5 S", "5é"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
