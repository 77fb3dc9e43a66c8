//! Recognises the Lua scripts with which client libraries acquire, extend and release locks. Each
//! becomes one command on strings, so it also works before the cluster's format has scripts.
//!
//! A script is known by its fingerprint: the SHA-1 hash of its text without comments and white space,
//! with every string in double quotes and lower case. `KNOWN` gets no new rows: any other script
//! is compiled.

use sha1_smol::Sha1;

use LockAction::{
    Acquire, AcquireAll, Extend, ExtendOrKeep, ExtendOrReplace, Lifetime, Release, ReleaseAll,
    Renew, RenewAll, RenewOrKeep,
};

/// A recognised Lua script with which a client library acquires, extends or releases a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockScript {
    pub action: LockAction,
    /// The position in `ARGV` of the value that names the lock's owner. A time in milliseconds
    /// follows it, if the action needs one.
    pub owner_at: usize,
}

/// What a lock script does with the lock at its first key; the variants that end in `All` act on all its
/// keys. Only the owner changes an existing lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockAction {
    Acquire,
    AcquireAll,
    Release,
    ReleaseAll,
    /// Sets the lock's time to live.
    Renew,
    RenewAll,
    /// Sets the lock's time to live, unless the new time is not positive.
    RenewOrKeep,
    /// Adds to the lock's time to live.
    Extend,
    /// Adds to the lock's time to live if the script's last argument is 0; otherwise replaces that time.
    ExtendOrReplace,
    /// Adds to the lock's time to live or replaces it, like [`ExtendOrReplace`]. The time to live stays
    /// unchanged if the result would not be positive.
    ExtendOrKeep,
    /// Returns the lock's remaining time to live.
    Lifetime,
}

struct Known {
    script: LockScript,
    fingerprint: &'static str,
    /// The hashes of the script as libraries have released it. Every node knows them without SCRIPT
    /// LOAD, since a client behind a load balancer loads a script at one node and runs it at another.
    hashes: &'static [&'static str],
}

const fn known(
    action: LockAction,
    owner_at: usize,
    fingerprint: &'static str,
    hashes: &'static [&'static str],
) -> Known {
    Known { script: LockScript { action, owner_at }, fingerprint, hashes }
}

#[rustfmt::skip]
static KNOWN: &[Known] = &[
    // redis-py 3.3 to 8.2, valkey-py, aioredis, coredis
    known(Release, 0, "d214d855453090fb73077dd608bef0fdf06d89f0", &[
        "c3f8721cbb97f72bc19e972846bd7aaf91901658",
        "ea535b5ce831428455ea063dc10eadacff025884",
    ]),
    // redis-py 3.3 to 8.1, valkey-py, aioredis
    known(Renew, 0, "409f8ac7e94a48cdbc580ae97a2fef60def449e3", &[
        "1cac51482acf5858da00f6d685d68f886cd6b6b2",
    ]),
    // redis-py 3.5 to 8.1, valkey-py, aioredis
    known(ExtendOrReplace, 0, "e2fec663793074635604e47026e7592ce9835275", &[
        "a4e8783852e6b949f9ef3a97212805108459a890",
    ]),
    // redis-py 8.2
    known(RenewOrKeep, 0, "b3031b1d508ffce78f2774627fbb73da9bab4070", &[
        "86adac77e1e4eac7090cbbe12386ad98a2b4124c",
    ]),
    known(ExtendOrKeep, 0, "bfa99aa09f06aa82462ba50f3cbb3e387249a945", &[
        "f335028e570b0f7f958d558097d9857b8dd9b09b",
    ]),
    // redis-py 3.3, coredis
    known(Extend, 0, "6a0befef95abadcfea583ec472aeb3b99f8a0241", &[
        "4a484ac024e9b025224cd9f8e1d59dbf3c15d00d",
        "e03e083d81632b90688e6621ceb7b922dea67c5d",
    ]),
    // node-redlock 3
    known(Acquire, 0, "c522a7e13c2f98bec5218b1ab34a484268cae2c5", &[
        "862f31bf38e9b63ce28d6e9e5143551bb34ef981",
    ]),
    // node-redlock 3, redlock-py, redlock (PyPI), pottery
    known(Release, 0, "8495ec8158ab82a537af96feaa2f098671909b2f", &[
        "4e92fdc63815b3a0a2dd1c1df3694de73607c88d",
        "fc03c85cef965af38f17fef05d68cc66c7d85c96",
        "cf0e94b2e9ffc7e04395cf88f7583fc309985910",
        "a4aada0b36710970eedaaaeec4a6b7d8c78c4f80",
    ]),
    // node-redlock 3, pottery
    known(Renew, 0, "69c83c2c72f194f785721733b61d8e231462a0f3", &[
        "a7aba3bc5d6e99b3003da8b9d80a63b9f4092ecf",
        "ba015a80261b616e7a62d35df0b8e3edbe6c9414",
    ]),
    // pottery
    known(Lifetime, 0, "bf6c29cacd8b27573650b4b272ac5ea94e0a73fd", &[
        "f5f7bd3a3aa4a63c507c1155c5ea1219b350d992",
    ]),
    // node-redlock 4 and 5
    known(AcquireAll, 0, "83b358a1651e7d4f65104dfd9642fe260e8ad9d8", &[
        "e5a322e2634ef59a516e8ea150cb085afafee684",
        "96da70f7716f27d278a5218544df37fd8b0a5e4c",
    ]),
    known(ReleaseAll, 0, "9853dbcfb5ded7858d7cdafcf32d3aed1655e48f", &[
        "0f0f23b9048b36752b5be114f357ba083449f908",
        "e4612211c9f8f51c257e26e056b0a654b3187242",
    ]),
    known(RenewAll, 0, "4fd838edf9cf7e88dc9109914882501aee8817ee", &[
        "ce46f80993d5dac20dd066eb301a4e37994bdbed",
        "aed6f382e410db8ba7926d4e5e9aab410bf2a78a",
    ]),
    // @sesamecare-oss/redlock, whose first argument is a database
    known(AcquireAll, 1, "1cc25c9591be321b33af9fd1d0cd7ced61555333", &[
        "1b77b94aa78451d55dfa97e18819bfbfc596cb5b",
    ]),
    known(ReleaseAll, 1, "b0711b3b6ddbe393087af2a405624c8d7d6f1590", &[
        "df51f6837dcfe303d334e6abea9aeae192bab216",
    ]),
    known(RenewAll, 1, "28eae878d9b49e86e9473f384e6922b96cf6cfc9", &[
        "820e9778d2b6733e9ed771e4be90ae73a95a6f3b",
    ]),
];

