//! Formats parts of expressions for error messages, as Java's `toString` does.

use std::fmt::{Display, Formatter, Result};

use crate::condition::{Condition, Joint, Place, Term};
use crate::value::Value;

impl Display for Term {
    fn fmt(&self, out: &mut Formatter<'_>) -> Result {
        match self {
            Self::Constant(None) => write!(out, "NULL"),
            Self::Constant(Some(Value::Boolean(value))) => write!(out, "{}", if *value { "TRUE" } else { "FALSE" }),
            Self::Constant(Some(Value::Text(text))) => write!(out, "'{}'", text.replace('\'', "''")),
            Self::Constant(Some(value)) => write!(out, "{value}"),
            Self::Property(name) => write!(out, "{name}"),
            Self::Negative(term) => write!(out, "(- {term})"),
            Self::Condition(condition) => write!(out, "{condition}"),
        }
    }
}

impl Display for Condition {
    fn fmt(&self, out: &mut Formatter<'_>) -> Result {
        match self {
            Self::Constant(None) => write!(out, "NULL"),
            Self::Constant(Some(value)) => write!(out, "{}", if *value { "TRUE" } else { "FALSE" }),
            Self::Property(name) => write!(out, "{name}"),
            Self::Not(condition) => write!(out, "(NOT {condition})"),
            Self::Joined(joint, conditions) => {
                (1..conditions.len()).try_for_each(|_| write!(out, "("))?;
                conditions.iter().enumerate().try_for_each(|(index, condition)| match index {
                    0 => write!(out, "{condition}"),
                    _ => write!(out, " {joint} {condition})"),
                })
            }
            Self::Equal(left, right) => write!(out, "({left} == {right})"),
            Self::Ordered(left, relation, right) => write!(out, "({left} {} {right})", relation.symbol),
            Self::Bounded(term, joint, bounds) => {
                let [(low, from), (high, to)] = &**bounds;
                write!(out, "(({term} {} {from}) {joint} ({term} {} {to}))", low.symbol, high.symbol)
            }
            Self::In { property, choices, negated } => {
                write!(out, "{property} {}IN ( {} )", not(*negated), choices.0.join(", "))
            }
            Self::Search { subject, place, negated, .. } => {
                let place = match place {
                    Place::Anywhere => "CONTAINS",
                    Place::Start => "STARTSWITH",
                    Place::End => "ENDSWITH",
                };
                write!(out, "({}{place} {subject})", not(*negated))
            }
        }
    }
}

fn not(negated: bool) -> &'static str {
    if negated { "NOT " } else { "" }
}

impl Display for Joint {
    fn fmt(&self, out: &mut Formatter<'_>) -> Result {
        write!(out, "{}", if *self == Self::And { "&&" } else { "||" })
    }
}

impl<T: Display> Display for Value<T> {
    fn fmt(&self, out: &mut Formatter<'_>) -> Result {
        match self {
            Self::Boolean(value) => write!(out, "{value}"),
            Self::Text(text) => write!(out, "{text}"),
            Self::Int(value) => write!(out, "{value}"),
            Self::Long(value) => write!(out, "{value}"),
            Self::Double(value) if (1e-3..1e7).contains(&value.abs()) => write!(out, "{value:?}"),
            Self::Double(value) => {
                let text = format!("{value:e}");
                let (digits, power) = text.split_once('e').unwrap_or((&text, "0"));
                write!(out, "{digits}{}E{power}", if digits.contains('.') { "" } else { ".0" })
            }
        }
    }
}
