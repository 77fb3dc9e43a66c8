//! Makes scripts of the subset from a seed. A script notes what it computes in the list `out`.
//!
//! Most operands have the right type, so that most scripts reach their end. A script never depends on
//! what Redis leaves to the platform: NaN, the length of a list with holes, the order of fields.

use fuzz::Random;

const PROLOGUE: &str = "local out = {}
local n1, n2, s1, s2 = 7, -2.5, 'ab', ARGV[1]
local t1, t2, r = {1, 2, 3}, {'x'}, {a = 1}
local function note(x) out[#out + 1] = type(x) == 'table' or tostring(x) return x end
local function pair(a, b) return b, a end
";
const EPILOGUE: &str = "return {out, n1, n2, s1, s2, t1, t2, redis.call('mget', unpack(KEYS))}";

/// In a pattern, `$` and a letter stand for a choice from the list of that letter. The first
/// `leaves_count` patterns of a list lead to no deeper nesting.
struct Choices {
    leaves_count: usize,
    patterns: &'static [&'static str],
}

/// Never a constant, which Lua would fold: it mistakes the constant -0 for 0.
#[rustfmt::skip]
const NUMBER: Choices = Choices {
    leaves_count: 6,
    patterns: &[
        "n1", "n2", "#t1", "#s1", "tonumber(ARGV[3])", "r.a",
        "($N + $N)", "($N - $L)", "($N * $N)", "($N / $L)", "($N % $L)", "(- $N)",
        "($N + $N * $L - $N)", "(ARGV[2] * $N)", "(math.floor($N % 5) ^ 3)", "#($S)",
        "math.floor($N)", "math.ceil($N)", "math.abs($N)", "math.min($N, $L)",
        "math.max($N, $N, $L)", "string.len($S)", "($B and $N or $N)", "(note($N))",
        "(pair($A, $N))",
    ],
};

const LITERAL: Choices = Choices {
    leaves_count: 10,
    patterns: &["1", "2", "3", "10", "0.1", "0.5", "1e3", "7.25", "1e-5", "123456789"],
};

#[rustfmt::skip]
const STRING: Choices = Choices {
    leaves_count: 8,
    patterns: &[
        "s1", "s2", "''", "'Z'", "'12'", "' 4 '", "KEYS[1]", "ARGV[3]",
        "($S .. $S)", "($S .. $N .. $L)", "tostring($A)", "type($W)", "string.sub($S, $I)",
        "string.sub($S, $I, $I)", "string.upper($S)", "string.lower($S)", "table.concat($T, $S)",
        "string.format('%d:%s', $N % 1e9, $S)", "string.format('%07.2f %g', $N, $N)",
        "string.format('%.17g', $N)", "redis.call('echo', $S)", "(redis.call('get', $K) or $S)",
        "redis.call('echo', math.floor($N % 1e16) + 0)", "($B and $S or $S)",
    ],
};

#[rustfmt::skip]
const BOOLEAN: Choices = Choices {
    leaves_count: 3,
    patterns: &[
        "true", "false", "(n1 > n2)",
        "($N < $N)", "($N >= $L)", "($S <= $S)", "($S > $S)", "($A == $A)", "($A ~= $A)",
        "($N ~= $N + $L)", "(not $A)", "($B and $B or $B)", "(not $B == $B)",
        "(tonumber(redis.call('echo', n1 / 3)) == n1 / 3)",
    ],
};

/// Anything but a table, whose text is its address.
#[rustfmt::skip]
const SCALAR: Choices = Choices {
    leaves_count: 3,
    patterns: &[
        "nil", "r.b", "t1[2]",
        "$N", "$S", "$B", "$T[$I]", "tonumber($S)", "($A or $A)", "($A and $A)", "r[$S]",
        "redis.call('get', $K)", "redis.call('del', $K)", "redis.call('set', $K, $S).ok",
        "(unpack($T, $I, 4))",
    ],
};

/// An operand that is often of the wrong type.
const WILD: Choices =
    Choices { leaves_count: 6, patterns: &["t1", "r.b", "s1", "n1", "ARGV[2]", "(n1 > n2)"] };

const INDEX: Choices =
    Choices { leaves_count: 7, patterns: &["1", "2", "3", "-1", "-3", "#t1", "9", "($N % 4)"] };
