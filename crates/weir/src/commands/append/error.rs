//! Why the input of `weir append` ends early. The user must correct the input or the options.

use std::io;

use port_common::entry_json::WithoutPosition;

/// The first invalid line of the input.
#[derive(Debug, thiserror::Error)]
#[error("line {line}: {flaw}")]
pub(super) struct InputError {
    line: u64,
    #[source]
    flaw: Flaw,
}

/// What is wrong with a line.
#[derive(Debug, thiserror::Error)]
pub(super) enum Flaw {
    #[error(transparent)]
    Unreadable(#[from] io::Error),
    #[error("the line is longer than {ENTRY_BYTES_MAX} bytes")]
    LongLine,

    // In a table.
    #[error("the row is longer than {ENTRY_BYTES_MAX} bytes")]
    LongRow,
    #[error("the row has {values} values for {columns} columns")]
    ShortRow { values: usize, columns: usize },
    #[error(
        "column {column} has the value \"{}\" but no name: the header must name each column. If a title precedes the header, give the header's line with --header-line",
        value.escape_ascii()
    )]
    UnnamedColumn { column: usize, value: Vec<u8> },
    #[error(
        "\"{}\" is not UTF-8: name the encoding, for example --encoding windows-1252",
        .0.escape_ascii()
    )]
    ValueNotUtf8(Vec<u8>),
    #[error(
        "the separator may be `{one}` or `{other}`: name it, for example --separator '{other}'"
    )]
    TwoSeparators { one: char, other: char },
    #[error(
        "`{shown}` may separate columns, but the first line has only one: use --separator \
         '{shown}', or --separator ',' if it is text",
        shown = .0.escape_ascii()
    )]
    LateSeparator(u8),
    #[error(
        "the quote that begins a value here would join several rows: use --quotes text if it is an ordinary character, or \
         --quotes csv if the value has tabs and line ends"
    )]
    QuoteJoinsRows,
    #[error(
        "this line may be a title, and not the header: name the header's line with --header-line, such as --header-line {next_line}"
    )]
    MayBeTitle { next_line: u64 },
    #[error(
        "this line has a number in place of a name, so it may be a title or data. If it is the header, add --header-line {line}; if not, name or add the header"
    )]
    NumberAsName { line: u64 },
    #[error("the input ends before the line that --header-line names")]
    NoHeader,
    #[error("the input has only {count} entries, fewer than --skip leaves out")]
    SkipsTooMany { count: u64 },
    #[error(
        "this row repeats the header. Remove it if it begins a second file, and put it in quotes if it is a value"
    )]
    HeaderOrValue,
    #[error(
        "a second file begins here, whose columns differ from those of the first: load it by itself"
    )]
    OtherHeader,
    #[error(
        "text follows a quoted value; write a quote within a value twice, or use --quotes text"
    )]
    TextAfterQuote,
    #[error(
        "the quoted value that begins here has no end; use --quotes text if the quote is an ordinary character"
    )]
    UnclosedQuote,

    // In JSON.
    #[error("{what}, at column {column}")]
    BetweenObjects { what: Misplaced, column: u64 },
    #[error("{what} at column {column}")]
    Object { what: InvalidObject, column: u64 },
    #[error("the entry that begins here is invalid: {what} at line {line}, column {column}")]
    ObjectOnLaterLine { what: InvalidObject, line: u64, column: u64 },
    #[error(
        r#"the entry has no `fields`, an invalid id or further members: --keep-ids needs the form {{"id": "5-1", "fields": {{"item": 7}}}}"#
    )]
    NoFields,
    #[error(
        "the entry has an invalid id, invalid `fields` or further members, unlike the exported entries before it"
    )]
    DamagedExport,
}

impl Flaw {
    pub(super) fn at(self, line: u64) -> InputError {
        InputError { line, flaw: self }
    }
}

/// What is wrong between the objects of JSON input.
#[derive(Debug, thiserror::Error)]
pub(super) enum Misplaced {
    #[error("expected `,` or `]`")]
    NoComma,
    #[error("the list of entries has no end")]
    UnclosedList,
    #[error(r#"expected an entry, an object such as {{"item": 7}}"#)]
    NoObject,
    #[error("text follows the list of entries")]
    TextAfterList,
    #[error("text follows the entry: write one entry per line")]
    TextAfterEntry,
}

/// What is wrong within an object of JSON input.
#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidObject {
    #[error("the text is not UTF-8: name the encoding, for example --encoding windows-1252")]
    NotUtf8,
    #[error(transparent)]
    Json(WithoutPosition),
}

/// The size limit for one entry of the input. No node accepts a larger entry, so such input must be in a
/// different format than expected.
pub(super) const ENTRY_BYTES_MAX: u64 = 64 << 20;
