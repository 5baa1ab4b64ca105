//! The reading side of the dialect.
//!
//! The generic functions here are compiled again for each of the hundreds of types that are read. So each of them calls only the
//! visitor's method that fits the type's hint, and leaves all other work to functions that are not generic.

use std::borrow::Cow;
use std::marker::PhantomData;

use serde::de::{self, DeserializeOwned, DeserializeSeed, Error as _, Expected, Unexpected, Visitor};

use super::scan::ScanError;
use super::tokens::{Token, Tokens, is_number};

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
    #[error("unexpected JSON in line {line}: {}", crate::excerpt(what))]
    Shape {
        /// Line, from 1.
        line: usize,
        /// What was expected and found.
        what: String,
    },
    /// A request has more than [`MAX_REQUEST_ELEMENTS`].
    #[error("the request has more than {MAX_REQUEST_ELEMENTS} elements in its lists and maps; split it")]
    TooManyElements,
}

/// Entries of all lists and maps in one request. An entry of three bytes can take hundreds once it is read.
pub const MAX_REQUEST_ELEMENTS: usize = 500_000;

/// Reads a body or a file, tolerating what fastjson writes and reads: integer and object map keys without quotes,
/// numbers and booleans in quotes, numbers where text is expected, null for a member with a default; comments, single
/// quotes, a byte-order mark, extra or missing commas. Of duplicate members the last one wins. Nesting is bounded.
///
/// # Errors
/// [`JsonError`], with the line.
pub fn from_slice<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, JsonError> {
    Budget { elements: usize::MAX }.read(bytes)
}

/// As [`from_slice`], for a text that a client has sent. It stops reading at [`MAX_REQUEST_ELEMENTS`].
///
/// # Errors
/// [`JsonError`].
pub fn from_request<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, JsonError> {
    Budget::of_request().read(bytes)
}

/// The elements that the texts of one request may still have.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Budget {
    elements: usize,
}

impl Budget {
    pub(crate) fn of_request() -> Self {
        Self { elements: MAX_REQUEST_ELEMENTS }
    }

    pub(crate) fn take_one(&mut self) -> Result<(), JsonError> {
        self.elements = self.elements.checked_sub(1).ok_or(JsonError::TooManyElements)?;
        Ok(())
    }

    pub(crate) fn read<T: DeserializeOwned>(&mut self, bytes: &[u8]) -> Result<T, JsonError> {
        // Nearly every text fits as it stands. This also keeps the nulls of a type that can hold them.
        let mut reader = Reader::of_all_members(bytes, *self)?;
        if let Ok(value) = reader.value(PhantomData)
            && reader.tokens.end().is_ok()
        {
            *self = reader.budget;
            return Ok(value);
        }
        if reader.is_over_budget {
            return Err(JsonError::TooManyElements);
        }
        // A null member now leaves the default, which is what Java's setters amount to for every type used here.
        let mut reader = Reader::of_effective_members(bytes, *self)?;
        let value = reader.value(PhantomData).map_err(|misfit| reader.error_of(bytes, misfit))?;
        *self = reader.budget;
        Ok(value)
    }
}

impl JsonError {
    fn syntax(bytes: &[u8], ScanError { at, what }: ScanError) -> Self {
        Self::Syntax { at, line: line_of(bytes, at), what }
    }

    fn shape(bytes: &[u8], Misfit(cause): Misfit) -> Self {
        Self::Shape { line: line_of(bytes, cause.at.unwrap_or_default()), what: cause.what }
    }
}

fn line_of(bytes: &[u8], at: usize) -> usize {
    1 + bytes.iter().take(at).filter(|byte| **byte == b'\n').count()
}

/// Checks the syntax of the whole text, and returns the sorted positions of the members that have no effect.
fn overruled_members(bytes: &[u8]) -> Result<Vec<usize>, ScanError> {
    let (mut tokens, mut overruled) = (Tokens::new(bytes)?, Vec::new());
    tokens.skip(&mut overruled)?;
    tokens.end()?;
    overruled.sort_unstable();
    Ok(overruled)
}

