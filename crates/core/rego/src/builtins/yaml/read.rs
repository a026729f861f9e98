//! Reads the first document of a YAML text.

use std::collections::{BTreeMap, HashMap};

use granit_parser::{Event, ScalarStyle, Span, Tag};
use regorus::Value;

use super::scalar::Plain;
use crate::builtins::budget::deeper;
use crate::builtins::values::{self, object_of};
use crate::builtins::{Budget, OrUndefined, Outcome, Stop, encoding};

mod dialect;

#[derive(Clone)]
enum Node {
    Scalar(Plain, String),
    /// What cannot be converted is no mistake if a later key replaces it, or if it is in a later document.
    Collection(Outcome),
}

/// What becomes of `2020-01-02` without quotes.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Dates {
    AsWritten,
    /// Below the top level, where the values of an annotation have no declared type.
    AsTimes,
}

struct Reader<'a> {
    dates: Dates,
    events: std::vec::IntoIter<(Event<'a>, Span)>,
    budget: &'a mut Budget,
    /// With the number of nodes and the levels in each.
    anchors: HashMap<usize, (Node, usize, usize)>,
    /// The number of nodes so far, with aliases written out.
    nodes: usize,
    aliased: usize,
    deepest: usize,
}

pub(super) fn parse(budget: &mut Budget, text: &str) -> Outcome {
    parse_with(budget, text, Dates::AsWritten)
}

pub(super) fn parse_with(budget: &mut Budget, text: &str, dates: Dates) -> Outcome {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    budget.steps(text.len(), 64)?;
    let events = dialect::events(text)?;
    let mut reader = Reader {
        dates,
        events: events.into_iter(),
        budget,
        anchors: HashMap::new(),
        nodes: 0,
        aliased: 0,
        deepest: 0,
    };
    match reader.events.find(|(event, _)| event.is_node()) {
        Some((event, _)) => reader.node(event, 0)?.value(),
        None => Ok(Value::Null),
    }
}

impl Node {
    fn value(self) -> Outcome {
        match self {
            Self::Scalar(plain, text) => plain.value(&text),
            Self::Collection(value) => value,
        }
    }
}

impl Reader<'_> {
    /// The next node of a collection, or `None` at its end.
    fn next(&mut self, depth: usize) -> Outcome<Option<Node>> {
        let (event, _) = self.events.next().or_undefined()?;
        event.is_node().then(|| self.node(event, deeper(depth)?)).transpose()
    }

    fn node(&mut self, event: Event<'_>, depth: usize) -> Outcome<Node> {
        let (anchor, before, deepest) =
            (event.anchor_id(), self.nodes, std::mem::replace(&mut self.deepest, depth));
        self.nodes += 1;
        let node = if let Event::Scalar { value, style, tag, .. } = &event {
            let is_plain = matches!(style, ScalarStyle::Plain { .. });
            let may_be_time = self.dates == Dates::AsTimes && depth > 1 && is_plain && tag.is_none();
            if may_be_time && gossamer_gotime::parse("2006-01-02", value).is_ok() {
                Node::Scalar(Plain::Text, format!("{value}T00:00:00Z"))
            } else {
                scalar(value, is_plain, tag.as_deref())?
            }
        } else if let Some(anchor) = event.alias_id() {
            self.alias(anchor, depth)?
        } else if let Event::SequenceStart { .. } = event {
            let mut items = Vec::new();
            while let Some(item) = self.next(depth)? {
                items.push(item.value());
            }
            Node::Collection(items.into_iter().collect::<Outcome<Vec<_>>>().map(Value::from))
        } else {
            let mut pairs = Vec::new();
            while let Some(key) = self.next(depth)? {
                pairs.push((key, self.next(depth)?.or_undefined()?));
            }
            Node::Collection(mapping(pairs))
        };
        if let Some(anchor) = anchor {
            self.anchors.insert(anchor, (node.clone(), self.nodes - before, self.deepest - depth));
        }
        self.deepest = self.deepest.max(deepest);
        Ok(node)
    }

    fn alias(&mut self, anchor: usize, depth: usize) -> Outcome<Node> {
        // An alias inside its own anchor.
        let Some((node, nodes, levels)) = self.anchors.get(&anchor) else {
            return Ok(Node::Collection(Err(Stop::Undefined)));
        };
        (self.nodes, self.aliased, self.deepest) =
            (self.nodes + nodes, self.aliased + nodes, deeper(depth + levels)? - 1);
        // Go refuses a document that consists of little else than aliases, by a count of its own.
        if self.nodes > 1000 && self.aliased > self.nodes / 100 * 98 {
            return Err(Stop::Unsupported("a document that is nearly all aliases"));
        }
        self.budget.elements(*nodes)?;
        if let Node::Scalar(_, text) = node {
            self.budget.bytes(text.len())?;
        }
        Ok(node.clone())
    }
}

fn scalar(text: &str, plain: bool, tag: Option<&Tag>) -> Outcome<Node> {
    let name = tag.and_then(|tag| tag.suffix_in_namespace("tag:yaml.org,2002:"));
    let untagged = tag.is_none_or(|tag| tag.original() == "!");
    let resolved = match (name.as_deref(), Plain::of(text)) {
        (None, resolved) if plain && untagged => resolved,
        (Some("null"), resolved @ Plain::Null)
        | (Some("bool"), resolved @ Plain::Boolean(_))
        | (Some("int"), resolved @ Plain::Integer(_))
        | (Some("float"), resolved @ Plain::Float(_)) => resolved,
        (Some("float"), Plain::Integer(integer)) if i64::try_from(integer).is_ok() => {
            Plain::Float(integer as f64)
        }
        (Some("null" | "bool" | "int" | "float"), _) => return Ok(Node::Collection(Err(Stop::Undefined))),
        (Some("binary"), _) => {
            let decoded = encoding::base64(text).and_then(values::utf8);
            return Ok(decoded
                .map_or_else(|stop| Node::Collection(Err(stop)), |text| Node::Scalar(Plain::Text, text)));
        }
        (Some("timestamp" | "merge"), _) => {
            return Err(Stop::Unsupported("the tags !!timestamp and !!merge"));
        }
        _ => Plain::Text,
    };
    Ok(Node::Scalar(resolved, text.to_owned()))
}

/// Of equal keys the last counts. Merged mappings only add what is missing, the first one first.
fn mapping(pairs: Vec<(Node, Node)>) -> Outcome {
    let (mut fields, mut merged) = (BTreeMap::new(), Vec::new());
    for (key, value) in pairs {
        match key {
            Node::Scalar(Plain::Merge, _) => merged.push(value.value()?),
            Node::Scalar(plain, text) => drop(fields.insert(Value::from(plain.key(&text)?), value.value())),
            Node::Collection(value) => return value.and(Err(Stop::Undefined)),
        }
    }
    for other in merged.iter().flat_map(|other| values::array(other).unwrap_or(std::slice::from_ref(other))) {
        for (key, value) in values::object(other)?.iter() {
            fields.entry(key.clone()).or_insert_with(|| Ok(value.clone()));
        }
    }
    fields.into_iter().map(|(key, value)| Ok((key, value?))).collect::<Outcome<Vec<_>>>().map(object_of)
}
