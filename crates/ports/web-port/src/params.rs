//! The parameters of a URL's query and of a form. No I/O.

use base::EntryId;
use percent_encoding::percent_decode;
use port_common::failure::CallFailure;

/// The parameters of a query or form, as names and values in their original order. A name may repeat.
#[derive(Clone, Debug, Default)]
pub(super) struct Params(Vec<(String, String)>);

impl Params {
    /// Adds the pairs of `application/x-www-form-urlencoded`.
    pub(super) fn and(mut self, encoded: &[u8]) -> Self {
        for pair in encoded.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()) {
            let mut halves = pair.splitn(2, |byte| *byte == b'=').map(decoded);
            self.0.push((halves.next().unwrap_or_default(), halves.next().unwrap_or_default()));
        }
        self
    }

    pub(super) fn of_query(query: Option<&str>) -> Self {
        Self::default().and(query.unwrap_or_default().as_bytes())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub(super) fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.iter().filter(move |(other, _)| *other == name).map(|(_, value)| value)
    }

    /// The first value of the parameter `name`, even if it is empty.
    pub(super) fn first(&self, name: &str) -> Option<&str> {
        self.iter().find(|(other, _)| *other == name).map(|(_, value)| value)
    }

    /// The first value of the parameter `name`. An empty value counts as missing, since forms also send
    /// the fields that were left blank.
    pub(super) fn get(&self, name: &'static str) -> Option<&str> {
        self.first(name).filter(|value| !value.is_empty())
    }

    pub(super) fn has(&self, name: &'static str) -> bool {
        self.get(name).is_some()
    }

    /// Whether a form was sent with the checkbox `name` selected.
    pub(super) fn is_checked(&self, name: &'static str) -> bool {
        self.get(name) == Some("1")
    }

    /// A parameter that is true or false. It is false if it is missing.
    pub(super) fn flag(&self, name: &'static str) -> Result<bool, CallFailure> {
        match self.first(name) {
            None | Some("false" | "0") => Ok(false),
            Some("true" | "1") => Ok(true),
            Some(other) => Err(invalid(name, other, "true or false")),
        }
    }

    pub(super) fn number(&self, name: &'static str) -> Result<Option<u64>, CallFailure> {
        self.get(name).map(|text| number(name, text)).transpose()
    }

    pub(super) fn id(&self, name: &'static str) -> Result<Option<EntryId>, CallFailure> {
        self.get(name).map(|text| id(name, text)).transpose()
    }
}

pub(super) fn number(what: &str, text: &str) -> Result<u64, CallFailure> {
    text.trim().parse().map_err(|_| invalid(what, text, "a whole number"))
}

/// Parses `MS-SEQ`, or `MS` for `MS-0`. An error names `what`.
pub(super) fn id(what: &str, text: &str) -> Result<EntryId, CallFailure> {
    let trimmed = text.trim();
    let (ms, seq) = trimmed.split_once('-').unwrap_or((trimmed, "0"));
    match (ms.parse(), seq.parse()) {
        (Ok(ms), Ok(seq)) => Ok(EntryId::new(ms, seq)),
        _ => Err(invalid(what, text, "an id such as 1526919030474-0")),
    }
}

/// The failure for a parameter whose text is not what was `expected`.
pub(super) fn invalid(what: &str, text: &str, expected: &str) -> CallFailure {
    CallFailure::invalid(
        "BAD_PARAMETER",
        format!("`{what}` is \"{text:.100}\", but must be {expected}"),
    )
}

fn decoded(text: &[u8]) -> String {
    let spaced: Vec<u8> =
        text.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
    percent_decode(&spaced).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_decoded_and_an_empty_one_is_missing() {
        let params = Params::of_query(Some("a=1+%2B%C3%A4&b=&a=x=y&c")).and(b"id=5");
        assert_eq!(params.all("a").collect::<Vec<_>>(), ["1 +ä", "x=y"]);
        assert!(!params.has("b") && !params.has("c"));
        assert_eq!(params.id("id"), Ok(Some(EntryId::new(5, 0))));
        assert!(params.number("a").unwrap_err().message().contains("`a` is \"1 +ä\""));
    }
}
