//! A YAML tree with line numbers, whose scalars stay as they were written.
//!
//! The library's own tree has no lines, and turns the password `00123456` into the number 123456.

use std::collections::HashMap;
use std::fmt::Display;
use std::rc::Rc;
use std::str::Chars;

use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::TScalarStyle;

const MAX_DEPTH: usize = 16;
/// Aliases count with all nodes that they stand for, so that a small file cannot expand without bounds.
const MAX_NODES: usize = 2_000_000;

#[derive(Clone)]
pub(super) struct Node {
    line: usize,
    pub(super) value: Value,
}

#[derive(Clone)]
pub(super) enum Value {
    Null,
    Text(Rc<str>),
    List(Rc<[Node]>),
    /// Keys and values. Merged entries (`<<`) come first, so that the last of equal keys counts.
    Map(Rc<[(Node, Node)]>),
}

impl Node {
    pub(super) fn message(&self, text: impl Display) -> String {
        format!("line {}: {text}", self.line)
    }

    /// The scalar; empty for null.
    pub(super) fn text(&self, what: &str) -> Result<&str, String> {
        match &self.value {
            Value::Null => Ok(""),
            Value::Text(text) if text.contains('\u{fffd}') => {
                Err(self.message(format_args!("{what} is not UTF-8: save the file as UTF-8")))
            }
            Value::Text(text) => Ok(text),
            _ => {
                Err(self.message(format_args!("{what} must be a single value; quote it if it has brackets or colons")))
            }
        }
    }

    /// The items of a list that are not null. Any other value counts as a list of one.
    pub(super) fn items(&self) -> impl DoubleEndedIterator<Item = &Node> {
        let items = if let Value::List(items) = &self.value { items } else { std::slice::from_ref(self) };
        items.iter().filter(|item| !matches!(item.value, Value::Null))
    }

    pub(super) fn entries(&self, what: &str) -> Result<&[(Node, Node)], String> {
        match &self.value {
            Value::Null => Ok(&[]),
            Value::Map(entries) => Ok(entries),
            _ => {
                Err(self
                    .message(format_args!("{what} must consist of \"key: value\" lines, with a space after the colon")))
            }
        }
    }
}

/// The documents of a file. An error has the line, and never quotes the text.
pub(super) fn parse(text: &str) -> Result<Vec<Node>, String> {
    // The parser would take it for the end of the file, and drop the rules after it.
    if text.contains('\0') {
        return Err("it contains NUL bytes: save it as UTF-8".to_owned());
    }
    let text: String = text.split_inclusive('\n').map(with_plain_spaces).collect();
    Builder { parser: Parser::new_from_str(&text), anchors: HashMap::new(), nodes: 0 }.children(0)
}

/// Text copied from a web page has no-break spaces in its indentation and after its keys, where YAML takes them for content.
fn with_plain_spaces(line: &str) -> String {
    let (indentation, rest) = line.split_at(line.find(|c| !matches!(c, ' ' | '-' | '\u{a0}')).unwrap_or(line.len()));
    let rest = rest
        .split_once(':')
        .and_then(|(key, value)| Some(format!("{key}: {}", value.strip_prefix('\u{a0}')?)))
        .unwrap_or_else(|| rest.to_owned());
    indentation.replace('\u{a0}', " ") + &rest
}

struct Builder<'a> {
    parser: Parser<Chars<'a>>,
    /// Each with the number of nodes in it.
    anchors: HashMap<usize, (Value, usize)>,
    nodes: usize,
}

impl Builder<'_> {
    /// The nodes up to the end of the current list, mapping or file.
    fn children(&mut self, depth: usize) -> Result<Vec<Node>, String> {
        let mut children = Vec::new();
        loop {
            let (event, mark) = self
                .parser
                .next_token()
                .map_err(|error| format!("line {}: malformed YAML: {}", error.marker().line(), error.info()))?;
            let (line, before) = (mark.line(), self.nodes);
            self.nodes += 1;
            if depth > MAX_DEPTH || self.nodes > MAX_NODES {
                return Err(format!("line {line}: the file is too large or too deeply nested"));
            }
            let (value, anchor) = match event {
                Event::Scalar(text, TScalarStyle::Plain, anchor, _)
                    if matches!(&*text, "" | "~" | "null" | "Null" | "NULL") =>
                {
                    (Value::Null, anchor)
                }
                Event::Scalar(text, _, anchor, _) => (Value::Text(text.into()), anchor),
                Event::SequenceStart(anchor, _) => (Value::List(self.children(depth + 1)?.into()), anchor),
                Event::MappingStart(anchor, _) => (mapping(&self.children(depth + 1)?)?, anchor),
                Event::Alias(anchor) => {
                    let (value, nodes) =
                        self.anchors.get(&anchor).ok_or_else(|| format!("line {line}: an alias refers to itself"))?;
                    self.nodes += nodes;
                    (value.clone(), 0)
                }
                Event::SequenceEnd | Event::MappingEnd | Event::StreamEnd => return Ok(children),
                _ => continue,
            };
            if anchor != 0 {
                self.anchors.insert(anchor, (value.clone(), self.nodes - before));
            }
            children.push(Node { line, value });
        }
    }
}

fn mapping(keys_and_values: &[Node]) -> Result<Value, String> {
    let (mut merged, mut own, mut seen) = (Vec::new(), Vec::new(), std::collections::HashSet::new());
    for [key, value] in keys_and_values.as_chunks().0 {
        match key.text("a key")? {
            "<<" => {
                for source in value.items().rev() {
                    merged.extend_from_slice(source.entries("a merged value")?);
                }
            }
            name if seen.insert(name) => own.push((key.clone(), value.clone())),
            // Two accounts would become one, with the rights of both.
            _ => return Err(key.message("this key is repeated; each account starts with \"- \"")),
        }
    }
    merged.append(&mut own);
    Ok(Value::Map(merged.into()))
}