const TABLE: Choices = Choices { leaves_count: 2, patterns: &["t1", "t2"] };
const KEY: Choices = Choices { leaves_count: 2, patterns: &["KEYS[1]", "KEYS[2]"] };

/// Variables stay small, so that no calculation reaches infinity.
#[rustfmt::skip]
const STATEMENT: Choices = Choices {
    leaves_count: 20,
    patterns: &[
        "note($A)", "note($N)", "note($S)", "n1 = $N % 1000", "n1, n2 = n2, $N % 64 - 32",
        "s1 = string.sub($S, 1, 12)", "s1, s2 = pair(s1, s2)", "local n1 = $N % 10",
        "local s2, n2 = string.sub($S, -9), n1", "r[$S], r.b = $A, $A",
        "if #t1 < 6 then table.insert(t1, $N) end",
        "if #t2 < 6 then table.insert(t2, 1, string.sub($S, 1, 9)) end",
        "note((table.remove($T, $I)))", "t1, t2 = {$L, unpack(t2, 1, math.min(#t2, 4))}, {pair(s1, $N)}",
        "redis.call('set', $K, string.sub($S, 1, 9))", "note(type(redis.pcall('incr', $K)))",
        "do local ok, result = pcall(redis.call, 'incr', $K) note(ok) note(result) end",
        "note((pcall(function() $F end)))", "if $B and $B and $B then $F end",
        "if $B and $B and $B then return {out, $R} end",
        "if $B then\n$X\nend", "if $A then\n$X\nelseif $B then\n$X\nelse\n$X\nend", "do\n$X\n$X\nend",
        "for i = $I, 3 do\nnote(i)\n$X\nend", "for n2 = 2, 0.5, -0.5 do\n$X\nif $B then break end\nend",
        "for i, v in ipairs({unpack($T)}) do\nnote(i .. v)\n$X\nend",
        "for k, v in pairs({$L, $S}) do\nnote(k) note(v)\n$X\nend",
        "do local function f(n1, s1)\n$X\nreturn $A end\nnote((f($L, 'p'))) note((f(n2, s2))) end",
        "note((pcall(function()\n$X\n$X\nend)))",
    ],
};

/// A statement that may fail.
#[rustfmt::skip]
const FAILURE: Choices = Choices {
    leaves_count: 13,
    patterns: &[
        "note($W + $W)", "note($W .. $W)", "note($W < $W)", "note($W >= $W)", "note(#$W)",
        "note($W[1])", "note(math.floor($W))", "note(string.sub($W, $W))", "error($S)",
        "error({err = 'MY ' .. n1})", "assert($A, 'no')", "redis.call('incr', $K)",
        "for i = 1, $W do break end",
    ],
};

#[rustfmt::skip]
const RESULT: Choices = Choices {
    leaves_count: 6,
    patterns: &[
        "$A", "{$A, $A, $T}", "{ok = $S}", "redis.error_reply('E ' .. $S)", "pair($A, $B)",
        "redis.pcall('incr', $K)",
    ],
};

const DEPTH_MAX: usize = 4;

pub(crate) fn script(random: &mut Random) -> String {
    let mut script = PROLOGUE.to_owned();
    for _ in 0..1 + random.below(12) {
        expand("$X\n", 0, random, &mut script);
    }
    script + EPILOGUE
}

fn expand(pattern: &str, depth: usize, random: &mut Random, script: &mut String) {
    let mut parts = pattern.split('$');
    script.extend(parts.next());
    for part in parts {
        let (letter, text) = part.split_at(1);
        let Choices { leaves_count, patterns } = choices(letter);
        let count = if depth < DEPTH_MAX { patterns.len() } else { leaves_count };
        expand(patterns[random.below(count)], depth + 1, random, script);
        script.push_str(text);
    }
}

fn choices(letter: &str) -> Choices {
    match letter {
        "N" => NUMBER,
        "L" => LITERAL,
        "S" => STRING,
        "B" => BOOLEAN,
        "A" => SCALAR,
        "W" => WILD,
        "I" => INDEX,
        "T" => TABLE,
        "K" => KEY,
        "X" => STATEMENT,
        "F" => FAILURE,
        "R" => RESULT,
        _ => panic!("no choices for ${letter}"),
    }
}
