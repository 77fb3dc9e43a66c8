//! Commands on hashes.

use streams::collection::CollectionType::Hash;
use streams::collection::{Change, ElementAttribute, FieldMode, Reading, Shown};
use streams::command::Command;
use streams::decimal::{BadDecimal, Decimal};
use streams::query::Query;

use super::collection::{command, many, one, query, removal, sample_of, scan_of};
use crate::protocol::arguments::{Args, float, integer};
use crate::protocol::error::SyntaxError;

pub fn set(args: Args<'_>) -> Result<Command, SyntaxError> {
    set_fields(args, "hset", FieldMode::Counted)
}

pub(crate) fn set_confirmed(args: Args<'_>) -> Result<Command, SyntaxError> {
    set_fields(args, "hmset", FieldMode::Confirmed)
}

pub(crate) fn set_if_missing(args: Args<'_>) -> Result<Command, SyntaxError> {
    set_fields(args, "hsetnx", FieldMode::OnlyNew)
}

fn set_fields(args: Args<'_>, name: &str, mode: FieldMode) -> Result<Command, SyntaxError> {
    let (pairs, []) = args[2..].as_chunks() else {
        return Err(SyntaxError::Arity(name.to_owned()));
    };
    let fields = pairs.iter().map(|[field, value]| (field.clone(), value.clone())).collect();
    Ok(command(args, Change::SetFields { fields, mode }))
}

pub fn increment(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(command(args, Change::IncrementField { field: args[2].clone(), by: integer(&args[3])? }))
}

pub(crate) fn increment_decimal(args: Args<'_>) -> Result<Command, SyntaxError> {
    let by = Decimal::parse(&args[3]).map_err(|error| match error {
        BadDecimal::TooLarge => SyntaxError::DecimalTooLarge,
        BadDecimal::Malformed if float(&args[3]).is_some_and(f64::is_infinite) => {
            SyntaxError::NotFinite
        }
        BadDecimal::Malformed => SyntaxError::NotFloat,
    })?;
    Ok(command(args, Change::IncrementDecimal { field: args[2].clone(), by }))
}

pub fn remove(args: Args<'_>) -> Result<Command, SyntaxError> {
    Ok(removal(args, Hash))
}

pub fn get(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(one(args, Hash, ElementAttribute::Content))
}

pub(crate) fn get_many(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(many(args, Hash, ElementAttribute::Content))
}

pub fn exists(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(one(args, Hash, ElementAttribute::Exists))
}

pub(crate) fn value_length(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(one(args, Hash, ElementAttribute::Length))
}

pub fn length(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, Hash, Reading::Length))
}

pub(crate) fn get_all(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, Hash, Reading::All { shown: Shown::Both }))
}

pub fn fields(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, Hash, Reading::All { shown: Shown::Names }))
}

pub fn values(args: Args<'_>) -> Result<Query, SyntaxError> {
    Ok(query(args, Hash, Reading::All { shown: Shown::Contents }))
}

pub fn scan(args: Args<'_>) -> Result<Query, SyntaxError> {
    scan_of(args, Hash)
}

pub fn sample(args: Args<'_>) -> Result<Query, SyntaxError> {
    sample_of(args, Hash, Some("WITHVALUES"))
}
