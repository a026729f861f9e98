//! Reads a configuration by a driver's own description of it (hclspec): takes JSON or TOML, and returns the value that
//! the driver expects. Pure.

mod build;
mod expression;
mod kind;
mod words;

#[cfg(test)]
mod tests;

use serde_json::{Map, Value, json};

use super::proto::hclspec::spec::Block as Kind;
use super::proto::hclspec::{Attr, Block, BlockAttrs, BlockMap, Default, Spec};
use kind::Type;

pub use build::Schema;

/// What is wrong with a configuration or a schema, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {reason}")]
pub struct Mismatch {
    pub path: String,
    pub reason: String,
}

/// The deepest nesting of a schema. Those of real drivers have 4 levels.
const DEPTH_MAX: usize = 32;

/// One level of a configuration: the attributes and blocks in one pair of braces.
#[derive(Clone, Copy)]
struct Body<'a> {
    entries: &'a Map<String, Value>,
    path: &'a str,
    depth: usize,
}

/// Reads `config` by `schema`. The result has everything that the schema names, and null for what was not given.
pub(crate) fn read(schema: &Spec, config: &Map<String, Value>, path: &str) -> Result<Value, Mismatch> {
    Body { entries: config, path, depth: 0 }.read(schema)
}

/// Returns whether the first level has an attribute or block called `name`.
pub(crate) fn has(schema: &Spec, name: &str) -> bool {
    let mut names = Vec::new();
    collect(schema, None, &mut names, 0);
    names.iter().any(|known| known == name)
}

/// Returns whether the attribute `name` is a list.
pub(crate) fn is_list(schema: &Spec, name: &str) -> bool {
    match &schema.block {
        Some(Kind::Object(object)) => object.attributes.get(name).is_some_and(|inner| is_list(inner, name)),
        Some(Kind::Default(default)) => default.primary.as_deref().is_some_and(|inner| is_list(inner, name)),
        Some(Kind::Attr(attribute)) => attribute.r#type.trim_start().starts_with("list"),
        _ => false,
    }
}

// === impl Body ===

