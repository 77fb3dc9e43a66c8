//! From a value of Lua to JSON. The fields of an object have the order of `pairs`.

use crate::limits::JSON_DEPTH_MAX;
use crate::number;
use crate::run::error::{Abort, Mistake, Outcome};
use crate::run::heap::Heap;
use crate::run::item::{self, Item, TableId, Type};
use crate::run::table::Key;

/// An array of up to this length may have any number of gaps. A longer one must be half full.
const SPARSE_LENGTH_MAX: i64 = 10;

pub(super) fn to_json(item: &Item, heap: &mut Heap) -> Outcome<Vec<u8>> {
    let mut writer = Writer { heap, out: Vec::new() };
    writer.value(item, 0)?;
    Ok(writer.out)
}

struct Writer<'a> {
    heap: &'a mut Heap,
    out: Vec<u8>,
}

impl Writer<'_> {
    fn put(&mut self, bytes: &[u8]) -> Result<(), Abort> {
        self.heap.budget.steps(1)?;
        self.heap.budget.bytes(bytes.len())?;
        self.out.extend_from_slice(bytes);
        Ok(())
    }

    /// Writes `item` as JSON. `depth` is the number of enclosing tables.
    fn value(&mut self, item: &Item, depth: usize) -> Outcome {
        match item {
            Item::Nil | Item::Null => self.put(b"null")?,
            Item::Boolean(_) => self.put(&item.shown())?,
            Item::Number(number) => self.number(*number)?,
            Item::Text(text) => self.text(text)?,
            Item::Table(_) if depth == JSON_DEPTH_MAX => return Err(Mistake::TableTooDeep.into()),
            Item::Table(id) => self.table(*id, depth + 1)?,
        }
        Ok(())
    }

    fn number(&mut self, number: f64) -> Outcome {
        if !number.is_finite() {
            return Err(Mistake::Unwritable(Type::Number, "must not be NaN or Inf").into());
        }
        item::charge_writing(number, &mut self.heap.budget)?;
        Ok(self.put(number::to_text(number).as_bytes())?)
    }

    fn text(&mut self, mut text: &[u8]) -> Result<(), Abort> {
        let is_escaped = |byte: &u8| byte.is_ascii_control() || matches!(byte, b'"' | b'\\' | b'/');
        self.heap.budget.scan(text.len())?;
        self.put(b"\"")?;
        while let Some(at) = text.iter().position(is_escaped) {
            self.put(&text[..at])?;
            match text[at] {
                0x08 => self.put(b"\\b")?,
                0x0c => self.put(b"\\f")?,
                b'\n' => self.put(b"\\n")?,
                b'\r' => self.put(b"\\r")?,
                b'\t' => self.put(b"\\t")?,
                byte if byte.is_ascii_control() => self.put(format!("\\u{byte:04x}").as_bytes())?,
                byte => self.put(&[b'\\', byte])?,
            }
            text = &text[at + 1..];
        }
        self.put(text)?;
        self.put(b"\"")
    }

    fn table(&mut self, id: TableId, depth: usize) -> Outcome {
        let table = self.heap.table(id);
        let pairs: Vec<(Key, Item)> = table.pairs().map(|(key, it)| (key, it.clone())).collect();
        self.heap.budget.steps(table.list().len() + pairs.len())?;
        match array_length(&pairs) {
            None => self.object(pairs, depth),
            Some(length) if length > SPARSE_LENGTH_MAX.max(2 * pairs.len() as i64) => {
                Err(Mistake::Unwritable(Type::Table, "excessively sparse array").into())
            }
            Some(length) => self.array(id, length, depth),
        }
    }

    fn array(&mut self, id: TableId, length: i64, depth: usize) -> Outcome {
        for index in 1..=length {
            self.put(if index == 1 { b"[" } else { b"," })?;
            let item = self.heap.get(id, &Key::Integer(index))?;
            self.value(&item, depth)?;
        }
        Ok(self.put(b"]")?)
    }

    fn object(&mut self, pairs: Vec<(Key, Item)>, depth: usize) -> Outcome {
        self.put(b"{")?;
        for (at, (key, item)) in pairs.into_iter().enumerate() {
            if at > 0 {
                self.put(b",")?;
            }
            let key = key.into_item();
            let unwritable =
                Mistake::Unwritable(key.type_of(), "table key must be a number or string");
            let name = key.to_text(&mut self.heap.budget)?.ok_or(unwritable)?;
            self.text(&name)?;
            self.put(b":")?;
            self.value(&item, depth)?;
        }
        Ok(self.put(b"}")?)
    }
}

/// The length of a table as a JSON array, which is its greatest key. `None` if the table is empty or has a key
/// that is not a positive integer.
fn array_length(pairs: &[(Key, Item)]) -> Option<i64> {
    let mut greatest = None;
    for (key, _) in pairs {
        let Key::Integer(index @ 1..) = key else { return None };
        greatest = greatest.max(Some(*index));
    }
    greatest
}