/// Why a value is not of the type it should be. Boxed, because every step of every type returns it.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.what)]
struct Misfit(Box<Cause>);

#[derive(Debug)]
struct Cause {
    /// Where the innermost invalid value begins.
    at: Option<usize>,
    what: String,
}

impl Misfit {
    fn within(mut self, at: usize) -> Self {
        self.0.at.get_or_insert(at);
        self
    }

    fn unexpected(token: &Token<'_>, expected: &dyn Expected) -> Self {
        let found = match token {
            Token::Null => Unexpected::Other("null"),
            Token::Bool(value) => Unexpected::Bool(*value),
            Token::Number(_) => Unexpected::Other("number"),
            Token::Text(text) => Unexpected::Str(text),
            Token::List => Unexpected::Seq,
            Token::Object => Unexpected::Map,
        };
        Self::invalid_type(found, expected)
    }
}

impl de::Error for Misfit {
    fn custom<T: std::fmt::Display>(message: T) -> Self {
        Self(Box::new(Cause { at: None, what: message.to_string() }))
    }
}

impl From<ScanError> for Misfit {
    fn from(error: ScanError) -> Self {
        Self::custom(error.what).within(error.at)
    }
}

enum Number {
    Signed(i64),
    Unsigned(u64),
    Float(f64),
}

impl Number {
    fn parse(text: &str) -> Result<Self, Misfit> {
        if let Ok(value) = text.parse() {
            return Ok(Self::Signed(value));
        }
        if let Ok(value) = text.parse() {
            return Ok(Self::Unsigned(value));
        }
        match text.parse::<f64>() {
            // An integer written as 4.0; below 2^53 the conversion is exact.
            Ok(value) if value.fract() == 0.0 && value.abs() < 9.0e15 => Ok(Self::Signed(value as i64)),
            Ok(value) if is_number(text) => Ok(Self::Float(value)),
            _ => Err(Misfit::custom(format_args!("expected a number, found {text:?}"))),
        }
    }

    fn visit<'de, V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        match self {
            Self::Signed(value) => visitor.visit_i64(value),
            Self::Unsigned(value) => visitor.visit_u64(value),
            Self::Float(value) => visitor.visit_f64(value),
        }
    }
}

struct Reader<'a> {
    tokens: Tokens<'a>,
    /// The name of a member or variant, which is read like a quoted value before the next token.
    name: Option<Cow<'a, str>>,
    /// The sorted positions of the members to pass over.
    overruled: Vec<usize>,
    budget: Budget,
    is_over_budget: bool,
}

impl<'a> Reader<'a> {
    fn of_all_members(bytes: &'a [u8], budget: Budget) -> Result<Self, JsonError> {
        let tokens = Tokens::new(bytes).map_err(|error| JsonError::syntax(bytes, error))?;
        Ok(Self { tokens, name: None, overruled: Vec::new(), budget, is_over_budget: false })
    }

    fn of_effective_members(bytes: &'a [u8], budget: Budget) -> Result<Self, JsonError> {
        let overruled = overruled_members(bytes).map_err(|error| JsonError::syntax(bytes, error))?;
        Ok(Self { overruled, ..Self::of_all_members(bytes, budget)? })
    }

    fn error_of(&self, bytes: &[u8], misfit: Misfit) -> JsonError {
        if self.is_over_budget { JsonError::TooManyElements } else { JsonError::shape(bytes, misfit) }
    }

    fn count_element(&mut self) -> Result<(), Misfit> {
        self.budget.take_one().inspect_err(|_| self.is_over_budget = true).map_err(Misfit::custom)
    }

