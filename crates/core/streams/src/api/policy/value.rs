//! The value of any option of a policy, for code that treats all options alike.

use bytes::Bytes;

/// The value of an option that is set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Flag,
    Number(u64),
    Steps(Vec<u64>),
    /// A key, or the name of a field.
    Name(Bytes),
}

/// Converts a field of a `Policy` to and from an optional `Value`.
pub(super) trait Field {
    fn value(&self) -> Option<Value>;
    fn of(value: Option<Value>) -> Self;
}

impl Field for bool {
    fn value(&self) -> Option<Value> {
        self.then_some(Value::Flag)
    }

    fn of(value: Option<Value>) -> Self {
        value == Some(Value::Flag)
    }
}

impl Field for Option<u64> {
    fn value(&self) -> Option<Value> {
        self.map(Value::Number)
    }

    fn of(value: Option<Value>) -> Self {
        if let Some(Value::Number(number @ 1..)) = value { Some(number) } else { None }
    }
}

impl Field for Vec<u64> {
    fn value(&self) -> Option<Value> {
        (!self.is_empty()).then(|| Value::Steps(self.clone()))
    }

    fn of(value: Option<Value>) -> Self {
        if let Some(Value::Steps(steps)) = value { steps } else { Self::new() }
    }
}

impl Field for Option<Bytes> {
    fn value(&self) -> Option<Value> {
        self.clone().map(Value::Name)
    }

    fn of(value: Option<Value>) -> Self {
        if let Some(Value::Name(name)) = value { Some(name) } else { None }
    }
}
