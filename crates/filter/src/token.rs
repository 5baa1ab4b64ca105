//! The tokenizer. Like the token manager that JavaCC generates from `SelectorParser.jj`, it takes the longest match.

use crate::refusal::{ParseError, unreadable};

/// Kinds of tokens, in the order in which error messages list them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    End,
    Not,
    And,
    Or,
    Between,
    In,
    True,
    False,
    Null,
    Is,
    Contains,
    StartsWith,
    EndsWith,
    Integer,
    Floating,
    Text,
    Name,
    Equal,
    NotEqual,
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
    Open,
    Comma,
    Close,
    Minus,
    Plus,
}

/// Their names in error messages (`SelectorParserConstants#TOKEN_IMAGE`).
pub(crate) const IMAGES: [(Kind, &str); 28] = [
    (Kind::End, "<EOF>"),
    (Kind::Not, "\"NOT\""),
    (Kind::And, "\"AND\""),
    (Kind::Or, "\"OR\""),
    (Kind::Between, "\"BETWEEN\""),
    (Kind::In, "\"IN\""),
    (Kind::True, "\"TRUE\""),
    (Kind::False, "\"FALSE\""),
    (Kind::Null, "\"NULL\""),
    (Kind::Is, "\"IS\""),
    (Kind::Contains, "\"CONTAINS\""),
    (Kind::StartsWith, "\"STARTSWITH\""),
    (Kind::EndsWith, "\"ENDSWITH\""),
    (Kind::Integer, "<DECIMAL_LITERAL>"),
    (Kind::Floating, "<FLOATING_POINT_LITERAL>"),
    (Kind::Text, "<STRING_LITERAL>"),
    (Kind::Name, "<ID>"),
    (Kind::Equal, "\"=\""),
    (Kind::NotEqual, "\"<>\""),
    (Kind::Greater, "\">\""),
    (Kind::GreaterOrEqual, "\">=\""),
    (Kind::Less, "\"<\""),
    (Kind::LessOrEqual, "\"<=\""),
    (Kind::Open, "\"(\""),
    (Kind::Comma, "\",\""),
    (Kind::Close, "\")\""),
    (Kind::Minus, "\"-\""),
    (Kind::Plus, "\"+\""),
];

impl Kind {
    pub(crate) fn image(self) -> &'static str {
        IMAGES.iter().find(|(kind, _)| *kind == self).map_or("", |(_, image)| image)
    }
}

/// A piece of the text.
#[derive(Clone, Copy)]
pub(crate) struct Token<'t> {
    pub(crate) kind: Kind,
    /// Where in the text it begins, in bytes.
    pub(crate) start: usize,
    pub(crate) text: &'t str,
}

/// A lazy token stream: the text after a complete expression may be anything.
pub(crate) struct Tokens<'t> {
    text: &'t str,
    rest: &'t str,
    /// The position of the last line break; a line comment needs one.
    last_line_end: usize,
}

impl<'t> Tokens<'t> {
    pub(crate) fn new(text: &'t str) -> Self {
        Self { text, rest: text, last_line_end: text.rfind(['\n', '\r']).unwrap_or_default() }
    }

    pub(crate) fn next(&mut self) -> Result<Token<'t>, ParseError> {
        self.skip_blanks_and_comments();
        let rest = self.rest;
        let start = self.start();
        let fail = |bad: usize| unreadable(self.text, start, start + bad);
        let (kind, length) = match rest.as_bytes() {
            [] => (Kind::End, 0),
            [b'(', ..] => (Kind::Open, 1),
            [b')', ..] => (Kind::Close, 1),
            [b',', ..] => (Kind::Comma, 1),
            [b'+', ..] => (Kind::Plus, 1),
            [b'-', ..] => (Kind::Minus, 1),
            [b'=', ..] => (Kind::Equal, 1),
            [b'<', b'>', ..] => (Kind::NotEqual, 2),
            [b'<', b'=', ..] => (Kind::LessOrEqual, 2),
            [b'<', ..] => (Kind::Less, 1),
            [b'>', b'=', ..] => (Kind::GreaterOrEqual, 2),
            [b'>', ..] => (Kind::Greater, 1),
            [b'\'', ..] => (Kind::Text, quoted_length(rest).ok_or_else(|| fail(rest.len()))?),
            [b'0'..=b'9' | b'.', ..] => number(rest).ok_or_else(|| fail(1))?,
            [b'a'..=b'z' | b'A'..=b'Z' | b'_' | b'$', ..] => word(rest),
            [b'/', b'*', ..] => return Err(fail(rest.len())),
            [b'/', ..] => return Err(fail(1)),
            _ => return Err(fail(0)),
        };
        let (text, rest) = rest.split_at(length);
        self.rest = rest;
        Ok(Token { kind, start, text })
    }

    fn start(&self) -> usize {
        self.text.len() - self.rest.len()
    }

    fn skip_blanks_and_comments(&mut self) {
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r', '\u{c}']);
            let comment = if self.rest.starts_with("--") && self.start() < self.last_line_end {
                self.rest.find(['\n', '\r'])
            } else if let Some(comment) = self.rest.strip_prefix("/*") {
                comment.find("*/").map(|length| length + 4)
            } else {
                None
            };
            let Some(length) = comment else { return };
            self.rest = self.rest.split_at(length).1;
        }
    }
}

/// The length of a string literal, in which two quotes stand for one.
fn quoted_length(rest: &str) -> Option<usize> {
    let (mut longest, mut length) = (None, 1);
    while let Some(quote) = rest.get(length..).and_then(|rest| rest.find('\'')) {
        length += quote + 1;
        longest = Some(length);
        if !rest.get(length..).is_some_and(|rest| rest.starts_with('\'')) {
            break;
        }
        // If no later quote closes the literal, this one did.
        length += 1;
    }
    longest
}

/// An integer has no leading zeros: 007 is three of them.
fn number(rest: &str) -> Option<(Kind, usize)> {
    let digits = |from: usize| rest.bytes().skip(from).take_while(u8::is_ascii_digit).count();
    let byte = |at: usize| rest.as_bytes().get(at).copied();
    let whole = digits(0);
    let point = usize::from(byte(whole) == Some(b'.'));
    let fraction = digits(whole + point) * point;
    if whole + fraction == 0 {
        return None;
    }
    let mantissa = whole + point + fraction;
    let sign = usize::from(matches!(byte(mantissa + 1), Some(b'+' | b'-')));
    let power = if matches!(byte(mantissa), Some(b'e' | b'E')) { digits(mantissa + 1 + sign) } else { 0 };
    Some(match (point, power) {
        (_, 1..) => (Kind::Floating, mantissa + 1 + sign + power),
        (1, _) => (Kind::Floating, mantissa),
        _ if byte(0) == Some(b'0') => (Kind::Integer, 1),
        _ => (Kind::Integer, whole + usize::from(matches!(byte(whole), Some(b'l' | b'L')))),
    })
}

fn word(rest: &str) -> (Kind, usize) {
    let length = rest.bytes().take_while(|byte| byte.is_ascii_alphanumeric() || b"_$".contains(byte)).count();
    let word = rest.get(..length).unwrap_or_default();
    let reserved = IMAGES.iter().find(|(_, image)| image.trim_matches('"').eq_ignore_ascii_case(word));
    (reserved.map_or(Kind::Name, |(kind, _)| *kind), length)
}
