//! Values and how two of them compare (`ComparisonExpression#__compare`).

use std::cmp::Ordering;

use crate::number::{floating, integer};

/// The value of a subexpression. A property is always a string; the other kinds come from the expression.
#[derive(Clone, Copy)]
pub(crate) enum Value<T> {
    Boolean(bool),
    Text(T),
    /// An integer that a Java `int` holds. Texts that are compared with it must fit in one, too.
    Int(i32),
    Long(i64),
    Double(f64),
}

/// Two values that cannot be compared. Apache's broker logs it and does not deliver the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EvaluationError<'a> {
    /// A string is not a number of the kind that it is compared with: an integer of 32 or of 64 bits, or any number.
    #[error("{0:?} is no number of the kind that it is compared with")]
    NotANumber(&'a str),
    /// A condition or `TRUE` or `FALSE` is compared with a text, which Java can do the other way round only.
    #[error("a truth value on the left cannot be compared with a text on the right")]
    BooleanWithText,
}

impl Value<Box<str>> {
    pub(crate) fn borrowed(&self) -> Value<&str> {
        match self {
            Self::Boolean(value) => Value::Boolean(*value),
            Self::Text(value) => Value::Text(value),
            Self::Int(value) => Value::Int(*value),
            Self::Long(value) => Value::Long(*value),
            Self::Double(value) => Value::Double(*value),
        }
    }
}

impl<'a> Value<&'a str> {
    /// The order of two values. Strings compare as in Java; [`Self::ordered`] parses them as numbers instead.
    pub(crate) fn compared(self, other: Self) -> Result<Ordering, EvaluationError<'a>> {
        Ok(match (self, other) {
            (Self::Text(left), Self::Text(right)) if left == right => Ordering::Equal,
            (Self::Text(left), Self::Text(right)) => left.encode_utf16().cmp(right.encode_utf16()),
            (Self::Boolean(left), Self::Boolean(right)) => left.cmp(&right),
            (Self::Text(left), Self::Boolean(right)) => left.eq_ignore_ascii_case("true").cmp(&right),
            (Self::Boolean(_), Self::Text(_)) => return Err(EvaluationError::BooleanWithText),
            (Self::Boolean(_), _) | (_, Self::Boolean(_)) => Ordering::Less,
            (Self::Text(left), right) => right.read(left)?.compared(right)?,
            (left, Self::Text(right)) => left.compared(left.read(right)?)?,
            (left, right) => match (left.integer(), right.integer()) {
                (Some(left), Some(right)) => left.cmp(&right),
                _ => left.double().total_cmp(&right.double()),
            },
        })
    }

    /// The order for `>`, `>=`, `<` and `<=`: two texts must be numbers (`ComparisonExpression#evaluate`).
    pub(crate) fn ordered(self, other: Self) -> Result<Ordering, EvaluationError<'a>> {
        match (self, other) {
            (Self::Text(left), Self::Text(right)) => {
                let number = Value::Double(0.0);
                number.read(left)?.compared(number.read(right)?)
            }
            _ => self.compared(other),
        }
    }

    /// `-` of a number (`UnaryExpression#negate`).
    pub(crate) fn negative(self) -> Option<Self> {
        match self {
            Self::Int(value) => Some(Self::Int(-value)),
            Self::Long(value) => Some(Self::Long(-value)),
            Self::Double(value) => Some(Self::Double(-value)),
            Self::Boolean(_) | Self::Text(_) => None,
        }
    }

    /// Parses a string as a number of this value's kind.
    fn read(self, text: &'a str) -> Result<Self, EvaluationError<'a>> {
        // Java's Double.valueOf trims whitespace; the others do not.
        let text = if matches!(self, Self::Double(_)) { text.trim_matches(|character| character <= ' ') } else { text };
        let number = match self {
            Self::Int(_) => integer(text).and_then(|value| value.try_into().ok()).map(Self::Int),
            Self::Long(_) => integer(text).map(Self::Long),
            _ => floating(text).map(Self::Double),
        };
        number.ok_or(EvaluationError::NotANumber(text))
    }

    fn integer(self) -> Option<i64> {
        match self {
            Self::Int(value) => Some(value.into()),
            Self::Long(value) => Some(value),
            _ => None,
        }
    }

    fn double(self) -> f64 {
        match self {
            Self::Double(value) => value,
            other => other.integer().unwrap_or_default() as f64,
        }
    }
}
