//! Writes the elements of a collection.

use resp::{Protocol, Writer};
use script::exact_text;
use streams::collection::{Listing, Shape, Value};

pub(crate) fn write(out: &mut Writer<'_>, listing: &Listing) {
    let values = &listing.values;
    match listing.shape {
        Shape::One => {}
        Shape::Set => out.set(values.len()),
        Shape::Map => out.map(values.len() / 2),
        Shape::Pairs if out.protocol() == Protocol::Resp3 => return nested_pairs(out, values),
        Shape::List | Shape::Pairs => out.array(values.len()),
        Shape::Step { next } => return step(out, next, values),
    }
    values.iter().for_each(|it| value(out, it));
}

fn nested_pairs(out: &mut Writer<'_>, values: &[Value]) {
    out.array(values.len() / 2);
    for pair in values.chunks_exact(2) {
        out.array(2);
        pair.iter().for_each(|it| value(out, it));
    }
}

/// `[cursor, [value, ...]]`. Scores are strings here, even in RESP3.
fn step(out: &mut Writer<'_>, next: u64, values: &[Value]) {
    out.array(2);
    out.bulk(itoa::Buffer::new().format(next));
    out.array(values.len());
    for it in values {
        match it {
            Value::Score(score) => out.bulk(exact_text(score.get())),
            Value::Nil | Value::Count(_) | Value::Text(_) => value(out, it),
        }
    }
}

fn value(out: &mut Writer<'_>, value: &Value) {
    match value {
        Value::Nil => out.null(),
        Value::Count(count) => out.unsigned(*count),
        Value::Text(text) => out.bulk(text),
        Value::Score(score) => out.double_text(&exact_text(score.get())),
    }
}
