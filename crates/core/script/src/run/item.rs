//! A Lua value, and its conversions between numbers and strings. A value refers to a table by id and
//! never owns it, so tables that contain each other need no garbage collector.

use std::fmt;

use bytes::Bytes;

use super::budget::Budget;
use super::error::Abort;
use crate::number;

/// The steps charged for formatting an integer of at most 14 digits, and for allocating its text.
const INTEGER_STEPS: usize = 4;
/// The steps charged for formatting a number that is not a short integer, which can need arithmetic on
/// long integers.
pub(super) const FRACTION_STEPS: usize = 100;
/// Parsing a number is charged one step per byte, up to this limit: the most digits that can affect its
/// rounding.
const DIGITS_MAX: usize = 800;
/// The most decimal digits that always fit 64 bits. Parsing a longer number can need big-integer arithmetic,
/// and is charged extra.
const SHORT_DIGITS_MAX: usize = 19;
const LONG_READING_STEPS: usize = 400;

/// The index of a Lua table in the heap of a running script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TableId(pub(super) usize);

/// A Lua value. Equality is Lua's: tables are equal only to themselves, and NaN to nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) enum Item {
    #[default]
    Nil,
    Boolean(bool),
    Number(f64),
    Text(Bytes),
    Table(TableId),
    /// The value `cjson.null`, which stands for JSON's null.
    Null,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Nil,
    Boolean,
    Number,
    Text,
    Table,
    Null,
}

impl Type {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Nil => "nil",
            Self::Boolean => "boolean",
            Self::Number => "number",
            Self::Text => "string",
            Self::Table => "table",
            Self::Null => "userdata",
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

impl Item {
    pub(super) fn of_static(text: &'static str) -> Self {
        Self::Text(text.into())
    }

    pub(super) fn type_of(&self) -> Type {
        match self {
            Self::Nil => Type::Nil,
            Self::Boolean(_) => Type::Boolean,
            Self::Number(_) => Type::Number,
            Self::Text(_) => Type::Text,
            Self::Table(_) => Type::Table,
            Self::Null => Type::Null,
        }
    }

    pub(super) fn is_nil(&self) -> bool {
        matches!(self, Self::Nil)
    }

    pub(super) fn is_true(&self) -> bool {
        !matches!(self, Self::Nil | Self::Boolean(false))
    }

    /// Converts the value to a number; `None` unless it is a number, or a string that parses as one.
    pub(super) fn to_number(&self, budget: &mut Budget) -> Result<Option<f64>, Abort> {
        match self {
            Self::Number(number) => Ok(Some(*number)),
            Self::Text(text) => {
                charge_reading(text, budget)?;
                Ok(number::parse(text))
            }
            Self::Nil | Self::Boolean(_) | Self::Table(_) | Self::Null => Ok(None),
        }
    }

    /// Converts the value to a string; `None` unless it is a string or a number.
    pub(super) fn to_text(&self, budget: &mut Budget) -> Result<Option<Bytes>, Abort> {
        match self {
            Self::Text(text) => Ok(Some(text.clone())),
            Self::Number(number) => {
                charge_writing(*number, budget)?;
                Ok(Some(number::to_text(*number).into()))
            }
            Self::Nil | Self::Boolean(_) | Self::Table(_) | Self::Null => Ok(None),
        }
    }

    /// Formats the value as Lua's `tostring` does. A table shows its id in place of a memory address.
    pub(super) fn shown(&self) -> Bytes {
        match self {
            Self::Nil => "nil".into(),
            Self::Boolean(false) => "false".into(),
            Self::Boolean(true) => "true".into(),
            Self::Number(number) => number::to_text(*number).into(),
            Self::Text(text) => text.clone(),
            Self::Table(TableId(number)) => format!("table: {number:#010x}").into(),
            Self::Null => "userdata: (nil)".into(),
        }
    }
}

/// Charges the script's budget for parsing `text` as a number.
pub(super) fn charge_reading(text: &[u8], budget: &mut Budget) -> Result<(), Abort> {
    budget.steps(text.len().min(DIGITS_MAX))?;
    budget.scan(text.len())?;
    let is_long = text.iter().filter(|byte| byte.is_ascii_digit()).count() > SHORT_DIGITS_MAX;
    budget.steps(if is_long { LONG_READING_STEPS } else { 0 })
}

/// Charges the script's budget for formatting `number` as text.
pub(super) fn charge_writing(number: f64, budget: &mut Budget) -> Result<(), Abort> {
    budget.steps(if number::is_short_integer(number) { INTEGER_STEPS } else { FRACTION_STEPS })
}
