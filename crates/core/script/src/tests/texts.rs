//! Generates scripts that match random patterns and read random JSON, both valid and not.

use fuzz::Random;

const TEXT: &[&str] = &["a", "a", "b", "B", "1", "20", "-", " ", "(", ")", "]", "%", "."];
const PATTERN: &[&str] = &[
    "a", "b", ".", ".", "%a", "%d", "%W", "%s", "%-", "[ab]", "[^a-b%d]", "[]a]", "[a-]", "*", "*",
    "+", "-", "?", "(.)", "(%w+)", "(", ")", "()", "%1", "%b()", "%f[%w]", "^", "$", "[", "%",
];
const REPLACEMENTS: &[&str] =
    &["''", "'<%0>'", "'%1'", "'%2%%'", "7", "{a = 'x', b = false, [1] = 2}"];
const JSON: &[&str] = &[
    "[",
    "[",
    "]",
    "]",
    "{",
    "}",
    ",",
    ",",
    ":",
    "[]",
    "[1, [2]]",
    " ",
    "-1.5e2 ",
    "7 ",
    "true",
    "null",
    "\"k\"",
    "{\"k\": ",
    "\"\\u00e9\\n/\"",
    "\"\\ud83d\\ude00\"",
    "\"\\ud83d\"",
    "\"\\q\"",
];

fn joined(random: &mut Random, pieces: &[&str], count_max: usize) -> String {
    (0..random.below(count_max + 1)).map(|_| *random.pick(pieces)).collect()
}

pub(crate) fn script(random: &mut Random) -> String {
    let text = joined(random, TEXT, 9);
    let pattern = joined(random, PATTERN, 4);
    let number = random.below(9) as i64 - 3;
    match random.below(4) {
        0 => format!("return {{('{text}'):find('{pattern}', {number}, {})}}", number == 2),
        1 => format!("return {{string.match('{text}', '{pattern}', {number})}}"),
        2 => {
            let replacement = random.pick(REPLACEMENTS);
            format!("return {{('{text}'):gsub('{pattern}', {replacement}, {number} + 3)}}")
        }
        _ => format!("return cjson.encode(cjson.decode([==[{} ]==]))", joined(random, JSON, 4)),
    }
}
