//! The reading side of the dialect: plain JSON first, and only when that fails a tolerant parse into a small tree.

use std::borrow::Cow;

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, IntoDeserializer, Visitor};

use super::scan::{MAX_DEPTH, ScanError, Scanner};

/// A text that is neither JSON nor fastjson's dialect, or does not fit the type it should have.
#[derive(Debug, thiserror::Error)]
pub enum JsonError {
    /// The text is malformed, even by fastjson's standards.
    #[error("malformed JSON in line {line}, at byte {at}: {what}")]
    Syntax {
        /// Byte position.
        at: usize,
        /// Line, from 1.
        line: usize,
        /// What was expected or found.
        what: &'static str,
    },
    /// The text is well-formed but has an unexpected structure.
    #[error("unexpected JSON in line {line}: {what}")]
    Shape {
        /// Line, from 1.
        line: usize,
        /// What was expected and found.
        what: String,
    },
}

/// Reads a body or a file, tolerating what fastjson writes and reads: integer and object map keys without quotes,
/// numbers and booleans in quotes, numbers where text is expected, null for a member with a default; comments, single
/// quotes, a byte-order mark, extra or missing commas. Of duplicate members the last one wins. Nesting is bounded.
///
/// # Errors
/// [`JsonError`], with the line.
pub fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, JsonError> {
    if let Ok(value) = serde_json::from_slice(bytes) {
        return Ok(value);
    }
    let line_of = |at: usize| 1 + bytes.iter().take(at).filter(|byte| **byte == b'\n').count();
    let node = parse(bytes).map_err(|ScanError { at, what }| JsonError::Syntax { at, line: line_of(at), what })?;
    T::deserialize(node).map_err(|Misfit { at, what }| JsonError::Shape { line: line_of(at.unwrap_or_default()), what })
}

/// Why a value is not of the type it should be.
#[derive(Debug, thiserror::Error)]
#[error("{what}")]
struct Misfit {
    /// Where the innermost invalid value begins.
    at: Option<usize>,
    what: String,
}

impl de::Error for Misfit {
    fn custom<T: std::fmt::Display>(message: T) -> Self {
        Self { at: None, what: message.to_string() }
    }
}

/// A tolerantly parsed value and where it begins.
#[derive(Debug)]
struct Node<'a> {
    at: usize,
    value: Value<'a>,
}

#[derive(Debug)]
enum Value<'a> {
    Null,
    Bool(bool),
    Number(Cow<'a, str>),
    Text(Cow<'a, str>),
    List(Vec<Node<'a>>),
    Object(Vec<(Cow<'a, str>, Node<'a>)>),
}

fn parse(bytes: &[u8]) -> Result<Node<'_>, ScanError> {
    // A file whose end was not written may have zeros there.
    let written = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let mut scanner = Scanner::tolerant(bytes.get(..written).unwrap_or_default())?;
    let node = parse_node(&mut scanner, MAX_DEPTH)?;
    scanner.eat(b',');
    scanner.end()?;
    Ok(node)
}

fn parse_node<'a>(scanner: &mut Scanner<'a>, depth: usize) -> Result<Node<'a>, ScanError> {
    let next = scanner.peek();
    let at = scanner.at();
    let deeper = || depth.checked_sub(1).ok_or(ScanError { at, what: "nested too deeply" });
    let value = match next {
        Some(quote @ (b'"' | b'\'')) => Value::Text(scanner.quoted(quote)?),
        Some(b'{') => parse_object(scanner, deeper()?)?,
        Some(b'[') => parse_list(scanner, deeper()?)?,
        _ => match scanner.scalar()? {
            "null" => Value::Null,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            number if is_number(number) => Value::Number(number.into()),
            _ => return Err(ScanError { at, what: "expected a value" }),
        },
    };
    Ok(Node { at, value })
}

/// Rust's own parser also takes `inf` and `nan`.
fn is_number(text: &str) -> bool {
    let known = |byte: u8| matches!(byte, b'0'..=b'9' | b'+' | b'-' | b'.' | b'e' | b'E');
    text.bytes().all(known) && text.parse::<f64>().is_ok()
}

fn parse_list<'a>(scanner: &mut Scanner<'a>, depth: usize) -> Result<Value<'a>, ScanError> {
    scanner.expect(b'[')?;
    let mut items = Vec::new();
    while !scanner.eat(b']') {
        items.push(parse_node(scanner, depth)?);
        while scanner.eat(b',') {}
    }
    Ok(Value::List(items))
}

