//! Tokens to conditions: the grammar of `SelectorParser.jj`.

use crate::checks::Checks;
use crate::condition::{Condition, Joint, Place, Relation, Term};
use crate::refusal::{ParseError, unexpected};
use crate::token::{Kind, Token, Tokens};
use crate::value::Value;

/// Maximum nesting depth, which must fit in a thread's stack. Java's stack overflows at about 900 parentheses.
const MAX_DEPTH: usize = 1000;

const OPERAND: &[Kind] = &[
    Kind::Plus,
    Kind::Minus,
    Kind::Not,
    Kind::Open,
    Kind::Text,
    Kind::Integer,
    Kind::Floating,
    Kind::True,
    Kind::False,
    Kind::Null,
    Kind::Name,
];
/// Operators that may follow an operand, highest precedence first.
const OPERATORS: [&[Kind]; 4] = [COMPARISON, &[Kind::Equal, Kind::NotEqual, Kind::Is], &[Kind::And], &[Kind::Or]];
const COMPARISON: &[Kind] = &[
    Kind::Greater,
    Kind::GreaterOrEqual,
    Kind::Less,
    Kind::LessOrEqual,
    Kind::Not,
    Kind::Contains,
    Kind::StartsWith,
    Kind::EndsWith,
    Kind::Between,
    Kind::In,
];
/// What may follow `NOT` after an operand.
const NEGATED: &[Kind] = &[Kind::Contains, Kind::StartsWith, Kind::EndsWith, Kind::Between, Kind::In];

/// Why the parser cannot continue.
enum Stop {
    Unexpected(ParseError),
    Other(ParseError),
}

type Parsed<T> = Result<T, Stop>;

struct Parser<'t> {
    text: &'t str,
    tokens: Tokens<'t>,
    /// The next token, if it has been peeked.
    next: Option<Token<'t>>,
    /// What the next token could have been.
    expected: Vec<&'static [Kind]>,
    checks: Checks,
    depth: usize,
    /// Inside the operand of a `+`.
    signed: bool,
}

pub(crate) fn parse(text: &str) -> Result<Condition, ParseError> {
    let mut parser = Parser {
        text,
        tokens: Tokens::new(text),
        next: None,
        expected: Vec::new(),
        checks: Checks::default(),
        depth: 0,
        signed: false,
    };
    let parsed = parser.term(OPERATORS.len()).map(|term| parser.checks.condition(term));
    match (parser.checks.refused, parsed) {
        (Some(refused), _) | (None, Err(Stop::Unexpected(refused) | Stop::Other(refused))) => Err(refused),
        (None, Ok(condition)) => Ok(condition),
    }
}

impl<'t> Parser<'t> {
    /// Parses an operand and the following operators of the first `levels` entries of [`OPERATORS`]. An operator's
    /// right side takes those that bind tighter.
    fn term(&mut self, levels: usize) -> Parsed<Term> {
        self.deeper()?;
        let mut left = self.operand()?;
        for operators in OPERATORS.iter().take(levels) {
            while let Some(operator) = self.take(operators)? {
                left = self.operation(left, operator)?;
            }
        }
        self.depth -= 1;
        Ok(left)
    }

    fn operation(&mut self, left: Term, operator: Token<'t>) -> Parsed<Term> {
        match operator.kind {
            Kind::Or => {
                let right = self.term(3)?;
                Ok(self.checks.joined(left, Joint::Or, right))
            }
            Kind::And => {
                let right = self.term(2)?;
                Ok(self.checks.joined(left, Joint::And, right))
            }
            _ => {
                // Each operator in a chain nests the previous result one level deeper.
                if matches!(left, Term::Condition(_)) {
                    self.deeper()?;
                }
                self.comparison(left, operator)
            }
        }
    }

    fn comparison(&mut self, left: Term, operator: Token<'t>) -> Parsed<Term> {
        let relation = match operator.kind {
            Kind::Equal | Kind::NotEqual => {
                let right = self.term(1)?;
                let equal = self.checks.equal(left, right);
                return Ok(if operator.kind == Kind::Equal { equal } else { self.checks.negated(equal) });
            }
            Kind::Is => {
                let negated = self.expect(&[Kind::Not, Kind::Null])?.kind == Kind::Not;
                if negated {
                    self.expect(&[Kind::Null])?;
                }
                let null = Condition::Equal(left, Term::Constant(None)).into();
                return Ok(if negated { self.checks.negated(null) } else { null });
            }
            Kind::Greater => Relation::GREATER,
            Kind::GreaterOrEqual => Relation::GREATER_OR_EQUAL,
            Kind::Less => Relation::LESS,
            Kind::LessOrEqual => Relation::LESS_OR_EQUAL,
            Kind::Not => {
                // Java looks at both tokens at once, so the NOT is what it did not expect.
                let negated = self.take(NEGATED)?.ok_or_else(|| self.unexpected(operator, &[COMPARISON]))?;
                return self.selection(left, negated.kind, true);
            }
            kind => return self.selection(left, kind, false),
        };
        let right = self.term(0)?;
        Ok(self.checks.ordered(left, relation, right))
    }

