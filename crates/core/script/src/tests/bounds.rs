//! Scripts at and beyond the limits, which are too long to write as cases.

use bytes::Bytes;

use super::strings::Strings;
use super::{BUDGET, outcome};
use crate::limits::{LOCALS_MAX, NESTING_MAX, PROGRAM_BYTES_MAX, SOURCE_BYTES_MAX};
use crate::{Ending, Host, Value, compile, run};

/// Half the stack of a node's thread. Optimised code needs a small part of it.
const STACK_BYTES: usize = 1024 * 1024;

fn outcome_on_small_stack(source: String) -> String {
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(move || outcome(&source)).unwrap().join().unwrap()
}

fn nested(open: &str, inner: &str, close: &str, depth: usize) -> String {
    format!("{}{inner}{}", open.repeat(depth), close.repeat(depth))
}

#[test]
fn no_nesting_overflows_the_stack() {
    let nestings = [
        ("return ", "(", "1", ")"),
        ("return #", "{", "", "}"),
        ("return ", "tostring(", "1", ")"),
        ("return ", "ARGV[", "1", "]"),
        ("return ", "not not not not tostring(", "1", ")"),
        ("", "do ", "", " end"),
        ("", "if true then ", "", " end"),
        ("", "while false do ", "", " end"),
        ("return ", "ARGV[2]:lower():sub(", "1", ")"),
        ("", "for i = 1, 1 do ", "", " end"),
        ("", "local function f() ", "", " end"),
    ];
    for (start, open, inner, close) in nestings {
        let of_depth = |depth| format!("{start}{}", nested(open, inner, close, depth));
        // The brackets of a function's parameters are one more level.
        let deepest = outcome_on_small_stack(of_depth(NESTING_MAX - 1));
        assert!(!deepest.starts_with("refused"), "{open}: {deepest}");
        let refusal =
            "refused: line 1: blocks, brackets or method calls are nested more than 32 deep";
        assert_eq!(outcome_on_small_stack(of_depth(NESTING_MAX + 1)), refusal);
        assert_eq!(outcome_on_small_stack(of_depth(2_000)), refusal);
    }
}

#[test]
fn no_chain_overflows_the_stack() {
    let chain = |link: &str, count| format!("return {}1", link.repeat(count));
    for link in ["not ", "- ", "1 .. ", "1 ^ "] {
        assert!(!outcome_on_small_stack(chain(link, 190)).starts_with("refused"));
        let refusal = "refused: line 1: the expression has too many operators";
        assert_eq!(outcome_on_small_stack(chain(link, 10_000)), refusal);
    }
    assert_eq!(outcome_on_small_stack(chain("1+", 8_000)), "8001");
    assert_eq!(outcome_on_small_stack(format!("return ('')[1]{}", " or 1".repeat(8_000))), "1");
    let fields = format!("local t = {{}} t.t = t return #t{}", ".t".repeat(8_000));
    assert_eq!(outcome_on_small_stack(fields), "0");
    let methods = |count| format!("return ARGV[1]{}", ":upper()".repeat(count));
    assert_eq!(outcome_on_small_stack(methods(NESTING_MAX)), "\"ONE\"");
    assert!(outcome_on_small_stack(methods(8_000)).starts_with("refused"));
    let chain = format!("){}", ":upper()".repeat(NESTING_MAX));
    let chains = format!("return {}", nested("(", "ARGV[1]", &chain, NESTING_MAX - 1));
    assert!(outcome_on_small_stack(chains).starts_with("refused"));
    let linked = "local t for i = 1, 15000 do t = {t} end return #t";
    assert_eq!(outcome_on_small_stack(linked.to_owned()), "1");
}

#[test]
fn a_script_beyond_a_limit_is_refused() {
    assert_eq!(outcome(&" ".repeat(SOURCE_BYTES_MAX)), "nil");
    let too_long = outcome(&" ".repeat(SOURCE_BYTES_MAX + 1));
    assert_eq!(too_long, "refused: line 1: the script is longer than 65536 bytes");

    let locals = |count: usize| format!("{}return x", "local x = 7\n".repeat(count));
    assert_eq!(outcome(&locals(LOCALS_MAX)), "7");
    let refusal = "refused: line 251: the script declares more than 250 variables and functions";
    assert_eq!(outcome(&locals(LOCALS_MAX + 1)), refusal);

    let too_large = outcome(&format!("return {}1", "1+".repeat(30_000)));
    assert_eq!(too_large, "refused: line 1: the script compiles to more than 16384 instructions");
}

#[test]
fn a_function_counts_once_towards_the_limit_of_declarations() {
    let functions = |count: usize| "local function f() return 7 end\n".repeat(count) + "return f()";
    assert_eq!(outcome(&functions(LOCALS_MAX)), "7");
    let refusal = "refused: line 251: the script declares more than 250 variables and functions";
    assert_eq!(outcome(&functions(LOCALS_MAX + 1)), refusal);
}

#[test]
fn the_largest_program_can_be_decoded() {
    let source = format!("return #{{{}'{}'}}", "1,".repeat(16_370), "x".repeat(32_000));
    assert!(compile(source.as_bytes()).unwrap().encode().len() <= PROGRAM_BYTES_MAX);
    assert_eq!(outcome(&source), "16371");
}

#[test]
fn a_script_need_not_be_utf8() {
    let program = compile(b"-- \xff\nreturn '\xfe\x00'").unwrap();
    let result = run(&program, &[], &[], BUDGET, &mut Strings::default());
    assert_eq!(result.ending, Ending::Returned(Value::Bulk(Bytes::from_static(b"\xfe\x00"))));
}

#[test]
fn the_budget_suffices_for_two_commands_on_each_of_a_thousand_keys() {
    let source = "for _, key in ipairs(KEYS) do redis.call('get', key) redis.call('del', key) end";
    let keys = vec![Bytes::from("key"); 1_000];
    let result =
        run(&compile(source.as_bytes()).unwrap(), &keys, &[], BUDGET, &mut Strings::default());
    assert_eq!(result.ending, Ending::Returned(Value::Nil));
}

#[test]
fn a_directive_of_a_format_costs_more_than_the_text_of_its_template() {
    let formats = |template: &str| {
        outcome(&format!("for i = 1, 5000 do string.format('{template}', 1, 2, 3) end"))
    };
    assert_eq!(formats("abcdef"), "nil");
    assert!(formats("%d%d%d").starts_with("-ERR the script exceeded its budget of 250000 steps"));
}

#[test]
fn a_long_set_of_a_pattern_is_charged_although_it_is_never_tried() {
    let text = "a".repeat(4096);
    let ended = outcome(&format!("local s = '{text}' return s:gsub('[' .. s .. ']-', '')"));
    assert!(ended.starts_with("-ERR the script exceeded its budget of 250000 steps"), "{ended}");
}

#[test]
fn nothing_catches_the_stop_of_the_host() {
    struct Failing;

    impl Host for Failing {
        type Stop = &'static str;

        fn call(&mut self, _: Vec<Bytes>, _: &mut usize) -> Result<Value, Self::Stop> {
            Err("fault")
        }
    }

    let program = compile(b"pcall(redis.pcall, 'get', 'k') return 1").unwrap();
    assert_eq!(run(&program, &[], &[], BUDGET, &mut Failing).ending, Ending::Stopped("fault"));
}