fn parse_object<'a>(scanner: &mut Scanner<'a>, depth: usize) -> Result<Value<'a>, ScanError> {
    /// No struct has more members. Maps may, and handle duplicate keys themselves.
    const MOST_MEMBERS: usize = 32;
    scanner.expect(b'{')?;
    let mut members: Vec<(Cow<'a, str>, Node<'a>)> = Vec::new();
    while !scanner.eat(b'}') {
        let key = match scanner.peek() {
            Some(quote @ (b'"' | b'\'')) => scanner.quoted(quote)?,
            Some(b'{') => match scanner.value()? {
                super::scan::Token::Raw(object) => Cow::Borrowed(object),
                super::scan::Token::String(text) => text,
            },
            _ => Cow::Borrowed(scanner.scalar()?),
        };
        scanner.expect(b':')?;
        let node = parse_node(scanner, depth)?;
        while scanner.eat(b',') {}
        // A null member leaves the default, which is what Java's setters amount to for every type used here.
        if matches!(node.value, Value::Null) {
            continue;
        }
        match members.iter_mut().take(MOST_MEMBERS).find(|(known, _)| *known == key) {
            Some((_, earlier)) => *earlier = node,
            None => members.push((key, node)),
        }
    }
    Ok(Value::Object(members))
}

impl<'de> IntoDeserializer<'de, Misfit> for Node<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

fn visit_number<'de, V: Visitor<'de>>(text: &str, visitor: V) -> Result<V::Value, Misfit> {
    if let Ok(value) = text.parse::<i64>() {
        return visitor.visit_i64(value);
    }
    if let Ok(value) = text.parse::<u64>() {
        return visitor.visit_u64(value);
    }
    match text.parse::<f64>() {
        // An integer written as 4.0; below 2^53 the conversion is exact.
        Ok(value) if value.fract() == 0.0 && value.abs() < 9.0e15 => visitor.visit_i64(value as i64),
        Ok(value) if is_number(text) => visitor.visit_f64(value),
        _ => Err(de::Error::custom(format_args!("expected a number, found {text:?}"))),
    }
}

impl<'de> Node<'de> {
    /// Passes the value to the visitor, as is or converted by `adapted`, and adds its position to any error.
    fn visit<V: Visitor<'de>>(
        self,
        visitor: V,
        adapted: impl FnOnce(Value<'de>) -> Value<'de>,
    ) -> Result<V::Value, Misfit> {
        let visited = match adapted(self.value) {
            Value::Null => visitor.visit_unit(),
            Value::Bool(value) => visitor.visit_bool(value),
            Value::Number(text) => visit_number(&text, visitor),
            Value::Text(text) => visitor.visit_string(text.into_owned()),
            Value::List(items) => visitor.visit_seq(SeqDeserializer::new(items.into_iter())),
            Value::Object(members) => {
                visitor.visit_map(MapDeserializer::new(members.into_iter().map(|(key, node)| (MapKey(key), node))))
            }
        };
        visited.map_err(|misfit| Misfit { at: misfit.at.or(Some(self.at)), ..misfit })
    }
}

/// Deserializes a number from a number or a quoted one.
macro_rules! deserialize_numbers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
            self.visit(visitor, |value| match value {
                Value::Text(text) => Value::Number(text),
                other => other,
            })
        }
    )*};
}

impl<'de> de::Deserializer<'de> for Node<'de> {
    type Error = Misfit;

    deserialize_numbers!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_u8 deserialize_u16
        deserialize_u32 deserialize_u64 deserialize_f32 deserialize_f64);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.visit(visitor, |value| value)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.visit(visitor, |value| match value {
            Value::Text(text) => Value::Bool(text.eq_ignore_ascii_case("true")),
            other => other,
        })
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.visit(visitor, |value| match value {
            Value::Number(text) => Value::Text(text),
            Value::Bool(value) => Value::Text(if value { "true" } else { "false" }.into()),
            other => other,
        })
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        match self.value {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _name: &'static str, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_newtype_struct(self)
    }

    serde::forward_to_deserialize_any! {
        char bytes byte_buf unit unit_struct seq tuple tuple_struct map struct enum identifier ignored_any i128 u128
    }
}

/// A map key: text that may stand for a number.
struct MapKey<'a>(Cow<'a, str>);

impl<'de> IntoDeserializer<'de, Misfit> for MapKey<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

macro_rules! deserialize_number_keys {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
            visit_number(&self.0, visitor)
        }
    )*};
}

impl<'de> de::Deserializer<'de> for MapKey<'de> {
    type Error = Misfit;

    deserialize_number_keys!(deserialize_i32 deserialize_i64 deserialize_u32 deserialize_u64);

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_str(&self.0)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _name: &'static str, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_newtype_struct(self)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 u8 u16 f32 f64 char str string bytes byte_buf option unit unit_struct seq tuple tuple_struct map struct enum
        identifier ignored_any i128 u128
    }
}
