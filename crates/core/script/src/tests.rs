//! Tests through the public interface only.

mod bounds;
mod cases;
mod encoding;
pub(crate) mod generate;
mod reference;
pub(crate) mod strings;
pub(crate) mod texts;

use bytes::Bytes;
use strings::Strings;

use crate::{Cost, Ending, Program, Value, compile, run};

/// The keys of every script under test.
const KEYS: [&str; 2] = ["k1", "k2"];
/// The arguments of every script under test.
const ARGV: [&str; 3] = ["one", "2", "3.5"];

const BUDGET: Cost = Cost { steps: 250_000, bytes: 16 << 20 };

/// Runs a program on an empty database.
pub(crate) fn run_alone(program: &Program, host: &mut Strings) -> Value {
    match run(program, &KEYS.map(Bytes::from), &ARGV.map(Bytes::from), BUDGET, host).ending {
        Ending::Returned(result) => result,
        Ending::Failed(error) | Ending::OverLimit(error) => Value::Error(error),
    }
}

/// The result of a script that has gone through its encoding, or why it is refused.
fn outcome(source: &str) -> String {
    match compile(source.as_bytes()) {
        Ok(program) => {
            let decoded = Program::decode(&program.encode()).unwrap();
            assert_eq!(decoded, program);
            shown(&run_alone(&decoded, &mut Strings::default()))
        }
        Err(error) => format!("refused: {error}"),
    }
}

fn shown(value: &Value) -> String {
    let text = |bytes: &Bytes| bytes.escape_ascii().to_string().replace("\\'", "'");
    match value {
        Value::Nil => "nil".to_owned(),
        Value::Integer(integer) => integer.to_string(),
        Value::Bulk(bytes) => format!("\"{}\"", text(bytes)),
        Value::Status(bytes) => format!("+{}", text(bytes)),
        Value::Error(bytes) => format!("-{}", text(bytes)),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(shown).collect();
            format!("[{}]", items.join(", "))
        }
    }
}