    fn token(&mut self) -> Result<Token<'a>, Misfit> {
        match self.name.take() {
            Some(name) => Ok(Token::Text(name)),
            None => Ok(self.tokens.token()?),
        }
    }

    fn skip(&mut self) -> Result<(), Misfit> {
        if self.name.take().is_none() {
            self.tokens.skip(&mut Vec::new())?;
        }
        Ok(())
    }

    fn takes_null(&mut self) -> Result<bool, Misfit> {
        if self.name.is_some() || !self.tokens.is_null_next() {
            return Ok(false);
        }
        self.tokens.token()?;
        Ok(true)
    }

    fn number(&mut self, expected: &dyn Expected) -> Result<Number, Misfit> {
        match self.token()? {
            Token::Number(text) => Number::parse(text),
            Token::Text(text) => Number::parse(&text),
            other => Err(Misfit::unexpected(&other, expected)),
        }
    }

    fn boolean(&mut self, expected: &dyn Expected) -> Result<bool, Misfit> {
        match self.token()? {
            Token::Bool(value) => Ok(value),
            Token::Text(text) => Ok(text.eq_ignore_ascii_case("true")),
            other => Err(Misfit::unexpected(&other, expected)),
        }
    }

    fn text(&mut self, expected: &dyn Expected) -> Result<Cow<'a, str>, Misfit> {
        match self.token()? {
            Token::Text(text) => Ok(text),
            Token::Number(text) => Ok(text.into()),
            Token::Bool(value) => Ok(if value { "true" } else { "false" }.into()),
            other => Err(Misfit::unexpected(&other, expected)),
        }
    }

    fn open(&mut self, bracket: u8, expected: &dyn Expected) -> Result<(), Misfit> {
        match (self.token()?, bracket) {
            (Token::List, b'[') | (Token::Object, b'{') => Ok(()),
            (Token::List, b'{') if self.tokens.reopen_as_object() => Ok(()),
            (other, _) => Err(Misfit::unexpected(&other, expected)),
        }
    }

    fn close(&mut self, bracket: u8) -> Result<(), Misfit> {
        if self.tokens.has_more(bracket) {
            return Err(Misfit::custom("more elements than expected"));
        }
        Ok(self.tokens.close(bracket)?)
    }

    /// Moves to the name of the next member that has an effect, and returns whether there is one.
    fn next_member(&mut self) -> Result<bool, Misfit> {
        while self.tokens.has_more(b'}') {
            let at = self.tokens.position();
            let name = self.tokens.name()?;
            if self.overruled.binary_search(&at).is_err() {
                self.name = Some(name);
                return Ok(true);
            }
            self.skip()?;
        }
        Ok(false)
    }

    /// Moves to the name of a variant. Returns whether that is the only member of an object, and not a text.
    fn open_variant(&mut self, expected: &dyn Expected) -> Result<bool, Misfit> {
        match self.token()? {
            Token::Text(name) => {
                self.name = Some(name);
                Ok(false)
            }
            Token::Object if self.next_member()? => Ok(true),
            other => Err(Misfit::unexpected(&other, expected)),
        }
    }

    /// Reads the next value, and adds its position to any error.
    fn value<S: DeserializeSeed<'a>>(&mut self, seed: S) -> Result<S::Value, Misfit> {
        let at = self.tokens.position();
        match seed.deserialize(self) {
            Err(misfit) => Err(misfit.within(at)),
            value => value,
        }
    }

    fn elements<V: Visitor<'a>>(&mut self, visitor: V) -> Result<V::Value, Misfit> {
        let value = visitor.visit_seq(&mut *self)?;
        self.close(b']')?;
        Ok(value)
    }

    fn members<V: Visitor<'a>>(&mut self, visitor: V) -> Result<V::Value, Misfit> {
        let value = visitor.visit_map(&mut *self)?;
        self.close(b'}')?;
        Ok(value)
    }
}

/// Gives several of serde's hints the meaning of one.
macro_rules! same_as {
    ($target:ident: $($method:ident($($argument:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $(_: $argument,)* visitor: V) -> Result<V::Value, Misfit> {
            self.$target(visitor)
        }
    )*};
}

type Names = &'static [&'static str];

