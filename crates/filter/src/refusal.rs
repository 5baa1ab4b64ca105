//! Error messages for invalid expressions, matching those of Apache's broker.

use std::fmt::{self, Write};

use crate::token::{IMAGES, Kind, Token};

/// An invalid expression.
///
/// Displays as the remark of Apache's broker, which clients and `mqadmin` show.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseError(String);

impl ParseError {
    /// Messages quote parts of the expression, which may be large.
    const MAX_BYTES: usize = 4096;

    pub(crate) fn new(message: fmt::Arguments<'_>) -> Self {
        let mut bounded = Bounded(String::new());
        if bounded.write_fmt(message).is_err() {
            bounded.0.push_str("...");
        }
        Self(bounded.0)
    }
}

struct Bounded(String);

impl Write for Bounded {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.chars().try_for_each(|character| {
            self.0.push(character);
            if self.0.len() < ParseError::MAX_BYTES { Ok(()) } else { Err(fmt::Error) }
        })
    }
}

/// An unexpected token (`ParseException.java`).
pub(crate) fn unexpected(text: &str, found: Token<'_>, expected: &[&[Kind]]) -> ParseError {
    let image = found.kind.image();
    let found_text = match found.kind {
        Kind::End => image.to_owned(),
        _ => format!(" {image} \"{} \"", escaped(found.text.encode_utf16())),
    };
    let (line, column) = place(text, found.start);
    let images: Vec<_> = IMAGES
        .iter()
        .filter(|(kind, _)| *kind != found.kind && expected.iter().any(|kinds| kinds.contains(kind)))
        .map(|(_, image)| format!("{image} ...\n    "))
        .collect();
    let one_of = if images.len() == 1 { "" } else { " one of" };
    ParseError::new(format_args!(
        "org.apache.rocketmq.filter.parser.ParseException: Encountered \"{found_text}\" at line {line}, column {column}.\n\
         Was expecting{one_of}:\n    {}",
        images.concat()
    ))
}

/// No token begins at `start`: the input has an invalid character at `bad`, or ends too early
/// (`SelectorParserTokenManager#getNextToken`, `TokenMgrError#LexicalError`).
pub(crate) fn unreadable(text: &str, start: usize, bad: usize) -> ParseError {
    let (before, rest) = text.split_at(bad);
    let mut units = rest.encode_utf16();
    let (found, (line, column), read) = match (units.next(), units.next()) {
        (Some(unit), Some(_)) => {
            (format!("\"{}\" ({unit}), ", escaped([unit])), place(text, bad), before.get(start..).unwrap_or_default())
        }
        _ => {
            let (line, column) = place(text, text.len());
            let behind = if text.ends_with(['\n', '\r']) { (line + 1, 0) } else { (line, column + 1) };
            let read = text.get(start..).filter(|read| read.encode_utf16().nth(1).is_some());
            ("<EOF> ".to_owned(), behind, read.unwrap_or_default())
        }
    };
    ParseError::new(format_args!(
        "org.apache.rocketmq.filter.parser.TokenMgrError: Lexical error at line {line}, column {column}.  \
         Encountered: {found}after : \"{}\"",
        escaped(read.encode_utf16())
    ))
}

/// Line and column of the character at `start`, or of the last one (`SimpleCharStream#UpdateLineColumn`).
fn place(text: &str, start: usize) -> (usize, usize) {
    let (before, rest) = text.split_at(start);
    let (mut line, mut column, mut last) = (0, 0, u16::from(b'\n'));
    for unit in before.encode_utf16().chain(rest.encode_utf16().take(1)) {
        let new_line = last == u16::from(b'\n') || (last == u16::from(b'\r') && unit != u16::from(b'\n'));
        (line, column) = if new_line { (line + 1, 1) } else { (line, column + 1) };
        if unit == u16::from(b'\t') {
            column = (column - 1) / 8 * 8 + 8;
        }
        last = unit;
    }
    (line, column)
}

/// `ParseException#add_escapes`, truncated to fit an error message.
fn escaped(units: impl IntoIterator<Item = u16>) -> String {
    let mut text = String::new();
    for unit in units.into_iter().take(ParseError::MAX_BYTES) {
        match u8::try_from(unit) {
            Ok(0) => {}
            Ok(8) => text.push_str("\\b"),
            Ok(b'\t') => text.push_str("\\t"),
            Ok(b'\n') => text.push_str("\\n"),
            Ok(12) => text.push_str("\\f"),
            Ok(b'\r') => text.push_str("\\r"),
            Ok(byte @ (b'"' | b'\'' | b'\\')) => text.extend(['\\', byte.into()]),
            Ok(byte @ b' '..=b'~') => text.push(byte.into()),
            _ => text.push_str(&format!("\\u{unit:04x}")),
        }
    }
    text
}
