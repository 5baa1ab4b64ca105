//! Expressions that pick messages by their properties: parse and evaluate. No I/O.
//!
//! The language is the part of SQL92 that `MessageSelector.bySql` of Apache RocketMQ accepts (`rocketmq-filter` 5.5.0):
//! names of properties, strings, numbers, `TRUE`, `FALSE`; `=`, `<>`, `>`, `>=`, `<`, `<=`, `BETWEEN`, `IN`, `IS NULL`,
//! `CONTAINS`, `STARTSWITH`, `ENDSWITH`; `NOT`, `AND`, `OR`. Syntax, semantics and error messages match Apache's.
//!
//! Input is untrusted: nesting and error message length are bounded, no input panics, and evaluation time is linear in
//! the length of the expression.
#![forbid(unsafe_code)]

mod checks;
mod condition;
mod number;
mod parser;
mod refusal;
mod shown;
mod token;
mod value;

use std::fmt;

use condition::Condition;
pub use refusal::ParseError;
pub use value::EvaluationError;

/// A parsed expression. It is parsed once for a subscription and evaluated for each message.
///
/// ```
/// use rocketmq_filter::Expression;
///
/// let expression = Expression::parse("region = 'north' AND amount BETWEEN 10 AND 99")?;
/// let order = |name: &str| match name {
///     "region" => Some("north"),
///     "amount" => Some("42"),
///     _ => None,
/// };
/// assert!(expression.matches(order));
/// assert!(!expression.matches(|_| None));
/// # Ok::<(), rocketmq_filter::ParseError>(())
/// ```
pub struct Expression(Condition);

/// Omits the parts, of which there may be many.
impl fmt::Debug for Expression {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Expression").finish_non_exhaustive()
    }
}

impl Expression {
    /// Parses an expression (`SelectorParser#parse`). As in Java, text after a complete expression is ignored.
    ///
    /// # Errors
    ///
    /// Syntax errors, comparisons that can never be evaluated (`a > 'x'`, `a = NULL`, `a BETWEEN 9 AND 1`), and nesting
    /// that is too deep.
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        parser::parse(text).map(Self)
    }

    /// Whether the broker delivers a message (`ExpressionMessageFilter#isMatchedByCommitLog`): it does when the
    /// expression is true, not when it is false, unknown or fails. `property` returns the value of a property of the
    /// message.
    pub fn matches<'a>(&'a self, property: impl Fn(&str) -> Option<&'a str>) -> bool {
        self.evaluate(property) == Ok(Some(true))
    }

    /// Evaluates the expression for a message; `None` is SQL's unknown, usually because a property is missing.
    ///
    /// # Errors
    ///
    /// A value that cannot be compared as the expression requires: `a > 5` where `a` is not an integer.
    pub fn evaluate<'a>(
        &'a self,
        property: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<Option<bool>, EvaluationError<'a>> {
        self.0.evaluate(&property)
    }
}
