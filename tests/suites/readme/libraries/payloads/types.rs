//! Types that a generator makes. Rust's types are fixed when it compiles, so each shape is a real type of serde, and its
//! members ask the current thread for their kinds.

use std::cell::RefCell;

use proptest::prelude::*;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

/// The type of a member. `tests/clients/libraries/payloads.*` read its JSON.
#[derive(Clone, Debug, Serialize)]
#[serde(tag = "kind", content = "of", rename_all = "lowercase")]
pub(super) enum Kind {
    Text,
    Integer,
    Float,
    Boolean,
    Time,
    Optional(Box<Kind>),
    List(Box<Kind>),
    /// An object with the one member `inner`.
    Object(Box<Kind>),
}

const TEXTS: [&str; 14] = [
    "",
    "7",
    "-0",
    "1.10",
    "1e400",
    "007",
    " 7",
    "true",
    "null",
    "[1]",
    "{}",
    "\"a\"",
    "2026-12-31",
    "Köln 😀",
];

impl Kind {
    fn any() -> impl Strategy<Value = Self> {
        let leaves =
            vec![Self::Text, Self::Text, Self::Integer, Self::Float, Self::Boolean, Self::Time];
        proptest::sample::select(leaves).prop_recursive(2, 4, 1, |inner| {
            (inner, 0..3).prop_map(|(inner, wrapper)| match (inner, wrapper) {
                (optional @ Self::Optional(_), 0) => optional,
                (inner, 0) => Self::Optional(inner.into()),
                (inner, 1) => Self::List(inner.into()),
                (inner, _) => Self::Object(inner.into()),
            })
        })
    }

    fn values(&self) -> BoxedStrategy<Value> {
        match self {
            Self::Text => proptest::sample::select(&TEXTS[..]).prop_map(Value::from).boxed(),
            Self::Integer => prop_oneof![0..9, any::<i32>()].prop_map(Value::from).boxed(),
            Self::Float => {
                prop_oneof![Just(2.0), -1e9..1e9, 0.0..1e-9].prop_map(Value::from).boxed()
            }
            Self::Boolean => any::<bool>().prop_map(Value::from).boxed(),
            Self::Time => {
                (10..24).prop_map(|hour| format!("2026-12-31T{hour}:00:00Z").into()).boxed()
            }
            Self::Optional(inner) => prop_oneof![Just(Value::Null), inner.values()].boxed(),
            Self::List(inner) => {
                proptest::collection::vec(inner.values(), 0..3).prop_map(Value::from).boxed()
            }
            Self::Object(inner) => inner.values().prop_map(|it| json!({ "inner": it })).boxed(),
        }
    }

    /// Reads a value as the standard library's type of this kind does.
    fn read<'de, D: Deserializer<'de>>(&self, from: D) -> Result<Value, D::Error> {
        #[derive(Deserialize)]
        struct Object {
            inner: Inner,
        }
        let within = |inner: &Self| INNER.with_borrow_mut(|kinds| kinds.push(inner.clone()));
        let value = match self {
            Self::Text | Self::Time => return String::deserialize(from).map(Value::from),
            Self::Integer => return i64::deserialize(from).map(Value::from),
            Self::Float => return f64::deserialize(from).map(Value::from),
            Self::Boolean => return bool::deserialize(from).map(Value::from),
            Self::Optional(inner) => {
                within(inner);
                Option::<Inner>::deserialize(from).map(|it| json!(it))
            }
            Self::List(inner) => {
                within(inner);
                Vec::<Inner>::deserialize(from).map(|it| json!(it))
            }
            Self::Object(inner) => {
                within(inner);
                Object::deserialize(from).map(|it| json!({ "inner": it.inner }))
            }
        };
        INNER.with_borrow_mut(Vec::pop);
        value
    }
}

thread_local! {
    static KINDS: RefCell<Vec<Kind>> = const { RefCell::new(Vec::new()) };
    /// The kinds of the nested values that are being read, the innermost last.
    static INNER: RefCell<Vec<Kind>> = const { RefCell::new(Vec::new()) };
}

#[derive(Serialize)]
struct Inner(Value);

impl<'de> Deserialize<'de> for Inner {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        INNER.with_borrow(|kinds| kinds.last().cloned()).unwrap().read(from).map(Self)
    }
}

/// A member of the kind with this number.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(super) struct Member<const NUMBER: usize>(pub(super) Value);

impl<'de, const NUMBER: usize> Deserialize<'de> for Member<NUMBER> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        KINDS.with_borrow(|kinds| kinds[NUMBER].clone()).read(from).map(Self)
    }
}

/// The kinds of three members, and a value of each.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Case {
    kinds: Vec<Kind>,
    values: Vec<Value>,
}

impl Case {
    pub(super) fn any() -> impl Strategy<Value = Self> {
        proptest::collection::vec(Kind::any(), 3).prop_flat_map(|kinds| {
            let values = Vec::from_iter(kinds.iter().map(Kind::values));
            values.prop_map(move |values| Self { kinds: kinds.clone(), values })
        })
    }

    /// Gives the members of all shapes this case's kinds, and returns its values.
    pub(super) fn adopt(&self) -> Plain {
        KINDS.set(self.kinds.clone());
        let [a, b, c] = [0, 1, 2].map(|at| self.values[at].clone());
        Plain { a: Member(a), b: Member(b), c: Member(c) }
    }
}

#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub(super) struct Plain {
    pub(super) a: Member<0>,
    pub(super) b: Member<1>,
    pub(super) c: Member<2>,
}

#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub(super) struct Renamed {
    #[serde(rename = "first", alias = "earlier")]
    pub(super) a: Member<0>,
    #[serde(default)]
    pub(super) b: Member<1>,
}

#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub(super) struct Flattened {
    pub(super) own: Member<0>,
    #[serde(flatten)]
    pub(super) rest: Plain,
}

#[derive(Debug, Deserialize, PartialEq, Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
pub(super) enum Tagged {
    First { a: Member<1> },
    Second(Plain),
}

#[derive(Debug, Deserialize, PartialEq, Serialize)]
#[serde(tag = "kind", content = "content")]
pub(super) enum Adjacent {
    First(Member<0>),
    Second(Plain),
}

/// A required member tells each variant from the other.
#[derive(Debug, Deserialize, PartialEq, Serialize)]
#[serde(untagged)]
pub(super) enum Distinct {
    First { first: bool, a: Member<1> },
    Second { second: bool, a: Member<0> },
}

/// An entry of one variant may also fit the other.
#[derive(Debug, Deserialize, PartialEq, Serialize)]
#[serde(untagged)]
pub(super) enum Untagged {
    Full(Plain),
    Partial { a: Member<1>, b: Member<1> },
}
