//! Puts documents together from the data and from the rows of rules, and replaces parts of them for `with`.

use std::collections::{BTreeMap, BTreeSet};

use regorus::Value;

use super::{Outcome, conflict, get, items};

/// A document in the making. A rule's value is never merged with anything.
pub(in crate::engine) enum Node {
    Value(Value),
    Set(BTreeSet<Value>),
    Object(BTreeMap<Value, Node>),
}

/// Two rows that claim one place.
pub(in crate::engine) struct Conflict;

impl Node {
    pub(in crate::engine) fn empty(is_set: bool) -> Self {
        if is_set { Self::Set(BTreeSet::new()) } else { Self::Object(BTreeMap::new()) }
    }

    /// Puts `new` at `path` below `place`, and makes the objects on the way.
    pub(in crate::engine) fn put(
        place: &mut Option<Self>,
        path: &[&Value],
        new: Self,
    ) -> Result<(), Conflict> {
        let Some((last, parents)) = path.split_last() else {
            return match place {
                Some(old) => old.join(new),
                None => {
                    *place = Some(new);
                    Ok(())
                }
            };
        };
        let mut fields = place.get_or_insert_with(|| Self::empty(false)).fields()?;
        for key in parents {
            fields = fields.entry((*key).clone()).or_insert_with(|| Self::empty(false)).fields()?;
        }
        match fields.get_mut(*last) {
            Some(old) => old.join(new),
            None => {
                fields.insert((*last).clone(), new);
                Ok(())
            }
        }
    }

    /// The keys of a row, and what it puts there.
    pub(in crate::engine) fn of_row(row: &Value, is_member: bool) -> Option<(&[Value], Self)> {
        let (value, keys) = items(row).split_last()?;
        Some((
            keys,
            if is_member { Self::Set(BTreeSet::from([value.clone()])) } else { Self::Value(value.clone()) },
        ))
    }

    fn fields(&mut self) -> Result<&mut BTreeMap<Value, Self>, Conflict> {
        if let Self::Object(fields) = self { Ok(fields) } else { Err(Conflict) }
    }

    fn join(&mut self, new: Self) -> Result<(), Conflict> {
        match (self, new) {
            (Self::Value(old), Self::Value(new)) if *old == new => {}
            (Self::Set(old), Self::Set(new)) => old.extend(new),
            (Self::Object(_), Self::Object(new)) if new.is_empty() => {}
            _ => return Err(Conflict),
        }
        Ok(())
    }

    /// The value, with what the data has in the same place.
    pub(in crate::engine) fn over(self, data: Option<Value>) -> Value {
        match (self, data) {
            (Self::Value(value), None) => value,
            (Self::Set(members), None) => members.into(),
            (Self::Object(fields), data @ (None | Some(Value::Object(_)))) => {
                let stored =
                    data.iter().filter_map(|data| data.as_object().ok()).flat_map(|fields| fields.iter());
                let mut all: BTreeMap<Value, Value> =
                    stored.map(|(key, value)| (key.clone(), value.clone())).collect();
                for (key, node) in fields {
                    let value = node.over(all.remove(&key));
                    all.insert(key, value);
                }
                all.into()
            }
            (_, Some(data)) => data,
        }
    }
}

/// `g_build(input, [path, objects], parts)` is `[document]`, or its own arguments if rows conflict.
///
/// A part is empty, or holds `[[path, is_member, is_computed], rows]` of one rule.
pub(super) fn build(arguments: &[Value]) -> Outcome {
    Ok(match assemble(arguments, &[]) {
        Ok(document) => document.map(|document| vec![document].into()),
        Err(Conflict) => Some(arguments.to_vec().into()),
    })
}

/// `g_select(line, built, keys)` is the document. As in OPA, a conflict counts only if the reference may lead to it.
///
/// `keys` has `[key]` for each step of the reference that is known, and `[]` for each other.
pub(super) fn select(arguments: &[Value]) -> Outcome {
    let [line, built, keys] = arguments else { return Ok(None) };
    match items(built) {
        [document] => Ok(Some(document.clone())),
        built => assemble(built, items(keys))
            .map_err(|Conflict| conflict(line, "a key of a partial rule has two values")),
    }
}

fn assemble(arguments: &[Value], wanted: &[Value]) -> Result<Option<Value>, Conflict> {
    let [input, outline, parts] = arguments else { return Ok(None) };
    let [root, objects] = items(outline) else { return Ok(None) };
    let (root, mut document) = (items(root), None);
    let mut put = |path: &[Value], keys: &[Value], node: Node| {
        let path: Vec<&Value> = path.iter().skip(root.len()).chain(keys).collect();
        let is_wanted =
            path.iter().zip(wanted).all(|(key, wanted)| items(wanted).iter().all(|wanted| wanted == *key));
        if is_wanted { Node::put(&mut document, &path, node) } else { Ok(()) }
    };
    for path in items(objects).iter().map(items).filter(|path| is_kept(input, path)) {
        put(path, &[], Node::empty(false))?;
    }
    for part in items(parts).iter().flat_map(items) {
        let [facts, rows] = items(part) else { continue };
        let [path, Value::Bool(is_member), Value::Bool(is_computed)] = items(facts) else { continue };
        if *is_member || *is_computed {
            put(items(path), &[], Node::empty(!is_computed))?;
        }
        for (keys, node) in items(rows).iter().filter_map(|row| Node::of_row(row, *is_member)) {
            put(items(path), keys, node)?;
        }
    }
    let data =
        get(input, &"d".into()).and_then(|data| root.iter().try_fold(data, |data, key| get(&data, key)));
    Ok(match document {
        Some(document) => Some(document.over(data)),
        None => data,
    })
}

/// Whether no `with` has replaced this path of `data`.
pub(super) fn is_kept(input: &Value, path: &[Value]) -> bool {
    get(input, &"w".into())
        .is_none_or(|replaced| !items(&replaced).iter().any(|replaced| path.starts_with(items(replaced))))
}

/// `g_with(input, path, value)` is the interpreter's `input` with that value at that path.
pub(super) fn with(arguments: &[Value]) -> Outcome {
    let [input, path, value] = arguments else { return Ok(None) };
    let mut input = replace(input, items(path), value.clone());
    if let Some((_, path)) = items(path).split_first().filter(|(root, _)| **root == "d".into()) {
        let earlier = get(&input, &"w".into()).unwrap_or(Value::Null);
        let paths: Vec<Value> = items(&earlier).iter().cloned().chain([path.to_vec().into()]).collect();
        input = replace(&input, &["w".into()], paths.into());
    }
    Ok(Some(input))
}

/// What is on the way and is not an object becomes one.
fn replace(root: &Value, path: &[Value], value: Value) -> Value {
    let mut parents = Vec::new();
    let mut current = Some(root.clone());
    for key in path {
        let fields =
            current.iter().filter_map(|value| value.as_object().ok()).flat_map(|fields| fields.iter());
        let fields: BTreeMap<Value, Value> =
            fields.map(|(key, value)| (key.clone(), value.clone())).collect();
        current = fields.get(key).cloned();
        parents.push((fields, key));
    }
    parents.into_iter().rev().fold(value, |value, (mut fields, key)| {
        fields.insert(key.clone(), value);
        fields.into()
    })
}
