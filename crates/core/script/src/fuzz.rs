//! Fuzzes the compiler with texts, and the decoder and the machine with programs. Neither may panic,
//! and a run never calls a command that its program doesn't list.

use bytes::Bytes;
use fuzz::{Random, Target};

use crate::tests::strings::Strings;
use crate::tests::{generate, run_alone, texts};
use crate::{Program, Value, compile};

/// Words to put into a script, which changing its bytes would rarely make.
const WORDS: &[&str] = &[
    " end ",
    " do ",
    " break ",
    " return ",
    " local ",
    " function() ",
    "(",
    ")",
    "{",
    "}",
    "[[",
    "--[=[",
    "\\",
    "...",
    "..",
    ",",
    " nil ",
    "0/0",
    "1e308",
    "-2^63",
    "0x",
    "math.huge",
    "pcall(",
    "out",
    "unpack(out)",
];

fn made_script(random: &mut Random) -> String {
    if random.below(3) == 0 { texts::script(random) } else { generate::script(random) }
}

fn made_text(random: &mut Random) -> Vec<u8> {
    let mut text = made_script(random).into_bytes();
    for _ in 0..random.below(3) {
        let at = random.below(text.len());
        text.splice(at..at, random.pick(WORDS).bytes());
    }
    text
}

/// A valid program with some instructions in the place of others, which passes the decoder.
fn made_program(random: &mut Random) -> Vec<u8> {
    let mut program = compile(made_script(random).as_bytes()).expect("it is in the subset");
    for _ in 0..random.below(4) {
        let other = random.pick(&program.instructions).clone();
        let at = random.below(program.instructions.len());
        program.instructions[at] = other;
    }
    program.encode().to_vec()
}

fn checked_run(program: &Program) -> Value {
    let mut host = Strings::default();
    let result = run_alone(program, &mut host);
    for words in &host.calls {
        let is_listed = program.calls().iter().any(|site| {
            let first = site.first_argument.as_ref();
            site.command == words[0] && first.is_none_or(|first| words.get(1) == Some(first))
        });
        let is_computed = program.computes_names()
            && crate::COMPUTED_COMMANDS.iter().any(|name| words[0] == name);
        assert!(is_listed || is_computed, "{words:?} is not among the program's calls");
    }
    if let Value::Status(line) | Value::Error(line) = &result {
        assert!(!line.contains(&b'\r') && !line.contains(&b'\n'), "{line:?} is not one line");
    }
    result
}

#[test]
fn fuzz_scripts() {
    let check = |text: &[u8]| match compile(text) {
        Ok(program) => {
            assert_eq!(Program::decode(&program.encode()).as_ref(), Ok(&program));
            if let Value::Error(error) = checked_run(&program) {
                assert!(!error.starts_with(b"ERR the script's program is malformed"));
            }
        }
        Err(error) => assert!(!error.to_string().contains(char::is_control)),
    };
    let target = Target { name: "scripts", inputs_count: 1_000, corpus: vec![], make: &made_text };
    target.run(|| check);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn fuzz_programs() {
    let check = |bytes: &[u8]| {
        if let Ok(program) = Program::decode(&Bytes::copy_from_slice(bytes)) {
            assert_eq!(program.encode(), bytes);
            checked_run(&program);
        }
    };
    let make = &made_program;
    Target { name: "programs", inputs_count: 1_000, corpus: vec![], make }.run(|| check);
}
