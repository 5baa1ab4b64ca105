//! Builds conditions from parsed terms, and rejects operations that can never be evaluated
//! (`ComparisonExpression.java`, `ConstantExpression.java`, `SelectorParser#asBooleanExpression`).

use std::fmt::Arguments;

use crate::condition::{Choices, Condition, Joint, Relation, Term};
use crate::number::{floating, integer};
use crate::refusal::ParseError;
use crate::value::{EvaluationError, Value};

/// Java rejects an operation as soon as it has read it, so the first error wins. It is kept here while parsing
/// continues.
#[derive(Default)]
pub(crate) struct Checks {
    pub(crate) refused: Option<ParseError>,
}

const RUNTIME: &str = "java.lang.RuntimeException";
const FORMAT: &str = "java.lang.NumberFormatException";

impl Checks {
    fn refuse(&mut self, exception: &str, message: Arguments<'_>) {
        self.refused.get_or_insert_with(|| ParseError::new(format_args!("{exception}: {message}")));
    }

    /// Converts a term where a condition is required.
    pub(crate) fn condition(&mut self, term: Term) -> Condition {
        match term {
            Term::Condition(condition) => return *condition,
            Term::Property(name) => return Condition::Property(name),
            Term::Constant(None) => {}
            Term::Constant(Some(Value::Boolean(value))) => return Condition::Constant(Some(value)),
            _ => {
                let exception = "org.apache.rocketmq.filter.parser.ParseException";
                self.refuse(exception, format_args!("Expression will not result in a boolean value: {term}"));
            }
        }
        Condition::Constant(None)
    }

    pub(crate) fn negated(&mut self, term: Term) -> Term {
        Condition::Not(Box::new(self.condition(term))).into()
    }

    /// `a AND b AND c` is one condition of three parts.
    pub(crate) fn joined(&mut self, left: Term, joint: Joint, right: Term) -> Term {
        let mut left = self.condition(left);
        let right = self.condition(right);
        if let Condition::Joined(other, conditions) = &mut left
            && *other == joint
        {
            conditions.push(right);
            return left.into();
        }
        Condition::Joined(joint, vec![left, right]).into()
    }

    pub(crate) fn equal(&mut self, left: Term, right: Term) -> Term {
        for term in [&left, &right] {
            if matches!(term, Term::Constant(None)) {
                self.refuse(RUNTIME, format_args!("'{term}' cannot be compared."));
            }
        }
        if let (Term::Constant(Some(Value::Boolean(_))), Term::Constant(Some(other))) = (&left, &right)
            && !matches!(other, Value::Boolean(_))
        {
            self.refuse(RUNTIME, format_args!("'{left}' cannot be compared with '{right}'"));
        }
        Condition::Equal(left, right).into()
    }

    pub(crate) fn ordered(&mut self, left: Term, relation: &'static Relation, right: Term) -> Term {
        self.check_ordered([&left, &right]);
        Condition::Ordered(left, relation, right).into()
    }

    pub(crate) fn bounded(&mut self, term: Term, negated: bool, low: Term, high: Term) -> Term {
        if let (false, Term::Constant(low), Term::Constant(high)) = (negated, &low, &high) {
            self.check_bounds(low.as_ref().map(Value::borrowed), high.as_ref().map(Value::borrowed));
        }
        self.check_ordered([&term, &low, &term, &high]);
        let (joint, [from, to]) = if negated {
            (Joint::Or, [Relation::LESS, Relation::GREATER])
        } else {
            (Joint::And, [Relation::GREATER_OR_EQUAL, Relation::LESS_OR_EQUAL])
        };
        Condition::Bounded(term, joint, Box::new([(from, low), (to, high)])).into()
    }

    pub(crate) fn choice(&mut self, term: Term, negated: bool, texts: Vec<Box<str>>) -> Term {
        let Term::Property(property) = term else {
            self.refuse(RUNTIME, format_args!("Expected a property for In expression, got: {term}"));
            return Condition::Constant(None).into();
        };
        Condition::In { property, choices: Choices::new(texts), negated }.into()
    }

    /// Only numbers have an order, and properties and signed terms, which may be numbers.
    fn check_ordered<const N: usize>(&mut self, terms: [&Term; N]) {
        for term in terms {
            if !matches!(
                term,
                Term::Property(_)
                    | Term::Negative(_)
                    | Term::Constant(Some(Value::Int(_) | Value::Long(_) | Value::Double(_)))
            ) {
                self.refuse(RUNTIME, format_args!("Value '{term}' cannot be compared."));
            }
        }
    }

    fn check_bounds(&mut self, low: Option<Value<&str>>, high: Option<Value<&str>>) {
        let (Some(low), Some(high)) = (low, high) else {
            return self.refuse(RUNTIME, format_args!("Illegal values of between, values can not be null!"));
        };
        match high.compared(low) {
            Ok(order) if order.is_ge() => {}
            Ok(_) => self.refuse(
                RUNTIME,
                format_args!(
                    "Illegal values of between, left value({low}) must less than or equal to right value({high})"
                ),
            ),
            Err(EvaluationError::NotANumber(""))
                if matches!((low, high), (Value::Double(_), _) | (_, Value::Double(_))) =>
            {
                self.refuse(RUNTIME, format_args!("{FORMAT}: empty String"));
            }
            Err(EvaluationError::NotANumber(text)) => {
                self.refuse(RUNTIME, format_args!("{FORMAT}: For input string: \"{text}\""));
            }
            Err(EvaluationError::BooleanWithText) => self.refuse(
                "java.lang.ClassCastException",
                format_args!(
                    "class java.lang.Boolean cannot be cast to class java.lang.String \
                     (java.lang.Boolean and java.lang.String are in module java.base of loader 'bootstrap')"
                ),
            ),
        }
    }

    pub(crate) fn integer(&mut self, text: &str) -> Term {
        let digits = text.trim_end_matches(['l', 'L']);
        let value = integer(digits);
        if value.is_none() {
            self.refuse(FORMAT, format_args!("For input string: \"{digits}\""));
        }
        Term::Constant(value.map(|value| i32::try_from(value).map_or(Value::Long(value), Value::Int)))
    }

    /// Java's check rejects zero.
    pub(crate) fn floating(&mut self, text: &str) -> Term {
        let value = floating(text).unwrap_or_default();
        if value > f64::MAX {
            self.refuse(RUNTIME, format_args!("{text} is greater than 1.7976931348623157E308"));
        } else if value == 0.0 {
            self.refuse(RUNTIME, format_args!("{text} is less than 4.9E-324"));
        }
        Term::Constant(Some(Value::Double(value)))
    }
}
