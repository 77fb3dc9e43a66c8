//! From text to a syntax tree, with the parser of `ottavino`. Nothing else of that crate is used.
//!
//! The parser reads Lua 5.4, recurses 200 levels deep, and notes the lines of statements only. A
//! first pass over the tokens makes up for that: it refuses the escapes that Lua 5.1 reads
//! differently, bounds the nesting, and notes the line of each name and string.

use bytes::Bytes;
use ottavino::compiler::lexer::{LexError, Lexer, Token};
use ottavino::compiler::parser::Block;
use ottavino::compiler::{LineNumber, ParseError, ParseErrorKind, StringInterner, parse_chunk};

use super::comments;
use super::error::{Cause, CompileError, Construct, quoted};
use crate::limits::NESTING_MAX;

/// A name or a string of the script.
#[derive(Clone, Debug)]
pub(super) struct Word {
    pub(super) text: Bytes,
    pub(super) line: u32,
}

impl AsRef<[u8]> for Word {
    fn as_ref(&self) -> &[u8] {
        &self.text
    }
}

/// The parser's string interner. It creates a `Word` for each name or string in source order, and gives it the
/// next line number from `lines`.
#[derive(Default)]
struct Words {
    lines: std::vec::IntoIter<u32>,
}

impl StringInterner for Words {
    type String = Word;

    fn intern(&mut self, text: &[u8]) -> Word {
        Word { text: Bytes::copy_from_slice(text), line: self.lines.next().unwrap_or_default() }
    }
}

pub(super) fn parse(source: &[u8]) -> Result<Block<Word>, CompileError> {
    let source = comments::with_plain_short_comments(source);
    let lines = lines_of_words(&with_new_escapes_invalid(&source))?;
    let chunk = parse_chunk(&source[..], Words { lines: lines.into_iter() }).map_err(of_parser)?;
    Ok(chunk.block)
}

/// Converts the parser's line number, which counts from 0, to one that counts from 1.
pub(super) fn line_of(number: LineNumber) -> u32 {
    number.0 as u32 + 1
}

/// Returns a copy of the source with `\x`, `\z` and `\u` replaced by `\?`, so that the lexer refuses these
/// escapes. The replacement causes no error where they are not escapes: in a comment, in a long string or after
/// an escaped backslash.
fn with_new_escapes_invalid(source: &[u8]) -> Vec<u8> {
    let mut copy = source.to_vec();
    for (at, pair) in source.windows(2).enumerate() {
        if matches!(pair, [b'\\', b'x' | b'z' | b'u']) {
            copy[at + 1] = b'?';
        }
    }
    copy
}

/// The first pass over a script: returns the line of each name and string, and refuses nesting beyond
/// `NESTING_MAX`.
fn lines_of_words(source: &[u8]) -> Result<Vec<u32>, CompileError> {
    let mut lexer = Lexer::new(source, Words::default());
    let mut lines = Vec::new();
    let mut depth = 0usize;
    loop {
        lexer.skip_whitespace().map_err(|error| of_lexer(&error, lexer.line_number()))?;
        let start = lexer.line_number();
        let Some(token) = lexer.read_token().map_err(|error| of_lexer(&error, start))? else {
            return Ok(lines);
        };
        match token {
            Token::Name(_) | Token::String(_) => lines.push(line_of(start)),
            Token::LeftParen | Token::LeftBracket | Token::LeftBrace => depth += 1,
            Token::If | Token::Do | Token::Function | Token::Repeat => depth += 1,
            Token::RightParen | Token::RightBracket | Token::RightBrace => {
                depth = depth.saturating_sub(1);
            }
            Token::End | Token::Until => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > NESTING_MAX {
            return Err(Cause::TooDeep.at(line_of(start)));
        }
    }
}

fn of_lexer(error: &LexError, line: LineNumber) -> CompileError {
    let cause = match error {
        LexError::InvalidEscape => Construct::Escape.into(),
        other => syntax(&other.to_string()),
    };
    cause.at(line_of(line))
}

fn of_parser(error: ParseError) -> CompileError {
    let cause = match error.kind {
        ParseErrorKind::LexError(cause) => return of_lexer(&cause, error.line_number),
        ParseErrorKind::RecursionLimit => Cause::TooManyOperators,
        ParseErrorKind::InvalidAttribute(_) => Construct::Attribute.into(),
        ParseErrorKind::Unexpected { unexpected, expected } => {
            syntax(&format!("expected {expected}, found {unexpected}"))
        }
        ParseErrorKind::EndOfStream { expected: Some(expected) } => {
            syntax(&format!("expected {expected}, found the end of the script"))
        }
        // The parser also reports this for text after the last statement.
        ParseErrorKind::EndOfStream { expected: None } => {
            syntax("the script ends too early, or goes on after its last statement")
        }
        kind @ (ParseErrorKind::AssignToExpression | ParseErrorKind::ExpressionNotStatement) => {
            syntax(&kind.to_string())
        }
    };
    cause.at(line_of(error.line_number))
}

fn syntax(message: &str) -> Cause {
    Cause::Syntax(quoted(message.as_bytes()))
}
