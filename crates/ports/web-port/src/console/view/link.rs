//! URLs of the console. All are relative, and all pages have the same depth, so they work below any
//! path of a proxy.

use std::fmt::{self, Display};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::names;
use super::routes::{Action, Endpoint, View};

const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b':');

#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(super) page: String,
    pub(super) params: Vec<(String, String)>,
}

impl Link {
    pub(crate) fn to(view: View) -> Self {
        Self::of_path(view.word())
    }

    pub(crate) fn endpoint(endpoint: Endpoint) -> Self {
        Self::of_path(endpoint.word())
    }

    fn of_path(path: &str) -> Self {
        Self { page: format!("./{path}"), params: Vec::new() }
    }

    pub(crate) fn stream(key: &[u8]) -> Self {
        Self::to(View::Stream).name("key", key)
    }

    pub(crate) fn group(key: &[u8], group: &[u8]) -> Self {
        Self::to(View::Group).name("key", key).name("group", group)
    }

    pub(crate) fn jobs(key: &[u8], group: &[u8]) -> Self {
        Self::to(View::Jobs).name("key", key).name("group", group)
    }

    pub(crate) fn entry(key: &[u8], id: impl Display) -> Self {
        Self::to(View::Entry).name("key", key).with("id", id)
    }

    pub(crate) fn scheduled(key: &[u8]) -> Self {
        Self::to(View::Scheduled).name("key", key)
    }

    pub(crate) fn dead_letters(key: &[u8]) -> Self {
        Self::to(View::DeadLetters).name("key", key)
    }

    /// The dead letters of one group in the stream `dead`, which other groups may share. `dead` is empty if the group has only
    /// former dead-letter streams.
    pub(crate) fn dead_letters_of(dead: &[u8], key: &[u8], group: &[u8]) -> Self {
        if dead.is_empty() {
            return Self::dead_jobs(key, group);
        }
        Self::dead_letters(dead).name("source", key).name("group", group)
    }

    pub(crate) fn dead_jobs(key: &[u8], group: &[u8]) -> Self {
        Self::jobs(key, group).with("state", "dead")
    }

    pub(crate) fn export(key: &[u8]) -> Self {
        Self::endpoint(Endpoint::Export).name("key", key)
    }

    /// The target of a form.
    pub(crate) fn action(action: Action) -> Self {
        Self::endpoint(Endpoint::Change).with("action", action.word())
    }

    /// The target of a form that changes something about a stream.
    pub(crate) fn change(action: Action, key: &[u8]) -> Self {
        Self::action(action).name("key", key)
    }

    pub(crate) fn with(mut self, param: &str, value: impl Display) -> Self {
        self.params.push((param.to_owned(), value.to_string()));
        self
    }

    pub(crate) fn with_all<'a>(self, params: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        params.into_iter().fold(self, |link, (param, value)| link.with(param, value))
    }

    pub(crate) fn with_some(self, param: &str, value: Option<impl Display>) -> Self {
        match value {
            Some(value) => self.with(param, value),
            None => self,
        }
    }

    pub(crate) fn name(self, param: &str, name: &[u8]) -> Self {
        self.with(param, names::text(name))
    }
}

impl Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.page)?;
        for (at, (param, value)) in self.params.iter().enumerate() {
            let separator = if at == 0 { '?' } else { '&' };
            let param = utf8_percent_encode(param, ENCODED);
            let value = utf8_percent_encode(value, ENCODED);
            write!(f, "{separator}{param}={value}")?;
        }
        Ok(())
    }
}
