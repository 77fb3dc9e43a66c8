//! The operators of Lua 5.1, without metatables. Strings are ordered by their bytes, in no locale.

use std::cmp::Ordering;

use super::budget::Budget;
use super::error::{Mistake, Outcome};
use super::heap::Heap;
use super::item::{Item, Type};
use crate::number;
use crate::program::{Binary, Unary};

/// The steps for a power, which takes up to 64 rounds of multiplications.
const POWER_STEPS: usize = 16;

pub(super) fn unary(operator: Unary, operand: &Item, heap: &mut Heap) -> Outcome<Item> {
    match (operator, operand) {
        (Unary::Not, _) => Ok(Item::Boolean(!operand.is_true())),
        (Unary::Minus, _) => Ok(Item::Number(-as_number(operand, &mut heap.budget)?)),
        (Unary::Length, Item::Text(text)) => Ok(Item::Number(text.len() as f64)),
        (Unary::Length, Item::Table(id)) => Ok(Item::Number(heap.length(*id) as f64)),
        (Unary::Length, other) => Err(Mistake::Length(other.type_of()).into()),
        (Unary::Receiver, Item::Text(_)) => Ok(operand.clone()),
        (Unary::Receiver, Item::Table(_)) => Err(Mistake::Method.into()),
        (Unary::Receiver, other) => Err(Mistake::Index(other.type_of()).into()),
    }
}

pub(super) fn binary(
    operator: Binary,
    left: &Item,
    right: &Item,
    heap: &mut Heap,
) -> Outcome<Item> {
    let budget = &mut heap.budget;
    match operator {
        Binary::Add => arithmetic(left, right, budget, |a, b| a + b),
        Binary::Subtract => arithmetic(left, right, budget, |a, b| a - b),
        Binary::Multiply => arithmetic(left, right, budget, |a, b| a * b),
        Binary::Divide => arithmetic(left, right, budget, |a, b| a / b),
        Binary::Modulo => arithmetic(left, right, budget, |a, b| a - (a / b).floor() * b),
        Binary::Power => power(as_number(left, budget)?, as_number(right, budget)?, budget),
        Binary::Concat => concat(left, right, heap),
        Binary::Equal => Ok(Item::Boolean(is_equal(left, right, budget)?)),
        Binary::NotEqual => Ok(Item::Boolean(!is_equal(left, right, budget)?)),
        Binary::Less => compare(left, right, budget, Ordering::is_lt),
        Binary::LessOrEqual => compare(left, right, budget, Ordering::is_le),
        Binary::Greater => compare(right, left, budget, Ordering::is_lt),
        Binary::GreaterOrEqual => compare(right, left, budget, Ordering::is_le),
    }
}

fn as_number(operand: &Item, budget: &mut Budget) -> Outcome<f64> {
    Ok(operand.to_number(budget)?.ok_or(Mistake::Arithmetic(operand.type_of()))?)
}

fn arithmetic(
    left: &Item,
    right: &Item,
    budget: &mut Budget,
    calculate: impl FnOnce(f64, f64) -> f64,
) -> Outcome<Item> {
    Ok(Item::Number(calculate(as_number(left, budget)?, as_number(right, budget)?)))
}

pub(super) fn power(base: f64, exponent: f64, budget: &mut Budget) -> Outcome<Item> {
    budget.steps(POWER_STEPS)?;
    let exponent = number::exact_integer(exponent).ok_or(Mistake::Exponent)?;
    Ok(Item::Number(number::power(base, exponent)))
}

fn concat(left: &Item, right: &Item, heap: &mut Heap) -> Outcome<Item> {
    let start = left.to_text(&mut heap.budget)?.ok_or(Mistake::Concatenate(left.type_of()))?;
    let end = right.to_text(&mut heap.budget)?.ok_or(Mistake::Concatenate(right.type_of()))?;
    Ok(Item::Text(heap.new_text(&[&start, &end])?))
}

fn is_equal(left: &Item, right: &Item, budget: &mut Budget) -> Outcome<bool> {
    if let (Item::Text(left), Item::Text(right)) = (left, right) {
        budget.scan(left.len().min(right.len()))?;
    }
    Ok(left == right)
}

fn compare(
    left: &Item,
    right: &Item,
    budget: &mut Budget,
    holds: fn(Ordering) -> bool,
) -> Outcome<Item> {
    let ordering = match (left, right) {
        (Item::Number(left), Item::Number(right)) => left.partial_cmp(right),
        (Item::Text(left), Item::Text(right)) => {
            budget.scan(left.len().min(right.len()))?;
            Some(left.cmp(right))
        }
        _ => return Err(incomparable(left.type_of(), right.type_of()).into()),
    };
    Ok(Item::Boolean(ordering.is_some_and(holds)))
}

fn incomparable(left: Type, right: Type) -> Mistake {
    if left == right { Mistake::CompareAlike(left) } else { Mistake::Compare(left, right) }
}
