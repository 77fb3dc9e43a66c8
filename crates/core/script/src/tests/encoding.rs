//! The bytes of a program, and what a run makes of them. Logs hold them, so neither may ever change.

use bytes::Bytes;

use super::strings::Strings;
use super::{run_alone, shown};
use crate::program::{Binary, Builtin, Instruction, OnError, Op, Unary};
use crate::{Access, CallSite, Damaged, Program, compile};

/// A script with every kind of instruction.
const SAMPLE: &str = "#!lua flags=no-writes
local function f(a) return not a and nil or false end
local t = {true, n = 1.5}
for k in pairs(t) do if f(k) then t[k] = 1 + 1 end end
return {pcall(redis.pcall, 'ECHO', 'x'), type(t.n)}";

/// The program of [`SAMPLE`], in hexadecimal digits.
const GOLDEN: &str = include_str!("golden.txt");

fn golden() -> Bytes {
    let digits: String = GOLDEN.split_whitespace().collect();
    let byte = |at: usize| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
    (0..digits.len()).step_by(2).map(byte).collect()
}

#[test]
fn a_program_keeps_its_bytes_and_its_result() {
    let encoded = compile(SAMPLE.as_bytes()).unwrap().encode();
    assert_eq!(format!("{encoded:x}"), format!("{:x}", golden()));
    let program = Program::decode(&golden()).unwrap();
    assert_eq!(program.access(), Access::ReadOnly);
    assert_eq!(shown(&run_alone(&program, &mut Strings::default())), r#"[1, "number"]"#);
}

/// Older nodes decode only the first version, so nothing newer may pass for it.
#[test]
fn a_program_has_the_first_version_that_has_its_instructions() {
    let version = |source: &str| compile(source.as_bytes()).unwrap().encode()[0];
    assert_eq!(version("while false do end return string.sub('a', 1)"), 1);
    for source in ["return ('a'):sub(1)", "return cjson.null", "string.find()", "cjson.encode()"] {
        assert_eq!(version(source), 2, "{source}");
        let encoded = compile(source.as_bytes()).unwrap().encode();
        let disguised = [&[1], &encoded[1..]].concat().into();
        assert_eq!(Program::decode(&disguised), Err(Damaged::Version(1)), "{source}");
    }
    assert_eq!(version("redis.call(ARGV[1])"), 3);
    assert_eq!(version("return next(ARGV)"), 4);
}

#[test]
fn operators_and_functions_keep_their_numbers() {
    let mut names = Vec::new();
    names.extend(Unary::ALL.iter().map(|it| format!("{}{it:?}", *it as u8)));
    names.extend(Binary::ALL.iter().map(|it| format!("{}{it:?}", *it as u8)));
    names.extend(Builtin::ALL.iter().map(|it| format!("{}{it:?}", *it as u8)));
    let expected = "0Not 1Minus 2Length 3Receiver 0Add 1Subtract 2Multiply 3Divide 4Modulo 5Power 6Concat \
        7Equal 8NotEqual 9Less 10LessOrEqual 11Greater 12GreaterOrEqual 0Assert 1Error 2ToNumber \
        3ToString 4Type 5Unpack 6Next 10Abs 11Ceil 12Floor 13Max 14Min 15Pow 20Format 21Len 22Lower \
        23Sub 24Upper 25Find 26Gsub 27Match 30Concat 31GetN 32Insert 33Remove 40ErrorReply \
        41ReplicateCommands 42StatusReply 50Decode 51Encode";
    assert_eq!(names.join(" "), expected);
}

/// A replica that charged differently would stop a script at another command than its peers.
#[test]
fn instructions_keep_their_costs() {
    let mut rounds_counts = Vec::new();
    for body in BODIES {
        let source = format!("for i = 1, math.huge do {body} redis.call('del', 'k') end");
        let mut host = Strings::default();
        run_alone(&compile(source.as_bytes()).unwrap(), &mut host);
        rounds_counts.push(host.calls.len());
    }
    assert_eq!(rounds_counts, [2272, 1396, 957, 720, 1366, 1582, 1524, 1033, 466, 1592, 1358, 833]);
}

const BODIES: [&str; 12] = [
    "",
    "local t = {1, nil, 3, name = 4} for k, v in pairs(t) do t[k] = t.name end",
    "local s = i .. 'a' .. 0.5 if s < ARGV[1] or s == ARGV[2] then s = ARGV[3] ^ 2 end",
    "local s = string.upper(string.format('%d %.3f', i, tonumber('ff', 16)))",
    "table.insert(ARGV, 1, table.remove(ARGV)) local s = table.concat({unpack(ARGV)})",
    "pcall(function() error(redis.error_reply('no')) end)",
    "redis.call('mget', 0.5, i)",
    "for j = 1, 9 do local t = {a = 1} end",
    "local n = '0.12345678901234567890' + 1",
    "local a, b = ('17-5 (x) aa'):match('^(%d+)%-(.-) %b() %f[%w](a)%3') local c = a:find('7', 1, true)",
    "local s = ('a-b'):gsub('(%w)', '<%1>'):gsub('%w', {a = 1})",
    r#"local s = cjson.encode(cjson.decode('{"a": [1.5, null, true], "b": "x\\n/"}'))"#,
];

#[test]
fn a_program_that_is_cut_or_has_more_bytes_is_damaged() {
    let golden = golden();
    for length in 0..golden.len() {
        assert_eq!(Program::decode(&golden.slice(..length)), Err(Damaged::Length));
    }
    assert_eq!(Program::decode(&[&golden[..], &[0]].concat().into()), Err(Damaged::Length));
    assert_eq!(Program::decode(&Bytes::from_static(&[5])), Err(Damaged::Version(5)));
}

fn program_of(ops: &[Op]) -> Program {
    let instructions = ops.iter().map(|op| Instruction { line: 1, op: op.clone() }).collect();
    Program { access: Access::ReadWrite, calls: Vec::new(), instructions }
}

#[test]
fn a_program_that_refers_to_what_it_lacks_is_damaged() {
    for op in [Op::Jump(1), Op::Call(1), Op::Command(0, OnError::Raise)] {
        assert_eq!(Program::decode(&program_of(&[op]).encode()), Err(Damaged::Reference));
    }
}

#[test]
fn a_program_that_misuses_the_stack_ends_with_an_error() {
    let programs: [&[Op]; 5] = [
        &[],
        &[Op::Pop],
        &[Op::Nil, Op::Mark, Op::Pop, Op::Return],
        &[Op::Mark, Op::Try(0)],
        &[Op::Next(0, 0)],
    ];
    for ops in programs {
        let result = shown(&run_alone(&program_of(ops), &mut Strings::default()));
        assert!(result.starts_with("-ERR the script's program is malformed"), "{ops:?}: {result}");
    }
}

#[test]
fn every_call_is_listed_with_its_line_and_a_literal_first_argument() {
    let source = "local function unused() redis.call('XGROUP', 'Create', KEYS[1]) end
        local call = redis.pcall
        if false then call('GET', KEYS[1]) end";
    let expected = [
        CallSite { line: 1, command: "xgroup".into(), first_argument: Some("Create".into()) },
        CallSite { line: 3, command: "get".into(), first_argument: None },
    ];
    assert_eq!(compile(source.as_bytes()).unwrap().calls(), expected);
}
