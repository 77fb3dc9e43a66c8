//! Builds the replies about the elements of a collection, within their limit.

use bytes::Bytes;

use crate::api::collection::{CollectionRefusal, Listing, Shape, Shown, Value};
use crate::api::limits::LISTING_BYTES_MAX;
use crate::api::reply::Reply;

/// Builds a reply from these values. Stops and refuses as soon as they exceed `LISTING_BYTES_MAX`.
pub(crate) fn listing<E>(
    shape: Shape,
    all: impl IntoIterator<Item = Value>,
) -> Result<Reply<E>, CollectionRefusal> {
    let mut values = Vec::new();
    let mut bytes = 0;
    for value in all {
        bytes += value.approximate_bytes();
        if bytes > LISTING_BYTES_MAX {
            return Err(CollectionRefusal::ReplyTooLarge);
        }
        values.push(value);
    }
    Ok(Reply::Listing(Listing { shape, values }))
}

pub(crate) fn one<E>(value: Value) -> Reply<E> {
    Reply::Listing(Listing { shape: Shape::One, values: vec![value] })
}

impl Shown {
    /// The values that a reply shows for one element: its name, its content, or both.
    pub(crate) fn of(self, name: &Bytes, content: Value) -> impl Iterator<Item = Value> + use<> {
        let name = (self != Self::Contents).then(|| Value::Text(name.clone()));
        name.into_iter().chain((self != Self::Names).then_some(content))
    }

    /// The shape of a reply that lists elements in order: a plain list, or pairs of name and content.
    pub(crate) fn shape(self) -> Shape {
        match self {
            Self::Names | Self::Contents => Shape::List,
            Self::Both => Shape::Pairs,
        }
    }
}