impl<'de> de::Deserializer<'de> for &mut Reader<'de> {
    type Error = Misfit;

    same_as!(deserialize_i64: deserialize_i8() deserialize_i16() deserialize_i32() deserialize_i128() deserialize_u8()
        deserialize_u16() deserialize_u32() deserialize_u64() deserialize_u128() deserialize_f32() deserialize_f64());
    same_as!(deserialize_str: deserialize_string() deserialize_char() deserialize_identifier());
    same_as!(deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&'static str, usize));
    same_as!(deserialize_any: deserialize_bytes() deserialize_byte_buf() deserialize_unit()
        deserialize_unit_struct(&'static str));

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        match self.token()? {
            Token::Null => visitor.visit_unit(),
            Token::Bool(value) => visitor.visit_bool(value),
            Token::Number(text) => Number::parse(text)?.visit(visitor),
            Token::Text(text) => visitor.visit_str(&text),
            Token::List => self.elements(visitor),
            Token::Object => self.members(visitor),
        }
    }

    fn deserialize_i64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.number(&visitor)?.visit(visitor)
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        let value = self.boolean(&visitor)?;
        visitor.visit_bool(value)
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        let text = self.text(&visitor)?;
        visitor.visit_str(&text)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.open(b'[', &visitor)?;
        self.elements(visitor)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.open(b'{', &visitor)?;
        self.members(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(self, _: &'static str, _: Names, visitor: V) -> Result<V::Value, Misfit> {
        self.open(b'{', &visitor)?;
        let value = visitor.visit_map(Fields(self))?;
        self.close(b'}')?;
        Ok(value)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        if self.takes_null()? { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, Misfit> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &'static str, _: Names, visitor: V) -> Result<V::Value, Misfit> {
        let has_value = self.open_variant(&visitor)?;
        let value = visitor.visit_enum(Variant { reader: self, has_value })?;
        if has_value {
            self.close(b'}')?;
        }
        Ok(value)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Misfit> {
        self.skip()?;
        visitor.visit_unit()
    }
}

impl<'de> de::SeqAccess<'de> for Reader<'de> {
    type Error = Misfit;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Misfit> {
        if !self.tokens.has_more(b']') {
            return Ok(None);
        }
        self.count_element()?;
        self.value(seed).map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Reader<'de> {
    type Error = Misfit;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Misfit> {
        if !self.next_member()? {
            return Ok(None);
        }
        self.count_element()?;
        self.value(seed).map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Misfit> {
        self.value(seed)
    }
}

/// The members of a struct. Unlike the entries of a map, they take no more memory however many there are.
struct Fields<'r, 'de>(&'r mut Reader<'de>);

impl<'de> de::MapAccess<'de> for Fields<'_, 'de> {
    type Error = Misfit;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Misfit> {
        if self.0.next_member()? { Ok(Some(self.0.value(seed)?)) } else { Ok(None) }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Misfit> {
        self.0.value(seed)
    }
}

/// A variant of an enum: `"name"` or `{"name": value}`.
struct Variant<'r, 'de> {
    reader: &'r mut Reader<'de>,
    has_value: bool,
}

impl<'r, 'de> Variant<'r, 'de> {
    fn content(self) -> Result<&'r mut Reader<'de>, Misfit> {
        if !self.has_value {
            return Err(Misfit::invalid_type(Unexpected::UnitVariant, &"a variant with a value"));
        }
        Ok(self.reader)
    }
}

impl<'de> de::EnumAccess<'de> for Variant<'_, 'de> {
    type Error = Misfit;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Misfit> {
        Ok((self.reader.value(seed)?, self))
    }
}

impl<'de> de::VariantAccess<'de> for Variant<'_, 'de> {
    type Error = Misfit;

    fn unit_variant(self) -> Result<(), Misfit> {
        if self.has_value && !self.reader.takes_null()? {
            return Err(Misfit::invalid_type(Unexpected::NewtypeVariant, &"a variant without a value"));
        }
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Misfit> {
        self.content()?.value(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Misfit> {
        de::Deserializer::deserialize_seq(self.content()?, visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Misfit> {
        de::Deserializer::deserialize_struct(self.content()?, "", fields, visitor)
    }
}
