//! The tokens of a text in the dialect. Nothing here is generic, so it is compiled once and not for every type that is read.

use std::borrow::Cow;

use super::scan::{self, MAX_DEPTH, ScanError, Scanner};

/// No struct has more members. Maps may, and handle duplicate keys themselves.
const MOST_MEMBERS: usize = 32;

/// A scalar, or the opening bracket of a list or object.
pub(super) enum Token<'a> {
    Null,
    Bool(bool),
    Number(&'a str),
    Text(Cow<'a, str>),
    List,
    Object,
}

pub(super) struct Tokens<'a> {
    scanner: Scanner<'a>,
    /// Open lists and objects.
    depth: usize,
    /// Whether the last token was an opening bracket, which no comma may follow.
    has_just_opened: bool,
    /// Whether the open object is written as `[]`.
    is_empty_list: bool,
}

impl<'a> Tokens<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Result<Self, ScanError> {
        // A file whose end was not written may have zeros there.
        let written = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let scanner = Scanner::tolerant(bytes.get(..written).unwrap_or_default())?;
        Ok(Self { scanner, depth: 0, has_just_opened: false, is_empty_list: false })
    }

    /// Where the next token begins.
    pub(super) fn position(&mut self) -> usize {
        self.scanner.peek();
        self.scanner.at()
    }

    pub(super) fn is_null_next(&mut self) -> bool {
        self.scanner.peek() == Some(b'n')
    }

    pub(super) fn token(&mut self) -> Result<Token<'a>, ScanError> {
        let at = self.position();
        match self.scanner.peek() {
            Some(quote @ (b'"' | b'\'')) => self.scanner.quoted(quote).map(Token::Text),
            Some(b'{') => self.open(b'{').map(|()| Token::Object),
            Some(b'[') => self.open(b'[').map(|()| Token::List),
            _ => match self.scanner.scalar()? {
                "null" => Ok(Token::Null),
                "true" => Ok(Token::Bool(true)),
                "false" => Ok(Token::Bool(false)),
                number if is_number(number) => Ok(Token::Number(number)),
                _ => Err(ScanError { at, what: "expected a value" }),
            },
        }
    }

    fn open(&mut self, bracket: u8) -> Result<(), ScanError> {
        if self.depth == MAX_DEPTH {
            return Err(ScanError { at: self.scanner.at(), what: "nested too deeply" });
        }
        self.depth += 1;
        self.has_just_opened = true;
        self.scanner.expect(bracket)
    }

    /// Lets the list that was just opened stand for an object, if it is empty. Some languages write both as `[]`.
    pub(super) fn reopen_as_object(&mut self) -> bool {
        self.is_empty_list = self.scanner.peek() == Some(b']');
        self.is_empty_list
    }

    /// Whether something comes before the closing `bracket`. Commas may be missing or repeated.
    pub(super) fn has_more(&mut self, bracket: u8) -> bool {
        if !std::mem::take(&mut self.has_just_opened) {
            while self.scanner.eat(b',') {}
        }
        !self.is_empty_list && self.scanner.peek() != Some(bracket)
    }

    /// Takes the closing `bracket`, after [`has_more`](Self::has_more) has found it.
    pub(super) fn close(&mut self, bracket: u8) -> Result<(), ScanError> {
        self.depth -= 1;
        let was_empty_list = std::mem::take(&mut self.is_empty_list);
        self.scanner.expect(if was_empty_list { b']' } else { bracket })
    }

    /// The name of a member, with its colon taken: quoted, bare, or the text of an object.
    pub(super) fn name(&mut self) -> Result<Cow<'a, str>, ScanError> {
        let name = match self.scanner.peek() {
            Some(quote @ (b'"' | b'\'')) => self.scanner.quoted(quote)?,
            Some(b'{') => match self.scanner.value()? {
                scan::Token::Raw(object) => Cow::Borrowed(object),
                scan::Token::String(text) => text,
            },
            _ => Cow::Borrowed(self.scanner.scalar()?),
        };
        self.scanner.expect(b':')?;
        Ok(name)
    }

    /// Passes over a value. It adds to `overruled` the positions of the members in it that fastjson gives no effect: those that are
    /// null, and those that a later one of the same name replaces.
    pub(super) fn skip(&mut self, overruled: &mut Vec<usize>) -> Result<(), ScanError> {
        match self.token()? {
            Token::Object => self.skip_members(overruled),
            Token::List => {
                while self.has_more(b']') {
                    self.skip(overruled)?;
                }
                self.close(b']')
            }
            _ => Ok(()),
        }
    }

    fn skip_members(&mut self, overruled: &mut Vec<usize>) -> Result<(), ScanError> {
        let mut members: Vec<(Cow<'a, str>, usize)> = Vec::new();
        while self.has_more(b'}') {
            let at = self.position();
            let name = self.name()?;
            if self.is_null_next() {
                overruled.push(at);
            } else if let Some((_, earlier)) = members.iter_mut().find(|(known, _)| *known == name) {
                overruled.push(std::mem::replace(earlier, at));
            } else if members.len() < MOST_MEMBERS {
                members.push((name, at));
            }
            self.skip(overruled)?;
        }
        self.close(b'}')
    }

    /// Fails unless the text has ended.
    pub(super) fn end(&mut self) -> Result<(), ScanError> {
        self.scanner.eat(b',');
        self.scanner.end()
    }
}

/// Rust's own parser also takes `inf` and `nan`.
pub(super) fn is_number(text: &str) -> bool {
    let known = |byte: u8| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E');
    text.bytes().all(known) && text.parse::<f64>().is_ok()
}
