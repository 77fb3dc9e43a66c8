//! From JSON to a value of Lua. `null` becomes `cjson.null`, so that it keeps its place in a table.

use bytes::Bytes;

use crate::limits::JSON_DEPTH_MAX;
use crate::number;
use crate::run::error::{Abort, Failure, Mistake, Outcome};
use crate::run::heap::Heap;
use crate::run::item::{self, Item};

pub(super) fn of_json(text: &Bytes, heap: &mut Heap) -> Outcome<Item> {
    heap.budget.scan(text.len())?;
    let mut reader = JsonParser { text, heap, at: 0, token_at: 0 };
    let first = reader.token()?;
    let item = reader.value(first, 0)?;
    match reader.token()? {
        Token::End => Ok(item),
        other => Err(reader.unexpected("the end", &other)),
    }
}

enum Token {
    /// One of `{}[]:,`
    Sign(u8),
    Value(Item),
    End,
    Invalid(&'static str),
}

impl Token {
    /// The token's name in Redis's error messages.
    fn name(&self) -> &'static str {
        match self {
            Self::Sign(b'{') => "T_OBJ_BEGIN",
            Self::Sign(b'}') => "T_OBJ_END",
            Self::Sign(b'[') => "T_ARR_BEGIN",
            Self::Sign(b']') => "T_ARR_END",
            Self::Sign(b':') => "T_COLON",
            Self::Sign(_) => "T_COMMA",
            Self::Value(Item::Text(_)) => "T_STRING",
            Self::Value(Item::Number(_)) => "T_NUMBER",
            Self::Value(Item::Boolean(_)) => "T_BOOLEAN",
            Self::Value(_) => "T_NULL",
            Self::End => "T_END",
            Self::Invalid(problem) => problem,
        }
    }
}

struct JsonParser<'a> {
    text: &'a Bytes,
    heap: &'a mut Heap,
    at: usize,
    /// Where the last token begins, or where it is invalid.
    token_at: usize,
}

impl JsonParser<'_> {
    fn unexpected(&self, expected: &'static str, token: &Token) -> Failure {
        Mistake::Json { expected, found: token.name(), position: self.token_at + 1 }.into()
    }

    /// Parses the JSON value whose first token is `first`. `depth` is the number of enclosing arrays and
    /// objects.
    fn value(&mut self, first: Token, depth: usize) -> Outcome<Item> {
        match first {
            Token::Value(item) => Ok(item),
            Token::Sign(b'{' | b'[') if depth == JSON_DEPTH_MAX => {
                Err(Mistake::JsonTooDeep { position: self.at }.into())
            }
            Token::Sign(b'{') => self.object(depth + 1),
            Token::Sign(b'[') => self.array(depth + 1),
            other => Err(self.unexpected("value", &other)),
        }
    }

    fn array(&mut self, depth: usize) -> Outcome<Item> {
        let mut items = Vec::new();
        let mut next = self.first_within(b']')?;
        while let Some(first) = next {
            items.push(self.value(first, depth)?);
            next = self.next_within(b']', "comma or array end")?;
        }
        Ok(self.heap.new_list(items)?)
    }

    fn object(&mut self, depth: usize) -> Outcome<Item> {
        let table = self.heap.new_list(Vec::new())?;
        let mut next = self.first_within(b'}')?;
        while let Some(token) = next {
            let Token::Value(name @ Item::Text(_)) = token else {
                return Err(self.unexpected("object key string", &token));
            };
            let first = match self.token()? {
                Token::Sign(b':') => self.token()?,
                other => return Err(self.unexpected("colon", &other)),
            };
            let item = self.value(first, depth)?;
            self.heap.store(&table, name, item)?;
            next = self.next_within(b'}', "comma or object end")?;
        }
        Ok(table)
    }

    /// The first token of an array or an object; `None` if it is empty.
    fn first_within(&mut self, close: u8) -> Outcome<Option<Token>> {
        Ok(Some(self.token()?).filter(|token| !matches!(token, Token::Sign(it) if *it == close)))
    }

    /// The token behind the next comma; `None` at the end of the array or the object.
    fn next_within(&mut self, close: u8, expected: &'static str) -> Outcome<Option<Token>> {
        match self.token()? {
            Token::Sign(b',') => Ok(Some(self.token()?)),
            Token::Sign(sign) if sign == close => Ok(None),
            other => Err(self.unexpected(expected, &other)),
        }
    }

    fn token(&mut self) -> Result<Token, Abort> {
        self.heap.budget.steps(1)?;
        self.skip(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
        self.token_at = self.at;
        let (length, token) = match &self.text[self.at..] {
            [] => (0, Token::End),
            [sign @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (1, Token::Sign(*sign)),
            [b'"', ..] => return self.string(),
            [b'-' | b'0'..=b'9', ..] => return self.number(),
            rest if rest.starts_with(b"true") => (4, Token::Value(Item::Boolean(true))),
            rest if rest.starts_with(b"false") => (5, Token::Value(Item::Boolean(false))),
            rest if rest.starts_with(b"null") => (4, Token::Value(Item::Null)),
            _ => (0, Token::Invalid("invalid token")),
        };
        self.at += length;
        Ok(token)
    }

    fn skip(&mut self, is_skipped: impl Fn(u8) -> bool) {
        self.at += self.text[self.at..].iter().take_while(|byte| is_skipped(**byte)).count();
    }

    fn number(&mut self) -> Result<Token, Abort> {
        self.skip(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E'));
        let digits = &self.text[self.token_at..self.at];
        item::charge_reading(digits, &mut self.heap.budget)?;
        let number = number::parse(digits).map(Item::Number);
        Ok(number.map_or(Token::Invalid("invalid number"), Token::Value))
    }

    fn string(&mut self) -> Result<Token, Abort> {
        let mut text = Vec::new();
        self.at += 1;
        let problem = loop {
            self.heap.budget.steps(1)?;
            let start = self.at;
            self.skip(|byte| !matches!(byte, b'"' | b'\\'));
            self.heap.budget.bytes(self.at - start)?;
            text.extend_from_slice(&self.text[start..self.at]);
            let (length, character) = match &self.text[self.at..] {
                [] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return Ok(Token::Value(Item::Text(text.into())));
                }
                escape => match unescaped(escape) {
                    Ok(unescaped) => unescaped,
                    Err(problem) => break problem,
                },
            };
            text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            self.at += length;
        };
        self.token_at = self.at;
        Ok(Token::Invalid(problem))
    }
}

/// The length of the escape at the start of a text, and its character.
fn unescaped(text: &[u8]) -> Result<(usize, char), &'static str> {
    const UNIT_BYTES: usize = "\\u0000".len();
    let character = match text.get(1) {
        Some(b'b') => '\x08',
        Some(b'f') => '\x0c',
        Some(b'n') => '\n',
        Some(b'r') => '\r',
        Some(b't') => '\t',
        Some(same @ (b'"' | b'\\' | b'/')) => char::from(*same),
        Some(b'u') => {
            let units = text.chunks_exact(UNIT_BYTES).map_while(utf16_unit);
            let character = char::decode_utf16(units).next().and_then(Result::ok);
            let character = character.ok_or("invalid unicode escape code")?;
            return Ok((character.len_utf16() * UNIT_BYTES, character));
        }
        _ => return Err("invalid escape code"),
    };
    Ok((2, character))
}

/// The number in an escape such as `\u00e9`.
fn utf16_unit(escape: &[u8]) -> Option<u16> {
    let mut digits = escape.strip_prefix(b"\\u")?.iter();
    digits.try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16))
}
