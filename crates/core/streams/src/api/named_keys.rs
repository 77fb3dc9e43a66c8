//! The keys of a request, borrowed in the form in which the request has them.

use bytes::Bytes;

use super::command::Transaction;
use super::query::After;
use super::read::ReadFrom;
use super::string::StringCommand;

#[derive(Clone, Copy)]
pub(super) enum Keys<'a> {
    None,
    One(&'a Bytes),
    Two(&'a Bytes, &'a Bytes),
    Many(&'a [Bytes]),
    OfRead(&'a [(Bytes, After)]),
    OfGroupRead(&'a [(Bytes, ReadFrom)]),
    OfStrings(&'a StringCommand),
    OfTransaction(&'a Transaction),
}

impl<'a> Keys<'a> {
    /// The keys in the order of the request.
    pub(super) fn iter(self) -> impl Iterator<Item = &'a Bytes> {
        let mut first = None;
        let mut many: &[Bytes] = &[];
        let mut read: &[(Bytes, After)] = &[];
        let mut group_read: &[(Bytes, ReadFrom)] = &[];
        let mut collected = Vec::new();
        match self {
            Self::None => {}
            Self::One(key) => first = Some(key),
            Self::Two(key, other) => {
                first = Some(key);
                many = std::slice::from_ref(other);
            }
            Self::Many(keys) => many = keys,
            Self::OfRead(streams) => read = streams,
            Self::OfGroupRead(streams) => group_read = streams,
            Self::OfStrings(command) => collected = command.keys(),
            Self::OfTransaction(transaction) => collected = transaction.keys(),
        }
        let read = read.iter().map(|(key, _)| key);
        let group_read = group_read.iter().map(|(key, _)| key);
        first.into_iter().chain(many).chain(read).chain(group_read).chain(collected)
    }
}
