//! Sizes and lengths of time as people write them: in the configuration, on the command line and in the
//! console. Each caller says in its own words what it refuses.

use std::time::Duration;

use bytesize::ByteSize;

/// A size such as `500 MB` or `2GiB`. A bare number is bytes.
pub fn size(text: &str) -> Option<u64> {
    text.trim().parse().ok().map(|ByteSize(bytes)| bytes)
}

/// Parses a size like [`size`], but refuses a bare number: a user who meant megabytes would get bytes.
pub fn size_with_unit(text: &str) -> Option<u64> {
    size(text).filter(|_| text.contains(char::is_alphabetic))
}

/// A length of time such as `500ms`, `5m` or `1h 30m`.
pub fn duration(text: &str) -> Option<Duration> {
    humantime::parse_duration(text.trim()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_decimal_or_binary_units_and_may_be_padded() {
        assert_eq!(size(" 2 KiB "), Some(2048));
        assert_eq!(size("2kb"), Some(2000));
        assert_eq!(size("500"), Some(500));
        assert_eq!(size_with_unit("500"), None);
        assert_eq!(size_with_unit("500 B"), Some(500));
        assert_eq!(size("big"), None);
    }

    #[test]
    fn a_duration_needs_its_unit() {
        assert_eq!(duration(" 1h 30m "), Some(Duration::from_secs(5400)));
        assert_eq!(duration("30"), None);
    }
}