impl LockScript {
    /// Recognises a lock script by its Lua source; `None` if the source is not a known lock script.
    pub fn of_text(text: &[u8]) -> Option<Self> {
        let fingerprint = hash(&normalised(text));
        let known = KNOWN.iter().find(|known| known.fingerprint == fingerprint);
        known.map(|known| known.script)
    }

    /// Recognises a lock script by the SHA-1 hash of its source as a client library has released it.
    pub fn of_hash(hash: &str) -> Option<Self> {
        KNOWN.iter().find(|known| known.hashes.contains(&hash)).map(|known| known.script)
    }
}

/// The SHA-1 hash of a script's text in hexadecimal, by which EVALSHA names the script.
pub fn hash(text: &[u8]) -> String {
    Sha1::from(text).digest().to_string()
}

/// Normalises a script to the text whose hash is its fingerprint. Escapes in strings are not parsed: no known
/// script has one, so a script with an escape stays unknown wherever its strings seem to end.
fn normalised(mut text: &[u8]) -> Vec<u8> {
    let mut normal = Vec::new();
    loop {
        text = match text {
            [] => return normal,
            [b'-', b'-', b'[', b'[', rest @ ..] => split_at(rest, b"]]").1,
            // A comment with a level, `--[=[`, is kept: it may end within its line.
            [b'-', b'-', rest @ ..] if !rest.starts_with(b"[=") => {
                &rest[rest.iter().take_while(|byte| !b"\r\n".contains(byte)).count()..]
            }
            [quote @ (b'"' | b'\''), rest @ ..] => {
                let (string, rest) = split_at(rest, &[*quote]);
                let lower = string.to_ascii_lowercase();
                normal.extend(format!("\"{}\"", lower.escape_ascii()).bytes());
                rest
            }
            [byte, rest @ ..] => {
                normal.extend(Some(*byte).filter(|byte| !byte.is_ascii_whitespace()));
                rest
            }
        };
    }
}

/// The text before the first `end` and the text behind it.
fn split_at<'a>(text: &'a [u8], end: &[u8]) -> (&'a [u8], &'a [u8]) {
    let at = text.windows(end.len()).position(|window| window == end);
    at.map_or((text, &[]), |at| (&text[..at], &text[at + end.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_white_space_and_the_spelling_of_strings_do_not_count() {
        let text = b"-- it's a line\r\n\tf( 'GET', --[[ two\nlines ]] X ) -- last";
        assert_eq!(normalised(text), br#"f("get",X)"#);
    }

    #[test]
    fn code_is_never_taken_for_a_comment_or_a_string() {
        for text in ["f() --[[ ]] g()", "f() --\rg()", "f() --[=[ ]=] g()", "f('--') g()"] {
            assert!(normalised(text.as_bytes()).ends_with(b"g()"), "{text}");
        }
        assert_ne!(normalised(br#"f('a","b')"#), normalised(br#"f("a","b")"#));
        assert_ne!(normalised(b"f('g et')"), normalised(b"f('get')"));
    }
}