    fn selection(&mut self, term: Term, kind: Kind, negated: bool) -> Parsed<Term> {
        let place = match kind {
            Kind::Between => {
                let low = self.term(0)?;
                self.expect(&[Kind::And])?;
                let high = self.term(0)?;
                return Ok(self.checks.bounded(term, negated, low, high));
            }
            Kind::In => {
                self.expect(&[Kind::Open])?;
                let mut texts = vec![self.quoted()?];
                while self.expect(&[Kind::Comma, Kind::Close])?.kind == Kind::Comma {
                    texts.push(self.quoted()?);
                }
                return Ok(self.checks.choice(term, negated, texts));
            }
            Kind::StartsWith => Place::Start,
            Kind::EndsWith => Place::End,
            _ => Place::Anywhere,
        };
        Ok(Condition::Search { subject: term, place, text: self.quoted()?, negated }.into())
    }

    fn quoted(&mut self) -> Parsed<Box<str>> {
        self.expect(&[Kind::Text]).map(unquoted)
    }

    fn operand(&mut self) -> Parsed<Term> {
        let token = self.expect(OPERAND)?;
        Ok(match token.kind {
            Kind::Plus if self.signed => self.term(0)?,
            Kind::Plus => self.positive(token)?,
            Kind::Minus => Term::Negative(Box::new(self.term(0)?)),
            Kind::Not => {
                let term = self.term(0)?;
                self.checks.negated(term)
            }
            Kind::Open => {
                let term = self.term(OPERATORS.len())?;
                self.expect(&[Kind::Close])?;
                term
            }
            Kind::Name => Term::Property(token.text.into()),
            Kind::Text => Term::Constant(Some(Value::Text(unquoted(token)))),
            Kind::Integer => self.checks.integer(token.text),
            Kind::Floating => self.checks.floating(token.text),
            Kind::Null => Term::Constant(None),
            kind => Term::Constant(Some(Value::Boolean(kind == Kind::True))),
        })
    }

    /// Java reads the operand of a `+` twice, first for its syntax alone: an error there is reported at the `+`.
    fn positive(&mut self, plus: Token<'t>) -> Parsed<Term> {
        let refused = self.checks.refused.take();
        self.signed = true;
        let term = self.term(0).map_err(|stop| {
            self.checks.refused = None;
            match stop {
                Stop::Unexpected(_) => self.unexpected(plus, &[OPERAND]),
                Stop::Other(_) => stop,
            }
        });
        self.signed = false;
        self.checks.refused = refused.or(self.checks.refused.take());
        term
    }

    fn deeper(&mut self) -> Parsed<()> {
        self.depth += 1;
        if self.depth <= MAX_DEPTH {
            return Ok(());
        }
        Err(Stop::Other(ParseError::new(format_args!(
            "The expression is nested too deeply: it has more than {MAX_DEPTH} levels."
        ))))
    }

    /// The next token if it is one of these.
    fn take(&mut self, kinds: &'static [Kind]) -> Parsed<Option<Token<'t>>> {
        let token = self.peek()?;
        if kinds.contains(&token.kind) {
            return self.expect(kinds).map(Some);
        }
        self.expected.push(kinds);
        Ok(None)
    }

    fn expect(&mut self, kinds: &'static [Kind]) -> Parsed<Token<'t>> {
        let token = self.peek()?;
        if !kinds.contains(&token.kind) {
            self.expected.push(kinds);
            return Err(self.unexpected(token, &self.expected));
        }
        self.next = None;
        self.expected.clear();
        Ok(token)
    }

    /// Tokenizes lazily, because text after a complete expression is ignored.
    fn peek(&mut self) -> Parsed<Token<'t>> {
        let token = self.next.map_or_else(|| self.tokens.next().map_err(Stop::Other), Ok)?;
        self.next = Some(token);
        Ok(token)
    }

    fn unexpected(&self, found: Token<'_>, expected: &[&[Kind]]) -> Stop {
        Stop::Unexpected(unexpected(self.text, found, expected))
    }
}

/// Two quotes inside a string literal stand for one.
fn unquoted(token: Token<'_>) -> Box<str> {
    let inner = token.text.strip_prefix('\'').and_then(|text| text.strip_suffix('\'')).unwrap_or_default();
    inner.replace("''", "'").into()
}