impl Body<'_> {
    /// Reads the whole level. Keys that the schema does not name are errors.
    fn read(self, spec: &Spec) -> Result<Value, Mismatch> {
        if self.depth > DEPTH_MAX {
            return Err(self.wrong(None, "the schema is nested too deeply"));
        }
        let mut names = Vec::new();
        collect(spec, None, &mut names, 0);
        if let Some(unknown) = self.entries.keys().find(|key| !names.contains(key)) {
            names.sort();
            return Err(
                self.wrong(Some(unknown), format!("is unknown; the known names are {}", names.join(", ")))
            );
        }
        self.value(spec, None)
    }

    /// `key` is the name for specs that have no name of their own.
    fn value(self, spec: &Spec, key: Option<&str>) -> Result<Value, Mismatch> {
        let named =
            |name: &str| if name.is_empty() { key.unwrap_or_default().to_owned() } else { name.to_owned() };
        match &spec.block {
            None => Ok(Value::Null),
            Some(Kind::Object(object)) => {
                let read = |(key, spec): (&String, &Spec)| Ok((key.clone(), self.value(spec, Some(key))?));
                object.attributes.iter().map(read).collect::<Result<Map<_, _>, _>>().map(Value::Object)
            }
            Some(Kind::Array(array)) => array.values.iter().map(|spec| self.value(spec, None)).collect(),
            Some(Kind::Attr(Attr { name, r#type, required })) => {
                self.attribute(&named(name), r#type, *required)
            }
            Some(Kind::BlockValue(block)) => self.block(&named(&block.name), block),
            Some(Kind::BlockAttrs(BlockAttrs { name, r#type, required })) => {
                self.attribute(&named(name), &format!("map({type})"), *required)
            }
            Some(Kind::BlockList(list)) => {
                self.blocks(&named(&list.name), (list.min_items, list.max_items), list.nested.as_deref())
            }
            Some(Kind::BlockSet(set)) => {
                self.blocks(&named(&set.name), (set.min_items, set.max_items), set.nested.as_deref())
            }
            Some(Kind::BlockMap(map)) => {
                let BlockMap { name, labels, nested } = &**map;
                let name = named(name);
                let path = self.below(&name);
                let value = self.entries.get(&name).unwrap_or(&Value::Null);
                labelled(value, (&path, self.depth), labels.len(), nested.as_deref())
            }
            Some(Kind::Default(default)) => {
                let Default { primary, default } = &**default;
                let one = |spec: &Option<Box<Spec>>| {
                    spec.as_deref().map_or(Ok(Value::Null), |spec| self.value(spec, None))
                };
                let given = one(primary)?;
                if given.is_null() { one(default) } else { Ok(given) }
            }
            Some(Kind::Literal(literal)) => expression::read(&literal.value)
                .map_err(|reason| self.wrong(None, format!("the schema has {reason}"))),
        }
    }

    fn attribute(self, name: &str, kind: &str, required: bool) -> Result<Value, Mismatch> {
        let kind: Type = kind.parse().map_err(|reason: String| self.wrong(Some(name), reason))?;
        match self.entries.get(name) {
            None | Some(Value::Null) if required => Err(self.wrong(Some(name), "is missing")),
            None => Ok(Value::Null),
            Some(value) => kind.convert(value, &self.below(name)),
        }
    }

    fn block(self, name: &str, Block { required, nested, .. }: &Block) -> Result<Value, Mismatch> {
        match (self.items(name)?.as_slice(), nested.as_deref()) {
            ([], _) if *required => Err(self.wrong(Some(name), "is missing")),
            ([], _) | (_, None) => Ok(Value::Null),
            ([one], Some(nested)) => {
                Body { entries: one, path: &self.below(name), depth: self.depth + 1 }.read(nested)
            }
            _ => Err(self.wrong(Some(name), "may be given only once")),
        }
    }

    fn blocks(self, name: &str, (min, max): (u64, u64), nested: Option<&Spec>) -> Result<Value, Mismatch> {
        let items = self.items(name)?;
        let count = items.len() as u64;
        if count < min || (max > 0 && count > max) {
            return Err(self.wrong(Some(name), format!("is given {count} times, not {min} to {max}")));
        }
        let Some(nested) = nested else { return Ok(json!([])) };
        let read = |(number, entries)| {
            Body { entries, path: &format!("{}[{number}]", self.below(name)), depth: self.depth + 1 }
                .read(nested)
        };
        items.into_iter().enumerate().map(read).collect()
    }

    /// Returns the blocks of that name, given as one object or a list of them.
    fn items(&self, name: &str) -> Result<Vec<&Map<String, Value>>, Mismatch> {
        let list = match self.entries.get(name) {
            None | Some(Value::Null) => return Ok(Vec::new()),
            Some(Value::Array(list)) => list.iter().collect(),
            Some(one) => vec![one],
        };
        let object = |value: &'_ Value| value.is_object();
        if !list.iter().all(|value| object(value)) {
            return Err(self.wrong(Some(name), "must be an object, or a list of objects"));
        }
        Ok(list.into_iter().filter_map(Value::as_object).collect())
    }

    fn below(&self, name: &str) -> String {
        format!("{}.{name}", self.path)
    }

    fn wrong(&self, name: Option<&str>, reason: impl Into<String>) -> Mismatch {
        let path = name.map_or_else(|| self.path.to_owned(), |name| self.below(name));
        Mismatch { path, reason: reason.into() }
    }
}

/// Reads nested objects, one level for each label.
fn labelled(
    value: &Value,
    (path, depth): (&str, usize),
    labels: usize,
    nested: Option<&Spec>,
) -> Result<Value, Mismatch> {
    let none = Map::new();
    let entries = value.as_object().or_else(|| value.is_null().then_some(&none));
    let entries =
        entries.ok_or_else(|| Mismatch { path: path.to_owned(), reason: "must be an object".to_owned() })?;
    if labels == 0 {
        return nested
            .map_or(Ok(Value::Null), |nested| Body { entries, path, depth: depth + 1 }.read(nested));
    }
    let below = |(label, value): (&String, &Value)| {
        Ok((label.clone(), labelled(value, (&format!("{path}.{label}"), depth), labels - 1, nested)?))
    };
    entries.iter().map(below).collect::<Result<Map<_, _>, _>>().map(Value::Object)
}

/// Collects the names that `spec` reads on its own level.
fn collect(spec: &Spec, key: Option<&str>, names: &mut Vec<String>, depth: usize) {
    let name = match &spec.block {
        _ if depth > DEPTH_MAX => return,
        None | Some(Kind::Literal(_)) => return,
        Some(Kind::Object(object)) => {
            return object
                .attributes
                .iter()
                .for_each(|(key, spec)| collect(spec, Some(key), names, depth + 1));
        }
        Some(Kind::Array(array)) => {
            return array.values.iter().for_each(|spec| collect(spec, None, names, depth + 1));
        }
        Some(Kind::Default(default)) => {
            let both = [&default.primary, &default.default];
            return both.into_iter().flatten().for_each(|spec| collect(spec, None, names, depth + 1));
        }
        Some(Kind::Attr(attribute)) => &attribute.name,
        Some(Kind::BlockAttrs(attributes)) => &attributes.name,
        Some(Kind::BlockList(list)) => &list.name,
        Some(Kind::BlockSet(set)) => &set.name,
        Some(Kind::BlockMap(map)) => &map.name,
        Some(Kind::BlockValue(block)) => &block.name,
    };
    names.push(if name.is_empty() { key.unwrap_or_default().to_owned() } else { name.clone() });
}
