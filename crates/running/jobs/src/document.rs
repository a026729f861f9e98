//! Reads the files that people write, and reports everything that is wrong with one at once.

use std::fmt;
use std::num::NonZeroU16;
use std::str::FromStr;

use gossamer_drivers::manifest::Problem;
use gossamer_drivers::manifest::document::{Findings, Node, Place};

/// The most entries of a list. Nobody oversees more.
const ENTRIES_MAX: usize = 1000;

/// Everything that is wrong with a file, each problem with its path.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct InvalidDocument {
    pub problems: Vec<Problem>,
}

/// What a file says, with warnings for its author.
#[derive(Clone, Debug, PartialEq)]
pub struct Checked<T> {
    pub value: T,
    pub warnings: Vec<Problem>,
}

impl InvalidDocument {
    pub(crate) fn whole(reason: impl Into<String>) -> Self {
        Self { problems: vec![Problem { path: String::new(), reason: reason.into() }] }
    }
}

impl fmt::Display for InvalidDocument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, problem) in self.problems.iter().enumerate() {
            write!(f, "{}{problem}", if number == 0 { "" } else { "; " })?;
        }
        Ok(())
    }
}

/// Parses YAML and reads it with `root`.
pub(crate) fn read<T>(
    yaml: &str,
    root: impl FnOnce(Place<'_>, Node) -> Option<T>,
) -> Result<Checked<T>, InvalidDocument> {
    read_node(parse(yaml)?, root)
}

/// An empty file is an empty object.
pub(crate) fn parse(yaml: &str) -> Result<Node, InvalidDocument> {
    let node = Node::from_yaml_except(yaml, &[&["manifest", "config"]]).map_err(InvalidDocument::whole)?;
    Ok(if node == Node::Null { Node::Object(Vec::new()) } else { node })
}

pub(crate) fn read_node<T>(
    document: Node,
    root: impl FnOnce(Place<'_>, Node) -> Option<T>,
) -> Result<Checked<T>, InvalidDocument> {
    let mut findings = Findings::default();
    let value = root(Place::root(&mut findings), document);
    let Findings { errors: problems, warnings } = findings;
    match value {
        Some(value) if problems.is_empty() => Ok(Checked { value, warnings }),
        _ => Err(InvalidDocument { problems }),
    }
}

/// Reads a string. Numbers and booleans are converted, as people forget the quotes.
pub(crate) fn text(mut place: Place<'_>, node: Node) -> Option<String> {
    place.hear(node.scalar())
}

pub(crate) fn word<T: FromStr<Err: fmt::Display>>(mut place: Place<'_>, node: Node) -> Option<T> {
    let text = place.hear(node.scalar())?;
    place.hear(text.parse())
}

/// Optimus writes an empty string for what is not set.
pub(crate) fn word_unless_empty<T: FromStr<Err: fmt::Display>>(place: Place<'_>, node: Node) -> Option<T> {
    if node == Node::Text(String::new()) { None } else { word(place, node) }
}

/// Drops the keys of an object that are not set, so that those which do not apply cause no warning.
pub(crate) fn without_empty(mut node: Node) -> Node {
    if let Node::Object(entries) = &mut node {
        entries.retain(|(_, node)| is_set(node));
    }
    node
}

pub(crate) fn is_set(node: &Node) -> bool {
    *node != Node::Null && *node != Node::Text(String::new())
}

pub(crate) fn warn(place: &mut Place<'_>, reason: &str) {
    place.findings.warnings.push(Problem { path: place.path.clone(), reason: reason.to_owned() });
}

/// Reads a key that a release has accepted with any value. Projects that were deployed with it must still open, so its
/// errors are warnings.
pub(crate) fn lenient<T>(
    read: impl FnOnce(Place<'_>, Node) -> Option<T>,
) -> impl FnOnce(Place<'_>, Node) -> Option<T> {
    move |place, node| {
        let mut own = Findings::default();
        let value = read(Place { path: place.path, findings: &mut own }, node);
        let ignored = own
            .errors
            .into_iter()
            .map(|Problem { path, reason }| Problem { path, reason: format!("has no effect: {reason}") });
        place.findings.warnings.extend(ignored.chain(own.warnings));
        value
    }
}

/// Reads a number of runs at a time.
pub(crate) fn concurrency(mut place: Place<'_>, node: Node) -> Option<NonZeroU16> {
    let text = place.hear(node.scalar()).filter(|text| !text.is_empty())?;
    place.hear(text.parse().map_err(|_| format!("{text:?} is not a number from 1 to {}", u16::MAX)))
}

pub(crate) fn boolean(mut place: Place<'_>, node: Node) -> Option<bool> {
    if let Node::Bool(value) = node {
        return Some(value);
    }
    place.wrong(format!("must be true or false, not {}", node.kind()));
    None
}

/// Reads an object of strings, in its order.
pub(crate) fn pairs(mut place: Place<'_>, node: Node) -> Option<Vec<(String, String)>> {
    let Node::Object(entries) = node else {
        place.wrong(format!("must be an object, not {}", node.kind()));
        return None;
    };
    let mut pairs: Vec<(String, String)> = Vec::new();
    for (key, node) in entries {
        let mut place = place.key(&key);
        if pairs.iter().any(|(known, _)| *known == key) {
            place.wrong("is given twice");
        } else if node == Node::Null {
            pairs.push((key, String::new()));
        } else if let Some(value) = text(place, node) {
            pairs.push((key, value));
        }
    }
    Some(pairs)
}

pub(crate) fn list<T>(
    mut place: Place<'_>,
    node: Node,
    read: impl Fn(Place<'_>, Node) -> Option<T>,
) -> Option<Vec<T>> {
    let Node::List(items) = node else {
        place.wrong(format!("must be a list, not {}", node.kind()));
        return None;
    };
    if items.len() > ENTRIES_MAX {
        place.wrong(format!("has more than {ENTRIES_MAX} entries"));
        return None;
    }
    Some(items.into_iter().enumerate().filter_map(|(number, item)| read(place.item(number), item)).collect())
}
