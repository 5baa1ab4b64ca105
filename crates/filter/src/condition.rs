//! Parsed expressions and their evaluation against a message. A result of `None` is SQL's unknown, Java's `null`.

use std::cmp::Ordering;

use crate::value::{EvaluationError, Value};

/// An expression with any value (`Expression.java`).
pub(crate) enum Term {
    /// `NULL` is `None`.
    Constant(Option<Value<Box<str>>>),
    Property(Box<str>),
    Negative(Box<Term>),
    Condition(Box<Condition>),
}

/// An expression that is true or false (`BooleanExpression.java`).
pub(crate) enum Condition {
    Constant(Option<bool>),
    /// A property alone: never true, as its value is a text (`UnaryExpression#createBooleanCast`).
    Property(Box<str>),
    Not(Box<Condition>),
    Joined(Joint, Vec<Condition>),
    /// `=`, and `IS NULL` as equality with `NULL`.
    Equal(Term, Term),
    Ordered(Term, &'static Relation, Term),
    /// `BETWEEN` and `NOT BETWEEN`: the value has a relation to each bound.
    Bounded(Term, Joint, Box<[(&'static Relation, Term); 2]>),
    In {
        property: Box<str>,
        choices: Choices,
        negated: bool,
    },
    Search {
        subject: Term,
        place: Place,
        text: Box<str>,
        negated: bool,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Joint {
    And,
    Or,
}

/// An ordering relation between two values.
pub(crate) struct Relation {
    pub(crate) symbol: &'static str,
    accepts: fn(Ordering) -> bool,
}

impl Relation {
    pub(crate) const GREATER: &'static Self = &Self { symbol: ">", accepts: Ordering::is_gt };
    pub(crate) const GREATER_OR_EQUAL: &'static Self = &Self { symbol: ">=", accepts: Ordering::is_ge };
    pub(crate) const LESS: &'static Self = &Self { symbol: "<", accepts: Ordering::is_lt };
    pub(crate) const LESS_OR_EQUAL: &'static Self = &Self { symbol: "<=", accepts: Ordering::is_le };
}

/// Where a substring must occur.
#[derive(Clone, Copy)]
pub(crate) enum Place {
    Anywhere,
    Start,
    End,
}

/// The texts of `IN`: sorted when there are many.
pub(crate) struct Choices(pub(crate) Vec<Box<str>>);

impl Choices {
    /// From this many on, `UnaryExpression#createInExpression` uses a set.
    const MANY: usize = 5;

    pub(crate) fn new(mut texts: Vec<Box<str>>) -> Self {
        if texts.len() >= Self::MANY {
            texts.sort_unstable();
        }
        Self(texts)
    }

    fn contain(&self, text: &str) -> bool {
        if self.0.len() < Self::MANY {
            return self.0.iter().any(|choice| **choice == *text);
        }
        self.0.binary_search_by(|choice| (**choice).cmp(text)).is_ok()
    }
}

impl From<Condition> for Term {
    fn from(condition: Condition) -> Self {
        Self::Condition(Box::new(condition))
    }
}

type Outcome<'a, T> = Result<Option<T>, EvaluationError<'a>>;

impl Term {
    fn evaluate<'a>(&'a self, property: &impl Fn(&str) -> Option<&'a str>) -> Outcome<'a, Value<&'a str>> {
        Ok(match self {
            Self::Constant(value) => value.as_ref().map(Value::borrowed),
            Self::Property(name) => property(name).map(Value::Text),
            Self::Negative(term) => term.evaluate(property)?.and_then(Value::negative),
            Self::Condition(condition) => condition.evaluate(property)?.map(Value::Boolean),
        })
    }
}

impl Condition {
    pub(crate) fn evaluate<'a>(&'a self, property: &impl Fn(&str) -> Option<&'a str>) -> Outcome<'a, bool> {
        Ok(match self {
            Self::Constant(value) => *value,
            Self::Property(name) => property(name).map(|_| false),
            Self::Not(condition) => condition.evaluate(property)?.map(|holds| !holds),
            Self::Joined(joint, conditions) => {
                joint.join(conditions.iter().map(|condition| condition.evaluate(property)))?
            }
            Self::Equal(left, right) => match (left.evaluate(property)?, right.evaluate(property)?) {
                (Some(left), Some(right)) => Some(left.compared(right)?.is_eq()),
                (Some(_), None) => Some(false),
                (None, Some(_)) => None,
                (None, None) => Some(true),
            },
            Self::Ordered(left, relation, right) => {
                relation.holds(left.evaluate(property)?, || right.evaluate(property))?
            }
            Self::Bounded(term, joint, bounds) => {
                // Evaluated once for both bounds, or nested terms would double the time at each level.
                let value = term.evaluate(property)?;
                joint.join(bounds.iter().map(|(relation, bound)| relation.holds(value, || bound.evaluate(property))))?
            }
            Self::In { property: name, choices, negated } => {
                property(name).map(|value| choices.contain(value) != *negated)
            }
            Self::Search { text, .. } if text.is_empty() => Some(false),
            Self::Search { subject, place, text, negated } => match subject.evaluate(property)? {
                Some(Value::Text(value)) => Some(place.has(value, text) != *negated),
                _ => Some(false),
            },
        })
    }
}

impl Joint {
    /// Three-valued `AND` and `OR`, with short-circuiting (`LogicExpression.java`).
    fn join<'a>(self, mut outcomes: impl Iterator<Item = Outcome<'a, bool>>) -> Outcome<'a, bool> {
        let decisive = self == Self::Or;
        let mut all = Some(!decisive);
        while let Some(outcome) = outcomes.next().transpose()? {
            match outcome {
                Some(holds) if holds == decisive => return Ok(outcome),
                Some(_) => {}
                None => all = None,
            }
        }
        Ok(all)
    }
}

impl Relation {
    /// The right side is not evaluated where the left one is unknown.
    fn holds<'a>(
        &self,
        left: Option<Value<&'a str>>,
        right: impl FnOnce() -> Outcome<'a, Value<&'a str>>,
    ) -> Outcome<'a, bool> {
        let Some(left) = left else { return Ok(None) };
        let Some(right) = right()? else { return Ok(None) };
        Ok(Some((self.accepts)(left.ordered(right)?)))
    }
}

impl Place {
    fn has(self, text: &str, part: &str) -> bool {
        match self {
            Self::Anywhere => text.contains(part),
            Self::Start => text.starts_with(part),
            Self::End => text.ends_with(part),
        }
    }
}
