//! What a request wants to use, and why it may be denied.

use crate::command::Command;

/// Whether a key is read, written or both. A command that neither reads nor writes the data, such as
/// XLEN, is allowed by any key pattern that matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Permission {
    pub read: bool,
    pub write: bool,
}

impl Permission {
    pub const ANY: Self = Self { read: false, write: false };
    pub const READ: Self = Self { read: true, write: false };
    pub const WRITE: Self = Self { read: false, write: true };
    pub const BOTH: Self = Self { read: true, write: true };

    pub(crate) fn with(self, other: Self) -> Self {
        Self { read: self.read || other.read, write: self.write || other.write }
    }

    pub(crate) fn covers(self, needed: Self) -> bool {
        self.with(needed) == self
    }
}

/// A key or channel that a request uses.
#[derive(Clone, Copy, Debug)]
pub enum Object<'a> {
    Key(&'a [u8], Permission),
    /// The request may use keys that it does not name.
    AllKeys(Permission),
    Channel(&'a [u8]),
    /// A pattern of channels. It is allowed only if the user has exactly this pattern, or may use all
    /// channels.
    ChannelPattern(&'a [u8]),
}

/// A request, as far as permissions are concerned.
#[derive(Clone, Debug)]
pub struct Request<'a> {
    pub command: &'static Command,
    pub first_argument: Option<&'a [u8]>,
    pub objects: Vec<Object<'a>>,
}

/// Why a request is denied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    Command(&'static str),
    Key(Vec<u8>),
    Channel(Vec<u8>),
}

impl Denial {
    /// The kind of the denied object, as ACL LOG names it, and the object.
    pub fn parts(&self) -> (&'static str, &[u8]) {
        match self {
            Self::Command(name) => ("command", name.as_bytes()),
            Self::Key(key) => ("key", key),
            Self::Channel(channel) => ("channel", channel),
        }
    }

    /// The error message that tells `user` of this denial, worded as in Redis.
    pub fn explain(&self, user: &[u8]) -> String {
        let (kind, object) = self.parts();
        let verb = if matches!(self, Self::Command(_)) { "run" } else { "access" };
        let user = crate::rule::shown(user);
        let object = crate::rule::shown(object);
        format!("User {user} has no permissions to {verb} the '{object}' {kind}")
    }
}
