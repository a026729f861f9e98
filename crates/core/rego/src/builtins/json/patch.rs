//! `json.patch`: the operations of RFC 6902. The key of a set's element is the element itself.

use regorus::{Rc, Value};

use super::paths;
use crate::builtins::budget::deeper;
use crate::builtins::{Budget, Call, OrUndefined, Outcome, Stop, require, values};

pub(super) fn patch(call: &mut Call<'_>) -> Outcome {
    // Undefined stands for a document that has been removed as a whole.
    let mut document = call.value(0)?.clone();
    for operation in call.array(1)? {
        let operation = values::object(operation)?;
        let field = |name: &str| operation.get(&name.into()).or_undefined();
        let path = paths::parse(call.budget, field("path")?)?;
        let added = match values::text(field("op")?)? {
            "add" => field("value")?.clone(),
            "copy" => find(&document, &paths::parse(call.budget, field("from")?)?)?.clone(),
            "move" => {
                let from = paths::parse(call.budget, field("from")?)?;
                remove(call.budget, &mut document, &from)?
            }
            "replace" => remove(call.budget, &mut document, &path).and(field("value"))?.clone(),
            "remove" => {
                remove(call.budget, &mut document, &path)?;
                continue;
            }
            "test" => {
                require(find(&document, &path)? == field("value")?)?;
                continue;
            }
            _ => return Err(Stop::Undefined),
        };
        measure(call.budget, &added, path.len())?;
        add(call.budget, &mut document, &path, added)?;
    }
    Ok(document)
}

/// Copies of copies grow exponentially, in size and in depth.
fn measure(budget: &mut Budget, value: &Value, depth: usize) -> Outcome<()> {
    budget.visit()?;
    let children =
        values::object(value).map(|fields| fields.values().collect()).or_else(|_| values::elements(value));
    children.unwrap_or_default().into_iter().try_for_each(|child| measure(budget, child, deeper(depth)?))
}

/// `-` is the position after the last element.
fn index(key: &Value, length: usize) -> Outcome<usize> {
    let index = match values::text(key) {
        Ok("-") => return Ok(length),
        Ok(text) => {
            let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
            require((text == "0" || !text.starts_with('0')) && fraction.bytes().all(|byte| byte == b'0'))?;
            if whole.is_empty() && !text.is_empty() { 0 } else { whole.parse().or_undefined()? }
        }
        Err(_) => values::integer(key)?,
    };
    usize::try_from(index).or_undefined()
}

fn find<'a>(document: &'a Value, path: &[Value]) -> Outcome<&'a Value> {
    require(*document != Value::Undefined)?;
    path.iter().try_fold(document, |parent, key| match parent {
        Value::Object(fields) => fields.get(key).or_undefined(),
        Value::Set(items) => items.get(key).or_undefined(),
        Value::Array(items) => items.get(index(key, items.len())?).or_undefined(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Undefined => {
            Err(Stop::Undefined)
        }
    })
}

/// Applies `change` to the collection that `path` leads to.
fn within(
    budget: &mut Budget,
    value: &mut Value,
    path: &[Value],
    change: &mut dyn FnMut(&mut Value) -> Outcome<()>,
) -> Outcome<()> {
    if let Value::Array(items) = value {
        budget.steps(items.len(), 1)?;
    }
    let Some((key, path)) = path.split_first() else { return change(value) };
    match value {
        Value::Object(fields) => {
            within(budget, Rc::make_mut(fields).get_mut(key).or_undefined()?, path, change)
        }
        Value::Array(items) => {
            let index = index(key, items.len())?;
            within(budget, Rc::make_mut(items).get_mut(index).or_undefined()?, path, change)
        }
        Value::Set(items) => {
            let (items, mut item) = (Rc::make_mut(items), key.clone());
            require(items.remove(key))?;
            within(budget, &mut item, path, change)?;
            items.insert(item);
            Ok(())
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Undefined => {
            Err(Stop::Undefined)
        }
    }
}

fn add(budget: &mut Budget, document: &mut Value, path: &[Value], added: Value) -> Outcome<()> {
    let Some((key, path)) = path.split_last() else {
        *document = added;
        return Ok(());
    };
    within(budget, document, path, &mut |parent| {
        match parent {
            Value::Object(fields) => drop(Rc::make_mut(fields).insert(key.clone(), added.clone())),
            Value::Set(items) => {
                require(*key == added)?;
                Rc::make_mut(items).insert(added.clone());
            }
            Value::Array(items) => {
                let (index, mut items) =
                    (index(key, items.len())?, std::mem::take(Rc::make_mut(items)).into_vec());
                require(index <= items.len())?;
                items.insert(index, added.clone());
                *parent = items.into();
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Undefined => {
                return Err(Stop::Undefined);
            }
        }
        Ok(())
    })
}

/// Returns what was there.
fn remove(budget: &mut Budget, document: &mut Value, path: &[Value]) -> Outcome {
    let removed = find(document, path)?.clone();
    let Some((key, path)) = path.split_last() else {
        return Ok(std::mem::replace(document, Value::Undefined));
    };
    within(budget, document, path, &mut |parent| {
        if let Value::Object(fields) = parent {
            Rc::make_mut(fields).remove(key);
        } else if let Value::Set(items) = parent {
            Rc::make_mut(items).remove(key);
        } else if let Value::Array(items) = parent {
            let (index, mut items) =
                (index(key, items.len())?, std::mem::take(Rc::make_mut(items)).into_vec());
            items.remove(index);
            *parent = items.into();
        }
        Ok(())
    })?;
    Ok(removed)
}
